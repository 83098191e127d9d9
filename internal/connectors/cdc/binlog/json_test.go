package binlog

import (
	"encoding/json"
	"strings"
	"testing"
)

// nested returns arrays inside each other. All entries of one point at the same bytes.
func nested(depth, entries int) []byte {
	array := number(0, 2) + number(4, 2)
	for range depth - 1 {
		start := 4 + 3*entries
		array = number(entries, 2) + number(start+len(array), 2) + strings.Repeat("\x02"+number(start, 2), entries) + array
	}
	return []byte("\x02" + array)
}

func TestJSONIsBounded(t *testing.T) {
	for shape, valid := range map[[2]int]bool{{100, 1}: true, {1000, 1}: false, {100, 2}: false} {
		if err := new(jsonPrinter).document(nested(shape[0], shape[1])); valid != (err == nil) {
			t.Errorf("%v: %v", shape, err)
		}
	}
}

func FuzzJSON(f *testing.F) {
	f.Add(nested(3, 1))
	for _, seed := range []string{"", "\x0c\x02\"\x01", "\x0b12345678", "\x0f\xf6\x04\x03\x02\x81\x05", "\x0f\x0c\x0812345678",
		"\x0f\xfc\x01x", "\x00\x01\x00\x0c\x00\x0b\x00\x01\x00\x05\x01\x00a"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, document []byte) {
		printer, measure := jsonPrinter{}, jsonPrinter{measures: true}
		if printer.document(document) != nil {
			return
		}
		if measure.document(document) != nil || measure.dropped+len(measure.out) != len(printer.out) || !json.Valid(printer.out) {
			t.Errorf("%q, measured as %d bytes", printer.out, measure.dropped+len(measure.out))
		}
	})
}
