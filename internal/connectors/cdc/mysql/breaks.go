package mysql

import (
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
		former := c.Type
		if last != nil && last.index(c.From) >= 0 {
			former = last.columns[last.index(c.From)].Type
		}
		keepsValues := isInteger(former) == isInteger(c.Type) && keepsKeys(former, c.Type)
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
