package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file gives the fields of plain JSON their types, from a sample of the newest records. The types are wide, so that a later record
// rarely contradicts them: every number is a numeric, every string a text, and a field of several types a jsonb. An object or an array
// stays dynamic, and its parts get types when a statement names them.

// Inferred has the types that a statement has got for the fields of one topic, by their paths. It is stored, so the names of the types
// must stay the same in every release.
type Inferred map[string]string

// content is what all sampled strings of a field spell. A statement reads them so only where it needs more than a text.
type content uint8

const (
	anyText content = iota
	dates
	instants // times of ISO 8601, of which some have a time of day
	intervals
	digits     // numbers whose order is not that of their bytes
	otherDates // not of ISO 8601, such as 12/24/2026
	someTimes  // times beside other strings
)

func (c content) isTime() bool { return c == dates || c == instants }

// and returns the content of the strings of two fields.
func (c content) and(other content) content {
	switch {
	case c == other:
		return c
	case c.isTime() && other.isTime():
		return instants
	case c.isTime(), other.isTime(), c == someTimes, other == someTimes:
		return someTimes
	}
	return anyText
}

const (
	structureName = "object or array"
	untypedName   = "any"
)

// textNames has the names of texts in Inferred, by their content.
var textNames = [...]string{"text", "text of dates", "text of times", "text of intervals", "text of numbers", "text of other dates",
	"text with some times"}

// sample is the values that the newest records have at one path.
type sample struct {
	path     string
	values   []string // valid JSON
	inferred Inferred
	isFinal  bool // a path without a type is recorded too, so that it never gets one

	members map[string][]string // of the values that are objects; nil until a statement names one
}

func (s *sample) member(n name) Type {
	if s.members == nil {
		s.members = make(map[string][]string)
		for _, v := range s.values {
			if v[0] == '{' {
				skipObject(v, 0, 0, func(member string, from, to int) { s.members[member] = append(s.members[member], v[from:to]) })
			}
		}
	}
	step, values := strconv.Quote(n.text), s.members[n.text]
	if !n.quoted {
		step = strings.ToLower(n.text)
	}
	if values == nil {
		for _, member := range slices.Sorted(maps.Keys(s.members)) {
			if n.fits(member) != fitsNot {
				values = append(values, s.members[member]...)
			}
		}
	}
	return (&sample{path: s.path + "." + step, values: values, inferred: s.inferred, isFinal: s.isFinal}).typ()
}

func (s *sample) element() Type {
	elements := &sample{path: s.path + "[]", inferred: s.inferred, isFinal: s.isFinal}
	for _, v := range s.values {
		fromJSON(v).elements(func(_ int64, json string) { elements.values = append(elements.values, json) })
	}
	return elements.typ()
}

// typ returns the type that the path has got earlier, or else that of the values. It is dynamic while there are only nulls and empty strings.
func (s *sample) typ() Type {
	name := s.inferred[s.path]
	if name == "" {
		if name = s.typeName(); name != "" {
			s.inferred[s.path] = name
		} else if s.isFinal {
			s.inferred[s.path] = untypedName
		}
	}
	if c := slices.Index(textNames[:], name); c >= 0 {
		return Type{ID: TypeText, sampled: true, content: content(c)}
	}
	for _, id := range []TypeID{TypeBool, TypeNumeric, TypeJSONB} {
		if name == id.String() {
			return Type{ID: id, sampled: true}
		}
	}
	return Type{parts: s}
}

func (s *sample) typeName() string {
	var first Value
	var texts []string
	for _, json := range s.values {
		switch v := fromJSON(json); {
		case v.Kind == Null:
		case first.Kind != Null && jsonbRank(v) != jsonbRank(first):
			return TypeJSONB.String()
		default:
			if first = v; v.Kind == Text && v.s != "" { // an empty string is the usual way to leave a time out
				texts = append(texts, v.s)
			}
		}
	}
	switch first.Kind {
	case Null:
		return ""
	case Text:
		if texts == nil { // the strings that are left out may be times
			return ""
		}
		return textNames[contentOf(texts)]
	case Bool:
		return TypeBool.String()
	case JSON:
		return structureName
	}
	return TypeNumeric.String()
}

func contentOf(texts []string) (all content) {
	for i, text := range texts {
		one := anyText
		if _, isTime := TimeOf(text); isTime && len(text) == len(time.DateOnly) {
			one = dates
		} else if isTime {
			one = instants
		} else if _, isInterval := intervalOf(text); isInterval {
			one = intervals
		} else if _, isNumber := numberIn(text); isNumber {
			one = digits
		} else if otherDate(text) {
			one = otherDates
		}
		if i == 0 {
			all = one
		}
		all = all.and(one)
	}
	isLikeFirst := func(text string) bool { return len(text) == len(texts[0]) && skipDigits(text, 0) == len(text) }
	if all == digits && !slices.ContainsFunc(texts, func(text string) bool { return !isLikeFirst(text) }) { // such as postal codes
		return anyText
	}
	return all
}

