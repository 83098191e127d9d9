package plan

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// watcher observes the values of one expression in a statement, for signs that the result is not what the user meant.
type watcher interface {
	// note returns a sentence for the user, or "" if nothing was unusual.
	note() string
}

// Notes returns what the user should know of the statement and of the records that were read.
func (p *Plan) Notes() []string {
	notes := slices.Clone(p.notes)
	for _, s := range p.Sources {
		notes = append(notes, s.notes()...)
	}
	for _, s := range p.Subqueries {
		notes = append(notes, s.Plan.Notes()...)
	}
	for _, w := range p.watchers {
		notes = append(notes, w.note())
	}
	seen := map[string]bool{"": true}
	return slices.DeleteFunc(notes, func(note string) bool {
		again := seen[note]
		seen[note] = true
		return again
	})
}

func (s *Source) notes() (notes []string) {
	if s.Inner != nil {
		for _, p := range s.Selects() {
			notes = append(notes, p.Notes()...)
		}
		return notes
	}
	add := func(format string, args ...any) { notes = append(notes, fmt.Sprintf(format, args...)) }
	for _, c := range s.columns {
		switch {
		case !s.lacks(c):
		case c.part == partKey:
			add("No record that was read of %s has a key.", s.Topic)
		case c.part == partHeader:
			add("No record that was read of %s has a header %.40q.", s.Topic, c.name.text)
		case c.name.quoted:
			add("No record that was read of %s has a field %.40q. Write a string in single quotes.", s.Topic, c.name.text)
		default:
			add("No record that was read of %s has a field %.40q.", s.Topic, c.name.text)
		}
	}
	notes = append(notes, s.Ambiguities()...)
	if s.texts > 0 {
		add("Values of %s that are not JSON objects (%d) have no fields; the column value has their text.", s.Topic, s.texts)
	}
	if s.extra != "" {
		add("* stands for the fields of the newest records. Others of %s have more, such as %.40q.", s.Topic, s.extra)
	}
	return notes
}

// Ambiguities returns a sentence for each of the names key, value and headers that the statement may have meant as a field of the value.
func (s *Source) Ambiguities() (sentences []string) {
	for _, h := range s.hiding {
		if h.seen && !slices.ContainsFunc(s.fields, func(c *column) bool { return c.written && c.name.fits(h.name.text) != fitsNot }) {
			sentences = append(sentences, fmt.Sprintf("%s stands for the %[1]s of the record. "+
				"The values of %s also have a field of that name; write it as value.%[1]s.", h.name.text, s.Topic))
		}
	}
	return sentences
}

// lacks reports whether the statement names a field, a header or the key, and no record had it.
func (s *Source) lacks(c *column) bool {
	if c.seen || !c.written {
		return false
	}
	if c.part == partField {
		return s.records > s.texts && !(s.star && s.shape.has(s, c.name))
	}
	return s.records > 0 && (c.part == partHeader || c.part == partKey)
}

// path watches a step into JSON: a.b, a[0] or a->>'b'.
type path struct {
	expr string
	// explained reports whether what the step starts from has a note of its own.
	explained func() bool

	tried, found bool
	inArray      bool // a name was looked up in an array
	inJSONText   bool // the step started from a string that holds JSON
}

// path returns the watcher of a step. Equal steps share one, since each may be computed for other rows.
func (r *resolver) path(e *syntax.Expr) *path {
	text := r.canonical(e)
	if p := r.paths[text]; p != nil {
		return p
	}
	p := &path{expr: r.textOf(e), explained: func() bool { return false }}
	if outer := r.paths[r.canonical(e.Args[0])]; outer != nil {
		p.explained = func() bool { return !outer.found }
	} else if ref, is := r.reference(e.Args[0]); is && r.columns[ref] != nil {
		c := r.columns[ref]
		p.explained = func() bool { return c.source.lacks(c) }
	}
	r.paths[text], r.watchers = p, append(r.watchers, p)
	return p
}

// step records the JSON that was found in a value, "" for none.
func (p *path) step(from *Value, byName bool, found string) {
	if p.tried = true; found != "" {
		p.found = true
		return
	}
	p.inArray = p.inArray || byName && from.Kind == JSON && from.s[0] == '['
	p.inJSONText = p.inJSONText || from.Kind == Text && structured(from.s)
}

