package restproxy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/registry/serde"
)

// maxSchemas is how many schemas are remembered. What is registered does not change, so they may be forgotten at any time.
const maxSchemas = 10_000

// schemas asks the registry for the schemas that clients name.
type schemas struct {
	client *sr.Client
	serde  *serde.Registry

	mu    sync.Mutex
	found map[schemaName]*registered
}

// registered is a schema of the registry under a subject.
type registered struct {
	subject     string
	id, version int
	format      format
}

// schemaName is how a client names a schema of a subject: by its id, or by its text and format.
type schemaName struct {
	subject string
	id      int
	text    [sha256.Size]byte // a digest, since clients can write one schema in many long ways
	format  format
}

func newSchemas(client *sr.Client, settings *serde.Registry) *schemas {
	if settings == nil {
		settings = serde.With(client)
	}
	return &schemas{client: client, serde: settings.Through(client), found: make(map[schemaName]*registered)}
}

// remember returns what find returned for the same name before.
func (s *schemas) remember(name schemaName, find func() (*registered, error)) (*registered, error) {
	s.mu.Lock()
	known := s.found[name]
	s.mu.Unlock()
	if known != nil {
		return known, nil
	}
	found, err := find()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.found) >= maxSchemas {
		clear(s.found)
	}
	s.found[name] = found
	return found, nil
}

// unserializable is the error of a registry that does not give a schema.
func unserializable(err error, doing string, args ...any) error {
	text := fmt.Sprintf(doing, args...)
	if told, ok := errors.AsType[*sr.ResponseError](err); ok && told.StatusCode == http.StatusForbidden {
		return errAuthorization.with("%s\n%v", text, err)
	}
	return errSerialize.with("Error serializing message. %s\n%v", text, err)
}

// byID finds a schema by its id, and its version under the subject.
func (s *schemas) byID(ctx context.Context, id int, subject func(record string) string) (*registered, error) {
	const doing = "Error when fetching schema by id. schemaId = %d"
	schema, err := s.client.SchemaByID(ctx, id)
	if err != nil {
		return nil, unserializable(err, doing, id)
	}
	name, err := s.serde.NameOf(ctx, schema)
	if err != nil {
		return nil, unserializable(err, doing, id)
	}
	under := subject(name)
	return s.remember(schemaName{subject: under, id: id}, func() (*registered, error) {
		versions, err := s.client.SchemaVersionsByID(ctx, id)
		at := slices.IndexFunc(versions, func(v sr.SubjectVersion) bool { return v.Subject == under })
		if err == nil && at < 0 {
			err = errors.New("the subject does not have the schema")
		}
		if err != nil {
			return nil, unserializable(err, "Error when fetching schema version. subject = %s, schema = %s", under, schema.Schema)
		}
		return &registered{under, id, versions[at].Version, formatOf(schema.Type)}, nil
	})
}

// byText finds a schema by its text, and registers one that is new.
func (s *schemas) byText(ctx context.Context, f format, text string, subject func(record string) string) (*registered, error) {
	schema := sr.Schema{Schema: text, Type: schemaTypes[f]}
	name, err := s.serde.NameOf(ctx, schema)
	if err != nil {
		return nil, badRequest("Error parsing schema with format = %s: %v", f, err)
	}
	under := subject(name)
	return s.remember(schemaName{subject: under, text: sha256.Sum256([]byte(text)), format: f}, func() (*registered, error) {
		found, err := s.client.LookupSchema(ctx, under, schema)
		if err != nil {
			if _, err = s.client.RegisterSchema(ctx, under, schema, -1, 0); err == nil {
				found, err = s.client.LookupSchema(ctx, under, schema)
			}
		}
		if err != nil {
			return nil, unserializable(err, "Error when registering schema. format = %s, subject = %s, schema = %s", f, under, text)
		}
		return &registered{under, found.ID, found.Version, f}, nil
	})
}

// byVersion finds a version of a subject; -1 is the latest.
func (s *schemas) byVersion(ctx context.Context, subject string, version int) (*registered, error) {
	found, err := s.client.SchemaByVersion(ctx, subject, version)
	switch {
	case err != nil && version == -1:
		return nil, unserializable(err, "Error when fetching latest schema version. subject = %s", subject)
	case err != nil:
		return nil, badRequest("Schema does not exist for subject: %s, version: %d", subject, version)
	}
	return &registered{subject, found.ID, found.Version, formatOf(found.Type)}, nil
}

// encode writes a key or value by a schema.
func (s *schemas) encode(ctx context.Context, by *registered, data json.RawMessage) ([]byte, error) {
	if isNull(data) {
		return nil, nil
	}
	b, err := s.serde.EncodeJSON(ctx, by.id, data)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return b, nil
}
