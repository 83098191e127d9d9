package jsonschema

import (
	"reflect"

	library "github.com/santhosh-tekuri/jsonschema/v6"
	kinds "github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/millrace-io/millrace/registry/format"
)

// errorLimiter validates a value against one subschema, and keeps only the first errors. The library would keep an error for each branch
// and each element. It exposes errors only to extensions, so each subschema is replaced by an empty one with this extension.
type errorLimiter struct {
	part     *library.Schema
	failures map[*library.Schema]int
	repeated *library.ValidationError // stands for each later error
}

// Validate is called by the library, under the lock of the meter.
func (b errorLimiter) Validate(ctx *library.ValidatorContext, v any) {
	err, failed := ctx.Validate(b.part, v, nil).(*library.ValidationError)
	if !failed {
		return
	}
	if b.failures[b.part]++; b.failures[b.part] > maxCauses {
		err = b.repeated
	}
	prune(err, maxCauses)
	ctx.AddErr(err)
}

// parseBrief returns a schema that accepts the same values as that of Parse, but keeps few errors. It is slower, and cannot be compared
// with other schemas.
func parseBrief(text string, references []format.Source) (*Schema, error) {
	s, err := Parse(text, references)
	if err != nil {
		return nil, err
	}
	if s.meter == nil {
		s.meter = &meter{} // for its lock; it counts no steps
	}
	s.meter.failures = map[*library.Schema]int{}
	repeated := &library.ValidationError{ErrorKind: &kinds.Group{}}
	parts, _ := allParts(s.compiled)
	for outer := range parts {
		part, fields := *outer, reflect.ValueOf(outer).Elem()
		for i := range fields.NumField() { // the library needs the unexported fields for dynamic references
			if field := fields.Field(i); field.CanSet() {
				field.SetZero()
			}
		}
		outer.Location, outer.DraftVersion = part.Location, part.DraftVersion
		outer.RecursiveAnchor, outer.DynamicAnchor = part.RecursiveAnchor, part.DynamicAnchor
		outer.Extensions = []library.SchemaExt{errorLimiter{&part, s.meter.failures, repeated}}
	}
	return s, nil
}
