package postgres

import (
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// describeTable returns the name and the topic of a captured table, for capture.Breaks.
func (s *session) describeTable(oid uint32) (name, topic string) {
	var r relation
	if t := s.byOID[oid]; t != nil {
		r = t.relation
	} else if t := s.streamed[oid]; t != nil {
		r = t.relation
	} else {
		return "", ""
	}
	return r.String(), s.format.frame.TopicOf(r.schema, r.name)
}

// identify tells capture.Breaks about the server. A connector that only takes snapshots does not learn its system identifier.
func (s *session) identify() error {
	config := s.db.Config()
	address := net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port)))
	return s.breaks.Identify(s.ctx, capture.Upstream{ID: s.at.System, Address: address, Database: s.format.database})
}

// lossOfPartition returns how a table has lost the rows of a partition, or 0. anyLost says that some captured table has lost one.
func (o *detailedShape) lossOfPartition(former shape, anyLost bool) completeness.Kinds {
	switch {
	case anyLost && !former.Partitions.begins(o.partitions):
		return completeness.Dropped
	case o.truncatedSince(former):
		return completeness.Truncated
	}
	return 0
}

// widerTypes has the types that keep all values of a type.
var widerTypes = map[uint16][]uint16{
	pgtype.Int2OID:   {pgtype.Int4OID, pgtype.Int8OID, pgtype.NumericOID},
	pgtype.Int4OID:   {pgtype.Int8OID, pgtype.NumericOID},
	pgtype.Int8OID:   {pgtype.NumericOID},
	pgtype.Float4OID: {pgtype.Float8OID},
}

// alteration returns the break that goes with the cause AlteredRows. It must precede compare.
func (p *position) alteration(former shape, now *detailedShape) capture.Break {
	b := capture.Break{Suspected: true}
	everywhere := func(kind completeness.Kinds) { b = b.Join(capture.Break{Kinds: kind}) }
	inColumn := func(i int) {
		b = b.Join(capture.Break{Kinds: completeness.Changed, Columns: []string{now.names[i]}})
	}
	rewritten := former.File != now.File && former.Writers != now.Writers
	explained, otherDDL := false, false // by a change that rewrites the table, and by one that may only coincide with VACUUM FULL or TRUNCATE
	for i, c := range now.columns {
		if i >= len(former.columns) {
			explained, otherDDL = explained || now.filled[i], true
			if c.Name != 0 && (now.filled[i] || p.Retired.Has(c.Name)) {
				inColumn(i)
			}
			continue
		}
		was := former.columns[i]
		otherDDL = otherDDL || was != c
		switch {
		case c.Name == 0 || was == c:
		case was.Name != 0 && was.Type != c.Type && rewritten && !slices.Contains(widerTypes[was.Type], c.Type):
			explained = true
			everywhere(completeness.Retyped)
		case was.Name == c.Name && slices.Contains(widerTypes[was.Type], c.Type):
			explained = true
		case was.Name != 0 && was.Name != c.Name: // a reader may still use the former name, of which only the hash is known
			everywhere(completeness.Changed)
		default:
			inColumn(i)
		}
	}
	switch {
	case rewritten && !explained && !otherDDL:
		everywhere(completeness.Retyped)
	case rewritten && !explained, !former.Labels.begins(now.labels), p.hadOtherColumn(now.shape):
		everywhere(completeness.Changed)
	}
	return b
}

// planForCopies adds the snapshots that sinks and views need.
func (f *walReader) planForCopies() error {
	planned := len(f.at.Incremental)
	f.breaks.Plan(&f.at.Snapshots, f.mode, maps.Keys(f.byOID), func(uint32) bool { return f.at.fits() })
	if len(f.at.Incremental) == planned {
		return nil
	}
	return f.sendBatch()
}
