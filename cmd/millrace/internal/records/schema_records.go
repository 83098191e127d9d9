package records

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/avrojson"
	"github.com/millrace-io/millrace/registry/serde"
)

// recordJSON are the flags that say how records with schemas become JSON, and JSON such records.
type recordJSON struct {
	schema.RegistryFlag
	avro bool
	rows bool // the input is CSV
}

func (o *recordJSON) flags(cmd *cobra.Command) {
	o.Flag(cmd)
	cmd.Flags().BoolVar(&o.avro, "avro-json", false,
		"use Avro's own JSON, in which a decimal is a string of raw bytes and a time is a number")
}

func (o *recordJSON) encode(ctx context.Context, s *serde.Serde, topic string, text []byte) ([]byte, error) {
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

// recordSchemas are the flags of `produce` for records with schemas.
type recordSchemas struct {
	recordJSON
	key, value string
}

func (o *recordSchemas) flags(cmd *cobra.Command) {
	o.recordJSON.flags(cmd)
	cmd.Flags().StringVar(&o.value, "value-schema", "", "values are JSON, and are written by the schema in `FILE` (.avsc, .json, .proto), which is registered")
	cmd.Flags().StringVar(&o.key, "key-schema", "", "keys likewise")
}

// encoding has a parser's records written by their schemas.
func (o *recordSchemas) encoding(ctx context.Context, topic string, parse func([]byte) (*kgo.Record, error)) (func([]byte) (*kgo.Record, error), error) {
	if o.key == "" && o.value == "" && o.avro {
		return nil, command.Usagef("--avro-json needs --value-schema or --key-schema")
	}
	if o.key == "" && o.value == "" {
		return parse, nil
	}
	registry, err := o.Dial()
	if err != nil {
		return nil, err
	}
	of := func(file string, options ...serde.Option) (*serde.Serde, error) {
		if file == "" {
			return nil, nil
		}
		s, err := schema.Read(file, "")
		if err != nil {
			return nil, err
		}
		made, err := registry.Serde(ctx, s, options...)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		return made, nil
	}
	key, err := of(o.key, serde.Key())
	if err != nil {
		return nil, err
	}
	value, err := of(o.value)
	if err != nil {
		return nil, err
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
		return r, err
	}, nil
}

// decoding prints keys and values that begin with the id of a schema as JSON. Where the format asks for bytes or numbers, or the output is an object that
// `produce --input json` reads, they stay as they are, unless --registry is given.
func (f *recordJSON) decoding(cmd *cobra.Command, format string, asJSON bool,
	print func(*kgo.Record) error) (func(*kgo.Record) error, error) {
	given := cmd.Flags().Changed("registry")
	if f.URL == "off" || !given && (asJSON || binaryFormat().MatchString(format)) {
		return print, nil
	}
	registry, unknown := f.Dial()
	if unknown != nil && given {
		return nil, unknown
	}
	warned := false
	decode := func(field []byte) []byte {
		if len(field) < 5 || field[0] != 0 || warned && !given {
			return field
		}
		err := unknown
		if err == nil {
			toJSON := registry.DecodePlain
			if f.avro {
				toJSON = registry.DecodeText
			}
			var text []byte
			if text, _, err = toJSON(cmd.Context(), field); err == nil {
				return text
			}
		}
		if !warned && cmd.Context().Err() == nil {
			warned = true
			cmd.PrintErrf("millrace: records that begin with the id of a schema are printed as they are: %v\n", schema.ExplainRegistry(err))
			if len(field) == 8 {
				cmd.PrintErrf("millrace: if these are 64-bit numbers, --format '%s' prints them\n", `%k %v{int64}\n`)
			}
		}
		return field
	}
	return func(r *kgo.Record) error {
		r.Key, r.Value = decode(r.Key), decode(r.Value) // a copy of the record would have no delivery count
		return print(r)
	}, nil
}
