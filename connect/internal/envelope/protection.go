package envelope

import (
	"slices"
	"strings"
	"unicode"

	"github.com/millrace-io/millrace/connect"
)

// Masks and exclusions name columns, so DDL can take a column out of their reach. Each database's package therefore remembers the names
// under which a column was protected, as SCHEMA.TABLE.COLUMN, and this file applies the present rules to those names too.
// A protection ends when no rule matches the former name any more.

func splitNames(list string) []string {
	return strings.FieldsFunc(list, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
}

// HiddenBy returns the fields that a transform of a connector masks or removes.
func HiddenBy(c connect.Config, step string) []string {
	own := c.Under("transforms." + step + ".")
	if !strings.Contains(own["type"], "MaskField") && !strings.Contains(own["type"], "ReplaceField") {
		return nil
	}
	return splitNames(own["fields"] + "," + own["exclude"] + "," + own["blacklist"])
}

// hiddenFields is HiddenBy for all transforms.
func hiddenFields(c connect.Config) (names []string) {
	chain, _ := c.Lookup("transforms")
	for _, step := range splitNames(chain) {
		names = append(names, HiddenBy(c, step)...)
	}
	return names
}

// matchesAny counts an expression that is too costly to decide as a match.
func (p Patterns) matchesAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		matches, err := p.Match(name)
		return matches || err != nil
	})
}

func (f *Frame) hiddenByTransform(name string) bool {
	return slices.ContainsFunc(f.hidden, func(field string) bool { return strings.HasSuffix(name, "."+field) })
}

// HasProtections reports whether any setting masks or excludes columns.
func (f *Frame) HasProtections() bool { return len(f.masks)+len(f.columns.exclude)+len(f.hidden) > 0 }

// Protects reports whether a setting masks or excludes a column. Masks count only for a column whose values may be strings.
func (f *Frame) Protects(name string, text bool) bool {
	return f.columns.exclude.matchesAny(name) || f.hiddenByTransform(name) ||
		text && slices.ContainsFunc(f.masks, func(m mask) bool { return m.columns.matchesAny(name) })
}

// Hides reports whether a mask that replaces whole strings matches one of the names of a column.
func (f *Frame) Hides(names ...string) bool {
	return slices.ContainsFunc(f.masks, func(m mask) bool { return !m.cuts && m.columns.matchesAny(names...) })
}

// Withholds reports whether a column is left out because of one of its former names. A transform cannot follow a column.
func (f *Frame) Withholds(name string, former []string) bool {
	return f.columns.exclude.matchesAny(former...) || slices.ContainsFunc(former, f.hiddenByTransform) && !f.hiddenByTransform(name)
}

// withholds is Frame.Withholds with a warning. It also leaves out a masked column that has got a type to which no mask applies.
func (w *Writer) withholds(c *Column) bool {
	switch {
	case w.frame.Withholds(w.id+"."+c.Name, c.Former):
		w.warnOfFormerName(c)
	case c.Schema.Type() != connect.TypeString && w.frame.Hides(c.Former...):
		w.frame.log.Warn("a masked column is left out, because no mask applies to its new type; add it to column.exclude.list",
			"table", w.id, "column", c.Name, "type", c.TypeName)
	default:
		return false
	}
	return true
}

// FormerNameWarning is the message about a column that only a former name protects.
const FormerNameWarning = "a renamed column stays masked or excluded by the setting for its former name; " +
	"put the new name into that setting, because a reset of the offsets forgets the rename"

func (w *Writer) warnOfFormerName(c *Column) {
	w.frame.log.Warn(FormerNameWarning, "table", w.id, "column", c.Name, "former", strings.Join(c.Former, ", "))
}
