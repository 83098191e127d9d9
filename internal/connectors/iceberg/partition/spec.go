// Package partition computes the partition of an Iceberg table that a row belongs to.
package partition

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// FirstFieldID is the id of a table's first partition field.
const FirstFieldID = 1000

// Spec says how a table is partitioned.
type Spec struct {
	ID     int            `json:"spec-id"`
	Fields []Field        `json:"fields"`
	Other  jsontext.Value `json:",embed"` // the members that this package does not know
}

// Field is a transform of a column.
type Field struct {
	Name      string         `json:"name"`
	Transform string         `json:"transform"`
	SourceID  int            `json:"source-id,omitzero"` // a transform of several columns has another member instead
	ID        int            `json:"field-id"`
	Other     jsontext.Value `json:",embed"`
}

// IsUnpartitioned reports whether all rows are in one partition.
func (s Spec) IsUnpartitioned() bool {
	return !slices.ContainsFunc(s.Fields, func(f Field) bool { return f.Transform != "void" })
}

// SplitTerms splits a list such as "day(ts), bucket(id, 16)" at the commas outside brackets.
func SplitTerms(list string) (terms []string) {
	depth, start := 0, 0
	for i, c := range list + "," {
		switch {
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == ',' && (depth == 0 || i == len(list)):
			if term := strings.TrimSpace(list[start:i]); term != "" {
				terms = append(terms, term)
			}
			start = i + 1
		}
	}
	return terms
}

// Parse returns the first spec of a table. The terms are those of Apache's sink: "region", "day(ts)", "hours(ts)", "bucket(id, 16)" or
// "truncate(name, 4)". The fields get the names that Iceberg's library gives them.
func Parse(terms []string, s *schema.Schema) (Spec, error) {
	var spec Spec
	for i, term := range terms {
		column, transform, suffix, err := parseTerm(strings.TrimSpace(term))
		if err != nil {
			return Spec{}, err
		}
		source, found := s.Find(column)
		if !found {
			return Spec{}, fmt.Errorf("cannot partition by %s: the table has no column %s", term, column)
		}
		f := Field{Name: column + suffix, Transform: transform, SourceID: source.ID, ID: FirstFieldID + i}
		if _, taken := s.Find(f.Name); taken && suffix != "" {
			return Spec{}, fmt.Errorf("cannot partition by %s: the partition field would have the name of the column %s", term, f.Name)
		}
		for _, earlier := range spec.Fields {
			bothTimes := slices.Contains(timeTransforms, transform) && slices.Contains(timeTransforms, earlier.Transform)
			if earlier.Name == f.Name || earlier.SourceID == f.SourceID && bothTimes {
				return Spec{}, fmt.Errorf("cannot partition by %s: it repeats the partition field %s", term, earlier.Name)
			}
		}
		spec.Fields = append(spec.Fields, f)
	}
	_, err := spec.Bind(s)
	return spec, err
}

var timeTransforms = []string{"year", "month", "day", "hour"}

func parseTerm(term string) (column, transform, suffix string, err error) {
	if !strings.ContainsAny(term, "()") {
		return term, "identity", "", nil
	}
	if m := regexp.MustCompile(`^(\w+)\s*\(\s*([^,()]+?)\s*(?:,\s*([1-9]\d*)\s*)?\)$`).FindStringSubmatch(term); m != nil {
		name, column, width := strings.ToLower(m[1]), m[2], m[3]
		switch unit := strings.TrimSuffix(name, "s"); {
		case name == "identity" && width == "":
			return column, name, "", nil
		case slices.Contains(timeTransforms, unit) && width == "":
			return column, unit, "_" + unit, nil
		case name == "bucket" && width != "":
			return column, "bucket[" + width + "]", "_bucket", nil
		case name == "truncate" && width != "":
			return column, "truncate[" + width + "]", "_trunc", nil
		}
	}
	return "", "", "", fmt.Errorf("cannot partition by %s: use a column C, year(C), month(C), day(C), hour(C), bucket(C, N) or truncate(C, N)", term)
}

// Bound is a spec together with the types of one schema.
type Bound struct {
	Spec    Spec
	Sources []schema.Field // the column of each field; that of a void field may have been dropped, and then has only its id
	Types   []schema.Type  // the type of each field's values

	transforms []transform
}

// Bind returns an error if a transform is unknown, or does not apply to its column.
func (s Spec) Bind(columns *schema.Schema) (*Bound, error) {
	b := &Bound{Spec: s}
	for _, f := range s.Fields {
		source, found := columns.ByID(f.SourceID)
		if !found && f.Transform != "void" {
			return nil, fmt.Errorf("the partition field %s has no column", f.Name)
		}
		if !found {
			source = schema.Field{ID: f.SourceID, Type: schema.Type{Kind: schema.Int}}
		}
		apply, result, err := transformOf(f.Transform, source.Type)
		if err != nil {
			return nil, fmt.Errorf("cannot partition by the column %s: %w", source.Name, err)
		}
		b.Sources, b.Types, b.transforms = append(b.Sources, source), append(b.Types, result), append(b.transforms, apply)
	}
	return b, nil
}

// Apply returns the partition of a row, given a value for each of Sources. The result shares no memory with them.
func (b *Bound) Apply(values [][]byte) (Tuple, error) {
	if len(values) != len(b.Sources) {
		return nil, fmt.Errorf("%d values for %d partition fields", len(values), len(b.Sources))
	}
	tuple := make(Tuple, len(values))
	for i, value := range values {
		if value == nil {
			continue
		}
		source := b.Sources[i]
		if size := source.Type.Size(); size > 0 && len(value) != size || source.Type.Kind == schema.Decimal && len(value) == 0 {
			return nil, fmt.Errorf("the column %s of type %s has a value of %d bytes", source.Name, source.Type, len(value))
		}
		var err error
		if tuple[i], err = b.transforms[i](value); err != nil {
			return nil, fmt.Errorf("the partition field %s: %w", b.Spec.Fields[i].Name, err)
		}
	}
	return tuple, nil
}

// Tuple is a partition: a value, or nil, for each field of a spec.
type Tuple [][]byte

// Key returns a string that is equal for equal tuples only.
func (t Tuple) Key() string {
	key := make([]byte, 0, 64)
	for _, value := range t {
		if value == nil {
			key = append(key, 0)
		} else {
			key = append(binary.AppendUvarint(key, uint64(len(value))+1), value...)
		}
	}
	return string(key)
}
