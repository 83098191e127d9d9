package records

import (
	"errors"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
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

func TestAKeyWithHalfASurrogatePairIsRefused(t *testing.T) {
	for key, want := range map[string]error{
		`M\udcfcller`: errHalfPair, `\uD83D`: errHalfPair, `\ud83d\ud83d\ude00`: errHalfPair,
		`\ud83d\uDE00`: nil, `\u00fc\\udcfc`: nil, `\ufffd\ud7ff`: nil,
	} {
		line := []byte(`{"key":"` + key + `"}`)
		if _, err := keyField(line, "key", false); !errors.Is(err, want) {
			t.Errorf("--key-field reads %s with %v", key, err)
		}
		if _, err := parseJSONRecord(line); !errors.Is(err, want) {
			t.Errorf("--input json reads %s with %v", key, err)
		}
	}
}
