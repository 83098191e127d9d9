package postgres

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// protectedColumn is a column that a setting has masked or excluded. Its JSON is part of stored offsets.
type protectedColumn struct {
	Table  uint32 `json:"oid,omitempty"` // 0 after a move to another cluster
	Number int    `json:"attnum"`        // negative if only the WAL has had the column
	Name   string `json:"name"`          // SCHEMA.TABLE.COLUMN, as the setting has matched it
	// Renamed is its last name, if that is another one. Without it: 1. the column is renamed, 2. a dump restores the table,
	// 3. neither the OID nor the name finds the column.
	Renamed string `json:"renamed,omitempty"`
}

func (p protectedColumn) lastName() string { return cmp.Or(p.Renamed, p.Name) }

// protections is immutable. It keeps dropped columns while there is space, because the WAL may still have their values.
type protections []protectedColumn

// maxProtections limits the space that protections take in the offset.
const maxProtections = 1000

// observedColumn is a column as it appears in the catalog or in the WAL.
type observedColumn struct {
	table  uint32
	number int
	name   string // SCHEMA.TABLE.COLUMN
	text   bool   // its values become strings
	// inAncestors are its names in the partitioned tables above its table, whose masks and exclusions it inherits.
	inAncestors []string
}

// namesOf returns the names under which a column has been protected, itself or in an ancestor. Truncation is not inherited.
func (all protections) namesOf(c observedColumn, frame *envelope.Frame) (names []string) {
	for _, p := range all {
		same := p.Table == c.table && p.Number == c.number || p.lastName() == c.name
		if (same || slices.Contains(c.inAncestors, p.lastName()) && frame.ProtectsAny(p.Name)) && !slices.Contains(names, p.Name) {
			names = append(names, p.Name)
		}
	}
	return names
}

// with returns the protections after some columns were seen. Those come first, so the limit drops the columns that no longer exist.
func (all protections) with(seen []observedColumn, frame *envelope.Frame) (next protections) {
	type identity struct {
		table  uint32
		number int
		name   string
	}
	added := map[identity]bool{}
	add := func(p protectedColumn) {
		if id := (identity{p.Table, p.Number, p.Name}); !added[id] && len(next) < maxProtections && frame.Protects(p.Name, true) {
			added[id] = true
			next = append(next, p)
		}
	}
	// Thousands of partitions must not displace the other tables. They inherit from the catalog while they are attached.
	seen = slices.Clone(seen)
	slices.SortStableFunc(seen, func(a, b observedColumn) int { return len(a.inAncestors) - len(b.inAncestors) })
	for _, c := range seen {
		names := all.namesOf(c, frame)
		if frame.Protects(c.name, c.text) {
			names = append(names, c.name)
		}
		if at := slices.IndexFunc(c.inAncestors, func(name string) bool { return frame.ProtectsAny(name) }); at >= 0 && !frame.ProtectsAny(c.name) {
			names = append(names, c.inAncestors[at])
		}
		for _, name := range names {
			p := protectedColumn{Table: c.table, Number: c.number, Name: name}
			if name != c.name {
				p.Renamed = c.name
			}
			add(p)
		}
	}
	for _, p := range all {
		add(p)
	}
	return next
}

func (d *definition) sighting(at int) observedColumn {
	c := d.columns[at]
	return observedColumn{table: d.oid, number: c.number, name: d.String() + "." + c.Name, inAncestors: d.inAncestors(c.Name)}
}

// former is namesOf for a column of a definition. The WAL has no attnums, so a column that the catalog no longer has under its name may
// be any missing protected column between its neighbours.
func (all protections) former(d *definition, at int, frame *envelope.Frame) []string {
	names := all.namesOf(d.sighting(at), frame)
	if d.columns[at].number != 0 {
		return names
	}
	for _, p := range all {
		possible := p.Table == d.oid
		for i := 0; possible && i < len(d.columns); i++ {
			other := d.sighting(i)
			if other.number == 0 {
				possible = other.name != p.Name && other.name != p.Renamed
			} else {
				possible = i < at && other.number < p.Number || i > at && other.number > p.Number
			}
		}
		if possible {
			names = append(names, p.Name)
		}
	}
	return names
}

