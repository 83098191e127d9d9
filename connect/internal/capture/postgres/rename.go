package postgres

import (
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/capture"
)

// strayName is the hash of a name that the WAL has for a column, and that the last listing lacks. Its JSON is part of stored offsets.
type strayName struct {
	Table uint32 `json:"oid"`
	Name  uint32 `json:"name"`
}

// shapeIndex has the decoded shapes of a position.
type shapeIndex struct {
	encoded string
	byOID   map[uint32]shape
}

func (x *shapeIndex) find(encoded string, oid uint32) (shape, bool) {
	if encoded != x.encoded {
		*x = shapeIndex{encoded, map[uint32]shape{}}
		all, _ := parseShapes(encoded) // parsePosition has checked them
		for _, s := range all {
			x.byOID[s.OID] = s
		}
	}
	s, found := x.byOID[oid]
	return s, found
}

// noteNames marks a table whose changes have a name that no listing has seen. Without it: 1. a migration renames a column, 2. rows change,
// 3. the migration is rolled back, 4. the next listing sees no difference, and a sink has the new values in the other column.
func (s *stream) noteNames(m *pglogrepl.RelationMessage) {
	listed, found := s.shapes.find(s.at.shapes, m.RelationID)
	if !found {
		return
	}
	if name := capture.HashName(m.Namespace, m.RelationName); name != listed.Name {
		if !s.at.Retired.Has(name) && !s.at.isJoining(m.RelationID) && !slices.Contains(s.at.RenamedTables, m.RelationID) {
			s.at.RenamedTables = append(s.at.RenamedTables, m.RelationID)
		}
		return
	}
	for _, c := range m.Columns {
		stray := strayName{m.RelationID, capture.HashName(m.Namespace, m.RelationName, c.Name)}
		if !listed.hasColumn(stray.Name) && s.frame.CapturesColumn(m.Namespace, m.RelationName, c.Name) &&
			!s.at.Retired.Has(stray.Name) && !slices.Contains(s.at.StrayNames, stray) {
			s.at.StrayNames = append(s.at.StrayNames, stray)
		}
	}
}

// isJoining reports whether a table may await its first snapshot under its name. Changes under another name are then older than that.
func (p *position) isJoining(table uint32) bool {
	migrated := p.HasDoubt(table, capture.AlteredRows) || slices.ContainsFunc(p.Incremental, func(j job) bool { return j.Table == table && j.Automatic })
	return p.HasDoubt(table, capture.ReplacedTable) || p.Plans(table) && !migrated
}

// hadOtherColumn reports whether changes have had a column that is in neither the last listing nor this one.
func (p *position) hadOtherColumn(now shape) bool {
	return slices.ContainsFunc(p.StrayNames, func(n strayName) bool { return n.Table == now.OID && !now.hasColumn(n.Name) })
}

func (s shape) hasColumn(name uint32) bool {
	return slices.ContainsFunc(s.columns, func(c shapeColumn) bool { return c.Name == name })
}

// noteRenames reports the renamed columns that sinks expose. If a table has replaced another, attnums prove nothing, so each new column
// may be any that is missing.
func (p *position) noteRenames(config connect.Config, m migration, sinks []capture.Sink) {
	t, now := m.table, m.table.outline
	for i, c := range now.columns {
		wasNamed := func(name string) bool {
			hash := capture.HashName(t.schema, t.name, name)
			if m.former.OID == now.OID {
				return i < len(m.former.columns) && m.former.columns[i].Name == hash
			}
			return m.former.hasColumn(hash) && !now.hasColumn(hash) && !m.former.hasColumn(c.Name)
		}
		if c.Name != 0 {
			p.NoteRename(config, t.oid, sinks, wasNamed, now.names[i])
		}
	}
}