// adoptSampled is Adopt for a type from a sample, which converts no value of another type.
func (t *Type) adoptSampled(v Value) Value {
	switch {
	case v.Kind == Null, t.ID == TypeJSONB, t.ID == TypeText && v.Kind == Text, t.ID == TypeBool && v.Kind == Bool:
	case t.ID != TypeNumeric || !v.Kind.Numeric():
		v.origin = fromOtherType
	}
	return v
}

func errNotAsSampled(v Value, t Type) error {
	cast := t.ID.String()
	if t.content.isTime() {
		cast = TypeTimestampTZ.String()
	}
	advice := "cast it, as in COLUMN::" + cast + ", or read"
	if cast == TypeText.String() {
		advice = "read"
	}
	return fmt.Errorf("%s does not fit the type %s, which the field has got from the newest records; %s any value with COLUMN::text",
		v.describe(), t.ID, advice)
}

// byValue returns the node of a value of plain JSON as each record has it, whatever the sample has shown. So a cast helps where a record
// contradicts the sample.
func (s scope) byValue(e *syntax.Expr, n node) node {
	if !n.typ.sampled {
		return n
	}
	if n.typ.ID == TypeJSONB {
		return s.coerceTo(e, n, TypeDynamic)
	}
	stored := n.asStored().eval
	n.eval = func(row []Value) (Value, error) {
		v, err := stored(row)
		if v.origin == fromOtherType {
			v.origin = 0
		}
		return v, err
	}
	return n.as(Type{fractional: n.typ.fractional})
}

var errNoDate = errors.New("the newest records have only dates in this field, and this one has not; write COLUMN::date or COLUMN::timestamptz")

// asContent converts an operand of arithmetic whose sampled strings are all times, or all intervals.
func (s scope) asContent(e *syntax.Expr, n node) node {
	if n.typ.content == dates {
		n = s.strict(e, []node{n}, func(v []Value) (Value, error) {
			if len(v[0].s) > len(time.DateOnly) {
				return Value{}, errNoDate
			}
			return v[0], nil
		}).as(n.typ)
	}
	if to := map[content]TypeID{dates: TypeDate, instants: TypeTimestampTZ, intervals: TypeInterval}[n.typ.content]; to != TypeDynamic {
		return s.coerceTo(e, n, to)
	}
	return n
}

// shareTimes converts the alternatives whose sampled strings are times or intervals, if another alternative is one.
func (s scope) shareTimes(e *syntax.Expr, alternatives []*node) {
	hasInstant := slices.ContainsFunc(alternatives, func(n *node) bool { return n.typ.ID.isInstant() })
	hasInterval := slices.ContainsFunc(alternatives, func(n *node) bool { return n.typ.ID == TypeInterval })
	for _, n := range alternatives {
		if hasInstant && n.typ.content.isTime() || hasInterval && n.typ.content == intervals {
			*n = s.asContent(e, *n)
		}
	}
}

// usesAsTime reports whether a comparison reads a string of plain JSON as a time: all its sampled strings are times, or it meets a
// constant with a time of day. The comparer then also notices the dates that it cannot read.
func usesAsTime(n, other node) bool {
	switch id := other.typ.ID; {
	case !n.typ.sampled || n.typ.ID != TypeText:
		return false
	case n.typ.content.isTime():
		return id == TypeUnknown || id == TypeDynamic || id == TypeText || id == TypeString
	}
	text := other.constant.s
	return other.typ.ID == TypeUnknown && (len(text) > len(time.DateOnly) && timeShaped(text) || n.typ.content == otherDates)
}

// beside returns the type as which a value meets another in a comparison. A string of plain JSON may be a copy of the other one, so it does
// not decide whether padding or case counts, as a text does.
func (t Type) beside(other Type) TypeID {
	if t.sampled && t.ID == TypeText && (other.ID == TypeDynamic || other.ID == TypeString || other.ID.ignoresCase()) {
		return TypeString
	}
	return t.ID
}

// noteSample says where the type of a field compares its values otherwise than they are likely to be meant.
func (r *resolver) noteSample(e *syntax.Expr, p purpose, t Type) {
	var text string
	switch {
	case t.sampled && t.ID == TypeJSONB:
		text = mixedTypesNote
	case p == forEquality:
	case t.content == digits:
		text = digitStringsNote
	case t.content == otherDates:
		text = otherDatesNote
	case t.content == someTimes:
		text = someTimesNote
	}
	if text != "" {
		r.note(fmt.Sprintf("%.80s: %s", r.textOf(e), text))
	}
}

const (
	mixedTypesNote = "numbers, strings and times count as different values, even if they mean the same. " +
		"::numeric or ::timestamp gives them one type."
	digitStringsNote = `strings were ordered by their bytes, so "10" comes before "9". ::numeric orders them as numbers.`
	otherDatesNote   = "dates that are not ISO 8601 were compared by their bytes, not as times."
	someTimesNote    = "only some of the strings are times of ISO 8601, so all were compared by their bytes. ::timestamptz compares them as times."
)
