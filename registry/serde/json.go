package serde

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"

	"github.com/millrace-io/millrace/internal/schema/footprint"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// jsonCodec writes JSON that its schema allows.
type jsonCodec struct {
	title  string
	schema *jsonschema.Schema
}

func (c *jsonCodec) name() string          { return c.title }
func (c *jsonCodec) language() format.Type { return JSON }
func (c *jsonCodec) expansion() int64      { return c.schema.Expansion() }
func (c *jsonCodec) writable() error       { return nil }

func (c *jsonCodec) encode(dst []byte, v any) ([]byte, []int, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, nil, err
	}
	return c.fromJSON(new(work.Account), dst, text) // the caller has the value in memory already
}

func (c *jsonCodec) fromJSON(a *work.Account, dst, text []byte) ([]byte, []int, error) {
	if !a.Take(footprint.JSON(text)) {
		return nil, nil, tooCostly(a)
	}
	if err := c.check(text); err != nil {
		return nil, nil, err
	}
	return append(dst, text...), nil, nil
}

func (c *jsonCodec) check(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return fmt.Errorf("it is no JSON: %w", err)
	}
	if _, err := d.Token(); err != io.EOF {
		return fmt.Errorf("something follows the JSON value")
	}
	return c.schema.Validate(v)
}

func (c *jsonCodec) decode(writer codec, _ []int, record []byte, v any) error {
	if _, ok := writer.(*jsonCodec); !ok {
		return fmt.Errorf("the record was not written with a JSON Schema")
	}
	if err := c.check(record); err != nil {
		return err
	}
	return json.Unmarshal(record, v)
}

func (c *jsonCodec) toJSON(_ *work.Account, _ []int, record []byte) ([]byte, error) {
	var b bytes.Buffer
	if err := json.Compact(&b, record); err != nil {
		return nil, fmt.Errorf("it is no JSON: %w", err)
	}
	return b.Bytes(), nil
}
