// Package serde writes and reads records whose schemas are in a registry, in the wire format of Confluent's clients:
// a zero byte, the id of the schema, and the record in Avro, JSON or Protobuf.
//
// A Serde registers its schema when it writes the first record for a subject. It reads records that were written with other schemas of the
// subject by its own schema, so fields that the writer did not know get their defaults.
package serde

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/internal/client/memo"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/registry/format"
)

// Schema is a schema and what it refers to.
type Schema = format.Schema

// The languages of schemas.
const (
	Avro     = format.Avro
	JSON     = format.JSON
	Protobuf = format.Protobuf
)

// Registry is a client of a schema registry. It fetches each schema only once, because the schema of an id never changes.
type Registry struct {
	client *sr.Client
	codecs memo.Memo[reference, *knownCodec]
	parsed memo.Memo[reference, format.Parsed]
	// last is the codec of the latest record. The next one usually has the same id, and then needs no lock and no hash.
	last atomic.Pointer[knownCodec]

	lookUp, normalize bool    // the defaults of each Serde; see LookUp and Normalize
	keys, values      Subject // the default subject name strategies
	counting          protobuf.Counting
}

// Open makes a client of the registry at some URLs, which are tried in turn. It connects to nothing yet.
func Open(urls ...string) (*Registry, error) {
	return Dial(map[string]string{"schema.registry.url": strings.Join(urls, ",")})
}

// With returns a Registry that uses an existing client.
func With(client *sr.Client) *Registry {
	return &Registry{client: client, keys: TopicName, values: TopicName}
}

// Through returns a registry with the same settings that uses another client.
func (r *Registry) Through(client *sr.Client) *Registry {
	return &Registry{client: client, lookUp: r.lookUp, normalize: r.normalize, keys: r.keys, values: r.values, counting: r.counting}
}

// Client returns the underlying client, for the other operations of the registry's REST API.
func (r *Registry) Client() *sr.Client { return r.client }

// knownCodec is the codec of an id or of a GUID.
type knownCodec struct {
	reference
	codec codec
}

// byID returns the codec of the schema that a record was written with.
func (r *Registry) byID(ctx context.Context, id int, guid string) (codec, error) {
	ref := referenceOf(ctx, id, guid)
	if last := r.last.Load(); last != nil && last.reference == ref {
		return last.codec, nil
	}
	known, err := r.codecs.Get(ref, func() (*knownCodec, error) {
		schema, err := r.fetch(ctx, ref)
		var c codec
		if err == nil {
			c, err = r.codec(ctx, schema)
		}
		if err != nil {
			return nil, fmt.Errorf("schema %s: %w", cmp.Or(guid, strconv.Itoa(id)), err)
		}
		r.codecs.Weigh(ref, c.expansion(), 2*format.MaxExpansion)
		return &knownCodec{ref, c}, nil
	})
	if err != nil {
		return nil, err
	}
	r.last.Store(known)
	return known.codec, nil
}

// codec understands a schema and fetches what it refers to.
func (r *Registry) codec(ctx context.Context, s Schema) (codec, error) {
	parsed, err := r.Parse(ctx, s)
	if err != nil {
		return nil, err
	}
	return codecOf(parsed)
}

// resolve collects the texts behind references, each after those that it refers to.
func (r *Registry) resolve(ctx context.Context, references []format.Reference, seen map[string]bool, sources *[]format.Source) error {
	for _, reference := range references {
		if seen[reference.Name] {
			continue
		}
		if seen[reference.Name] = true; len(seen) > format.MaxReferences {
			return fmt.Errorf("the schema has more than %d references", format.MaxReferences)
		}
		// Records outlive the soft deletion of their schema and of its references.
		found, err := r.client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), reference.Subject, reference.Version)
		if err != nil {
			return fmt.Errorf("the reference %s (subject %s, version %s): %w", reference.Name, reference.Subject, strconv.Itoa(reference.Version), err)
		}
		s := fromClient(found.Schema)
		if err := r.resolve(ctx, s.References, seen, sources); err != nil {
			return err
		}
		*sources = append(*sources, format.Source{Name: reference.Name, Text: s.Text})
	}
	return nil
}

func fromClient(s sr.Schema) Schema {
	out := Schema{Type: map[sr.SchemaType]format.Type{sr.TypeAvro: Avro, sr.TypeJSON: JSON, sr.TypeProtobuf: Protobuf}[s.Type], Text: s.Schema}
	for _, r := range s.References {
		out.References = append(out.References, format.Reference{Name: r.Name, Subject: r.Subject, Version: r.Version})
	}
	return out
}

func toClient(s Schema) sr.Schema {
	out := sr.Schema{Type: map[format.Type]sr.SchemaType{JSON: sr.TypeJSON, Protobuf: sr.TypeProtobuf}[s.Type], Schema: s.Text}
	for _, r := range s.References {
		out.References = append(out.References, sr.SchemaReference{Name: r.Name, Subject: r.Subject, Version: r.Version})
	}
	return out
}

// DecodeJSON reads a record with the schema that it was written with, as JSON.
func (r *Registry) DecodeJSON(ctx context.Context, record []byte) ([]byte, error) {
	text, _, err := r.DecodeText(ctx, record)
	return text, err
}

// DecodeText is DecodeJSON that says what language the schema is in, too.
func (r *Registry) DecodeText(ctx context.Context, record []byte) (text []byte, in format.Type, err error) {
	return r.decodeText(ctx, record, own)
}

