package postgres

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// protectRebuilt checks the columns that tables have in the catalog or the WAL. If a table has replaced another, and lacks a masked or
// excluded column of the former table, each new column inherits that protection.
func (p *position) protectRebuilt(tables listing, frame *envelope.Frame) {
	var seen []capture.Layout
	for _, t := range tables.where(func(t *listedTable) bool { return t.sightings != nil }) {
		former := p.Layouts.Of(t.String())
		for _, column := range former.MissingIn(p.Protected.layoutOf(t, frame)) {
			p.Protected = slices.Concat(p.Protected, p.Protected.inheritedBy(t, former, t.String()+"."+column, frame))
		}
		seen = append(seen, p.Protected.layoutOf(t, frame))
	}
	p.Layouts = p.Layouts.With(seen...)
}

func (t *listedTable) columnOf(c observedColumn) string {
	return strings.TrimPrefix(c.name, t.String()+".")
}

func (all protections) layoutOf(t *listedTable, frame *envelope.Frame) capture.Layout {
	l := capture.Layout{Table: t.String(), OID: t.oid}
	for _, c := range t.sightings {
		l.Add(t.columnOf(c), all.namesOf(c, frame) != nil || frame.Protects(c.name, c.text))
	}
	return l
}

// inheritedBy returns the protections that the new columns of a table get from a missing one. Within one table the attnum tells a
// renamed column from a new one, unless only the WAL had the column.
func (all protections) inheritedBy(t *listedTable, former capture.Layout, missing string, frame *envelope.Frame) (inherited protections) {
	for _, p := range all {
		if p.Name != missing && p.Renamed != missing || former.OID == t.oid && p.Number > 0 {
			continue
		}
		for i, c := range t.sightings {
			successor := protectedColumn{Table: t.oid, Number: cmp.Or(c.number, -1-i), Name: p.Name, Renamed: c.name}
			if !former.Has(t.columnOf(c)) && !frame.Protects(c.name, c.text) && frame.Protects(p.Name, c.text) {
				inherited = append(inherited, successor)
			}
		}
	}
	return inherited
}
