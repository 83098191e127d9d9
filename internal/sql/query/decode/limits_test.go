package decode

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

func TestARecordThatGrowsEndsAtItsBudget(t *testing.T) {
	fields := func(format string) (all string) {
		for i := 1; i <= 100; i++ {
			all += fmt.Sprintf(format, i)
		}
		return all
	}
	ofProtobuf := func(text string) func() (format.Parsed, error) {
		return func() (format.Parsed, error) { return protobuf.Parse(`syntax = "proto3"; `+text, nil) }
	}
	ofAvro := func(items string) func() (format.Parsed, error) {
		return func() (format.Parsed, error) {
			return avroformat.Parse(`{"type": "array", "items": `+items+`}`, nil, avroformat.Options{})
		}
	}
	delimited := func(tag byte, content string) string {
		return string(binary.AppendUvarint([]byte{tag}, uint64(len(content)))) + content
	}
	empty := func(n int) string { return "\x00" + strings.Repeat("\x0a\x00", n) }
	array := func(item string) func(int) string {
		return func(n int) string {
			return string(binary.AppendVarint(nil, int64(n))) + strings.Repeat(item, n) + "\x00"
		}
	}
	for name, c := range map[string]struct {
		parse   func() (format.Parsed, error)
		payload func(n int) string
		many    int
	}{
		"Protobuf's defaults": {ofProtobuf(`message O { repeated I a = 1; } message I {` + fields("string field_%[1]d = %[1]d;") + `}`),
			empty, 1500},
		"Protobuf's messages": {ofProtobuf(`message O { repeated O a = 1; }`), empty, 200_000},
		"a packed list": {ofProtobuf(`message O { repeated int32 a = 1; }`),
			func(n int) string { return "\x00" + delimited(0x0a, strings.Repeat("\x01", n)) }, 500_000},
		"an Any": {ofProtobuf(`import "google/protobuf/any.proto"; message O { repeated O a = 1; google.protobuf.Any b = 2; }`),
			func(n int) string {
				return "\x00" + delimited(0x12, delimited(0x0a, "x/O")+delimited(0x12, empty(n)[1:]))
			}, 200_000},
		"Avro's nulls": {ofAvro(`["null", {"type": "record", "name": "I", "fields": [` + fields(`{"name": "f%d", "type": "null"},`) + `
			{"name": "a", "type": {"type": "map", "values": "string"}}, {"name": "b", "type": {"type": "fixed", "name": "F", "size": 2}},
			{"name": "c", "type": "F"}, {"name": "d", "type": "float"}]}]`), array("\x02\x02\x02k\x02v\x00bbccdddd"), 20_000},
		"Avro's symbols": {ofAvro(`{"type": "enum", "name": "E", "symbols": ["` + strings.Repeat("A", 5000) + `"]}`), array("\x00"), 5000},
	} {
		t.Run(name, func(t *testing.T) {
			d := New(t.Context(), func(context.Context, int) (format.Parsed, error) { return c.parse() })
			d.Account.Bytes = 1 << 20
			const header = "\x00\x00\x00\x00\x01"
			small, large := []byte(header+c.payload(3)), []byte(header+c.payload(c.many))
			first, got := d.Open(small), plan.Datum{}
			allocated := testrun.Allocated(func() { got = d.Open(large) })
			if _, exhausted := errors.AsType[*work.Exhausted](got.Err); !exhausted || allocated > 12<<20 {
				t.Errorf("%d bytes were allocated; the error is %v", allocated, got.Err)
			}
			if next := d.Open(small); first.Form != plan.Schema || next.Form != plan.Schema {
				t.Errorf("small records: %v, then %v", first.Err, next.Err)
			}
		})
	}
}
