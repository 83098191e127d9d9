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
	return len(f.masks)+len(f.columns.exclude) > 0 || f.HiddenColumns != nil
}

// Excludes reports whether any setting keeps a schema, a table or a column out of the topics, or masks a column. An include list of
// schemas or tables does not count, because it names no table as unwanted.
func (f *Frame) Excludes() bool {
	return f.HidesColumns() || len(f.schemas.exclude)+len(f.tables.exclude) > 0
}

// HidesColumns reports whether any setting masks a column or keeps it out of the topics.
func (f *Frame) HidesColumns() bool { return f.HasProtections() || len(f.columns.include) > 0 }

// ExcludesTable reports whether an exclude list names a table or its schema.
func (f *Frame) ExcludesTable(schema, table string) bool {
	return f.schemas.exclude.matchesAny(schema) || f.tables.exclude.matchesAny(schema+"."+table)
}

// Protects reports whether a setting masks, truncates or excludes a column. Truncation counts only if its values may be strings.
func (f *Frame) Protects(name string, text bool) bool {
	return f.columns.exclude.matchesAny(name) || f.hiddenByTransform(name) ||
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
func (f *Frame) ExcludesColumn(names ...string) bool { return f.columns.exclude.matchesAny(names...) }

// namesKey reports whether message.key.columns names a column of a table. The user then wants it in keys, even if values lack it.
func (f *Frame) namesKey(table, column string) bool {
	return slices.ContainsFunc(f.keyRules, func(r keyRule) bool { return r.tables.matchesAny(table) && r.columns.matchesAny(column) })
}

// Withholds reports whether a column is left out because of one of its former names. A transform cannot follow a column.
func (f *Frame) Withholds(name string, former []string) bool {
	return f.columns.exclude.matchesAny(former...) || slices.ContainsFunc(former, f.hiddenByTransform) && !f.hiddenByTransform(name)
}

// withholds is Frame.Withholds, with a warning unless a related name explains it.
func (w *Writer) withholds(c *Column) bool {
	name := w.id + "." + c.Name
	switch {
	case w.frame.Withholds(name, c.Related):
	case w.frame.Withholds(name, c.Former):
		w.warnOfFormerName(c)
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
	if w.maskedKey == "" {
		return nil
	}
	return fmt.Errorf("a mask or an exclusion matches the column %s of %s, which is in the key of its records and cannot be hidden. %s",
		w.maskedKey, w.id, MaskedKeyAdvice)
}

// FormerNameWarning is the message about a column that only a former name protects.
const FormerNameWarning = "a renamed column stays masked or excluded, because a connector setting matches its former name. If the " +
	"column is sensitive, add its new name to that setting, or an offset reset will expose its values. If it is not sensitive, change " +
	"the setting so that it no longer matches the former name. Then send the missing values with `millrace capture copy`, or with " +
	"`millrace capture verify --repair` for JDBC sinks"

// Withheld returns the columns that are left out or masked, although no setting asks for that under their present names.
func (w *Writer) Withheld() []string { return w.withheld }

func (w *Writer) warnOfFormerName(c *Column) {
	w.withheld = append(w.withheld, c.Name)
	// Verdict: stops: The table's records or its snapshot are withheld until the user decides.
	w.frame.log.Warn(FormerNameWarning, "table", w.id, "column", c.Name, "former", strings.Join(c.Former, ", "))
}
