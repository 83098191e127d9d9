package plan

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// maxFields is the number of fields that a star can stand for.
const maxFields = 1000

// maxSample is the size after which a shape keeps no further values to infer types from.
const maxSample = 8 << 20

// Shape is what some records of a topic look like.
type Shape struct {
	fields  []string // in the order in which they came first
	keys    bool     // some records have a key
	others  bool     // some values are no objects
	values  bool     // some records have a value, even if it cannot be decoded
	payload bool     // some values have the name payload; see Datum.Payload
	changes bool     // CDC has written some values without a schema

	key, value schemas

	plain      sample // the values without a schema
	plainBytes int
}

// schemas has the declarations of the keys or of the values of some records.
type schemas struct {
	all  []Declaration        // with a nil if some have none
	last map[int32]declaredAt // by partition
}

type declaredAt struct {
	Declaration
	timestamp int64
}

func (s *schemas) add(r *Record, d Datum) {
	if d.Bytes == nil && d.Declared == nil || d.Err != nil {
		return
	}
	if !slices.Contains(s.all, d.Declared) {
		s.all = append(s.all, d.Declared)
	}
	if s.last == nil {
		s.last = make(map[int32]declaredAt)
	}
	s.last[r.Partition] = declaredAt{d.Declared, r.Timestamp}
}

// typeOf returns the type of the keys or of the values. The rows of a captured table have that of the newest one, as a column of a database
// has one type. Another topic may have records of several schemas side by side. Its records without a schema do not count beside those
// with one, or a single such record would change the meaning of a statement for as long as it is among the newest.
func (s *schemas) typeOf(captured bool) Type {
	if len(s.all) == 0 {
		return Type{}
	}
	newest := s.last[slices.MaxFunc(slices.Sorted(maps.Keys(s.last)), func(p, q int32) int {
		return cmp.Compare(s.last[p].timestamp, s.last[q].timestamp)
	})].Declaration
	if captured {
		return TypeOf(newest)
	}
	declared := slices.DeleteFunc(slices.Clone(s.all), func(d Declaration) bool { return d == newest || d == nil })
	if newest != nil {
		declared = slices.Insert(declared, 0, newest)
	}
	return TypeOf(declared...)
}

// HasValues reports whether the records were more than tombstones.
func (s *Shape) HasValues() bool { return s.values }

// MissedSchema reports whether a value has a schema although the plan has seen none, so that its columns lack their types. The topic was
// then empty a moment ago, or the registry unavailable.
func (s *Source) MissedSchema(value Datum) bool {
	return value.Declared != nil && s.shape != nil && len(s.shape.value.all) == 0
}

// Add looks at one more record.
func (s *Shape) Add(r *Record) {
	s.keys = s.keys || r.Key.Bytes != nil
	s.values = s.values || r.Value.Bytes != nil || r.Value.Declared != nil
	s.key.add(r, r.Key)
	s.value.add(r, r.Value)
	s.payload = s.payload || r.Value.Payload
	s.changes = s.changes || r.Value.Declared == nil && r.Value.Err == nil && (r.Value.After().Form == Schema || r.hasCDCHeader())
	v := r.Value.value()
	if v.Kind != JSON || v.s[0] != '{' {
		s.others = s.others || v.Kind != Null
		return
	}
	if r.Value.Declared == nil && s.plainBytes < maxSample {
		s.plain.values, s.plainBytes = append(s.plain.values, strings.Clone(v.s)), s.plainBytes+len(v.s)
	}
	skipObject(v.s, 0, 0, func(member string, _, _ int) {
		if len(s.fields) <= maxFields && !slices.Contains(s.fields, member) {
			s.fields = append(s.fields, strings.Clone(member))
		}
	})
}

// Infer lets the records give the fields of plain JSON their types. The types in known stay as they are, and may be nil. A plan adds the
// others to the result as it needs them.
func (s *Shape) Infer(known Inferred) Inferred {
	if s.plain.inferred = known; known == nil {
		s.plain.inferred = make(Inferred)
	}
	return s.plain.inferred
}

// MakeFinal keeps later records from giving a type to a field that these have only as null, or lack. It has no effect without records.
func (s *Shape) MakeFinal() { s.plain.isFinal = len(s.plain.values) > 0 }

// valueType returns the type of the values. The rows of a database have types that their JSON does not show, so none are inferred for them.
func (s *Shape) valueType(of *Source) Type {
	t := s.value.typeOf(of.Captured)
	if s.plain.inferred != nil && len(t.declared) == 0 && !s.changes && !of.Captured {
		t.parts = &s.plain
	}
	return t
}

// isDeclared reports whether a schema lists the fields of a source.
func (s *Shape) isDeclared(of *Source) bool { return s.value.typeOf(of.Captured).ID == TypeRecord }

func (s *Shape) has(of *Source, n name) bool {
	_, declared := s.value.typeOf(of.Captured).member(n)
	return declared || s.payload && n.isPayload() ||
		slices.ContainsFunc(s.fields, func(field string) bool { return n.fits(field) != fitsNot })
}

// UnknownFields returns the fields that the statement names, and that neither the newest records nor their schema has. It returns none if
// those records have shown nothing.
func (s *Source) UnknownFields() (unknown []Input) {
	for _, c := range s.fields {
		if c.written && len(s.shape.value.all) > 0 && !s.shape.has(s, c.name) {
			unknown = append(unknown, Input{c.name.text, c.name.quoted})
		}
	}
	return unknown
}

// Has reports whether a value has a field.
func (d Datum) Has(field Input) bool { return d.value().member(name{field.Name, field.Quoted}) != "" }