func (p *path) note() string {
	switch {
	case p.inArray:
		return fmt.Sprintf("%.80s: an array has no fields. Name an element with [0], or make a row of each with unnest.", p.expr)
	case p.inJSONText:
		return fmt.Sprintf("%.80s: a string has no fields or elements. ::json reads the JSON in it.", p.expr)
	case p.tried && !p.found && !p.explained():
		return fmt.Sprintf("%.80s: none of the rows for which this path was computed has it.", p.expr)
	}
	return ""
}

// grouping watches the dynamic values of which equal ones form a group. The number 7 and the string "7" form two.
type grouping struct {
	expr                                      string
	numbers, digitStrings, times, timeStrings bool
	otherTypes                                bool // some values contradict the sample of their field
}

// notingOtherTypes watches the keys of groups that may contradict the sample of their field without a failure.
func (r *resolver) notingOtherTypes(e *syntax.Expr, eval Eval) Eval {
	g := &grouping{expr: r.textOf(e)}
	r.watchers = append(r.watchers, g)
	return func(row []Value) (Value, error) {
		v, err := eval(row)
		g.otherTypes = g.otherTypes || v.origin == fromOtherType
		return v, err
	}
}

// grouped returns an eval whose values are the keys of groups. It marks the texts that equal others; see Value.AppendKey.
func (r *resolver) grouped(e *syntax.Expr, n node) Eval {
	if n.typ.content.isTime() || n.typ.content == someTimes {
		r.Bindings.note(e, func(b *Binding) { b.GroupsTimeStrings = true })
	}
	eval, mark := n.eval, map[TypeID]origin{TypeChar: keyAsChar, TypeCitext: keyAsCitext, TypeCollated: keyAsCollated}[n.typ.ID]
	if mark == keyAsCollated {
		r.collatedKeys = r.comparer(e, forEquality, n.typ)
	}
	switch {
	case n.typ.ID == TypeTimeTZ:
		r.ambiguous(e, ambiguousTimeOffset)
		return eval
	case mark != 0:
		return func(row []Value) (Value, error) {
			v, err := eval(row)
			v.origin = mark
			return v, err
		}
	case n.typ.ID != TypeDynamic && !(n.typ.sampled && n.typ.ID == TypeJSONB):
		return eval
	}
	g := &grouping{expr: r.textOf(e)}
	r.watchers = append(r.watchers, g)
	return func(row []Value) (Value, error) {
		v, err := eval(row)
		switch {
		case v.Kind.Numeric():
			g.numbers = true
		case v.Kind.instant():
			g.times = true
		case v.Kind != Text:
		case timeShaped(v.s):
			g.timeStrings = true
		case !g.digitStrings:
			_, g.digitStrings = numberIn(v.s)
		}
		return v, err
	}
}

func (g *grouping) note() string {
	if !(g.otherTypes || g.numbers && (g.digitStrings || g.times || g.timeStrings) || g.times && g.timeStrings) {
		return ""
	}
	return fmt.Sprintf("%.80s: %s", g.expr, mixedTypesNote)
}

var spellingSeed = maphash.MakeSeed()

// Spelling returns a hash of the strings with a collation among some values. Their keys leave out a difference that may count.
func Spelling(values ...Value) (hash uint64) {
	for i := range values {
		if hash *= 31; values[i].origin == keyAsCollated {
			hash += maphash.String(spellingSeed, strings.ToLower(values[i].s))
		}
	}
	return hash
}

// Merged takes the spellings of two rows that have the same key. If they differ, the plan gets a note, or a strict plan may fail.
func (p *Plan) Merged(first, next uint64) error {
	if c := p.collatedKeys; first != next && c != nil && c.ambiguous(ambiguousCollation) != nil {
		return &evalError{c.expr, ambiguousCollation}
	}
	return nil
}

const smallEpochNote = "the number counts as milliseconds since 1970, and here it means a time before 1974. to_timestamp(n) reads seconds."

// watching returns f with a watcher that records a sighting if the arguments pass a test.
func (r *resolver) watching(e *syntax.Expr, s observations, test func([]Value) bool, f body) body {
	c := r.comparer(e, forRange, Type{})
	return func(v []Value) (Value, error) {
		if test(v) {
			c.seen |= s
		}
		return f(v)
	}
}
