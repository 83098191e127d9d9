package plan

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/system/work"
)

// This file has the arrays of SQL. A value has the JSON of its elements, and its type says how to read them.

// elementsOf returns the elements of an array of the type.
func (t Type) elementsOf(array Value) (all []Value, err error) {
	element := t.elementType()
	array.elements(func(_ int64, json string) {
		v := element.read(json)
		if v.origin == fromOtherType {
			err = errOtherType(v, element)
		}
		all = append(all, v)
	})
	return all, err
}

func arrayOf(all []Value, _ Value) (Value, error) {
	b := []byte{'['}
	for i, v := range all {
		if i > 0 {
			b = append(b, ',')
		}
		if b = v.appendElement(b); len(b) > maxText {
			return Value{}, errTextLength
		}
	}
	return Value{Kind: JSON, s: view(append(b, ']'))}, nil
}

// castArray reads an array of one dimension as PostgreSQL writes it, or as JSON.
func (t Type) castArray(v Value) (Value, error) {
	if text, valid := document(v.s); valid && text[0] == '[' {
		return Value{Kind: JSON, s: text}, nil
	}
	all, valid := splitArray(v.s)
	if !valid {
		return Value{}, fmt.Errorf("%s is not an array; write one as '{a,b}', or 'a' = any(COLUMN) for an element", v.describe())
	}
	convert := conversion(Type{ID: TypeUnknown}, t.elementType())
	for i := range all {
		if number, is := numberIn(all[i].s); is && convert == nil && t.elementType().ID == TypeDynamic {
			all[i] = number
		}
		if all[i].Kind == Null || convert == nil {
			continue
		}
		var err error
		if all[i], err = convert(all[i]); err != nil {
			return Value{}, err
		}
	}
	return arrayOf(all, Value{})
}

// splitArray returns the elements of a text such as {a,"b c",NULL}.
func splitArray(text string) (all []Value, valid bool) {
	rest, opens := strings.CutPrefix(strings.TrimSpace(text), "{")
	rest, closes := strings.CutSuffix(rest, "}")
	if rest = strings.TrimSpace(rest); !opens || !closes || rest == "" {
		return nil, opens && closes
	}
	for more := true; more; {
		var element string
		if rest = strings.TrimSpace(rest); strings.HasPrefix(rest, `"`) {
			var b []byte
			i := 1
			for ; i < len(rest) && rest[i] != '"'; i++ {
				if rest[i] == '\\' && i+1 < len(rest) {
					i++
				}
				b = append(b, rest[i])
			}
			if i == len(rest) {
				return nil, false
			}
			if element, rest, more = strings.Cut(rest[i+1:], ","); strings.TrimSpace(element) != "" {
				return nil, false
			}
			all = append(all, untyped(string(b)))
			continue
		}
		element, rest, more = strings.Cut(rest, ",")
		switch element = strings.TrimSpace(element); {
		case element == "" || strings.ContainsAny(element, `{}"\`):
			return nil, false
		case strings.EqualFold(element, "null"):
			all = append(all, Value{})
		default:
			all = append(all, untyped(element))
		}
	}
	return all, true
}

var arrayEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// arrayText writes an array as PostgreSQL does.
func (t Type) arrayText(array Value) (Value, error) {
	all, err := t.elementsOf(array)
	element := t.elementType()
	write := textWriter(element)
	for i := 0; i < len(all) && err == nil; i++ {
		v := all[i]
		switch {
		case v.Kind == Null:
			all[i] = TextOf("NULL")
			continue
		case v.Kind == Bool:
			v = TextOf(v.String()[:1])
		case write != nil && element.ID != TypeChar:
			v, err = write(v)
		}
		if element.ID != TypeArray && (v.s == "" || strings.EqualFold(v.s, "null") || strings.ContainsAny(v.s, "{},\"\\ \t\n\r\v\f")) {
			v.s = `"` + arrayEscapes.Replace(v.s) + `"`
		}
		all[i] = TextOf(v.s)
	}
	inner, errLength := join(",", all)
	return TextOf("{" + inner.s + "}"), cmp.Or(err, errLength)
}

// compareArrays compares element by element. Nulls are equal, and come last.
func (t Type) compareArrays(c *comparer, a, b Value) (int, error) {
	x, errX := t.elementsOf(a)
	y, errY := t.elementsOf(b)
	if err := cmp.Or(errX, errY); err != nil {
		return 0, err
	}
	for i := range min(len(x), len(y)) {
		if order, err := (Order{comparer: c}).directed(&x[i], &y[i]); order != 0 || err != nil {
			return order, err
		}
	}
	return cmp.Compare(len(x), len(y)), nil
}

// containsElements is @> of two arrays. No array contains a null.
func (t Type) containsElements(account *work.Account, c *comparer, whole, part Value) (Value, error) {
	all, errAll := t.elementsOf(whole)
	wanted, errWanted := t.elementsOf(part)
	if err := cmp.Or(errAll, errWanted); err != nil {
		return Value{}, err
	}
	for _, w := range wanted {
		if !account.Step(len(whole.s)) {
			return Value{}, account.Err()
		}
		found := false
		for i := 0; i < len(all) && !found && w.Kind != Null; i++ {
			if all[i].Kind == Null {
				continue
			}
			order, err := c.compare(&all[i], &w)
			if err != nil {
				return Value{}, err
			}
			found = order == 0
		}
		if !found {
			return boolean(false), nil
		}
	}
	return boolean(true), nil
}
