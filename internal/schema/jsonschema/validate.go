package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	library "github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// A validation may take stepsFree steps. Each member and element of the value adds stepsEach, and stepsBranch for each branch.
	stepsFree, stepsEach, stepsBranch = 500_000, 100, 8
	// An error keeps the path of its value, so a step counts once more for each stepLevels of nesting.
	stepLevels = 32
	// maxCauses is how many causes an error names.
	maxCauses = 50
	// maxErrors is how many errors a validation may keep. A value that could have more is validated by the brief copy of the schema.
	maxErrors = 100_000
	// maxDigits bounds a number with the zeros of its exponent. The library computes them all, and panics beyond a million.
	maxDigits = 10_000
)

var errSteps = errors.New("the value takes too many steps to validate: the schema tries several branches at each of its levels")

var errDigits = fmt.Errorf("a number has more than %d digits", maxDigits)

// Validate reports why a value, as encoding/json decodes it with UseNumber, is no instance of the schema.
func (s *Schema) Validate(v any) (err error) {
	var x extent
	if x.add(v, 1); x.digits > maxDigits {
		return errDigits
	}
	unmetered := s.meter == nil && s.instructions > matchingFree/(1+x.bytes) // a brief copy always has a meter
	if unmetered || x.values > maxErrors/(1+s.branches)/(1+x.depth/stepLevels+x.digits/500) {
		if s, err = s.brief.get(); err != nil {
			return err
		}
	}
	if err = s.meter.validate(s.compiled, v, x); err == nil {
		return nil
	}
	if invalid, ok := err.(*library.ValidationError); ok {
		prune(invalid, maxCauses)
	}
	return errors.New(strings.Join(strings.Fields(err.Error()), " "))
}

// prune keeps the first causes of an error, and returns how many more there is space for.
func prune(e *library.ValidationError, limit int) int {
	for i, cause := range e.Causes {
		if limit == 0 {
			e.Causes = append([]*library.ValidationError(nil), e.Causes[:i]...) // frees the others
			break
		}
		limit = prune(cause, limit-1)
	}
	return limit
}

// meter ends a validation that takes too many steps. The library tries each branch at each level and keeps all errors, so a recursive
// oneOf takes exponential time and memory. Its only hook before it descends is the check of a format, which has no state of the call.
// So the validations of one schema take turns.
type meter struct {
	mu     sync.Mutex
	left   int
	widest int // the most branches of a part; any value may try them all

	failures map[*library.Schema]int // of each part in this validation; only a brief copy has them

	matching, unclocked int64 // instructions times bytes of patterns: in this validation, and since the last reading of the clock
	until               time.Time
	late                bool // a match was cut short, so the outcome is void
}

// allParts returns the parts of a schema, and whether one is reached in two ways.
func allParts(root *library.Schema) (seen map[*library.Schema]bool, shared bool) {
	seen = map[*library.Schema]bool{}
	for next := []*library.Schema{root}; len(next) > 0; next = next[1:] {
		if s := next[0]; seen[s] {
			shared = true
		} else {
			seen[s], next = true, append(next, partsOf(s)...)
		}
	}
	return seen, shared
}

func branchesOf(s *library.Schema) int { return len(s.AllOf) + len(s.AnyOf) + len(s.OneOf) }

// fanOut returns about how many branches a part tries on one value, without recursion.
func fanOut(s *library.Schema, known map[*library.Schema]int) int {
	if n, found := known[s]; found {
		return n
	}
	known[s] = 0
	sum, below := 0, 0
	for i, part := range partsOf(s) { // the branches come first
		if n := fanOut(part, known); i < branchesOf(s) {
			sum = min(sum+1+n, maxErrors)
		} else {
			below = max(below, n)
		}
	}
	known[s] = min(sum+below, maxErrors)
	return known[s]
}

func newMeter(parts map[*library.Schema]bool) *meter {
	m := &meter{}
	for s := range parts {
		m.hook(s)
	}
	return m
}

func partsOf(s *library.Schema) []*library.Schema {
	parts := slices.Concat(s.AllOf, s.AnyOf, s.OneOf, s.PrefixItems, []*library.Schema{s.Ref, s.RecursiveRef, s.Not, s.If, s.Then, s.Else,
		s.PropertyNames, s.UnevaluatedProperties, s.Contains, s.Items2020, s.UnevaluatedItems, s.ContentSchema})
	parts = slices.AppendSeq(parts, maps.Values(s.Properties))
	parts = slices.AppendSeq(parts, maps.Values(s.PatternProperties))
	parts = slices.AppendSeq(parts, maps.Values(s.DependentSchemas))
	if s.DynamicRef != nil {
		parts = append(parts, s.DynamicRef.Ref)
	}
	for _, other := range slices.AppendSeq([]any{s.AdditionalProperties, s.Items, s.AdditionalItems}, maps.Values(s.Dependencies)) {
		switch other := other.(type) {
		case *library.Schema:
			parts = append(parts, other)
		case []*library.Schema:
			parts = append(parts, other...)
		}
	}
	return slices.DeleteFunc(parts, func(part *library.Schema) bool { return part == nil })
}

// hook charges the branches and members in advance, since those of a wrong type fail before their own hook.
func (m *meter) hook(s *library.Schema) {
	own, branches := s.Format, branchesOf(s)
	m.widest = max(m.widest, branches)
	s.Format = &library.Format{Validate: func(v any) error {
		members, _ := v.(map[string]any)
		elements, _ := v.([]any)
		if m.left -= 1 + branches + len(members) + len(elements); m.left < 0 {
			return errSteps
		}
		if own == nil {
			return nil
		}
		return own.Validate(v)
	}}
	if own != nil {
		s.Format.Name = own.Name
	}
}

func (m *meter) validate(s *library.Schema, v any, x extent) error {
	if m == nil {
		return s.Validate(v)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.failures)
	m.left = stepsFree/(1+x.depth/stepLevels) + (stepsEach+stepsBranch*m.widest)*x.values
	m.matching, m.late, m.until = 0, false, time.Now().Add(matchingTime+time.Duration(x.bytes)*matchingEach)
	switch err := s.Validate(v); {
	case m.late:
		return errMatching
	case m.left >= 0:
		return err
	}
	return errSteps
}

// extent counts a value and those within it, its levels, the digits of its longest number, and the bytes of its names and texts.
type extent struct {
	values, depth, digits int
	bytes                 int64
}

func (x *extent) add(v any, level int) {
	x.values, x.depth = x.values+1, max(x.depth, level)
	switch v := v.(type) {
	case map[string]any:
		for name, member := range v {
			x.bytes += int64(len(name))
			x.add(member, level+1)
		}
	case string:
		x.bytes += int64(len(v))
	case []any:
		for _, element := range v {
			x.add(element, level+1)
		}
	case json.Number:
		var exponent int64
		if at := strings.IndexAny(string(v), "eE"); at >= 0 {
			exponent, _ = strconv.ParseInt(string(v[at+1:]), 10, 16) // beyond the range it is the nearest
		}
		x.digits = max(x.digits, len(v)+int(max(exponent, -exponent)))
	}
}
