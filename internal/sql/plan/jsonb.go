package plan

import (
	"cmp"
	"slices"
	"strings"
)

// This file writes and orders documents as PostgreSQL's jsonb does.

// IsJSONNull reports whether a value is the null of a jsonb, which is not the null of SQL.
func (v Value) IsJSONNull() bool { return v.Kind == JSON && v.s == "null" }

type jsonbMember struct{ name, json string }

// jsonbParts returns the elements of an array, or the members of an object with the shorter names first. Of several with one name, the
// last counts.
func jsonbParts(json string) (parts []jsonbMember) {
	if json[0] == '[' {
		skipArray(json, 0, 0, func(element string) { parts = append(parts, jsonbMember{json: element}) })
		return parts
	}
	skipObject(json, 0, 0, func(name string, from, to int) { parts = append(parts, jsonbMember{name, json[from:to]}) })
	slices.Reverse(parts)
	slices.SortStableFunc(parts, func(a, b jsonbMember) int {
		return cmp.Or(cmp.Compare(len(a.name), len(b.name)), strings.Compare(a.name, b.name))
	})
	return slices.CompactFunc(parts, func(a, b jsonbMember) bool { return a.name == b.name })
}

// jsonbText takes valid JSON.
func jsonbText(json string) string { return printable(view(appendJSONB(nil, json))) }

func appendJSONB(b []byte, json string) []byte {
	if !structured(json) {
		if v := fromJSON(json); v.Kind == Text {
			return AppendQuoted(b, v.s)
		}
		return append(b, json...)
	}
	b = append(b, json[0])
	for i, part := range jsonbParts(json) {
		if i > 0 {
			b = append(b, ", "...)
		}
		if json[0] == '{' {
			b = append(AppendQuoted(b, part.name), ": "...)
		}
		b = appendJSONB(b, part.json)
	}
	return append(b, json[len(json)-1])
}

// jsonbRank orders the kinds of documents.
func jsonbRank(v Value) int {
	switch {
	case v.Kind == Text:
		return 1
	case v.Kind.Numeric():
		return 2
	case v.Kind == Bool:
		return 3
	case v.IsJSONNull():
		return 0
	case v.s[0] == '[':
		return 4
	}
	return 5
}

// compareJSONB orders two documents. An empty array comes before all others, but only at the top.
func compareJSONB(a, b Value) int {
	if x, y := a.elements(nil) == 0, b.elements(nil) == 0; x != y {
		return firstIf(x)
	}
	return compareJSONBParts(a, b)
}

func compareJSONBParts(a, b Value) int {
	if order := cmp.Compare(jsonbRank(a), jsonbRank(b)); order != 0 || a.IsJSONNull() {
		return order
	}
	if a.Kind != JSON {
		order, _ := Compare(a, b) // values of one rank are comparable
		return order
	}
	x, y := jsonbParts(a.s), jsonbParts(b.s)
	if len(x) != len(y) {
		return cmp.Compare(len(x), len(y))
	}
	return slices.CompareFunc(x, y, func(p, q jsonbMember) int {
		if p.name != q.name {
			return strings.Compare(p.name, q.name)
		}
		return compareJSONBParts(jsonbOf(p.json), jsonbOf(q.json))
	})
}
