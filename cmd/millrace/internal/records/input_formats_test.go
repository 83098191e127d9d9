package records

import (
	"errors"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
)

func TestAStringOfJSONThatIsNotUTF8IsRefused(t *testing.T) {
	for name, want := range map[string]error{"M\xfcller": textfile.ErrNotUTF8, "Müller": nil} {
		line := []byte(`{"key":"` + name + `"}`)
		if key, err := keyField(line, "key", false); !errors.Is(err, want) || err == nil && string(key) != name {
			t.Errorf("--key-field reads %q as %q, %v", name, key, err)
		}
		if r, err := parseJSONRecord(line); !errors.Is(err, want) || err == nil && string(r.Key) != name {
			t.Errorf("--input json reads %q as %v, %v", name, r, err)
		}
	}
}

func TestHalfASurrogatePairIsRefusedWhereItWouldBeChanged(t *testing.T) {
	half := avrojson.ErrHalfPair
	for line, want := range map[string]error{
		`{"key":"M\udcfcller"}`:                         half,
		`{"value":"M\udcfcller"}`:                       half,
		`{"headers":[{"key":"\ud83d"}]}`:                half,
		`{"headers":[{"key":"h","value":"\ud83d"}]}`:    half,
		`{"key":"\ud83d\ude00","value":"\\udcfc"}`:      nil,
		`{"value":{"name":"M\udcfcller"},"headers":[]}`: nil,
	} {
		if _, err := parseJSONRecord([]byte(line)); !errors.Is(err, want) {
			t.Errorf("--input json reads %s with %v", line, err)
		}
	}
	if _, err := keyField([]byte(`{"name":"M\udcfcller"}`), "name", false); !errors.Is(err, half) {
		t.Errorf("--key-field reads half a pair with %v", err)
	}
	if _, err := (&recordSchemas{avro: true}).encode(t.Context(), nil, "t", []byte(`["\udcfc"]`)); !errors.Is(err, half) {
		t.Errorf("--avro-json reads half a pair with %v", err)
	}
}
