package restproxy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/client/memo"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
	"github.com/millrace-io/millrace/registry/serde"
)

// maxSchemas is how many schemas are cached. Registered schemas do not change, so the cache may be cleared at any time.
const maxSchemas = 10_000

// schemas asks the registry for the schemas that clients name.
type schemas struct {
	client *sr.Client
	serde  *serde.Registry

	rounding    Rounding
	rawDecimals bool // see Config.RawDecimals

	recordNames memo.Memo[schemaName, string] // of a schema that is named without its subject, which may depend on that name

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

func newSchemas(client *sr.Client, cfg *Config) *schemas {
	settings := cfg.Serde
	if settings == nil {
		settings = serde.With(client)
	}
	return &schemas{client: client, serde: settings.Through(client), rounding: cfg.Rounding, rawDecimals: cfg.RawDecimals,
		found: make(map[schemaName]*registered)}
}

// remember returns the cached schema for a name, or else calls find and caches its result.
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

// unserializable turns the error of a failed schema lookup into an error for the client.
func unserializable(err error, doing string, args ...any) error {
	text := fmt.Sprintf(doing, args...)
	if apiErr, ok := errors.AsType[*sr.ResponseError](err); ok && apiErr.StatusCode == http.StatusForbidden {
		return errAuthorization.with("%s\n%v", text, err)
	}
	return errSerialize.with("Error serializing message. %s\n%v", text, err)
}

// maxNameBytes bounds the names of records that are remembered, since a client can send a schema with a long one.
const maxNameBytes = 1 << 20

// recordName returns the name of a schema's record. It gets and compiles the schema only the first time.
func (s *schemas) recordName(ctx context.Context, of schemaName, get func() (sr.Schema, error)) (string, error) {
	return s.recordNames.Get(of, func() (string, error) {
		schema, err := get()
		if err != nil {
			return "", err
		}
		name, err := s.serde.NameOf(ctx, schema)
		s.recordNames.Weigh(of, int64(len(name)), maxNameBytes)
		return strings.Clone(name), err // a part of the text would keep all of it
	})
}

// byID finds a schema by its id, and its version under the subject.
func (s *schemas) byID(ctx context.Context, id int, subject func(record string) string) (*registered, error) {
	const doing = "Error when fetching schema by id. schemaId = %d"
	get := sync.OnceValues(func() (sr.Schema, error) { return s.client.SchemaByID(ctx, id) })
	name, err := s.recordName(ctx, schemaName{id: id}, get)
	if err != nil {
		return nil, unserializable(err, doing, id)
	}
	under := subject(name)
	return s.remember(schemaName{subject: under, id: id}, func() (*registered, error) {
		schema, err := get()
		if err != nil {
			return nil, unserializable(err, doing, id)
		}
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
	schema, digest := sr.Schema{Schema: text, Type: schemaTypes[f]}, sha256.Sum256([]byte(text))
	name, err := s.recordName(ctx, schemaName{text: digest, format: f}, func() (sr.Schema, error) { return schema, nil })
	if err != nil {
		return nil, badRequest("Error parsing schema with format = %s: %v", f, err)
	}
	under := subject(name)
	return s.remember(schemaName{subject: under, text: digest, format: f}, func() (*registered, error) {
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

// versionsSeen has the versions that the records of one request have named. A later request asks the registry again, so a client that
// registers a version and then writes gets that version. The zero value is ready.
type versionsSeen struct {
	found map[sr.SubjectVersion]*registered
	since time.Time
	bytes int // of the subjects
}

// A stream may last for days, so it forgets its versions after versionsMaxAge, and if their subjects exceed versionsMaxBytes.
const versionsMaxAge, versionsMaxBytes = time.Second, 16 << 10

// byVersion finds a version of a subject; -1 is the latest.
func (s *schemas) byVersion(ctx context.Context, seen *versionsSeen, subject string, version int) (*registered, error) {
	if now := time.Now(); now.Sub(seen.since) > versionsMaxAge || seen.bytes > versionsMaxBytes {
		*seen = versionsSeen{found: make(map[sr.SubjectVersion]*registered), since: now}
	}
	name := sr.SubjectVersion{Subject: subject, Version: version}
	if known := seen.found[name]; known != nil {
		return known, nil
	}
	found, err := s.client.SchemaByVersion(ctx, subject, version)
	switch {
	case err != nil && version == -1:
		return nil, unserializable(err, "Error when fetching latest schema version. subject = %s", subject)
	case err != nil:
		return nil, badRequest("Schema does not exist for subject: %s, version: %d", subject, version)
	}
	seen.found[name] = &registered{subject, found.ID, found.Version, formatOf(found.Type)}
	seen.bytes += len(subject)
	return seen.found[name], nil
}

// Rounding says where a number with more digits than its float or double field is rounded. Elsewhere it is refused.
type Rounding uint8

// Many clients have only doubles, and a schema's float declares how many digits matter. But different keys must not become equal.
const (
	RoundValues Rounding = iota
	RoundKeysAndValues
	RoundNothing
)

// encode writes a key or value by a schema.
func (s *schemas) encode(ctx context.Context, by *registered, key bool, data json.RawMessage) ([]byte, error) {
	if isNull(data) {
		return nil, nil
	}
	b, err := s.serde.EncodeExactJSON(ctx, by.id, data)
	quoted, isQuoted := errors.AsType[*avrojson.QuotedNumberError](err)
	if isQuoted && !s.rawDecimals {
		return nil, badRequest("%v. A proxy that `millrace rest-proxy` starts takes such strings as raw bytes if its file has "+
			"decimal.raw.digits.enable=true", err)
	}
	if isQuoted {
		err = quoted.Other
	}
	rounds := s.rounding == RoundKeysAndValues || s.rounding == RoundValues && !key
	if isQuoted && err == nil || rounds && errors.Is(err, avrojson.ErrRounded) {
		b, err = s.serde.EncodeJSON(ctx, by.id, data)
	}
	if errors.Is(err, avrojson.ErrRounded) {
		return nil, badRequest("%v. A proxy that `millrace rest-proxy` starts rounds such numbers if its file has float.rounding.enable=true", err)
	}
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return b, nil
}
