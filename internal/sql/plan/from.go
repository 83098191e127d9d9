package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// from compiles the sources of the FROM clause and their joins. Each ON condition sees only the sources up to its own.
func (r *resolver) from(s *syntax.Select) {
	if s.Union != nil {
		r.addUnion(s)
	}
	joins := s.Joins()
	for side, t := range s.From {
		asOf := r.asOf(t.AsOf)
		r.addSource(side, t)
		if side > 0 {
			r.addJoin(joins[side-1], asOf)
		}
	}
}

func (r *resolver) addSource(side int, t syntax.Table) {
	s := &Source{Topic: t.Topic, Latest: t.Latest, Captured: t.Captured, Bounds: unbounded(), table: t, side: side, uses: usesSource << side}
	s.lostTypes, s.Versioned = r.lostTypes, t.AsOf != nil
	s.alias = cmp.Or(t.Alias, t.Topic[strings.LastIndexByte(t.Topic, '.')+1:])
	if t.Select != nil {
		s.alias = cmp.Or(t.Alias, "subquery")
		s.Topic, s.Inner = s.alias, r.resolve(t.Select)
		s.types = s.Inner.Types()
		if names := t.Select.Names; len(names) > len(s.types) {
			r.fail(&syntax.Expr{At: t.At}, "%s has %d columns, and %d names for them", s.alias, len(s.types), len(names))
		} else if names != nil {
			copy(s.Inner.headings, names)
			s.Inner.Columns = unique(s.Inner.headings)
		}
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

// addUnion makes one source of the selects of a union. The first one names the columns.
func (r *resolver) addUnion(tree *syntax.Select) {
	s := &Source{Topic: "union", alias: "union", Bounds: unbounded(), uses: usesSource, lostTypes: r.lostTypes}
	for _, part := range tree.Union {
		p, at := r.resolve(part), part.Items[0].Expr
		if s.Inner == nil {
			s.Inner = p
		}
		first := s.Inner.Columns
		if (p.sampled || s.Inner.sampled) && !slices.EqualFunc(p.Columns, first, strings.EqualFold) {
			r.fail(at, "a union pairs columns by their order, and * gives %.100s beside %.100s; name the columns",
				strings.Join(first, ", "), strings.Join(p.Columns, ", "))
		}
		if len(p.Columns) != len(first) {
			r.fail(at, "the first select of the union has %d columns, and this one has %d", len(first), len(p.Columns))
		}
		s.Union = append(s.Union, p)
	}
	for i := range s.Inner.Columns {
		column := make([]node, len(s.Union))
		for k, p := range s.Union {
			column[k] = p.results[i].inSlot(i)
		}
		s.types = append(s.types, scope{resolver: r}.unify(tree.Items[0].Expr, pointers(column)...))
		for k, p := range s.Union {
			p.asUnited = append(p.asUnited, column[k].eval)
		}
	}
	r.Sources = append(r.Sources, s)
}

// Selects returns the plans that make the rows of a source, none for a topic.
func (s *Source) Selects() []*Plan {
	if s.Inner == nil || s.Union != nil {
		return s.Union
	}
	return []*Plan{s.Inner}
}

// innerColumn returns the index of the column of an inner select that has a name, -1 for none.
func (s *Source) innerColumn(n name) int {
	if exact := slices.Index(s.Inner.Columns, n.text); exact >= 0 {
		return exact
	}
	return slices.IndexFunc(s.Inner.Columns, func(column string) bool { return n.fits(column) != fitsNot })
}

// Take is Fill for a source that is a select. It copies the columns of a row of one of Selects, which is from.
func (s *Source) Take(row, inner []Value, from *Plan) (err error) {
	for _, c := range s.columns {
		if c.part == partPartition { // see groupSelects
			row[c.slot] = integer(int64(slices.Index(s.Union, from)))
		} else if row[c.slot] = inner[c.index]; s.Union != nil {
			if row[c.slot], err = from.asUnited[c.index](inner); err != nil {
				return err
			}
		}
	}
	return nil
}

// qualified returns the expression source.name…, at the place of another.
func qualified(s *Source, at *syntax.Expr, names ...name) *syntax.Expr {
	e := &syntax.Expr{Kind: syntax.Name, Text: s.alias, Quoted: true, At: at.At, End: at.End}
	for _, n := range names {
		e = &syntax.Expr{Kind: syntax.Member, Text: n.text, Quoted: n.quoted, Args: []*syntax.Expr{e}, At: at.At, End: at.End}
	}
	return e
}

// Unnest makes a row of each element of an array.
type Unnest struct {
	Array Eval // gives an array or null

	syntax syntax.Unnest
	source *Source // has the one column of the elements
	slot   int
	read   func(json string) Value // of an element
}

// addUnnest compiles an array, and then makes the name of its elements known. So unnest(tags) as tags is possible.
func (r *resolver) addUnnest(tree syntax.Unnest) {
	if r.source(name{text: tree.Name}) != nil || r.source(name{text: tree.Table}) != nil || r.element("", name{text: tree.Name}) != nil {
		r.fail(tree.Array, "from has the name %s twice; give the elements another name", cmp.Or(tree.Table, tree.Name))
	}
	in := scope{resolver: r, clause: "unnest"}
	of := in.compile(tree.Array)
	if tree.AsText {
		of = aDocument(in, tree.Array, of)
	}
	of = anArray(in, tree.Array, of)
	array := in.strict(tree.Array, []node{of}, func(v []Value) (Value, error) { return asArray(v[0]) })
	if array.uses&usesOuter != 0 && len(r.Sources) > 0 {
		r.fail(tree.Array, "an array of the outer select cannot be joined with a table; unnest it in a subquery of its own")
	}
	u := &Unnest{Array: array.eval, syntax: tree, source: &Source{side: len(r.Sources) + len(r.Unnests), uses: usesElements}}
	u.source.elements, u.source.types = r.nameFields(tree.Array).elements(), []Type{of.typ.elementType()}
	if u.read = of.typ.partReader(u.source.types[0]); tree.AsText {
		u.source.types[0], u.read = Type{}, of.typ.textReader()
	}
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
			row[u.slot] = u.read(element)
			err = next(row)
		}
	})
	if n > 0 || !u.syntax.Outer {
		return err
	}
	row[u.slot] = Value{}
	return next(row)
}
