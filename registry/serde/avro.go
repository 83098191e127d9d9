package serde

import (
	"fmt"
	"sync"

	"github.com/twmb/avro"

	"github.com/millrace-io/millrace/internal/avrojson"
	avroformat "github.com/millrace-io/millrace/internal/registry/avro"
	"github.com/millrace-io/millrace/internal/work"
	"github.com/millrace-io/millrace/registry/format"
)

// avroCodec writes Avro's binary encoding.
type avroCodec struct {
	full    string
	names   int64 // their expansion
	schema  *avro.Schema
	json    *avrojson.Schema
	readers sync.Map // *avroCodec of a writer -> *avro.Schema that reads its records as ours
}

func newAvro(parsed *avroformat.Schema) (codec, error) {
	if err := parsed.CheckDefaults(); err != nil {
		return nil, err
	}
	schema, err := avrojson.Parse(parsed.Format("resolved"))
	if err != nil {
		return nil, err
	}
	return &avroCodec{full: parsed.Name(), names: parsed.Expansion(), schema: schema, json: avrojson.New(schema)}, nil
}

func (c *avroCodec) name() string          { return c.full }
func (c *avroCodec) language() format.Type { return Avro }
func (c *avroCodec) expansion() int64      { return c.names }
func (c *avroCodec) indexed() bool         { return false }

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
		resolved, err := avro.Resolve(w.schema, c.schema)
		if err != nil {
			return fmt.Errorf("the record cannot be read with this schema: %w", err)
		}
		reader, _ = c.readers.LoadOrStore(w, resolved)
	}
	rest, err := reader.(*avro.Schema).Decode(record, v)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d bytes follow the record", len(rest))
	}
	return err
}

func (c *avroCodec) toJSON(a *work.Account, _ []int, record []byte) ([]byte, error) {
	if !c.json.Footprint().Reserve(a, record) {
		return nil, tooCostly(a)
	}
	var v any
	rest, err := c.schema.Decode(record, &v)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("%d bytes follow the record", len(rest))
	}
	return c.schema.EncodeJSON(v)
}
