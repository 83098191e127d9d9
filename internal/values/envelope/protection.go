package envelope

import (
	"fmt"
	"slices"
	"strings"
)

// Masks and exclusions name columns, so they can stop matching a column after DDL. Each database's package therefore remembers the names
// under which a column was protected, as SCHEMA.TABLE.COLUMN, and this file applies the present rules to those names too.
// A protection ends when no rule matches the former name any more.

// matchesAny counts an expression that is too costly to decide as a match.
func (p Patterns) matchesAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		matches, err := p.Match(name)
		return matches || err != nil
	})
}

// hiddenByTransform tries each dot as the start of the column's name, because the names of tables and columns may have dots.
func (f *Frame) hiddenByTransform(name string) bool {
	if f.HiddenColumns == nil {
		return false
	}
	schema, rest, _ := strings.Cut(name, ".")
	for at, c := range rest {
		if c == '.' && slices.Contains(f.HiddenColumns(f.TopicOf(schema, rest[:at])), rest[at+1:]) {
			return true
		}
	}
	return false
}

// HasProtections reports whether any setting masks or excludes columns.
func (f *Frame) HasProtections() bool {
	return len(f.masks)+len(f.excluded.Patterns) > 0 || f.HiddenColumns != nil
}

// Excludes reports whether any setting keeps a schema, a table or a column out of the topics, or masks a column. An include list of
// schemas or tables does not count, because it names no table as unwanted.
func (f *Frame) Excludes() bool {
	return f.HidesColumns() || len(f.schemas.exclude)+len(f.tables.exclude) > 0
}

// HidesColumns reports whether any setting masks a column or keeps it out of the topics.
func (f *Frame) HidesColumns() bool { return f.HasProtections() || len(f.included) > 0 }

// ExcludesTable reports whether an exclude list names a table or its schema.
func (f *Frame) ExcludesTable(schema, table string) bool {
	return f.schemas.exclude.matchesAny(schema) || f.tables.exclude.matchesAny(schema+"."+table)
}

// Protects reports whether a setting masks, truncates or excludes a column or its donor. Truncation counts only if its values may be strings.
func (f *Frame) Protects(name string, text bool) bool {
	return f.names(name, text) || slices.ContainsFunc(f.donorsOf(name), func(donor string) bool { return f.names(donor, false) })
}

// names is Protects without the donor.
func (f *Frame) names(name string, text bool) bool {
	return f.excluded.matchesAny(name) || f.hiddenByTransform(name) ||
		slices.ContainsFunc(f.masks, func(m mask) bool { return (text || !m.truncates) && m.columns.matchesAny(name) })
}

// ProtectsAny reports whether a setting masks or excludes a column by one of its names. Truncation does not count.
func (f *Frame) ProtectsAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return f.Protects(name, false) })
}

// Hides reports whether a mask that replaces whole values matches one of the names of a column.
func (f *Frame) Hides(names ...string) bool {
	return slices.ContainsFunc(f.masks, func(m mask) bool { return !m.truncates && m.columns.matchesAny(names...) })
}

// ExcludesColumn reports whether column.exclude.list matches one of the names of a column.
func (f *Frame) ExcludesColumn(names ...string) bool { return f.excluded.matchesAny(names...) }

// hidesKey reports whether a mask or an exclusion matches one of the names of a column of a table's key. See columnPatterns.forKey for full.
func (f *Frame) hidesKey(table, column string, names []string, full bool) bool {
	masked := slices.ContainsFunc(f.masks, func(m mask) bool { return !m.truncates && m.columns.forKey(full).matchesAny(names...) })
	return masked || f.excluded.forKey(full).matchesAny(names...) && !f.namesKey(table, column)
}

// namesKey reports whether message.key.columns names a column of a table. The user then wants it in keys, even if values lack it.
func (f *Frame) namesKey(table, column string) bool {
	return slices.ContainsFunc(f.keyRules, func(r keyRule) bool { return r.tables.matchesAny(table) && r.columns.matchesAny(column) })
}

// Withholds reports whether a column is left out because of one of its former names, or because of its donor.
func (f *Frame) Withholds(name string, former []string) bool {
	return f.withholds(name, slices.Concat(former, f.donorsOf(append([]string{name}, former...)...)), false)
}

// withholds reports whether a column is left out because of one of some other names. A transform cannot follow a column.
func (f *Frame) withholds(name string, others []string, inKey bool) bool {
	return f.excluded.forKey(inKey).matchesAny(others...) || slices.ContainsFunc(others, f.hiddenByTransform) && !f.hiddenByTransform(name)
}

// donorsOf returns the donors of a column of the writer's table.
func (w *Writer) donorsOf(at int) []string {
	if w.InKey(at) {
		return nil
	}
	return w.frame.donorsOf(w.namesOf(&w.columns[at])...)
}

// withholds is Frame.Withholds, with a warning unless a related name explains it.
func (w *Writer) withholds(at int) bool {
	c := &w.columns[at]
	name, inKey, donors := w.id+"."+c.Name, w.InKey(at), w.donorsOf(at)
	switch {
	case w.frame.withholds(name, c.Related, inKey):
	case w.frame.withholds(name, c.Former, inKey):
		w.warnOfFormerName(c)
	case !w.frame.names(name, false) && w.frame.withholds(name, donors, inKey):
		w.warnOfHeir(c, donors)
	default:
		return false
	}
	return true
}

// MaskedKeyAdvice says how to publish a table that has a KeyError.
const MaskedKeyAdvice = "Choose other key columns with message.key.columns, make the setting stop matching the key, or exclude the table. " +
	"To publish an excluded column only in keys, name the key's columns in message.key.columns"

// KeyError returns an error if a mask or an exclusion matches a column of the key. The writer then makes no records: a key in clear text
// would publish the value, and a key without it would merge rows.
func (w *Writer) KeyError() error {
	return w.keyError(w.maskedKey)
}

// KeyRefusal is KeyError for a new or changed configuration. It also counts a pattern that lacks the schema.
func (w *Writer) KeyRefusal() error {
	for _, f := range w.key.fields {
		if w.frame.hidesKey(w.id, f.Name, w.namesOf(f.Column), false) {
			return w.keyError(f.Name)
		}
	}
	return nil
}

func (w *Writer) keyError(column string) error {
	if column == "" {
		return nil
	}
	return fmt.Errorf("a mask or an exclusion matches the column %s of %s, which is in the key of its records and cannot be hidden. %s",
		column, w.id, MaskedKeyAdvice)
}

// FormerNameWarning is the message about a column that only a former name protects.
const FormerNameWarning = "a renamed column stays masked or excluded, because a connector setting matches its former name. If the " +
	"column is sensitive, add its new name to that setting. If it is not sensitive, change " +
	"the setting so that it no longer matches the former name. Then send the missing values with `millrace capture copy`, or with " +
	"`millrace capture verify --repair` for JDBC sinks"

// Withheld returns the columns that are left out or masked, although no setting asks for that under their present names.
func (w *Writer) Withheld() []string { return w.withheld }

func (w *Writer) warnOfFormerName(c *Column) {
	w.withheld = append(w.withheld, c.Name)
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	w.frame.log.Warn(FormerNameWarning, "table", w.id, "column", c.Name, "former", strings.Join(c.Former, ", "))
}