// readSightings gives its columns to each table that is captured, or has a captured partition.
func (k *catalog) readSightings(tables listing) error {
	isCaptured := func(t *listedTable) bool { return t.captured }
	captured := tables.where(func(t *listedTable) bool { return t.captured || slices.ContainsFunc(t.partitions, isCaptured) }).byOID()
	rows, _ := k.db.Query(k.ctx, `SELECT attrelid, attnum, attname,
			typcategory IN ('S', 'E', 'I') OR typname IN ('json', 'jsonb', 'uuid', 'xml')
		FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = ANY($1) AND attnum > 0 ORDER BY attnum`,
		slices.Collect(maps.Keys(captured))) // the rows have the error
	var c observedColumn
	_, err := pgx.ForEachRow(rows, []any{&c.table, &c.number, &c.name, &c.text}, func() error {
		t, seen := captured[c.table], c
		seen.name = t.String() + "." + c.name
		for _, above := range t.above {
			seen.inAncestors = append(seen.inAncestors, above.String()+"."+c.name)
		}
		t.sightings = append(t.sightings, seen)
		return nil
	})
	return err
}

// protect takes a listing. A column that stays excluded leaves the outline, so its rename causes no snapshot.
func (f *format) protect(at *position, tables listing) {
	var seen []observedColumn
	published := tables.where(func(t *listedTable) bool { return t.published }).byOID()
	for _, t := range tables {
		for _, c := range t.sightings {
			if t.below(published) { // its rows have the name of an ancestor
				c.inAncestors = nil
			}
			seen = append(seen, c)
		}
	}
	at.Protected = at.Protected.with(seen, f.frame)
	f.protected = at.Protected
	for _, t := range tables {
		for _, c := range t.sightings {
			if t.outline != nil && c.number <= len(t.outline.columns) && f.frame.Withholds(c.name, f.protected.namesOf(c, f.frame)) {
				t.outline.columns[c.number-1] = shapeColumn{}
			}
		}
	}
}

// protectNew takes a definition of the WAL, which may have protected columns that no listing has seen yet.
func (s *stream) protectNew(d *definition) {
	if !s.frame.HasProtections() {
		return
	}
	t := &listedTable{relation: d.relation}
	var seen []observedColumn
	for at, column := range d.columns {
		c, schema := d.sighting(at), s.types.Column(column.Attribute).Schema
		c.text = schema != nil && schema.Type() == connect.TypeString
		t.sightings = append(t.sightings, c)
		unknown := s.at.Protected.namesOf(c, s.frame) == nil
		if c.number != 0 && unknown && (s.frame.Protects(c.name, c.text) || s.frame.ProtectsAny(c.inAncestors...)) {
			seen = append(seen, c)
		}
	}
	if seen != nil && len(s.at.Protected)+len(seen) <= maxProtections {
		s.at.Protected = s.at.Protected.with(seen, s.frame)
	}
	s.at.protectRebuilt(listing{t}, s.frame)
	s.protected = s.at.Protected
}

// findings names the existing columns that only a former name protects, and says if the limit is reached.
func (all protections) findings(tables map[uint32]*listedTable, frame *envelope.Frame) (found capture.Findings) {
	var renamed []string
	existing := 0
	for _, p := range all {
		t := tables[p.Table]
		if t == nil {
			continue
		}
		if at := slices.IndexFunc(t.sightings, func(c observedColumn) bool { return c.number == p.Number }); at >= 0 {
			existing++
			if p.Renamed != "" && !frame.Protects(p.Renamed, true) && !frame.ProtectsAny(t.sightings[at].inAncestors...) {
				renamed = append(renamed, p.Name+" is now "+p.Renamed)
			}
		}
	}
	// Verdict: harmless.
	found.Add(renamed != nil, "The column %.4000s: %s.", strings.Join(renamed, ", and "), envelope.FormerNameWarning)
	// Verdict: open: The offset has no room to follow further columns through DDL.
	found.Add(existing == maxProtections, "Only %d masked or excluded columns keep their protection if they are renamed. "+
		"Use column.include.list, or divide the tables among several connectors.", maxProtections)
	return found
}
