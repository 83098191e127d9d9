package plan

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// maxRollup is the number of keys that a rollup can have. Each row counts in one group more than that.
const maxRollup = 16

// Rollup makes subtotals. A row counts in one group for each level from Levels down to 0, and the caller sets Level before it computes
// Keys. At level n, only the first n keys of the rollup have values. The last of Keys is the level.
type Rollup struct {
	Levels, Level int
	Total         bool // level 0 has no key, so its group exists without rows, too

	needs map[string]int // by the canonical text of a key: the least level at which it has a value
}

// isGrouped reports whether the rows of a select are groups.
func isGrouped(s *syntax.Select) bool {
	return s.Operation != "" || s.GroupBy != nil || s.Having != nil || slices.ContainsFunc(s.DistinctOn, hasAggregate) ||
		slices.ContainsFunc(s.Items, func(i syntax.Item) bool { return hasAggregate(i.Expr) }) ||
		slices.ContainsFunc(s.OrderBy, func(o syntax.Order) bool { return hasAggregate(o.Expr) })
}

func (r *resolver) groups(s *syntax.Select, items []syntax.Item) {
	if r.Grouped = isGrouped(s); s.Operation != "" {
		r.groupSelects(s, items)
		return
	}
	var rollup *syntax.Expr
	for _, e := range s.GroupBy {
		switch {
		case e.Kind == syntax.List:
			for _, key := range e.Args {
				r.addKey(key, items)
			}
		case e.Kind != syntax.Call || e.Text != "rollup" || e.Over != nil:
			r.addKey(e, items)
		case rollup != nil:
			r.fail(e, "group by takes only one rollup")
		default:
			rollup = e
		}
	}
	if rollup != nil {
		r.addRollup(rollup, items)
	}
	if s.Having != nil {
		r.Having = scope{resolver: r, clause: "having", grouped: true, aliases: items}.condition(s.Having).eval
	}
}

// addKey adds a key of the groups, unless they have it already. It returns the canonical text of a new key, else "".
func (r *resolver) addKey(e *syntax.Expr, items []syntax.Item) string {
	if i := r.position(e, items); i >= 0 {
		e = items[i].Expr
	} else if item := aliased(items, e); item != nil && !r.hidesAlias(e, item) {
		e = item
	}
	text, n := r.canonical(e), scope{resolver: r, clause: "group by"}.compile(e).resolved()
	if _, known := r.groupSlots[text]; known {
		return ""
	}
	r.groupSlots[text] = slot(len(r.Keys), usesRecords, n.typ)
	r.Keys, r.keyExprs = append(r.Keys, r.grouped(e, n)), append(r.keyExprs, e)
	return text
}

func (r *resolver) addRollup(e *syntax.Expr, items []syntax.Item) {
	r.refuseAggregateWords(e)
	r.count(e, 1, maxRollup)
	rollup := &Rollup{Levels: len(e.Args), Total: len(r.Keys) == 0, needs: make(map[string]int)}
	for text := range r.groupSlots {
		rollup.needs[text] = 0
	}
	for i, key := range e.Args {
		text := r.addKey(key, items)
		if text == "" {
			continue
		}
		eval := r.Keys[len(r.Keys)-1]
		rollup.needs[text] = i + 1
		r.Keys[len(r.Keys)-1] = func(row []Value) (Value, error) {
			if rollup.Level <= i {
				return Value{}, nil
			}
			return eval(row)
		}
	}
	r.Rollup, r.Keys = rollup, append(r.Keys, func([]Value) (Value, error) { return integer(int64(rollup.Level)), nil })
}

// grouping compiles grouping(a, b). It has a bit for each key, which is set in the subtotals over that key.
func (s scope) grouping(e *syntax.Expr) node {
	s.refuseAggregateWords(e)
	s.count(e, 1, maxRollup)
	needs := make([]int, len(e.Args))
	for i, key := range e.Args {
		known := s.grouped && s.Rollup != nil
		if known {
			needs[i], known = s.Rollup.needs[s.canonical(key)]
		}
		if !known {
			s.fail(key, "grouping takes only the keys of a group by with rollup")
		}
	}
	return s.strict(e, []node{slot(len(s.Keys)-1, usesRecords, Type{ID: TypeInt})}, func(level []Value) (Value, error) {
		var omitted int64
		for _, minimum := range needs {
			omitted = 2*omitted + boolean(level[0].n < int64(minimum)).n
		}
		return integer(omitted), nil
	}).asID(TypeInt)
}
