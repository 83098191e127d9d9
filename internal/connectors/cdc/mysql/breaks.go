package mysql

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/statement"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// describeTable returns the name and the topic of a captured table, for capture.Breaks.
func (s *session) describeTable(r relation) (name, topic string) {
	if shadow.MatchString(r.Name) || !s.format.captures(r) {
		return "", ""
	}
	return r.String(), s.format.frame.TopicOf(r.Database, r.Name)
}

// identify tells capture.Breaks about the server. MariaDB has no UUID, and derives server_uid from its hardware address and its port.
func (s *session) identify() error {
	id := cmp.Or(s.stream.server.uuid, s.stream.server.variables["server_uid"])
	return s.breaks.Identify(s.ctx, capture.Upstream{ID: id, Address: fmt.Sprint(hostname.Get(s.Config), " ", port.Get(s.Config))})
}

// unloggedKinds returns the break of a statement that changes rows without row events.
func unloggedKinds(st statement.Statement) completeness.Kinds {
	switch {
	case st.Clears == statement.DropPartition, st.Move == statement.Detach:
		return completeness.Dropped
	case st.Clears == statement.TruncatePartition:
		return completeness.Truncated
	case st.Move == statement.Exchange:
		return completeness.Dropped | completeness.Missing
	case st.Move == statement.Attach, st.Kind == statement.CreateTable:
		return completeness.Missing
	}
	return completeness.Removed | completeness.Missing
}

// alteration returns the break of an ALTER TABLE that may have changed existing rows. The statement has no expression that converts
// values, and in strict mode the server refuses one that would cut an integer or a text.
func (s *stream) alteration(e *binlog.Event, st statement.Statement, r relation) capture.Break {
	b, last := capture.Break{Suspected: true}, s.feedOf(r).table
	if e.Truncated {
		return b.Join(capture.Break{Kinds: completeness.Changed})
	}
	for _, c := range st.Columns {
		former, same := formerType(last, c)
		keepsValues := same || isInteger(former) == isInteger(c.Type) && keepsKeys(former, c.Type)
		switch {
		case c.To == "" || !s.capturesColumn(r, c.To):
		case c.From == "" && c.Null && !s.Retired.Has(r.columnHash(c.To)):
		case c.From == c.To && keepsValues:
		case c.From == "" || c.From == c.To:
			b = b.Join(capture.Break{Kinds: completeness.Changed, Columns: []string{c.To}})
		default:
			b = b.Join(capture.Break{Kinds: completeness.Changed, Columns: []string{c.From, c.To}})
		}
	}
	return b
}

// formerType returns the type of a column in the last change of its table, which may be nil, or else its new type. same says that it is
// known and represents all values as before. MODIFY must repeat the type to change a default, a comment or NOT NULL.
func formerType(last *table, c statement.Column) (name string, same bool) {
	if last == nil || last.index(c.From) < 0 {
		return c.Type, false
	}
	was := last.columns[last.index(c.From)]
	switch c.Type {
	case "decimal", "numeric":
		same = was.Type == "decimal" && c.Scale == was.Scale && c.Length >= was.Length
	case "time", "datetime", "timestamp":
		same = was.Type == c.Type && c.Length == max(was.Length, 0)
	case "binary", "bit":
		same = was.Type == c.Type && max(c.Length, 1) == was.Length
	case "float", "double":
		same = was.Type == c.Type && c.Length == 0
	case "bool", "boolean":
		same = was.Type == "tinyint"
	case "date", "year", "json", "uuid", "varbinary", "tinyblob", "blob", "mediumblob", "longblob":
		same = was.Type == c.Type
	}
	return was.Type, same
}

// shadowChanges has what ALTER TABLE has done to the columns of the copies that gh-ost and pt-online-schema-change are building. It lacks
// a copy that is older than the session, or to which more may have happened.
type shadowChanges map[relation][]statement.Column

func (all shadowChanges) note(e *binlog.Event, st statement.Statement) {
	for _, name := range st.Tables {
		r := relationOf(name)
		columns, known := all[r]
		switch {
		case !shadow.MatchString(r.Name), len(st.Renames) > 0:
		case e.Truncated, st.Unlogged, st.ChangesKey:
			delete(all, r)
		case st.Kind == statement.CreateTable && (strings.HasSuffix(r.Name, "_gho") || strings.HasSuffix(r.Name, "_new")):
			all[r] = nil
		case st.Kind == statement.AlterTable && known:
			all[r] = slices.Concat(columns, st.Columns)
		default:
			delete(all, r)
		}
	}
}

// swap returns the break of a table whose place the copy of such a tool has taken.
func (s *stream) swap(e *binlog.Event, from, to relation) capture.Break {
	columns, known := s.shadows[from]
	delete(s.shadows, from)
	if !known {
		return capture.Break{Kinds: completeness.Changed}
	}
	s.retireColumns(to, columns)
	return s.alteration(e, statement.Statement{Columns: columns}, to)
}

// planForCopies adds the snapshots that sinks and views need.
func (s *session) planForCopies() error {
	p := s.stream
	tables := func(yield func(relation) bool) {
		for r := range s.estimates {
			if !yield(r) {
				return
			}
		}
		for r, f := range p.feeds {
			if _, listed := s.estimates[r]; f.captured && !listed && !yield(r) {
				return
			}
		}
	}
	s.breaks.Plan(&p.Snapshots, p.mode, tables, func(r relation) bool { return p.accounted.has(r) && p.fits() })
	return nil
}
