package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

func nameOf(e *syntax.Expr) name { return name{e.Text, e.Quoted} }

// shape returns what the newest records of a source look like. It asks once.
func (r *resolver) shape(s *Source) *Shape {
	if s.shape == nil && r.sample == nil {
		s.shape = new(Shape)
	}
	if s.shape == nil {
		var err error
		if s.shape, err = r.sample(s.table); err != nil {
			panic(failure{err})
		}
	}
	return s.shape
}

// ErrNeedsSchemas is the error of a strict plan whose names depend on the columns of a topic that are not known yet.
var ErrNeedsSchemas = errors.New("the names of the statement depend on the schemas of its topics")

// knownShape is shape for the meaning of a name. In a strict plan that must not depend on which fields the newest records happen to have.
func (r *resolver) knownShape(s *Source, at *syntax.Expr) *Shape {
	switch shape := r.shape(s); {
	case !r.isStrict, shape.isDeclared(s):
		return shape
	case r.sample == nil:
		panic(failure{ErrNeedsSchemas})
	case len(shape.value.all) == 0:
		panic(failure{fmt.Errorf("%w, and %s has no record that shows one", ErrNeedsSchemas, s.Topic)})
	}
	r.fail(at, "the meaning of %.40s depends on the newest records of %s, which have no schema. Name the columns in place of *, "+
		`qualify each column in a join or a subquery, and write ts as "ts"`, r.textOf(at), s.Topic)
	return nil
}

// source returns the source of a name, nil for none.
func (r *resolver) source(n name) *Source {
	for _, s := range r.Sources {
		if n.fits(s.alias) != fitsNot {
			return s
		}
	}
	return nil
}

// reference is a column that has no slot in a row yet.
type reference struct {
	source *Source
	part   part
	name   name
}

// has reports whether a source is known to have a column.
func (r *resolver) has(s *Source, e *syntax.Expr) bool {
	n := nameOf(e)
	if s.Inner != nil {
		return s.innerColumn(n) >= 0
	}
	return partOf(n) != partField || r.knownShape(s, e).has(s, n)
}

// reference returns the column that an expression is, if it is one.
func (r *resolver) reference(e *syntax.Expr) (reference, bool) {
	if r.isOuter(e) {
		return reference{}, false
	}
	if e.Kind == syntax.Name {
		if u := r.element("", nameOf(e)); u != nil {
			return u.reference(), true
		}
		r.refuseSessionWord(e)
		owners := r.owners(e, len(r.Sources))
		if len(owners) > 1 {
			return reference{}, false
		}
		return r.named(owners[0], e), true
	}
	if e.Kind != syntax.Member {
		return reference{}, false
	}
	if of := e.Args[0]; of.Kind == syntax.Name {
		if u := r.element(of.Text, nameOf(e)); u != nil && of.Text != "" {
			return u.reference(), true
		}
		if s := r.source(nameOf(of)); s != nil && partOf(nameOf(of)) == partField {
			return r.named(s, e), true
		}
	}
	switch of, is := r.reference(e.Args[0]); {
	case is && of.part == partValue:
		return reference{of.source, partField, nameOf(e)}, true
	case is && of.part == partHeaders:
		return reference{of.source, partHeader, nameOf(e)}, true
	}
	return reference{}, false
}

// sessionWords are the functions of a session that PostgreSQL writes without parentheses. It also has user, which is a common field.
var sessionWords = []string{"current_user", "session_user", "system_user", "current_role", "current_schema", "current_catalog"}

// refuseSessionWord fails for a name of sessionWords, unless a source may have such a column. A strict plan trusts only a schema.
func (r *resolver) refuseSessionWord(e *syntax.Expr) {
	mayHave := func(s *Source) bool {
		if s.Inner != nil {
			return r.has(s, e)
		}
		return r.shape(s).has(s, nameOf(e)) || r.isOpen(s) && (r.isStrict || !r.shape(s).HasValues())
	}
	if !e.Quoted && slices.Contains(sessionWords, strings.ToLower(e.Text)) && !slices.ContainsFunc(r.Sources, mayHave) {
		r.fail(e, `%s is a function that topics lack; a field of that name needs double quotes, as in "%[1]s"`, e.Text)
	}
}

func (r *resolver) named(s *Source, e *syntax.Expr) reference {
	n := nameOf(e)
	if s.Inner != nil {
		i := s.innerColumn(n)
		if i < 0 {
			r.fail(e, "%s has no column %s; it has %.200s", s.alias, e.Text, strings.Join(s.Inner.Columns, ", "))
		}
		if column := s.Inner.Columns[i]; s.Union == nil && !strings.HasSuffix(r.textOf(e), "*") &&
			slices.Contains(s.Inner.headings[i+1:], column) {
			r.note(fmt.Sprintf("%s has several columns called %.40q. The name stands for the first; as gives the others names.",
				s.alias, column))
		}
		return reference{s, partColumn, name{s.Inner.Columns[i], true}}
	}
	if p := partOf(n); p != partField {
		return reference{source: s, part: p}
	}
	if strings.EqualFold(n.text, "ts") && !n.quoted && !r.knownShape(s, e).has(s, n) {
		r.note(fmt.Sprintf("ts stands for rowtime: the newest records of %s have no field ts.", s.Topic))
		return reference{source: s, part: partTime}
	}
	return reference{s, partField, n}
}

