package avrojson

import (
	"errors"
	"testing"

	"github.com/millrace-io/millrace/internal/system/work"
)

func TestANumberInQuotesIsNotTakenForRawBytes(t *testing.T) {
	const wide = `{"type": "bytes", "logicalType": "decimal", "precision": 18, "scale": 2}`
	const fixed = `{"type": "fixed", "name": "M", "size": 5, "logicalType": "decimal", "precision": 11, "scale": 2}`
	for _, c := range []struct {
		schema, value string
		refused       bool
	}{
		{wide, `"12.50"`, true},
		{wide, `"9.99"`, true},
		{wide, `"-1.5"`, true},
		{wide, `"12500"`, true},
		{fixed, `"12.50"`, true},
		{`["null", ` + wide + `]`, `"12.50"`, true},
		{`["null", ` + wide + `]`, `{"bytes": "12.50"}`, true},
		{`{"type": "array", "items": ` + wide + `}`, `[1, "12.50"]`, true},
		{wide, `12.50`, false},
		{wide, `"1"`, false},
		{wide, `"1.5"`, false},
		{wide, `"1250"`, false},
		{wide, `"1.2.3"`, false},
		{wide, `"\u0004\u00e2"`, false},
		{wide, `"\u000012.50"`, false},
		{`["string", ` + wide + `]`, `"12.50"`, false},
		{`[` + wide + `, "string"]`, `{"string": "12.50"}`, false},
		{`"bytes"`, `"12.50"`, false},
	} {
		s, text := schemaOf(t, record(c.schema)), []byte(`{"f": `+c.value+`}`)
		_, err := s.EncodeExactAvro(nil, text, new(work.Account))
		if _, quoted := errors.AsType[*QuotedNumberError](err); quoted != c.refused || !quoted && err != nil {
			t.Errorf("%s as %s: %v", c.value, c.schema, err)
		}
		if _, err := s.EncodeAvro(nil, text, new(work.Account)); err != nil && c.schema == wide {
			t.Errorf("%s in Avro's own JSON: %v", c.value, err)
		}
	}
}
