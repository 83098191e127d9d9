package convert

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect"
)

// Records as Confluent's serializers write them, with the id or GUID in front, in a header, and in front despite a copied header.
func TestRecordsOfOtherSerializers(t *testing.T) {
	object := func(v string) sr.Schema {
		return sr.Schema{Type: sr.TypeJSON, Schema: `{"type":"object","properties":{"v":` + v + `}}`,
			References: []sr.SchemaReference{{Name: "name.json", Subject: "name", Version: 1}}}
	}
	message := func(kind string) sr.Schema {
		return sr.Schema{Type: sr.TypeProtobuf,
			Schema: `syntax = "proto3"; import "google/protobuf/struct.proto"; message M { ` + kind + ` v = 1; }`}
	}
	for _, c := range []struct {
		schema           sr.Schema
		data, want, loss string
	}{
		{object(`{"type":"string"}`), `{}`, `{"v":null}`, ""},
		{object(`{"type":"string","default":"d"}`), `{}`, `{"v":"d"}`, ""},
		{object(`{"type":"integer","enum":[1,2]}`), `{"v":2}`, `{"v":2}`, ""},
		{object(`{"type":["string","null"],"enum":["a",null]}`), `{"v":null}`, `{"v":null}`, ""},
		{object(`{"const":1.5}`), `{"v":1.5}`, `{"v":1.5}`, ""},
		{object(`{"$ref":"name.json"}`), `{"v":["a"]}`, `{"v":["a"]}`, ""},
		{object(`{"$ref":"name.json#/definitions/part"}`), `{"v":"a"}`, `{"v":"a"}`, ""},
		{object(`{"type":"object","additionalProperties":{"type":"integer"}}`), `{"v":{"a":1}}`, `{"v":{"a":1}}`, ""},
		{object(`{"type":"object","additionalProperties":true}`), `{"v":{"a":null}}`, `{"v":{}}`, ""},
		{message("uint64"), "\x08\xff\xff\xff\xff\xff\xff\xff\xff\x7f", `{"v":9223372036854775807}`, ""},
		{message("google.protobuf.Struct"), "\x0a\x09\x0a\x07\x0a\x01a\x12\x02\x20\x01", `{"v":"{\"a\":true}"}`, ""},
		{sr.Schema{Schema: `{"type":"long","logicalType":"timestamp-micros"}`}, "\x02", "1", ""},
	} {
		registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			response := c.schema
			if strings.HasPrefix(r.URL.Path, "/subjects/name") {
				const name = `{"type":"array","items":{"$ref":"#/definitions/part"},"definitions":{"part":{"type":"string"}}}`
				response = sr.Schema{Type: sr.TypeJSON, Schema: name}
			}
			_ = json.NewEncoder(w).Encode(response)
		}))
		t.Cleanup(registry.Close)
		class, indexes := map[sr.SchemaType]connect.ConverterClass{sr.TypeAvro: Avro, sr.TypeJSON: JSONSchema}[c.schema.Type], ""
		if c.schema.Type == sr.TypeProtobuf {
			class, indexes = Protobuf, "\x00"
		}
		converter, err := class.New(connect.Config{}.With("schema.registry.url", registry.URL), connect.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		loss := ""
		if lossy, is := converter.(connect.Lossy); is {
			lossy.OnLoss(func(l connect.Loss) { loss += l.Cause })
		}
		header := &[]connect.RawHeader{{Key: "__value_schema_id", Value: []byte("\x010123456789abcdef" + indexes)}}
		prefix := "\x00\x00\x00\x00\x01" + indexes
		for _, form := range []struct {
			headers *[]connect.RawHeader
			prefix  string
		}{{nil, prefix}, {header, ""}, {header, prefix}, {nil, string((*header)[0].Value)}} {
			d, err := converter.Decode("t", form.headers, []byte(form.prefix+c.data))
			if got := d.Text(); err != nil || got != c.want || loss != c.loss {
				t.Errorf("%s, prefix %q: got %s, the loss %q and %v", c.schema.Schema, form.prefix, got, loss, err)
			}
		}
	}
}

func TestAnUndeclaredPropertyIsDroppedOnlyOnRequest(t *testing.T) {
	const object = `{"type":"object","properties":{"a":{"type":"integer"}}}`
	for _, c := range []struct{ schema, data, want string }{
		{object, `{"a":1,"extra":2}`, `{"a":1}`},
		{`{"type":"object","properties":{"v":{"type":"object"}}}`, `{"v":{"extra":2}}`, `{"v":{}}`},
		{`{"type":"array","items":` + object + `}`, `[{"a":1},{"a":2,"extra":2}]`, `[{"a":1},{"a":2}]`},
		{`{"oneOf":[{"type":"string"},` + object + `]}`, `{"a":1,"extra":2}`, `{"a":1}`},
	} {
		registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(sr.Schema{Type: sr.TypeJSON, Schema: c.schema})
		}))
		t.Cleanup(registry.Close)
		data := []byte("\x00\x00\x00\x00\x01" + c.data)
		converter, _ := converterWith(t, JSONSchema, connect.ForValue, "schema.registry.url", registry.URL)
		if d, err := converter.Decode("t", nil, data); !errors.Is(err, connect.ErrFatal) || !strings.Contains(err.Error(), `"extra"`) {
			t.Errorf("%s: got %s and %v, want an error that fails the task", c.data, d.Text(), err)
		}
		converter, losses := converterWith(t, JSONSchema, connect.ForValue, "schema.registry.url", registry.URL, "json.fail.unknown.properties", "false")
		if d, err := converter.Decode("t", nil, data); err != nil || !strings.Contains(d.Text(), c.want) || len(*losses) != 1 {
			t.Errorf("%s with the setting: got %s, %v and the findings %v", c.data, d.Text(), err, *losses)
		}
	}
}

func TestAnUnsignedIntegerBecomesNegativeOnlyOnRequest(t *testing.T) {
	const varint = "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"
	for kind, data := range map[string]string{
		"uint64":                      "\x08" + varint,
		"fixed64":                     "\x09" + strings.Repeat("\xff", 8),
		"repeated uint64":             "\x0a\x0a" + varint,
		"google.protobuf.UInt64Value": "\x0a\x0b\x08" + varint,
	} {
		registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(sr.Schema{Type: sr.TypeProtobuf,
				Schema: `syntax = "proto3"; import "google/protobuf/wrappers.proto"; message M { ` + kind + ` v = 1; }`})
		}))
		t.Cleanup(registry.Close)
		decode := func(config connect.Config) (connect.Datum, error) {
			converter, err := Protobuf.New(config.With("schema.registry.url", registry.URL), connect.ForValue)
			if err != nil {
				t.Fatal(err)
			}
			return converter.Decode("t", nil, []byte("\x00\x00\x00\x00\x01\x00"+data))
		}
		if d, err := decode(connect.Config{}); !errors.Is(err, connect.ErrFatal) || !errors.Is(err, errUnsignedOverflow) {
			t.Errorf("%s: got %s and %v, want an error that fails the task", kind, d.Text(), err)
		}
		if d, err := decode(connect.Config{}.With("uint64.as.signed", "true")); err != nil || !strings.Contains(d.Text(), "-1") {
			t.Errorf("%s with the setting: got %s and %v, want -1", kind, d.Text(), err)
		}
	}
}
