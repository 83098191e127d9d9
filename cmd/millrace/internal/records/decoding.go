package records

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/serde"
)

// readSchemas are the flags that say where the schemas of stored records are.
type readSchemas struct {
	schema.RegistryFlag
	key, value string
}

func (o *readSchemas) flags(cmd *cobra.Command) {
	o.Flag(cmd)
	cmd.Flags().StringVar(&o.value, "value-schema", "", "the `SCHEMA` of values without a schema id prefix: "+schema.NameHelp)
	cmd.Flags().StringVar(&o.key, "key-schema", "", "the `SCHEMA` of keys, in the format of --value-schema")
}

// decoder returns a decoder that has the named schemas.
func (o *readSchemas) decoder(ctx context.Context, style decode.Style) (*decode.Decoder, error) {
	var cfg query.Config
	if err := o.Lookups(&cfg); err != nil {
		return nil, err
	}
	d := decode.New(ctx, cfg.Schemas)
	d.Style, d.ByGUID, d.Timeout = style, cfg.SchemaByGUID, 30*time.Second
	for part, name := range []string{decode.KeyPart: o.key, decode.ValuePart: o.value} {
		if name == "" {
			continue
		}
		if err := d.Use(decode.Part(part), name, cfg.SchemaByName); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// recordJSON are the flags of `consume` that say how records with schemas become JSON.
type recordJSON struct {
	readSchemas
	avro, payload bool
	add           bool // --decode
}

const avroJSONHelp = "use Avro's own JSON, in which a decimal is a string of raw bytes and a time is a number"

func (o *recordJSON) flags(cmd *cobra.Command) {
	o.readSchemas.flags(cmd)
	cmd.Flags().BoolVar(&o.avro, "avro-json", false, avroJSONHelp)
	cmd.Flags().BoolVar(&o.payload, "payload", false,
		"print only the payload of Connect's JSON envelope, with decimals as numbers and times in ISO 8601")
	cmd.Flags().BoolVar(&o.add, "decode", false,
		"with --output json, add the fields decodedKey and decodedValue to records that have a schema, and keep their bytes")
}

// decodedFields are the key and the value of a record as JSON. Each is nil if it has no schema.
type decodedFields struct {
	DecodedKey   json.RawMessage `json:"decodedKey,omitempty"`
	DecodedValue json.RawMessage `json:"decodedValue,omitempty"`
}

// printer prints a record, with the fields of --decode.
type printer func(*kgo.Record, decodedFields) error

// decoding prints keys and values that have a schema as JSON. Where the format asks for bytes or numbers, or the output is an object that
// `produce --input json` reads, they stay as they are, unless a flag asks for a schema. With --decode, both forms are printed.
func (o *recordJSON) decoding(cmd *cobra.Command, format string, asJSON bool, print printer) (func(*kgo.Record) error, error) {
	declared := o.key != "" || o.value != "" || o.payload
	switch {
	case o.add && !asJSON:
		return nil, command.Usagef("--decode needs --output json; the text output decodes records without it")
	case o.add && !declared && o.URL == "off":
		return nil, command.Usagef("with --registry off, --decode needs --value-schema, --key-schema or --payload")
	}
	requested := declared || o.add || cmd.Flags().Changed("registry") && o.URL != "off"
	if !requested && (o.URL == "off" || asJSON || binaryFormat().MatchString(format)) {
		hinted := !asJSON || o.URL == "off" || !command.Terminal(cmd.OutOrStdout())
		return func(r *kgo.Record) error {
			if !hinted && len(r.Value) > schemaPrefixBytes && r.Value[0] == 0 {
				hinted = true
				cmd.PrintErrln("millrace: these records may have a schema; --decode adds their values as JSON")
			}
			return print(r, decodedFields{})
		}, nil
	}
	style := decode.ForPeople
	if o.avro {
		style = decode.AvroJSON
	}
	d, err := o.decoder(cmd.Context(), style)
	if err != nil {
		return nil, err
	}
	if !o.payload {
		d.Envelopes = decode.Wrapped
	}
	warn, hinted := decodeWarner(cmd), o.payload || !command.Terminal(cmd.OutOrStdout())
	var headers []record.RecordHeader
	// mirrored ends the command, so that a group does not commit past records that another registry can decode.
	var mirrored error
	toJSON := func(part decode.Part, field []byte) []byte { // nil without a schema
		if !declared && len(headers) == 0 && (len(field) == 0 || field[0] != 0) { // most records cost no look at their bytes
			return nil
		}
		opened := d.Read(part, field, headers)
		if opened.Form == plan.Schema {
			return opened.Bytes
		}
		if errors.Is(opened.Err, serde.ErrMirroredID) {
			mirrored = opened.Err
			return nil
		}
		if warn(opened.Warning) && len(field) == 8 {
			cmd.PrintErrf("millrace: if these are 64-bit numbers, --format '%s' prints them\n", `%k %v{int64}\n`)
		}
		return nil
	}
	return func(r *kgo.Record) error {
		if !hinted {
			_, _, hinted = decode.Payload(r.Value)
			if hinted {
				cmd.PrintErrln("millrace: these records carry their schema; --payload prints only the rows, with readable decimals")
			}
		}
		headers, d.Topic = appendHeaders(headers[:0], r), r.Topic
		decoded := decodedFields{toJSON(decode.KeyPart, r.Key), toJSON(decode.ValuePart, r.Value)}
		// An interrupt may have ended a lookup, and a group commits what is printed.
		if err := cmd.Context().Err(); err != nil {
			return err
		}
		if mirrored != nil {
			return fmt.Errorf("offset %d of partition %d: %w; name it with --registry, or print the bytes with --registry off",
				r.Offset, r.Partition, mirrored)
		}
		if o.add {
			return print(r, decoded)
		}
		if decoded.DecodedKey != nil { // the record itself is changed, because a copy would have no delivery count
			r.Key = decoded.DecodedKey
		}
		if decoded.DecodedValue != nil {
			r.Value = decoded.DecodedValue
		}
		return print(r, decodedFields{})
	}, nil
}

// schemaPrefixBytes is the length of the zero byte and the schema id with which a registry's serializers begin a value.
const schemaPrefixBytes = 5

// decodeWarner returns a function that prints the first reason why a record was not decoded, and reports whether it has just done so.
func decodeWarner(cmd *cobra.Command) func(error) bool {
	warned := false
	return func(why error) bool {
		if why == nil || warned || cmd.Context().Err() != nil {
			return false
		}
		warned = true
		cmd.PrintErrf("millrace: records that seem to have a schema are printed as they are: %v\n", schema.ExplainRegistry(why))
		return true
	}
}

func appendHeaders(all []record.RecordHeader, r *kgo.Record) []record.RecordHeader {
	for _, h := range r.Headers {
		all = append(all, record.RecordHeader{Key: []byte(h.Key), Value: h.Value})
	}
	return all
}
