package records

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/format"
	"github.com/millrace-io/millrace/registry/serde"
)

// recordSchemas are the flags of `produce` for records with schemas.
type recordSchemas struct {
	schema.RegistryFlag
	key, value string
	references []string
	avro       bool

	rows    bool                                // the input is CSV
	columns func(name string) textfile.Declared // by the schema of values, once encoding has read it
}

func (o *recordSchemas) flags(cmd *cobra.Command) {
	o.Flag(cmd)
	f := cmd.Flags()
	f.BoolVar(&o.avro, "avro-json", false, avroJSONHelp)
	f.StringVar(&o.value, "value-schema", "", "values are JSON, and are serialized with this `SCHEMA`: "+schema.NameHelp+". A file is registered")
	f.StringVar(&o.key, "key-schema", "", "the `SCHEMA` of keys, in the format of --value-schema")
	f.StringArrayVar(&o.references, "reference", nil,
		"a schema that the file of --value-schema refers to, as `NAME=SUBJECT:VERSION`; may be repeated")
}

func (o *recordSchemas) given() bool { return o.key != "" || o.value != "" }

// open returns the writer of keys or of values, and nil if they have no schema.
func (o *recordSchemas) open(cmd *cobra.Command, topic string, part decode.Part) (*serde.Serde, error) {
	ctx, name, references := cmd.Context(), o.value, o.references
	var options []serde.Option
	if part == decode.KeyPart {
		name, references, options = o.key, nil, []serde.Option{serde.Key()}
	}
	if name == "" {
		return nil, nil
	}
	registry, err := o.Dial()
	if err != nil {
		return nil, err
	}
	source, message := subjects.SplitMessage(name)
	s, id, err := schema.Named(ctx, registry, source)
	switch {
	case err != nil:
		return nil, err
	case id == 0:
		if s.References, err = schema.References(references); err != nil {
			return nil, err
		}
	case references != nil:
		return nil, command.Usagef("--reference is for a file; the subject %s has its references", source)
	}
	if id == 0 && command.DryRun(cmd) {
		id = math.MaxInt32 // a writer that has an id registers nothing
		draft := subjects.Draft{Subject: registry.Subject(topic, "", part == decode.KeyPart), Schema: s}
		if err := checkSchema(cmd, registry, topic, source, draft); err != nil {
			return nil, err
		}
	}
	made, err := registry.Serde(ctx, s, append(options, serde.Registered(id), serde.Message(message))...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if message == "" {
		noteFirstMessage(cmd, registry, s, source)
	}
	return made, nil
}

// noteFirstMessage says which message is written if a Protobuf schema has several at its top level and the user has named none.
func noteFirstMessage(cmd *cobra.Command, registry *serde.Registry, s serde.Schema, source string) {
	if s.Type != serde.Protobuf {
		return
	}
	parsed, _ := registry.Parse(cmd.Context(), s) // the writer has just parsed it
	if file, ok := parsed.(*protobuf.Schema); ok && file.File().Messages().Len() > 1 {
		all := file.File().Messages()
		cmd.PrintErrf("millrace: %s has %d messages, and the first one, %s, is written; name another as in %s\n",
			source, all.Len(), all.Get(0).FullName(), command.Quoted(source+"#"+string(all.Get(1).Name())))
	}
}

// parser makes a record of a line, a row or a file.
type parser = func(text []byte) (*kgo.Record, error)

// encoding has a parser's records written by their schemas.
func (o *recordSchemas) encoding(cmd *cobra.Command, topic string, parse parser) (parser, error) {
	switch {
	case o.value == "" && o.references != nil:
		return nil, command.Usagef("--reference needs --value-schema")
	case !o.given() && o.avro:
		return nil, command.Usagef("--avro-json needs --value-schema or --key-schema")
	case !o.given():
		return parse, nil
	}
	ctx := cmd.Context()
	key, err := o.open(cmd, topic, decode.KeyPart)
	if err != nil {
		return nil, err
	}
	value, err := o.open(cmd, topic, decode.ValuePart)
	if err != nil {
		return nil, err
	}
	if value != nil {
		field := value.FieldsByName()
		o.columns = func(name string) textfile.Declared { return columnOf(field(name)) }
	}
	return func(text []byte) (*kgo.Record, error) {
		r, err := parse(text)
		if err == nil && key != nil && r.Key != nil {
			if r.Key, err = o.encode(ctx, key, topic, r.Key); err != nil {
				return nil, fmt.Errorf("the key: %w", schema.ExplainRegistry(err))
			}
		}
		if err == nil && value != nil && r.Value != nil {
			if r.Value, err = o.encode(ctx, value, topic, r.Value); err != nil {
				return nil, fmt.Errorf("the value: %w", schema.ExplainRegistry(err))
			}
		}
		if err == nil { // the id now stands in front, and readers would prefer that of a header
			r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool {
				return key != nil && h.Key == decode.KeyPart.Header() || value != nil && h.Key == decode.ValuePart.Header()
			})
		}
		return r, err
	}, nil
}

var columnKinds = map[format.Kind]textfile.Kind{
	format.String: textfile.String, format.Number: textfile.Number, format.Bool: textfile.Boolean,
}

// columnOf says how the cells of a table become a field of a schema.
func columnOf(f serde.Field) textfile.Declared {
	column := textfile.Declared{Kind: columnKinds[f.Kind]}
	switch {
	case f.Nullable:
	case f.Optional:
		column.Empty = textfile.EmptyOmitted
	case f.Kind == format.String:
		column.Empty = textfile.EmptyString
	}
	return column
}

func (o *recordSchemas) encode(ctx context.Context, s *serde.Serde, topic string, text []byte) ([]byte, error) {
	if o.avro {
		if avrojson.HasHalfPair(text) {
			return nil, avrojson.ErrHalfPair
		}
		return s.EncodeJSON(ctx, topic, text)
	}
	if o.rows {
		return s.EncodeRow(ctx, topic, text)
	}
	record, err := s.EncodePlain(ctx, topic, text)
	if errors.Is(err, avrojson.ErrQuotedDecimal) {
		err = fmt.Errorf("%w, or give --avro-json if it is raw bytes", err)
	}
	return record, err
}

// subjectTimeout bounds the question whether a topic has a schema.
const subjectTimeout = time.Second

// adviser returns the registry that is asked whether a topic has a schema, or nil. The default registry is asked only about the
// default cluster, because `millrace up` starts both.
func (o *recordSchemas) adviser(cmd *cobra.Command, bootstrap string) *serde.Registry {
	if o.value != "" || o.URL == "off" || (!command.RegistryService.Named(cmd) && bootstrap != command.DefaultListen) {
		return nil
	}
	registry, err := o.Dial()
	if err != nil {
		return nil // the records need none
	}
	return registry
}

// warnOfSubject says so if the values of a topic have a schema that the command was not given.
func (o *recordSchemas) warnOfSubject(cmd *cobra.Command, bootstrap, topic string) {
	registry := o.adviser(cmd, bootstrap)
	if registry == nil {
		return
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), subjectTimeout)
	defer cancel()
	subject := serde.TopicName(topic, "", false)
	if _, _, err := registry.Version(ctx, subject); err == nil {
		cmd.PrintErrf("millrace: the topic has a schema, so its consumers may fail on these values; --value-schema %s serializes them\n",
			subject)
	}
}
