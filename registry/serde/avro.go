package serde

import (
	"fmt"
	"sync"

	"github.com/twmb/avro"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// avroCodec writes Avro's binary encoding.
type avroCodec struct {
	parsed  *avroformat.Schema
	schema  *avro.Schema
	json    *avrojson.Schema
	invalid error    // why the schema can only read records, or nil
	readers sync.Map // *avroCodec of a writer -> avroReader
}

// avroReader reads the records of one writer into Go values, and returns the bytes that follow the record.
type avroReader func(record []byte, v any) (rest []byte, err error)

func newAvro(parsed *avroformat.Schema) (codec, error) {
	if err := parsed.CheckDefaults(); err != nil {
		return nil, err
	}
	schema, invalid := avrojson.Parse(parsed.Format("resolved"))
	if invalid != nil {
		var err error
		if schema, err = avro.Parse(parsed.Readable()); err != nil {
			return nil, invalid
		}
	}
	return &avroCodec{parsed: parsed, schema: schema, json: avrojson.New(parsed, schema), invalid: invalid}, nil
}

func (c *avroCodec) name() string          { return c.parsed.Name() }
func (c *avroCodec) language() format.Type { return Avro }
func (c *avroCodec) expansion() int64      { return c.parsed.Expansion() }
func (c *avroCodec) writable() error       { return c.invalid }

func (c *avroCodec) encode(dst []byte, v any) ([]byte, []int, error) {
	dst, err := c.schema.AppendEncode(dst, v)
	return dst, nil, err
}

func (c *avroCodec) fromJSON(a *work.Account, dst, text []byte) ([]byte, []int, error) {
	if avrojson.HasHalfPair(text) {
		return nil, nil, avrojson.ErrHalfPair
	}
	record, err := c.json.EncodeAvro(dst, text, a)
	return record, nil, orTooCostly(a, err)
}

func (c *avroCodec) decode(writer codec, _ []int, record []byte, v any) error {
	w, ok := writer.(*avroCodec)
	if !ok {
		return fmt.Errorf("the record was not written with an Avro schema")
	}
	reader, known := c.readers.Load(w)
	if !known {
		resolved, err := c.readerOf(w)
		if err != nil {
			return fmt.Errorf("the record cannot be read with this schema: %w", err)
		}
		reader, _ = c.readers.LoadOrStore(w, resolved)
	}
	rest, err := reader.(avroReader)(record, v)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d bytes follow the record", len(rest))
	}
	return err
}

// readerOf leaves the resolution to package avro, which needs only one pass, if no value has to be converted or checked.
func (c *avroCodec) readerOf(writer *avroCodec) (avroReader, error) {
	direct := func(schema *avro.Schema) avroReader {
		return func(record []byte, v any) ([]byte, error) { return schema.Decode(record, v) }
	}
	if writer.parsed.Resolved() == c.parsed.Resolved() {
		return direct(c.schema), nil
	}
	resolution, err := c.parsed.Resolve(writer.parsed)
	if err != nil {
		return nil, err
	}
	if resolution.Structural {
		if resolved, err := avro.Resolve(writer.schema, c.schema); err == nil {
			return direct(resolved), nil
		}
	}
	return func(record []byte, v any) ([]byte, error) {
		converted, err := resolution.Append(make([]byte, 0, len(record)+len(record)/4+16), record)
		if err != nil {
			return nil, fmt.Errorf("the record cannot be read with this schema: %w", err)
		}
		return c.schema.Decode(converted, v)
	}, nil
}

func (c *avroCodec) toJSON(a *work.Account, _ []int, record []byte) ([]byte, error) {
	text, err := c.json.Avro(record, a)
	return text, orTooCostly(a, err)
}
