package postgres

import (
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// unlistedName is the hash of a name that the WAL has for a column, and that the last listing lacks. Its JSON is part of stored offsets.
type unlistedName struct {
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
		stray := unlistedName{m.RelationID, capture.HashName(m.Namespace, m.RelationName, c.Name)}
		if !listed.hasColumn(stray.Name) && s.frame.CapturesColumn(m.Namespace, m.RelationName, c.Name) &&
			!s.at.Retired.Has(stray.Name) && !slices.Contains(s.at.StrayNames, stray) {
			s.at.StrayNames = append(s.at.StrayNames, stray)
		}
	}
}

// isJoining reports whether a table may await its first snapshot under its name. Changes under another name are then older than that.
func (p *position) isJoining(table uint32) bool {
	migrated := p.HasDivergence(table, capture.AlteredRows) || slices.ContainsFunc(p.Incremental, func(j job) bool { return j.Table == table && j.Automatic })
	return p.IsHeld(table) || p.HasDivergence(table, capture.ReplacedTable) || p.Plans(table) && !migrated
}

// hadOtherColumn reports whether changes have had a column that is in neither the last listing nor this one.
func (p *position) hadOtherColumn(now shape) bool {
	return slices.ContainsFunc(p.StrayNames, func(n unlistedName) bool { return n.Table == now.OID && !now.hasColumn(n.Name) })
}

func (s shape) hasColumn(name uint32) bool {
	return slices.ContainsFunc(s.columns, func(c shapeColumn) bool { return c.Name == name })
}

// noteExposures reports the migrations that expose columns in sinks, and returns their tables. It ends the exposures of corrected sinks.
// previous has the tables of the last listing, and is nil when a session begins.
func (s *session) noteExposures(migrations []migration, previous map[uint32]*listedTable) (exposed listing) {
	sinksOf := func(t *listedTable) []capture.Sink {
		if t == nil {
			return capture.SinksOf(s.ctx, capture.AnyTopic)
		}
		return capture.SinksOf(s.ctx, s.format.frame.TopicOf(t.schema, t.name))
	}
	for _, m := range migrations {
		t, sinks := m.table, sinksOf(m.table)
		known := len(s.at.Exposures(t.oid))
		s.at.noteRenames(s.c, m, sinks)
		if m.former.OID != 0 && m.former.OID != t.oid {
			s.at.NoteCandidates(t.oid, m.former.describe(t.relation), t.columns(), sinks)
		}
		if m.former.OID == 0 && slices.Contains(m.causes, capture.ReplacedTable) {
			s.at.NoteReplacement(s.c, t.oid, t.columns(), sinks)
		}
		if m.earlier.OID != 0 && m.earlier.Name != t.outline.Name {
			s.at.NoteTableRename(s.c, t.oid, t.columns(), sinksOf(previous[t.oid]), sinks)
		}
		if len(s.at.Exposures(t.oid)) > known {
			exposed = append(exposed, t)
		}
	}
	for _, oid := range s.at.ExposedTables() {
		if t := s.byOID[oid]; t != nil && t.outline != nil && !slices.Contains(exposed, t) {
			s.at.EndCorrected(oid, t.columns(), sinksOf(t))
		}
	}
	hidden := capture.HiddenNames(sinksOf(nil)...)
	for _, t := range s.listing.where(func(t *listedTable) bool { return t.outline != nil }) {
		s.at.NoteHidden(t.oid, t.columns(), hidden)
	}
	return exposed
}

// columns describes a table that has an outline.
func (t *listedTable) columns() capture.Columns { return t.outline.describe(t.relation) }

func (s shape) describe(r relation) capture.Columns {
	has := func(name string) bool { return s.hasColumn(capture.ExtendHash(s.Name, name)) }
	return capture.Columns{Schema: r.schema, Table: r.name, Has: has}
}

// noteRenames reports the renamed columns that sinks expose. If a table has replaced another, attnums prove nothing about that one, so
// each new column may be any that is missing.
func (p *position) noteRenames(config connect.Config, m migration, sinks []capture.Sink) {
	now := m.table.outline
	p.FollowRenames(now.OID, func(former string) string {
		at := slices.IndexFunc(m.earlier.columns, func(c shapeColumn) bool { return c.Name == capture.ExtendHash(m.earlier.Name, former) })
		if at < 0 || at >= len(now.columns) || now.columns[at].Name == 0 {
			return ""
		}
		return now.names[at]
	})
	for i, c := range now.columns {
		wasNamed := func(name string) bool {
			if i < len(m.earlier.columns) && m.earlier.columns[i].Name == capture.ExtendHash(m.earlier.Name, name) {
				return true
			}
			hash := capture.ExtendHash(now.Name, name)
			return m.former.OID != now.OID && m.former.hasColumn(hash) && !now.hasColumn(hash) && !m.former.hasColumn(c.Name)
		}
		if c.Name != 0 {
			p.NoteRename(config, now.OID, sinks, wasNamed, now.names[i])
		}
	}
}

// hasRenamedColumn reports whether a column has another name than in the listing, so that no exposure of it is known yet.
func (d *definition) hasRenamedColumn(listed *detailedShape) bool {
	return listed != nil && slices.ContainsFunc(d.columns, func(c column) bool {
		return c.number > 0 && c.number <= len(listed.names) && listed.names[c.number-1] != c.Name
	})
}

// checkInformed refuses a signal about a table whose exposure the task has found only just now. A snapshot or a dismissal would clear
// that finding before the user has seen it.
func (s *session) checkInformed(sig capture.Signal) error {
	if sig.Kind == "stop-snapshot" {
		return nil
	}
	for _, t := range s.newlyExposed {
		if s.at.scope(s.listing).Names(sig, t.oid) {
			return fmt.Errorf("the table %s %s. Read the finding about it, and then repeat the command", t, s.at.Exposures(t.oid)[0].Describe())
		}
	}
	return nil
}
