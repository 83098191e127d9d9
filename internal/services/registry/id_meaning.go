package registry

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// importedMaxID returns the parameter maxId, or 0. It has no more effect on later ids than the import of a schema with that id.
func (c *call) importedMaxID(request *schemaRequest) (int, error) {
	text := c.URL.Query().Get("maxId")
	if text == "" {
		return 0, nil
	}
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil || request.ID == nil || *request.ID < 0 || request.Version < 1 {
		return 0, errUnprocessable.with("maxId must be a schema id, and needs a request that imports an id and a version")
	}
	return int(id), nil
}

// imported returns the schema that an import stores. That is the schema as it was sent, because the GUID in a record's header is a hash of
// its text. prepared is the canonical or normalized form of sent, and stored is a version that has the id already, or nil.
func (r *Registry) imported(ctx context.Context, s *state.Snapshot, stored *state.Version, sent, prepared format.Schema,
	parsed format.Parsed) format.Schema {
	sent.Type = prepared.Type
	switch {
	case stored != nil && sameContent(&stored.Schema, &sent):
	case stored != nil && r.matchVariant(ctx, s, []*state.Version{stored}, &prepared, parsed) != nil:
		prepared.Text = stored.Text // an id has one text, however a repeated import spells it
		return prepared
	case sent.Type == format.Protobuf && protobuf.IsDescriptor(sent.Text):
		sent.Text = parsed.Canonical()
	}
	return sent
}

// checkReplacement refuses an import over a version if records could no longer be decoded afterwards: the version is the last that has
// its id, or other schemas refer to it.
func (r *Registry) checkReplacement(s *state.Snapshot, v *state.Version, id int, parsed format.Parsed) error {
	old := s.Version(v.Subject, v.Version)
	if old == nil || old.ID == id {
		return nil
	}
	holders := slices.AppendSeq(slices.Collect(s.Uses(state.Context(v.Subject), old.ID)), s.Versions(v.Subject))
	if !slices.ContainsFunc(holders, func(other *state.Version) bool { return other != old && other.ID == old.ID }) {
		return errNotPermitted.with("Version %d of subject %s has the id %d, which would be lost. Add force=true to replace it",
			v.Version, v.Subject, old.ID)
	}
	if followers := s.ReferencedBy(v.Subject, v.Version, true); len(followers) > 0 && old.Text != v.Text && !r.decodesAlike(s, old, parsed) {
		return errNotPermitted.with("Schema id %d refers to version %d of subject %s, and would change its meaning. Add force=true to replace it",
			followers[0].ID, v.Version, v.Subject)
	}
	return nil
}

// checkFloatingReferences refuses a new version that changes the encoding of an id with a stored reference to version -1.
func (r *Registry) checkFloatingReferences(s *state.Snapshot, subject string, parsed format.Parsed) error {
	last := s.Latest(subject)
	// Only Avro records cannot be decoded with a compatible schema in place of the writer's.
	if last == nil || last.Type != format.Avro {
		return nil
	}
	followers := s.ReferencedBy(subject, latest, true)
	if len(followers) == 0 || r.decodesAlike(s, last, parsed) {
		return nil
	}
	return errNotPermitted.with("Schema id %d refers to version -1 of subject %s, so a new version would change how its records are decoded. "+
		"Use another subject, or add force=true if those records are no longer needed", followers[0].ID, subject)
}

// decodesAlike reports whether an Avro schema can take the place of a version as the writer's schema of its records.
func (r *Registry) decodesAlike(s *state.Snapshot, v *state.Version, parsed format.Parsed) bool {
	old, err := r.schemas.parse(s, v.Subject, &v.Schema, parseOptions{})
	return err == nil && extends(avroEncoding(parsed), avroEncoding(old))
}

// avroEncoding returns the decoded JSON of the Parsing Canonical Form, which omits what has no effect on the encoding, or else the text.
func avroEncoding(parsed format.Parsed) (form any) {
	if whole, can := parsed.(format.Resolver); can {
		if schema, err := avro.Parse(whole.Resolved()); err == nil && json.Unmarshal(schema.Canonical(), &form) == nil {
			return form
		}
	}
	return parsed.Canonical()
}

// extends reports whether a canonical form only appends to the enums and unions of another. Both are encoded as an index.
func extends(next, old any) bool {
	switch old := old.(type) {
	case []any:
		items, _ := next.([]any)
		return len(items) >= len(old) && slices.EqualFunc(items[:len(old)], old, extends)
	case map[string]any:
		attributes, _ := next.(map[string]any)
		for name, value := range old {
			if !extends(attributes[name], value) {
				return false
			}
		}
		fields, _ := attributes["fields"].([]any)
		oldFields, _ := old["fields"].([]any)
		return len(fields) == len(oldFields)
	}
	return next == old
}
