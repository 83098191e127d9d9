package capture

import (
	"slices"
)

// Layout has the columns that a table with masked or excluded columns had when it was last seen. Its JSON is part of stored offsets.
// Without it: 1. a migration builds a copy in which such a column has another name, 2. the copy replaces the table, 3. no rule matches.
type Layout struct {
	Table     string   `json:"name"` // SCHEMA.TABLE; in an offset, the key "table" marks an unfinished snapshot
	OID       uint32   `json:"oid,omitempty"`
	Protected []string `json:"protected"`
	Others    NameSet  `json:"others,omitempty"`
}

// Add adds a column to a new layout.
func (l *Layout) Add(column string, protected bool) {
	if protected {
		l.Protected = append(l.Protected, column)
	} else {
		l.Others = l.Others.With(HashName(column))
	}
}

// Has reports whether the table has a column.
func (l Layout) Has(column string) bool {
	return slices.Contains(l.Protected, column) || l.Others.Has(HashName(column))
}

// MissingIn returns the protected columns that a later layout lacks. Any new column of that layout may have their values.
func (l Layout) MissingIn(later Layout) []string {
	return slices.DeleteFunc(slices.Clone(l.Protected), later.Has)
}

// size estimates the bytes in an offset.
func (l Layout) size() int {
	size := 70 + len(l.Table) + len(l.Others)*4/3
	for _, column := range l.Protected {
		size += len(column) + 5
	}
	return size
}

// Layouts is immutable. It keeps dropped tables while there is space, because their successors may come later.
type Layouts []Layout

// Of returns the layout of a table, or the zero value.
func (all Layouts) Of(table string) Layout {
	if at := slices.IndexFunc(all, func(l Layout) bool { return l.Table == table }); at >= 0 {
		return all[at]
	}
	return Layout{}
}

// With replaces the layouts of some tables. If the offset has no space, it forgets those that have not been seen for the longest time.
func (all Layouts) With(seen ...Layout) (next Layouts) {
	remaining, replaced := 100_000, map[string]bool{}
	for _, l := range slices.Concat(seen, all) {
		if !replaced[l.Table] && len(l.Protected) > 0 && l.size() <= remaining {
			remaining -= l.size()
			next = append(next, l)
		}
		replaced[l.Table] = true
	}
	return next
}