func (r *Registry) decodeText(ctx context.Context, record []byte, form func(codec) codec) (text []byte, in format.Type, err error) {
	writer, index, rest, err := r.writer(ctx, record)
	if err != nil {
		return nil, "", err
	}
	text, err = toJSON(ctx, form(writer), index, rest)
	return text, writer.language(), err
}

// EncodeJSON writes a record that is given as JSON, by a schema that the registry has.
func (r *Registry) EncodeJSON(ctx context.Context, id int, text []byte) ([]byte, error) {
	return r.encodeText(ctx, id, text, own)
}

func (r *Registry) encodeText(ctx context.Context, id int, text []byte, form func(codec) codec) ([]byte, error) {
	c, err := r.byID(ctx, id, "")
	if err != nil {
		return nil, err
	}
	return encodeWithID(ctx, form(c), id, text)
}

func encodeWithID(ctx context.Context, c codec, id int, text []byte) ([]byte, error) {
	return appendWithID(nil, id, func(dst []byte) ([]byte, []int, error) { return fromJSON(ctx, c, dst, text) })
}

// header is what stands before a record.
var header sr.ConfluentHeader

// writer takes the header off a record.
func (r *Registry) writer(ctx context.Context, record []byte) (c codec, index []int, rest []byte, err error) {
	id, guid, rest, err := header.DecodeIDOrGUID(record)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("unknown magic byte: the record does not begin with a schema id: %w", err)
	}
	if c, err = r.byID(ctx, id, guid); err != nil {
		return nil, nil, nil, err
	}
	file, isProtobuf := c.(*protobufCodec)
	if !isProtobuf {
		return c, nil, rest, nil
	}
	if len(rest) > 0 && rest[0] == 0 { // the short form for the first message, which most records have
		return c, nil, rest[1:], nil
	}
	if index, rest, err = header.DecodeIndex(rest, format.MaxDepth); err != nil {
		return nil, nil, nil, fmt.Errorf("the record does not say which message it is: %w", err)
	}
	if index, err = file.schema.Resolve(index); err != nil {
		return nil, nil, nil, err
	}
	return c, index, rest, nil
}

// ParseID is Parse for a schema that the registry has. Callers share the result, and must not change it.
func (r *Registry) ParseID(ctx context.Context, id int) (format.Parsed, error) {
	return r.parseKept(ctx, referenceOf(ctx, id, ""))
}

// ParseGUID is ParseID for the GUID of a schema.
func (r *Registry) ParseGUID(ctx context.Context, guid string) (format.Parsed, error) {
	return r.parseKept(ctx, reference{guid: guid})
}

func (r *Registry) parseKept(ctx context.Context, key reference) (format.Parsed, error) {
	return r.parsed.Get(key, func() (format.Parsed, error) {
		schema, err := r.fetch(ctx, key)
		if err != nil {
			return nil, err
		}
		parsed, err := r.Parse(ctx, schema)
		if err != nil {
			return nil, err
		}
		r.parsed.Weigh(key, parsed.(interface{ Expansion() int64 }).Expansion(), 2*format.MaxExpansion)
		return parsed, nil
	})
}

// Version returns a schema of a subject, and its id. The name is SUBJECT:VERSION, or SUBJECT for the latest version.
func (r *Registry) Version(ctx context.Context, name string) (_ Schema, id int, _ error) {
	subject, version, _ := subjects.SplitVersion(name)
	found, err := r.client.SchemaByVersion(ctx, subject, version)
	return fromClient(found.Schema), found.ID, err
}

// ID returns the id of a schema under a subject. It registers the schema, unless auto.register.schemas=false was given to Dial.
func (r *Registry) ID(ctx context.Context, subject string, schema sr.Schema) (int, error) {
	return r.id(ctx, subject, schema, r.lookUp, r.normalize)
}

func (r *Registry) id(ctx context.Context, subject string, schema sr.Schema, lookUp, normalize bool) (id int, err error) {
	if normalize {
		ctx = sr.WithParams(ctx, sr.Normalize)
	}
	if lookUp {
		var found sr.SubjectSchema
		found, err = r.client.LookupSchema(ctx, subject, schema)
		id = found.ID
	} else {
		id, err = r.client.RegisterSchema(ctx, subject, schema, -1, 0)
	}
	if err != nil {
		return 0, fmt.Errorf("subject %s: %w", subject, err)
	}
	return id, nil
}

// Subject returns the subject of a record's schema, as the properties given to Dial say.
func (r *Registry) Subject(topic, record string, key bool) string {
	if key {
		return r.keys(topic, record, key)
	}
	return r.values(topic, record, key)
}

// Parse understands a schema and fetches what it refers to, to compare it with others.
func (r *Registry) Parse(ctx context.Context, s Schema) (format.Parsed, error) {
	var sources []format.Source
	if err := r.resolve(ctx, s.References, make(map[string]bool), &sources); err != nil {
		return nil, err
	}
	switch s.Type {
	case Avro, "":
		return avro.Parse(s.Text, sources, avro.Options{})
	case JSON:
		return jsonschema.Parse(s.Text, sources)
	case Protobuf:
		file, err := protobuf.Parse(s.Text, sources)
		if err != nil {
			return nil, err
		}
		file.SetCounting(r.counting)
		return file, nil
	}
	return nil, fmt.Errorf("a schema is of type AVRO, JSON or PROTOBUF, not %s", s.Type)
}
