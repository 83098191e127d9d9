package restproxy

import (
	"encoding/json"
	"testing"
	"unicode/utf8"
)

// Whatever a client sends is refused, or is a record whose texts are UTF-8.
func FuzzRecord(f *testing.F) {
	for _, seed := range []string{`{"key":{"type":"STRING","data":"a\ud83d\ude00"},"value":{"type":"JSON","data":[1e400]}}`, `{"value":{"type":"BINARY","data":"dg=="},"timestamp":1.5}`, `{"value":{"type":"STRING","data":"\ud800"}}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var r recordV3
		if checkJSON(text) != nil || decodeJSON(text, &r) != nil {
			return
		}
		if err := decodeWithReasons(text, new(recordV3)); err != nil {
			t.Errorf("one pass has accepted %q, and a decoder says: %v", text, err)
		}
		if r.Value == nil || r.Value.check() != nil || r.Value.Type == nil {
			return
		}
		b, err := r.Value.Type.encode(r.Value.Data)
		if err != nil {
			return
		}
		switch *r.Value.Type {
		case plainJSON:
			if b != nil && !json.Valid(b) {
				t.Errorf("%q is no JSON", b)
			}
		case "STRING":
			if !utf8.Valid(b) {
				t.Errorf("%q is not UTF-8", b)
			}
		}
	})
}
