package postgres

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect/internal/capture"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// protectRebuilt handles a table that has replaced another, and lacks one of its protected columns. Any new column may have those values,
// so each inherits the protection before a snapshot publishes it. It must precede format.protect and position.migrate.
func (p *position) protectRebuilt(tables listing, frame *envelope.Frame) {
	if len(p.Protected) == 0 {
		return
	}
	stored, _ := parseShapes(p.shapes) // parsePosition has checked them
	byName := map[uint32]shape{}
	for _, s := range stored {
		byName[s.Name] = s
	}
	for _, t := range tables {
		if former, known := byName[capture.HashName(t.schema, t.name)]; known && former.OID != t.oid {
			p.Protected = slices.Concat(p.Protected, p.Protected.inheritedBy(t, former, frame))
		}
	}
}

func (all protections) inheritedBy(t *listed, former shape, frame *envelope.Frame) (inherited protections) {
	missing := slices.DeleteFunc(slices.Clone(all), func(p protectedColumn) bool {
		return p.Table != former.OID || slices.ContainsFunc(t.sightings, func(c sighting) bool { return c.name == p.lastName() })
	})
	for _, c := range t.sightings {
		hash := capture.HashName(t.schema, t.name, strings.TrimPrefix(c.name, t.String()+"."))
		existed := slices.ContainsFunc(former.columns, func(old shapeColumn) bool { return old.Name == hash })
		if existed || all.namesOf(c) != nil || frame.Protects(c.name, c.text) {
			continue
		}
		for _, p := range missing {
			if frame.Protects(p.Name, c.text) {
				inherited = append(inherited, protectedColumn{Table: t.oid, Number: c.number, Name: p.Name, Renamed: c.name})
			}
		}
	}
	return inherited
}
