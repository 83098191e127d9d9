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
