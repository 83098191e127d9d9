package footprint

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/system/work"
)

// recordMapBytes is what package avro allocates for a record or a map itself.
const recordMapBytes = 320

// Avro estimates the memory that package avro allocates to decode the records of one schema. It is safe for concurrent use.
type Avro struct {
	root  *avro.SchemaNode
	named map[string]*avro.SchemaNode
	// defaults is the maximum number of bytes that field defaults add to one record inside an array or a map.
	defaults int
	// defaultsBy maps a field name or alias to that maximum among the record types that have such a field.
	defaultsBy map[string]int
	// filled caches the bytes that each field's default adds, including the defaults of the nested fields that the default value omits.
	filled map[*avro.SchemaField]int

	// decimal is set if the schema has the logical type decimal or big-decimal, and bigDecimal only for the latter.
	decimal, bigDecimal bool
	scale               int // the largest scale of the schema's decimals
}

// NewAvro returns the footprint of a schema.
func NewAvro(root *avro.SchemaNode) *Avro {
	t := &Avro{root: root, named: map[string]*avro.SchemaNode{}, defaultsBy: map[string]int{}, filled: map[*avro.SchemaField]int{}}
	t.add(root, "")
	t.weighDefaults(root, false, map[*avro.SchemaNode]bool{})
	return t
}

// Named returns the type that has this name, or nil.
func (t *Avro) Named(name string) *avro.SchemaNode { return t.named[name] }

// add finds the named types, and gives each reference its full name, since two namespaces may have a type of the same name.
func (t *Avro) add(n *avro.SchemaNode, space string) {
	if n == nil {
		return
	}
	switch dot := strings.LastIndexByte(n.Name, '.'); {
	case dot >= 0:
		space, t.named[n.Name] = n.Name[:dot], n
	case n.Name != "":
		space, t.named[strings.TrimPrefix(n.Namespace+"."+n.Name, ".")] = n.Namespace, n
	case t.named[space+"."+n.Type] != nil && !strings.Contains(n.Type, ".") && !slices.Contains(avroKinds, n.Type):
		n.Type = space + "." + n.Type
	}
	t.decimal = t.decimal || strings.HasSuffix(n.LogicalType, "decimal")
	t.bigDecimal, t.scale = t.bigDecimal || n.LogicalType == "big-decimal", max(t.scale, min(n.Scale, maxScale))
	for i := range n.Fields {
		t.add(&n.Fields[i].Type, space)
	}
	for i := range n.Branches {
		t.add(&n.Branches[i], space)
	}
	t.add(n.Items, space)
	t.add(n.Values, space)
}

var avroKinds = strings.Fields("null boolean int long float double bytes string array map union")

// defaultOf returns what the default of a field adds to a record.
func (t *Avro) defaultOf(f *avro.SchemaField) int {
	if _, known := t.filled[f]; !known && f.HasDefault {
		t.filled[f] = 0 // ends a recursion
		t.filled[f] = min(valueBytes+len(fmt.Sprint(f.Default))+t.leftOut(&f.Type, f.Default), 1<<30)
	}
	return t.filled[f]
}

// leftOut returns what defaults add to a value for the fields that its records leave out.
func (t *Avro) leftOut(n *avro.SchemaNode, v any) (size int) {
	if n == nil {
		return 0
	}
	if n.Name == "" {
		n = cmp.Or(t.named[n.Type], n)
	}
	for i := range n.Branches {
		size = max(size, t.leftOut(&n.Branches[i], v))
	}
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			size += t.leftOut(n.Items, item)
		}
	case map[string]any:
		for _, member := range v {
			size += t.leftOut(n.Values, member)
		}
		for i := range n.Fields {
			if member, given := v[n.Fields[i].Name]; given {
				size += t.leftOut(&n.Fields[i].Type, member)
			} else {
				size += t.defaultOf(&n.Fields[i])
			}
		}
	}
	return size
}

// weighDefaults sets t.defaults and t.defaultsBy. It visits each type that is repeated once.
func (t *Avro) weighDefaults(n *avro.SchemaNode, repeated bool, seen map[*avro.SchemaNode]bool) {
	if n == nil || seen[n] {
		return
	}
	if seen[n] = repeated; repeated && n.Name == "" {
		t.weighDefaults(t.named[n.Type], true, seen)
	}
	size := 0
	for i := range n.Fields {
		f := &n.Fields[i]
		if t.weighDefaults(&f.Type, repeated, seen); repeated && f.HasDefault {
			size += t.defaultOf(f)
		}
	}
	t.defaults = max(t.defaults, size)
	for i := 0; i < len(n.Fields) && size > 0; i++ {
		for _, name := range append([]string{n.Fields[i].Name}, n.Fields[i].Aliases...) {
			t.defaultsBy[name] = max(t.defaultsBy[name], size)
		}
	}
	for i := range n.Branches {
		t.weighDefaults(&n.Branches[i], repeated, seen)
	}
	t.weighDefaults(cmp.Or(n.Items, n.Values), true, seen)
}

// ReserveJSON charges a record that is given as JSON, and reports whether the account allows it.
// The caller must reject a key that is no field of its record.
func (t *Avro) ReserveJSON(a *work.Account, text []byte) bool {
	defaults := 0
	values, objects := countJSON(text, func(rest []byte) { defaults += t.defaultsOf(rest) })
	return a.Take(len(text) + values*valueBytes + objects*recordMapBytes + defaults + t.digitsIn(text, values))
}

// defaultsOf returns the most that defaults add to the object whose members begin the text. Its first key says which records it may be.
// Most objects are the tags of unions, which are no records.
func (t *Avro) defaultsOf(members []byte) int {
	rest, hasKey := bytes.CutPrefix(bytes.TrimLeft(members, " \t\r\n"), []byte(`"`))
	if !hasKey || t.defaults == 0 {
		return t.defaults
	}
	key, _, _ := bytes.Cut(rest, []byte(`"`))
	if bytes.IndexByte(key, '\\') >= 0 {
		return t.defaults
	}
	return t.defaultsBy[string(key)]
}
