package registry

import (
	"container/list"
	"crypto/md5"
	"fmt"
	"sync"

	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/services/registry/state"
	"github.com/millrace-io/millrace/registry/format"
)

// parseOptions change how strictly a schema is read.
type parseOptions struct {
	strict bool // apply the checks that only new schemas must pass
}

// parsers has the parser of each schema type. Each reference must come after the references that it depends on.
var parsers = map[format.Type]func(text string, references []format.Source, o parseOptions) (format.Parsed, error){
	format.Avro: func(text string, references []format.Source, o parseOptions) (format.Parsed, error) {
		return avro.Parse(text, references, avro.Options{Strict: o.strict})
	},
	format.JSON: func(text string, references []format.Source, _ parseOptions) (format.Parsed, error) {
		return jsonschema.Parse(text, references)
	},
	format.Protobuf: func(text string, references []format.Source, _ parseOptions) (format.Parsed, error) {
		return protobuf.Parse(text, references)
	},
}

// schemas is an LRU cache of parsed schemas, limited by the total size of their text.
type schemas struct {
	mu     sync.Mutex
	parsed map[[16]byte]*list.Element
	used   *list.List // of *parsed, the latest first
	size   int

	digests digestCache
}

type parsed struct {
	key    [16]byte
	size   int
	schema format.Parsed
}

// maxParsed is in bytes of text. A parsed schema takes about parsedFactor times as many, and its expansion.
const maxParsed, parsedFactor = 16 << 20, 10

func newSchemas() *schemas {
	return &schemas{parsed: make(map[[16]byte]*list.Element), used: list.New()}
}

// parse parses a schema of a subject with its references, or takes it from the cache. The error can be returned to clients.
func (c *schemas) parse(s *state.Snapshot, subject string, schema *format.Schema, o parseOptions) (format.Parsed, error) {
	sources, err := sourcesOf(s, subject, schema)
	if err != nil {
		return nil, err
	}
	o.strict = o.strict && schema.Type == format.Avro // the others have one way to be read, and are parsed once
	hash := md5.New()
	fmt.Fprintf(hash, "%s %t %d %s", schema.Type, o.strict, len(schema.Text), schema.Text)
	size := len(schema.Text) + 256
	for _, source := range sources {
		fmt.Fprintf(hash, "%d %s%d %s", len(source.Name), source.Name, len(source.Text), source.Text)
		size += len(source.Text)
	}
	key := [16]byte(hash.Sum(nil))
	c.mu.Lock()
	if e := c.parsed[key]; e != nil {
		c.used.MoveToFront(e)
		c.mu.Unlock()
		return e.Value.(*parsed).schema, nil
	}
	c.mu.Unlock()
	p, err := parseText(schema, sources, o)
	if err != nil {
		return nil, err
	}
	if e, ok := p.(interface{ Expansion() int64 }); ok {
		size += int(e.Expansion() / parsedFactor)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.parsed[key] == nil {
		c.parsed[key] = c.used.PushFront(&parsed{key, size, p})
		c.size += size
	}
	for c.size > maxParsed && c.used.Len() > 1 {
		last := c.used.Remove(c.used.Back()).(*parsed)
		delete(c.parsed, last.key)
		c.size -= last.size
	}
	return p, nil
}

// sourcesOf checks the type and the size of a schema, and returns the texts behind its references.
func sourcesOf(s *state.Snapshot, subject string, schema *format.Schema) ([]format.Source, error) {
	if parsers[schema.Type] == nil {
		return nil, errInvalidSchema.with("Invalid schema type %s", schema.Type)
	}
	if len(schema.Text) > format.MaxText {
		return nil, errTooLarge.with("the schema has %d bytes; %d are allowed", len(schema.Text), format.MaxText)
	}
	r := resolver{snapshot: s, seen: make(map[string]bool)}
	err := r.add(subject, schema.References, 0)
	return r.sources, err
}

// parseText parses a schema that sourcesOf has checked.
func parseText(schema *format.Schema, sources []format.Source, o parseOptions) (format.Parsed, error) {
	p, err := parsers[schema.Type](schema.Text, sources, o)
	if err != nil {
		return nil, errInvalidSchema.with("Invalid schema of type %s: %v", schema.Type, err)
	}
	return p, nil
}

// resolver collects the texts behind references, each after those that it refers to.
type resolver struct {
	snapshot *state.Snapshot
	seen     map[string]bool
	sources  []format.Source
	bytes    int
}

func (r *resolver) add(subject string, references []format.Reference, depth int) error {
	if depth > format.MaxDepth {
		return errInvalidSchema.with("the references are nested more than %d deep", format.MaxDepth)
	}
	for _, reference := range references {
		if reference.Name == "" || reference.Subject == "" {
			return errInvalidSchema.with("a reference has a name, a subject and a version; this one is %+v", reference)
		}
		if r.seen[reference.Name] {
			continue
		}
		r.seen[reference.Name] = true
		if len(r.seen) > format.MaxReferences {
			return errInvalidSchema.with("the schema has more than %d references", format.MaxReferences)
		}
		target := state.ResolveReference(subject, reference.Subject)
		v := r.snapshot.Version(target, reference.Version)
		if reference.Version == latest {
			v = r.snapshot.Latest(target)
		}
		if v == nil {
			return errInvalidSchema.with("No schema reference found for subject \"%s\" and version %d", reference.Subject, reference.Version)
		}
		if err := r.add(target, v.References, depth+1); err != nil {
			return err
		}
		if r.bytes += len(v.Text); r.bytes > 4*format.MaxText {
			return errTooLarge.with("the references have more than %d bytes together", 4*format.MaxText)
		}
		r.sources = append(r.sources, format.Source{Name: reference.Name, Text: v.Text})
	}
	return nil
}
