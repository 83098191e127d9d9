package decode

import (
	"context"
	"errors"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/format"
)

const avroText = `{"type": "record", "name": "Node", "namespace": "n", "fields": [
	{"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 3}},
	{"name": "day", "type": {"type": "int", "logicalType": "date"}},
	{"name": "at", "type": ["null", {"type": "long", "logicalType": "timestamp-millis"}]},
	{"name": "by", "type": {"type": "map", "values": "float"}}, {"name": "raw", "type": "bytes"}, {"name": "next", "type": ["null", "Node"]}]}`

const protobufText = `syntax = "proto3";
message Other {}
message Order { int64 id = 1; int32 qty = 2; optional string note = 3; State state = 4; map<string, uint64> by = 5; enum State { NEW = 0; } }`

// registry knows the ids 1 to 3, and is away for 4.
func registry(asked *int) Lookup {
	return func(_ context.Context, id int) (format.Parsed, error) {
		switch *asked++; id {
		case 1:
			return avroformat.Parse(avroText, nil, avroformat.Options{})
		case 2:
			return protobuf.Parse(protobufText, nil)
		case 3:
			return jsonschema.Parse(`{}`, nil)
		case 4:
			return nil, errors.New("connection refused")
		}
		return nil, &sr.ResponseError{StatusCode: 404}
	}
}

func TestWhatBytesAre(t *testing.T) {
	at := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	node := func(next any) any {
		return map[string]any{"price": big.NewRat(-5, 2), "day": at, "at": at, "by": map[string]any{"b": float32(0.1)}, "raw": []byte{255}, "next": next}
	}
	written, err := avro.MustParse(avroText).Encode(node(node(nil)))
	if err != nil {
		t.Fatal(err)
	}
	const fields = `{"price":-2.500,"day":"2026-01-02","at":"2026-01-02T00:00:00.000000Z","by":{"b":0.1},"raw":"\\xff","next":`
	for _, c := range []struct {
		bytes, want string
		form        plan.Form
		err         string
	}{
		{"tea", "tea", plan.Plain, ""},
		{"K\xe4se", "K\xe4se", plan.Plain, ""},
		{"\xff\xff\xff\xfe", "-2", plan.Guessed, ""},
		{"\x00\x00\x00\x00\x01\x00\x00\x00", "16777216", plan.Guessed, ""},
		{"\x00\x00\x00\x00\x03\x93\x87\x00", "60000000", plan.Guessed, ""},
		{"\x00\x00\x00\x00\x01" + string(written), fields + fields + "null}}", plan.Schema, ""},
		{"\x00\x00\x00\x00\x02\x02\x02\x08\x07\x2a\x05\x0a\x01a\x10\x09", `{"id":7,"qty":0,"note":null,"state":"NEW","by":{"a":9}}`, plan.Schema, ""},
		{"\x00\x00\x00\x00\x03" + `{"a": 1}`, `{"a": 1}`, plan.Schema, ""},
		{"\x00\x00\x00\x00\x01" + string(written[:9]), "", plan.Binary, "does not fit its schema 1"},
		{"\x00\x00\x00\x00\x02\x02\x7e", "", plan.Binary, "has no message at [63]"},
		{"\x00\x00\x00\x00\x04ab", "", plan.Binary, "connection refused"},
		{"\x00\x00\x00\x00\x05ab", "", plan.Binary, ""},
	} {
		got := New(t.Context(), registry(new(int))).Open([]byte(c.bytes))
		if c.form == plan.Binary {
			c.want = c.bytes
		}
		if string(got.Bytes) != c.want || got.Form != c.form || (got.Err == nil) != (c.err == "") || got.Err != nil && !strings.Contains(got.Err.Error(), c.err) {
			t.Errorf("%q is %q in form %d, %v; want %q in %d, %s", c.bytes, got.Bytes, got.Form, got.Err, c.want, c.form, c.err)
		}
	}
}

func TestADecodedKeyHasTheNameOfItsType(t *testing.T) {
	for key, want := range map[string]string{
		"\x00\x00\x00\x00\x01\x02\x01\x00\x00\x00\x00\x00": "n.Node",
		"\x00\x00\x00\x00\x02\x00":                         "Other",
		"\x00\x00\x00\x00\x02\x02\x02":                     "Order",
	} {
		if got := New(t.Context(), registry(new(int))).Read(KeyPart, []byte(key), nil); got.Name != want {
			t.Errorf("%q is %+v, want the name %s", key, got, want)
		}
	}
}

func TestBinaryDataDoesNotFloodTheRegistry(t *testing.T) {
	asked := 0
	d := New(t.Context(), registry(&asked))
	for i := range 1000 {
		d.Open([]byte{0, 0, 1, byte(i >> 8), byte(i), 0})
	}
	if got := d.Open([]byte{0, 0, 0, 0, 3, '1'}); asked != maxUnknown || got.Err == nil {
		t.Errorf("the registry was asked %d times, and then a record with a schema is %+v", asked, got)
	}
}

func TestEscapeIsTextUnlessTheBytesMayBeAnIntegerOrAreBroken(t *testing.T) {
	for text, want := range map[string]bool{
		"\x1b[31mGrüße\x1b[0m": true, "\x1b[0m": false, "\x1b[31mab\n": false, "\x1b[31mGr\xfc\xdfe\x1b[0m": false, "\x1b[31m\x00 zero": false,
	} {
		if Textual([]byte(text)) != want {
			t.Errorf("whether %q is text: want %t", text, want)
		}
	}
}
