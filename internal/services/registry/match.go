package registry

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// match returns the last of the versions that equals the schema of a request, or nil. Metadata and rules that the request omits are taken
// from the version. The texts may differ: another registry may have written the version, its attributes may be in another order, or a
// client without support for references may have inlined the referenced types.
func (r *Registry) match(ctx context.Context, s *state.Snapshot, versions []*state.Version, schema *format.Schema, parsed format.Parsed) *state.Version {
	for _, v := range slices.Backward(versions) {
		if v.Text == schema.Text && sameAttributes(s, v, schema) {
			return v
		}
	}
	wanted := sync.OnceValue(func() digests { return digestsOf(schema.Text, parsed) })
	for _, v := range slices.Backward(versions) {
		if ctx.Err() != nil {
			return nil
		}
		if v.Text == schema.Text || !sameAttributes(s, v, schema) {
			continue
		}
		if stored, err := r.schemas.digests.of(s, v); err == nil && stored.matches(wanted()) {
			return v
		}
	}
	return nil
}

// matchVariant is match for requests that cannot add a version. It also accepts a Protobuf schema whose maps and nested messages are
// stored in another order, in itself or in its imports, and a schema that a subject with the setting normalize has imported unchanged.
func (r *Registry) matchVariant(ctx context.Context, s *state.Snapshot, versions []*state.Version, schema *format.Schema, parsed format.Parsed) *state.Version {
	v := r.match(ctx, s, versions, schema, parsed)
	if v == nil {
		v = r.matchNormalized(ctx, s, versions, schema)
	}
	file, isProtobuf := parsed.(*protobuf.Schema)
	if v != nil || !isProtobuf {
		return v
	}
	texts := file.Variants(false)
	if schema.Text == file.Normal() {
		texts = append(texts, file.Variants(true)...)
	}
	for _, text := range slices.Compact(texts) {
		variant := *schema
		variant.Text = text
		variant.References = nil                                // which matches any
		if r.match(ctx, s, versions, &variant, parsed) == nil { // one call computes the variant's digests once
			continue
		}
		for i, v := range slices.Backward(versions) {
			if r.match(ctx, s, versions[i:i+1], &variant, parsed) != nil && r.importsVariants(ctx, s, v, schema.References) {
				return v
			}
		}
	}
	return nil
}

// matchNormalized finds the last version that the setting normalize would turn into a prepared schema.
func (r *Registry) matchNormalized(ctx context.Context, s *state.Snapshot, versions []*state.Version, schema *format.Schema) *state.Version {
	for _, v := range slices.Backward(versions) {
		if ctx.Err() != nil || !isTrue(s.ConfigInScope(v.Subject, "").Normalize) {
			return nil
		}
		normal := *v
		if _, err := r.prepare(s, v.Subject, &normal.Schema, true, false); err == nil && normal.Text == schema.Text && sameAttributes(s, &normal, schema) {
			return v
		}
	}
	return nil
}

// importsVariants reports whether a version has these references, or other versions of them that only differ in their order.
func (r *Registry) importsVariants(ctx context.Context, s *state.Snapshot, v *state.Version, references []format.Reference) bool {
	same := func(a, b format.Reference) bool {
		subject := state.ResolveReference(v.Subject, a.Subject)
		if a.Name != b.Name || subject != state.ResolveReference(v.Subject, b.Subject) || ctx.Err() != nil {
			return false
		}
		given, stored := s.Version(subject, a.Version), s.Version(subject, b.Version)
		if a.Version == b.Version || given == nil || stored == nil {
			return a.Version == b.Version
		}
		parsed, err := r.schemas.parse(s, subject, &given.Schema, parseOptions{})
		return err == nil && r.matchVariant(ctx, s, []*state.Version{stored}, &given.Schema, parsed) != nil
	}
	return len(references) == 0 || slices.EqualFunc(pinned(s, v.Subject, references), pinned(s, v.Subject, v.References), same)
}

// matchRegistered returns the matcher of a registration. A variant becomes a new version, with the message indexes of its producer, only
// if it follows the latest one and the caller may add it. An older schema would otherwise be refused as incompatible, or become the latest.
func (r *Registry) matchRegistered(c *call, request *schemaRequest) matcher {
	return func(ctx context.Context, s *state.Snapshot, versions []*state.Version, schema *format.Schema, parsed format.Parsed) *state.Version {
		if v := r.match(ctx, s, versions, schema, parsed); v != nil || schema.Type != format.Protobuf {
			return v
		}
		v := r.matchVariant(ctx, s, versions, schema, parsed)
		if v == nil {
			return nil
		}
		isLatest := r.matchVariant(ctx, s, versions[len(versions)-1:], schema, parsed) != nil
		if isLatest && s.ModeInScope(c.subject) == state.ReadWrite && r.authorizeVersion(c, request) == nil {
			return nil
		}
		return v
	}
}

// A matcher finds the version that a request means, as match does.
type matcher func(context.Context, *state.Snapshot, []*state.Version, *format.Schema, format.Parsed) *state.Version

// sameAttributes compares what a schema has besides its text.
func sameAttributes(s *state.Snapshot, v *state.Version, schema *format.Schema) bool {
	return v.Type == schema.Type &&
		(len(schema.References) == 0 || slices.EqualFunc(schema.References, v.References, func(a, b format.Reference) bool {
			return a.Name == b.Name && fixed(s, v.Subject, a) == fixed(s, v.Subject, b)
		})) &&
		(schema.Metadata == nil || sameContent(&format.Schema{Metadata: schema.Metadata}, &format.Schema{Metadata: v.Metadata})) &&
		(schema.RuleSet == nil || sameContent(&format.Schema{RuleSet: schema.RuleSet}, &format.Schema{RuleSet: v.RuleSet}))
}

func sameContent(a, b *format.Schema) bool { return a.Hash() == b.Hash() }

// fixed names the version that a reference to the latest means now.
func fixed(s *state.Snapshot, subject string, r format.Reference) string {
	target := state.ResolveReference(subject, r.Subject)
	if v := s.Latest(target); r.Version == latest && v != nil {
		r.Version = v.Version
	}
	return fmt.Sprint(target, " ", r.Version)
}
