package elastic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// The type of a mapped field never changes, and Elasticsearch coerces numbers to it without an error. So the sink compares each new schema
// with the mapping, and then checks the values of the fields that are mapped too narrowly. A user may have chosen a narrow type on purpose.

// fieldMapping is the mapping of an index or of a field, as the cluster returns it.
type fieldMapping struct {
	Type       string                  `json:"type"`
	Format     string                  `json:"format"`
	Properties map[string]fieldMapping `json:"properties"`
	// If any of these is set, the user has decided how new fields are mapped.
	Dynamic   json.RawMessage `json:"dynamic"`
	Enabled   json.RawMessage `json:"enabled"`
	Templates json.RawMessage `json:"dynamic_templates"`
}

// misreads reports whether a mapping takes the times of a schema for milliseconds, although they count other units.
func (m fieldMapping) misreads(s *connect.Schema) bool {
	return isDate(m.Type) && isMisreadAsDate(s) && (m.Format == "" || strings.Contains(m.Format, "epoch_millis"))
}

func isDate(mapped string) bool { return mapped == "date" || mapped == "date_nanos" }

// narrowField is a field whose mapping does not hold all values of its schema.
type narrowField struct {
	path   []string
	mapped string
	schema *connect.Schema
}

// indexSchema is an index with a schema of its records, which may be nil.
type indexSchema struct {
	index  string
	schema *connect.Schema
}

// reindexAdvice does not suggest a reset of the offsets, because the oldest record would restore the old mapping.
const reindexAdvice = "Stop the sink, reindex the documents into an index of the same name with a wider mapping, and resume it"

var integerBits = map[string]int{"byte": 8, "short": 16, "integer": 32, "long": 64}

// drift compares a schema with a mapping. additions maps the new fields of type double, which the cluster would map as float.
// It is nil if there are none.
func (w writer) drift(s *connect.Schema, m fieldMapping, path []string) (narrow []narrowField, additions map[string]any) {
	for s.Type() == connect.TypeArray {
		s = s.Values()
	}
	if s.Type() != connect.TypeStruct {
		wanted, _ := w.typeOf(s)["type"].(string)
		bits, needed := integerBits[m.Type], cmp.Or(integerBits[wanted], math.MaxInt)
		switch {
		case m.Type == "" && m.Properties == nil && wanted == "double":
			return nil, w.typeOf(s)
		case bits > 0 && bits < needed, m.Type == "float" && wanted != "float", m.misreads(s):
			return []narrowField{{path, m.Type, s}}, nil
		}
		return nil, nil
	}
	properties := map[string]any{}
	for _, f := range s.Fields() {
		inner := m
		for name := range strings.SplitSeq(f.Name, ".") { // the cluster makes objects of a dotted name
			inner = inner.Properties[name]
		}
		found, added := w.drift(f.Schema, inner, append(slices.Clip(path), f.Name))
		narrow = append(narrow, found...)
		if added != nil {
			properties[f.Name] = added
		}
	}
	if len(properties) == 0 || m.Type != "" || m.Dynamic != nil || m.Enabled != nil || m.Templates != nil {
		return narrow, nil
	}
	return narrow, map[string]any{"properties": properties}
}

// loses reports whether the mapping changes or refuses a value of the field, which is at a path below v.
func (f *narrowField) loses(v connect.Value, path []string) bool {
	switch {
	case v.IsNull():
		return false
	case v.Type() == connect.TypeArray:
		return slices.ContainsFunc(v.Items(), func(item connect.Value) bool { return f.loses(item, path) })
	case len(path) > 0:
		member, _ := v.Field(path[0])
		return f.loses(member, path[1:])
	case isDate(f.mapped):
		return true
	}
	var buf [40]byte
	text, _ := writer{}.append(buf[:0], f.schema, v) // it fails only for a document
	text = bytes.Trim(text, `"`)
	number, err := strconv.ParseFloat(string(text), 64)
	if bits := integerBits[f.mapped]; bits > 0 {
		limit := math.Ldexp(1, bits-1)
		return err != nil || number != math.Trunc(number) || number < -limit || number >= limit
	}
	kept, _ := strconv.ParseFloat(string(strconv.AppendFloat(buf[:0], number, 'e', -1, 32)), 64)
	return err != nil || kept != number && float64(float32(number)) != number
}

// checkMapping raises a finding for the first value that each narrow field loses. A time that would be misread fails the task.
func (s *sink) checkMapping(key indexSchema, r *connect.SinkRecord) error {
	if len(s.prepared[key]) == 0 {
		return nil
	}
	for _, f := range s.prepared[key] {
		if isDate(f.mapped) && f.loses(r.Value.Value, f.path) {
			return fmt.Errorf("the index %s maps the field %s as %s, and would read its %s in the record %s as milliseconds. Convert the "+
				"field with the TimestampConverter transform, or map it as long", key.index, strings.Join(f.path, "."), f.mapped,
				logical.Of(f.schema).Name, r.Mark)
		}
	}
	s.prepared[key] = slices.DeleteFunc(s.prepared[key], func(f narrowField) bool {
		if !f.loses(r.Value.Value, f.path) {
			return false
		}
		name := strings.Join(f.path, ".")
		// Verdict: harmless: The document is stored whole or refused; only the index's mapping is narrow.
		s.ReportLoss(connect.Loss{Subject: r.Mark.TopicPartition().Topic, Cause: "mapping " + name, Text: fmt.Sprintf(
			"The index %s maps the field %s as %s, which does not hold its value in the record %s. Such values are refused, "+
				"or rounded in searches and aggregations. %s.", key.index, name, f.mapped, r.Mark, reindexAdvice)})
		return true
	})
	return nil
}

// adaptMapping gives an index without a mapping that of a record. Otherwise it returns the narrow fields. It changes no mapped field.
func (s *sink) adaptMapping(ctx context.Context, index string, r *connect.SinkRecord) ([]narrowField, error) {
	wanted := s.mapping(r)
	if wanted == nil {
		return s.misreadDates(ctx, index, r.Value.Schema)
	}
	found, err := s.client.mapping(ctx, index)
	if err != nil {
		return nil, err
	}
	if len(found.Properties) == 0 {
		return nil, s.client.extend(ctx, index, wanted)
	}
	narrow, additions := s.drift(r.Value.Schema, found, nil)
	if additions == nil {
		return narrow, nil
	}
	err = s.client.extend(ctx, index, additions)
	if isFinal(err) { // writing documents needs no permission to change the mapping
		// Verdict: harmless: The document is stored whole or refused; only the index's mapping is narrow.
		s.ReportLoss(connect.Loss{Subject: r.Mark.TopicPartition().Topic, Cause: "new fields", Expected: true, Text: fmt.Sprintf(
			"The index %s may map new fields of type double as float, because the sink could not extend its mapping: %v.", index, err)})
		return narrow, nil
	}
	if err == nil {
		s.Log.Info("added fields to the mapping of an Elasticsearch index", "index", index, "mapping", additions)
	}
	return narrow, err
}

// isFinal reports whether the cluster has refused a request, and would do so again.
func isFinal(err error) bool {
	status, hasStatus := errors.AsType[*statusError](err)
	return hasStatus && status.status < 500 && !busy(status.status) && !isReadOnly(err)
}
