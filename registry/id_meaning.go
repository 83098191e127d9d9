package registry

import (
	"bytes"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/internal/state"
)

// checkReplacement refuses an import over a version with another id, because the records of that id could no longer be decoded.
func checkReplacement(s *state.Snapshot, v *state.Version, id int) error {
	if old := s.Version(v.Subject, v.Version); old != nil && old.ID != id {
		return errNotPermitted.with("Version %d of subject %s has the id %d, which would be lost. Add force=true to replace it",
			v.Version, v.Subject, old.ID)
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
	if len(followers) == 0 {
		return nil
	}
	old, err := r.schemas.parse(s, last.Subject, &last.Schema, parseOptions{})
	if err == nil && bytes.Equal(avroEncoding(old), avroEncoding(parsed)) {
		return nil
	}
	return errNotPermitted.with("Schema id %d refers to version -1 of subject %s, so a new version would change how its records are decoded. "+
		"Use another subject, or add force=true if those records are no longer needed", followers[0].ID, subject)
}

// avroEncoding returns the Parsing Canonical Form, which omits what has no effect on the encoding, or else the stored text.
func avroEncoding(parsed format.Parsed) []byte {
	if whole, can := parsed.(format.Resolver); can {
		if schema, err := avro.Parse(whole.Resolved()); err == nil {
			return schema.Canonical()
		}
	}
	return []byte(parsed.Canonical())
}