func (r *resolver) note(text string) {
	if !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
	}
}

// owners returns the source of a name that stands alone, among the first count sources. A name of using in a full join has several:
// it is the first of their columns that is not null.
func (r *resolver) owners(e *syntax.Expr, count int) []*Source {
	switch count {
	case 0:
		r.fail(e, "there is no column %s, since the statement has no from", e.Text)
	case 1:
		return r.Sources[:1:1]
	}
	n, last := nameOf(e), r.Sources[count-1]
	if j := r.joins[count-2]; j.shares(n) {
		switch j.tree.Kind {
		case syntax.Right:
			return []*Source{last}
		case syntax.Full:
			return append(r.owners(e, count-1), last)
		}
		return r.owners(e, count-1)
	}
	earlier := slices.IndexFunc(r.Sources[:count-1], func(s *Source) bool { return r.has(s, e) })
	inEarlier := earlier >= 0 || slices.ContainsFunc(r.joins[:count-2], func(j *joining) bool { return j.shares(n) })
	first := r.Sources[max(0, earlier)]
	switch inLast := r.has(last, e); {
	case inEarlier && inLast:
		r.fail(e, "both topics have %s; write %s.%[1]s or %[3]s.%[1]s", e.Text, first.alias, last.alias)
	case inLast:
		return []*Source{last}
	case !inEarlier:
		r.fail(e, "the newest records of no topic have a field %s; write %s.%[1]s or %[3]s.%[1]s", e.Text, first.alias, last.alias)
	}
	return r.owners(e, count-1)
}

// merged returns an expression with qualified columns for a name that stands alone, among the first count sources.
func (r *resolver) merged(e *syntax.Expr, count int) *syntax.Expr {
	var columns []*syntax.Expr
	for _, s := range r.owners(e, count) {
		columns = append(columns, qualified(s, e, nameOf(e)))
	}
	if len(columns) == 1 {
		return columns[0]
	}
	return &syntax.Expr{Kind: syntax.Call, Text: "coalesce", Args: columns, At: e.At, End: e.End}
}

// column gives a reference its slot in the row.
func (r *resolver) column(ref reference) *column {
	if c := r.columns[ref]; c != nil {
		return c
	}
	s, c := ref.source, &column{source: ref.source, part: ref.part, name: ref.name, slot: r.Width}
	r.columns[ref], s.columns, r.Width = c, append(s.columns, c), r.Width+1
	if c.part == partField {
		s.fields = append(s.fields, c)
	} else if s.Inner != nil {
		c.index = s.innerColumn(c.name)
	}
	c.typ = r.typeOf(c)
	s.Key, s.Value = s.Key || c.part == partKey, s.Value || c.part == partValue || c.part == partField
	s.NeedsWhole = s.NeedsWhole || c.part == partValue
	return c
}

// typeOf returns the type of a column.
func (r *resolver) typeOf(c *column) Type {
	switch c.part {
	case partColumn:
		return c.source.types[c.index]
	case partTime:
		return Type{ID: TypeTimestampTZ}
	case partPartition:
		return Type{ID: TypeInt}
	case partOffset:
		return Type{ID: TypeBigint}
	case partKey:
		return r.shape(c.source).key.typeOf(c.source.Captured)
	case partValue, partField:
		shape := r.shape(c.source)
		value := shape.valueType(c.source)
		field, declared := value.member(c.name)
		if c.part == partValue || !declared && shape.payload && c.name.isPayload() {
			return value
		}
		return field
	}
	return Type{}
}

// markWritten records that the statement names a column. The names key, value and headers hide a field that is called so.
func (c *column) markWritten(hides bool) {
	if c.written = true; c.part == partField {
		c.field = c.source.named.member(c.name)
	}
	text := map[part]string{partKey: "key", partValue: "value", partHeaders: "headers", partHeader: "headers"}[c.part]
	if s := c.source; hides && text != "" && !slices.ContainsFunc(s.hiding, func(h *column) bool { return h.name.text == text }) {
		s.hiding = append(s.hiding, &column{name: name{text: text}})
	}
}

