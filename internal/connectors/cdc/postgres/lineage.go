package postgres

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

// This file tells capture.Lineage about the tables of the catalog and of the WAL.

// readColumnNames gives each table the names and the attnums of its columns.
func (k *catalog) readColumnNames(tables listing) error {
	all := tables.byOID()
	rows, _ := k.db.Query(k.ctx, `SELECT attrelid, array_agg(attname::text ORDER BY attnum), array_agg(attnum ORDER BY attnum) FROM pg_attribute
		JOIN pg_class c ON c.oid = attrelid WHERE relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped GROUP BY attrelid`) // the rows have the error
	var oid uint32
	var names []string
	var numbers []int
	_, err := pgx.ForEachRow(rows, []any{&oid, &names, &numbers}, func() error {
		if t := all[oid]; t != nil {
			t.columnList, t.attnums = slices.Clone(names), slices.Clone(numbers)
		}
		return nil
	})
	return err
}

// outlineOf describes a table. A partition is no copy: hidden.go and partitions.go decide what it gets from its ancestors.
func (s *state) outlineOf(r relation, columns []string, attnums []int, partition bool) capture.Outline {
	t := capture.Outline{Schema: r.schema, Name: r.name, Columns: columns, IDs: make([]uint32, len(columns))}
	for i, number := range attnums {
		if number > 0 { // the catalog has the column
			t.IDs[i] = capture.HashName(fmt.Sprint(r.oid), fmt.Sprint(number))
		}
	}
	switch {
	case partition || s.knows(r.oid):
		t.Age = capture.AgeOld
	case s.Filter != 0 && !s.moved:
		t.Age = capture.AgeNew
	}
	return t
}

// namesByColumn returns the capture.FormerNames of the protected columns.
func (all protections) namesByColumn(table, column string) (names []string) {
	for _, p := range all {
		if p.Renamed == table+"."+column {
			names = append(names, p.Name)
		}
	}
	return names
}

// withholdCopies takes the listing of the session. It must precede format.protect and state.join.
func (s *session) withholdCopies() {
	if s.Lineage == nil {
		return
	}
	var outlines []capture.Outline
	byName := map[string]*listedTable{}
	for _, t := range s.listing.where(func(t *listedTable) bool { return t.columnList != nil }) {
		outlines = append(outlines, s.at.outlineOf(t.relation, t.columnList, t.attnums, len(t.ancestors) > 0))
		byName[t.String()] = t
	}
	for _, t := range s.Lineage.Survey(outlines, s.at.Protected.namesByColumn) {
		s.withhold(byName[t.String()].relation)
	}
}

// withholdsCopy takes a definition of the WAL, whose table no listing may have seen, and reports whether it is withheld as a copy.
func (s *session) withholdsCopy(d *definition) bool {
	var columns []string
	var attnums []int
	for _, c := range d.columns {
		columns, attnums = append(columns, c.Name), append(attnums, c.number)
	}
	withheld := s.Lineage.Logged(s.at.outlineOf(d.relation, columns, attnums, len(d.ancestors) > 0), s.at.Protected.namesByColumn)
	if withheld && !s.at.IsHeld(d.oid) {
		s.withhold(d.relation)
	}
	return withheld
}

func (s *session) withhold(r relation) {
	if !s.at.IsHeld(r.oid) { // otherwise the user may have asked for its snapshot already
		s.at.Hold(r.oid, r.nameHash())
	}
	s.at.Silence(r.oid)
}

// hiddenState is the part of a position that capture.Backup keeps. Its JSON is a stored format.
type hiddenState struct {
	System        string          `json:"system,omitempty"` // the cluster that has the OIDs
	Protected     protections     `json:"protected,omitempty"`
	Layouts       capture.Layouts `json:"layouts,omitempty"`
	SilencedNames capture.NameSet `json:"silenced_names,omitempty"`
	capture.Holds[uint32]
}

func (s *state) hiddenState() hiddenState {
	h := hiddenState{Protected: capture.OrNil(s.Protected), Layouts: s.Layouts.Sorted(), SilencedNames: capture.OrNil(s.SilencedNames),
		Holds: s.Holds()}
	if h.Protected != nil || h.Held != nil {
		h.System = s.System
	}
	return h
}

// restore gives a position that lacks the connector's own state what an earlier position has hidden. The next listing finds the held
// tables by their names, as it does in another cluster.
func (s *state) restore(h hiddenState) {
	s.Protected, s.Layouts, s.SilencedNames, s.moved = h.Protected, h.Layouts, h.SilencedNames, h.HeldNames != nil
	s.RestoreHolds(h.Holds)
	if h.System != cmp.Or(s.System, h.System) {
		s.forgetOIDs()
	}
}

// catchUp adds the protections that only the backup has, because it is stored before the offset. Without it: 1. a masked column is
// renamed, 2. the worker crashes before it commits an offset, 3. a dump restores the table, and nothing identifies the column.
func (s *state) catchUp(h hiddenState) {
	backup := state{System: s.System}
	backup.restore(h)
	newer := slices.DeleteFunc(slices.Clone(backup.Protected), func(p protectedColumn) bool { return slices.Contains(s.Protected, p) })
	s.Protected = slices.Concat(newer, s.Protected)
}
