package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/sql/syntax"
)

func (r *resolver) addSource(side int, t syntax.Table) {
	s := &Source{Topic: t.Topic, Latest: t.Latest, Bounds: unbounded(), side: side, uses: usesLeft << side}
	s.alias = cmp.Or(t.Alias, t.Topic[strings.LastIndexByte(t.Topic, '.')+1:])
	if t.Select != nil {
		s.alias = cmp.Or(t.Alias, "subquery")
		s.Topic, s.Inner = s.alias, r.resolve(t.Select)
	}
	if partOf(name{text: s.alias}) != partField { // a topic called key or value
		if s.alias += "_"; t.Alias != "" {
			r.fail(&syntax.Expr{At: t.At}, "%s is a column of every topic; give the topic another name", t.Alias)
		}
	}
	if r.source(name{text: s.alias}) != nil {
		r.fail(&syntax.Expr{At: t.At}, "both topics are called %s; give one of them another name with as", s.alias)
	}
	r.Sources = append(r.Sources, s)
}

// innerColumn returns the index of the column of an inner select that has a name, -1 for none.
func (s *Source) innerColumn(n name) int {
	if exact := slices.Index(s.Inner.Columns, n.text); exact >= 0 {
		return exact
	}
	return slices.IndexFunc(s.Inner.Columns, func(column string) bool { return n.fits(column) != fitsNot })
}

// Take is Fill for a source that is a select. It copies the columns of a row of that select.
func (s *Source) Take(row, inner []Value) {
	for _, c := range s.columns {
		row[c.slot] = inner[c.index]
	}
}

// qualified returns the expression source.name…, at the place of another.
func qualified(s *Source, at *syntax.Expr, names ...name) *syntax.Expr {
	e := &syntax.Expr{Kind: syntax.Name, Text: s.alias, Quoted: true, At: at.At, End: at.End}
	for _, n := range names {
		e = &syntax.Expr{Kind: syntax.Member, Text: n.text, Quoted: n.quoted, Args: []*syntax.Expr{e}, At: at.At, End: at.End}
	}
	return e
}

// ofBoth returns an operator or a call of the columns that a name is in the two sources.
func (r *resolver) ofBoth(kind syntax.Kind, text string, e *syntax.Expr) *syntax.Expr {
	args := []*syntax.Expr{qualified(r.Sources[0], e, nameOf(e)), qualified(r.Sources[1], e, nameOf(e))}
	return &syntax.Expr{Kind: kind, Text: text, Args: args, At: e.At, End: e.End}
}

// on returns the condition of the join, nil if there is no join.
func (r *resolver) on() *syntax.Expr {
	if r.statement.Using == nil {
		return r.statement.On
	}
	all := &syntax.Expr{Kind: syntax.Operator, Text: "and"}
	for _, e := range r.statement.Using {
		all.Args = append(all.Args, r.ofBoth(syntax.Operator, "=", e))
	}
	return all
}

// shared reports whether using has a name. The two sources then have one column of that name.
func (r *resolver) shared(n name) bool {
	return slices.ContainsFunc(r.statement.Using, func(e *syntax.Expr) bool {
		return name{e.Text, e.Quoted && n.quoted}.fits(n.text) != fitsNot
	})
}

func (r *resolver) join(on *syntax.Expr) {
	in, kind := scope{resolver: r, clause: "on"}, r.statement.Join
	r.Join = &Join{Condition: in.condition(on).eval}
	r.Join.Outer = [2]bool{kind == syntax.Left || kind == syntax.Full, kind == syntax.Right || kind == syntax.Full}
	for _, e := range conjuncts(on) {
		if e.Kind != syntax.Operator || e.Text != "=" {
			continue
		}
		a, b := in.compile(e.Args[0]), in.compile(e.Args[1])
		if a.uses&usesRight != 0 {
			a, b = b, a
		}
		if a.uses&^usesRecords == usesLeft && b.uses&^usesRecords == usesRight {
			r.Join.Keys[0], r.Join.Keys[1] = append(r.Join.Keys[0], a.eval), append(r.Join.Keys[1], b.eval)
		}
	}
	if len(r.Join.Keys[0]) == 0 {
		r.fail(on, "on needs an equation between the two topics, such as %s.id = %s.key", r.Sources[0].alias, r.Sources[1].alias)
	}
}

// Unnest makes a row of each element of an array.
type Unnest struct {
	Array Eval // gives an array or null

	syntax syntax.Unnest
	source *Source // has the one column of the elements
	slot   int
}

// addUnnest compiles an array, and then makes the name of its elements known. So unnest(tags) as tags is possible.
func (r *resolver) addUnnest(tree syntax.Unnest) {
	if r.source(name{text: tree.Name}) != nil || r.source(name{text: tree.Table}) != nil || r.element("", name{text: tree.Name}) != nil {
		r.fail(tree.Array, "from has the name %s twice; give the elements another name", cmp.Or(tree.Table, tree.Name))
	}
	in := scope{resolver: r, clause: "unnest"}
	array := in.strict(tree.Array, []node{in.compile(tree.Array)}, func(v []Value) (Value, error) { return asArray(v[0]) })
	u := &Unnest{Array: array.eval, syntax: tree, source: &Source{side: 2 + len(r.Unnests), uses: usesElements}}
	u.slot, r.Unnests = r.column(u.reference()).slot, append(r.Unnests, u)
}

func (u *Unnest) reference() reference { return reference{source: u.source, part: partColumn} }

// element returns the unnest whose elements have a name, nil for none. The table is "" for a name that stands alone.
func (r *resolver) element(table string, n name) *Unnest {
	for _, u := range r.Unnests {
		if n.fits(u.syntax.Name) != fitsNot && (table == "" || strings.EqualFold(table, u.syntax.Table)) {
			return u
		}
	}
	return nil
}

// Each writes each element of a result of Array into the row, and calls next, until that fails.
func (u *Unnest) Each(array Value, row []Value, next func([]Value) error) (err error) {
	n := array.elements(func(_ int64, element string) {
		if err == nil {
			if row[u.slot] = fromJSON(element); u.syntax.AsText {
				row[u.slot] = textFromJSON(element)
			}
			err = next(row)
		}
	})
	if n > 0 || !u.syntax.Outer {
		return err
	}
	row[u.slot] = Value{}
	return next(row)
}