// canonical returns a text that is the same for expressions that mean the same, however their columns are written.
func (r *resolver) canonical(e *syntax.Expr) string {
	r.charge(e, 0)
	ref, is := r.reference(e)
	switch {
	case is:
	case r.isOuter(e):
		return "^" + e.String()
	case e.Kind == syntax.Name: // of using, in a full join
		return r.canonical(r.merged(e, len(r.Sources)))
	case e.Kind == syntax.Subquery:
		text := fmt.Sprintf("$%p", r.subqueryOf(e))
		for _, subject := range e.Args {
			text += "(" + r.canonical(subject) + ")"
		}
		return text
	default:
		return e.Format(r.canonical)
	}
	if !ref.name.quoted {
		ref.name.text = strings.ToLower(ref.name.text)
	}
	return fmt.Sprintf("$%d.%d%q", ref.source.side, ref.part, ref.name.text)
}

// expand replaces the stars of a statement by the key and the fields that the newest records have.
func (r *resolver) expand(items []syntax.Item) (all []syntax.Item) {
	for _, item := range items {
		star, sources := item.Expr, r.Sources
		switch {
		case star.Kind != syntax.Star:
			all = append(all, item)
			continue
		case star.Text != "":
			sources = []*Source{r.source(name{text: star.Text})}
		}
		if len(sources)+len(r.statement.Unnests) == 0 || slices.Contains(sources, nil) {
			r.fail(star, "%s names no topic of from", r.textOf(star))
		}
		if star.Text == "" {
			all = append(all, r.starOfAll(star)...)
		} else {
			all = append(all, r.starOf(sources[0], star)...)
		}
		if len(all) > 2*maxFields {
			r.fail(star, "the answer would have more than %d columns", 2*maxFields)
		}
	}
	return all
}

// starOfAll returns the columns of the sources, and the elements of each unnest. Each join puts the columns of its using first.
func (r *resolver) starOfAll(star *syntax.Expr) (all []syntax.Item) {
	named := func(n name) *syntax.Expr {
		return &syntax.Expr{Kind: syntax.Name, Text: n.text, Quoted: n.quoted, At: star.At, End: star.End}
	}
	for side, s := range r.Sources {
		all = append(all, r.starOf(s, star)...)
		if side == 0 {
			continue
		}
		j := r.joins[side-1]
		var shared []syntax.Item
		for _, e := range j.tree.Using {
			shared = append(shared, syntax.Item{Expr: r.merged(named(nameOf(e)), side+1), Alias: e.Text})
		}
		all = append(shared, slices.DeleteFunc(all, func(item syntax.Item) bool {
			if item.Alias != "" {
				return j.shares(name{text: item.Alias})
			}
			hidden := item.Expr.Args[0].Kind == syntax.Member && partOf(nameOf(item.Expr)) != partField // value.key is not key
			return !hidden && j.shares(nameOf(item.Expr))
		})...)
	}
	for _, u := range r.statement.Unnests {
		all = append(all, syntax.Item{Expr: named(name{u.Name, true})})
	}
	return all
}

func (r *resolver) starOf(s *Source, star *syntax.Expr) (all []syntax.Item) {
	add := func(names ...name) { all = append(all, syntax.Item{Expr: qualified(s, star, names...)}) }
	r.sampled = r.sampled || s.Inner == nil || s.Inner.sampled
	if s.Inner != nil {
		for _, column := range s.Inner.Columns {
			add(name{column, true})
		}
		return all
	}
	shape := r.knownShape(s, star)
	if len(shape.fields) > maxFields {
		r.fail(star, "the newest records of %s have more than %d fields; select value, or name the fields", s.Topic, maxFields)
	}
	if shape.keys || len(shape.fields) == 0 && !shape.others {
		add(name{text: "key"})
	}
	for _, field := range shape.fields {
		add(name{text: "value"}, name{field, true})
	}
	if s.star = !shape.others && len(shape.fields) > 0; !s.star {
		add(name{text: "value"})
	}
	return all
}

// heading returns the name of a column that has no alias.
func (r *resolver) heading(e *syntax.Expr) string {
	switch {
	case e.Kind == syntax.Name, e.Kind == syntax.Member, e.Kind == syntax.Call:
		return e.Text
	case e.Kind == syntax.Cast && e.Args[0].Kind != syntax.String:
		return r.heading(e.Args[0])
	case e.Kind == syntax.Operator && e.Text == "->>" && e.Args[1].Kind == syntax.String:
		return e.Args[1].Text
	case e.Kind == syntax.Subquery && e.Text == "":
		return r.subqueryOf(e).Plan.Columns[0]
	case e.Kind == syntax.Subquery && e.Text == "exists":
		return e.Text
	}
	return r.textOf(e)
}

// unique numbers the names that repeat: count, count_2.
func unique(names []string) []string {
	all, taken, next := make([]string, len(names)), make(map[string]bool), make(map[string]int)
	for i, name := range names {
		for all[i] = name; taken[all[i]]; next[name]++ {
			all[i] = fmt.Sprintf("%s_%d", name, next[name]+2)
		}
		taken[all[i]] = true
	}
	return all
}
