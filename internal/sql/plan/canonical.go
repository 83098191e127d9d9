package plan

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Canonical describes the steps of a select by texts that stay the same if only the layout of the statement, the aliases of its tables, a
// lateness or a later step changes. A view stores them with its state, so they must also stay the same in every release.
type Canonical struct {
	Sources  []string // by source
	Rows     string   // the rows after WHERE
	Groups   string   // Rows, with the keys and the aggregates
	Windows  string   // the rows that the windows take, with the meaning of each slot, and the windows' calls
	Distinct string   // the keys of DISTINCT or DISTINCT ON, and the rows that they are computed from
	Outputs  string   // the rows of Outputs with their names, and the clauses that select among them
}

func (r *resolver) canonicalTexts(items []syntax.Item) (c Canonical) {
	s := r.statement
	for _, source := range r.Sources {
		c.Sources = append(c.Sources, r.canonicalSource(source))
	}
	c.Rows = "from " + strings.Join(c.Sources, ", ")
	for _, j := range r.joins {
		c.Rows += fmt.Sprintf(" %s join on %s using %v", j.tree.Kind, r.canonicalClause(j.tree.On), j.tree.Using)
	}
	for _, u := range r.Unnests {
		c.Rows += fmt.Sprintf(" unnest %s text=%t outer=%t", r.canonical(u.syntax.Array), u.syntax.AsText, u.syntax.Outer)
	}
	c.Rows += " where " + r.canonicalClause(s.Where)

	slots := make([]string, r.Width)
	for _, source := range r.Sources {
		for _, column := range source.columns {
			slots[column.slot] = column.canonical()
		}
	}
	c.Windows = c.Rows + " with " + strings.Join(slots, ", ")
	before := c.Rows
	if r.Grouped {
		c.Groups = c.Rows + r.canonicalGroups()
		before = c.Groups + " having " + r.canonicalHaving(items)
		c.Windows = before
	}
	for _, w := range r.Windows {
		for _, call := range w.calls {
			c.Windows += " window " + call.text
		}
	}

	outputs := make([]string, len(r.outputExprs))
	for i, e := range r.outputExprs {
		outputs[i] = fmt.Sprintf(" %s::%s", r.canonical(e), r.results[i].typ.family())
	}
	c.Outputs = before + " select" + strings.Join(outputs, "")
	if c.Distinct = c.Outputs; r.DistinctOn != nil {
		c.Distinct = before + " on"
		for _, at := range r.DistinctOn {
			c.Distinct += outputs[at]
		}
	}
	c.Outputs += fmt.Sprintf(" as %q distinct %t on %v order by", r.Columns, r.Distinct, r.DistinctOn)
	for _, o := range r.Order {
		c.Outputs += fmt.Sprintf(" (%d descending=%t nulls first=%t)", o.Output, o.Descending, o.NullsFirst)
	}
	c.Outputs += fmt.Sprintf(" limit %d offset %d", r.Limit, r.Offset)
	return c
}

func (c *column) canonical() string {
	return fmt.Sprintf("$%d.%d%q::%s", c.source.side, c.part, c.name.text, c.typ.family())
}

func (r *resolver) canonicalSource(s *Source) string {
	if s.Inner == nil {
		t := s.table
		return fmt.Sprintf("%q(latest=%t captured=%t key=%q/%q value=%q as of %s)", t.Topic, t.Latest, t.Captured, t.KeyFormat, t.KeySchema,
			t.ValueSchema, r.canonicalAsOf(s))
	}
	var selects []string
	for _, p := range s.Selects() {
		selects = append(selects, "("+p.Lineage.Canonical.Outputs+")")
	}
	return strings.Join(selects, " union "+string(r.statement.Operation)) + fmt.Sprintf(" as %q", s.Inner.Columns)
}

func (r *resolver) canonicalGroups() string {
	text := " group by"
	for _, e := range r.keyExprs {
		key := r.canonical(e)
		if text += fmt.Sprintf(" %s::%s", key, r.groupSlots[key].typ.family()); r.Rollup != nil {
			text += fmt.Sprintf(" level %d", r.Rollup.needs[key])
		}
	}
	text += " aggregate"
	for _, a := range r.Aggregates {
		text += fmt.Sprintf(" %s::%s", r.canonicalClause(a.call), a.result.family())
	}
	return text
}

// family names the types whose values mix in a stored state, so that a column can be widened.
func (t Type) family() string {
	switch id := t.ID; {
	case id.isExact():
		return "number"
	case id == TypeText, id == TypeString, id == TypeEnum:
		return "text"
	case id == TypeDynamic:
		return "any"
	}
	return t.ID.String()
}

// canonicalHaving has the items too, because HAVING may name their aliases.
func (r *resolver) canonicalHaving(items []syntax.Item) string {
	if r.statement.Having == nil {
		return ""
	}
	text := r.statement.Having.String()
	for _, item := range items {
		text += fmt.Sprintf(" %q=%s", item.Alias, r.canonical(item.Expr))
	}
	return text
}

// canonicalClause is canonical for a clause that may be missing.
func (r *resolver) canonicalClause(e *syntax.Expr) string {
	if e == nil {
		return "-"
	}
	return r.canonical(e)
}
