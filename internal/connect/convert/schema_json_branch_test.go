package convert

import (
	"strings"
	"testing"
)

func TestConstraintsSelectTheBranch(t *testing.T) {
	kind := func(schema string) string { return `{"properties":{"kind":` + schema + `}}` }
	extending := func(schema string) string {
		return `{"allOf":[` + kind(`{"enum":["a","b"]}`) + `,` + kind(schema) + `]}`
	}
	const nullable = `"properties":{"x":{"type":["null","integer"]}}`
	for _, c := range []struct{ first, second, data, want string }{
		{kind(`{"enum":["a"]}`), kind(`{"enum":["b","c"]}`), `{"kind":"c"}`, "1"},
		{kind(`{"enum":["a"]}`), kind(`{"enum":["b"]}`), `{"kind":"invalid"}`, "0"},
		{kind(`{"type":"string","const":"a"}`), kind(`{"type":"string"}`), `{"kind":"b"}`, "1"},
		{kind(`{"const":1}`), kind(`{"const":2.0}`), `{"kind":2}`, "1"},
		{kind(`{"const":true}`), kind(`{"const":false}`), `{"kind":false}`, "1"},
		{kind(kind(`{"const":"a"}`)), kind(kind(`{"const":"b"}`)), `{"kind":{"kind":"b"}}`, "1"},
		{kind(`{"$ref":"#/$defs/text","const":"a"}`), kind(`{"$ref":"#/$defs/text"}`), `{"kind":"b"}`, "1"},
		{extending(`{"const":"a"}`), extending(`{"const":"b"}`), `{"kind":"b"}`, "1"},
		{extending(`{"enum":["a"]}`), extending(`{"enum":["b"]}`), `{"kind":"b"}`, "1"},
		{`{"required":["x"],` + nullable + `}`, `{` + nullable + `}`, `{}`, "1"},
		{`{"required":["x"],` + nullable + `}`, `{` + nullable + `}`, `{"x":null}`, "0"},
		{`{"additionalProperties":false,` + nullable + `}`, `{` + nullable + `}`, `{"y":null}`, "1"},
	} {
		url, texts := fakeRegistry(t)
		*texts = append(*texts, `JSON{"$defs":{"text":{"type":"string"}},"oneOf":[`+c.first+`,`+c.second+`]}`)
		d, err := newJSONSchema(t, url).Decode("t", nil, []byte("\x00\x00\x00\x00\x01"+c.data))
		if err != nil || !strings.HasPrefix(d.Value.String(), "Struct{"+oneOf+".field."+c.want) {
			t.Errorf("%+v: got %s, %v", c, d.Value, err)
			continue
		}
		if written := appendJSONSchema(nil, d.Schema, -1, false); strings.Contains(string(written), "connect.parameters") {
			t.Errorf("the record's schema has the constraints: %s", written)
		}
	}
}
