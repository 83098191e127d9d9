package serde_test

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/serde"
)

func TestARecordThatGrowsIsRefusedBeforeItIsDecoded(t *testing.T) {
	const header = "\x00\x00\x00\x00\x01"
	long := strings.Repeat("a", 100_000)
	avro := `{"type":"array","items":{"type":"record","name":"R","fields":[` +
		`{"name":"` + long + `","type":"string","default":"` + long + `"}]}}`
	avroItems := func(n int) string {
		return header + string(binary.AppendVarint(nil, int64(n))) + strings.Repeat("\x00", n+1)
	}
	protobuf := `syntax = "proto3"; message O { repeated I a = 1; } message I { int32 ` + long + ` = 1; }`
	messages := func(n int) string { return header + "\x00" + strings.Repeat("\x0a\x00", n) }
	filled := func(n int) string { return header + "\x00" + strings.Repeat("\x0a\x02\x08\x01", n) }
	keyed := strings.Replace(avro, `"fields":[`, `"fields":[{"name":"id","aliases":["old"],"type":"int"},`, 1)
	items := func(item string) func(int) string {
		return func(n int) string { return "[" + strings.Repeat(item+",", n) + item + "]" }
	}
	objects := items("{}")
	decodeJSON := func(r *serde.Registry, b []byte) ([]byte, error) { return r.DecodeJSON(t.Context(), b) }
	decodeJava := func(r *serde.Registry, b []byte) ([]byte, error) { return r.DecodeJava(t.Context(), b) }
	encodeJSON := func(r *serde.Registry, b []byte) ([]byte, error) { return r.EncodeJSON(t.Context(), 1, b) }
	for i, c := range []struct {
		kind, schema string
		call         func(*serde.Registry, []byte) ([]byte, error)
		input        func(n int) string
		many         int
	}{
		{"AVRO", avro, decodeJSON, avroItems, 2000},
		{"AVRO", avro, decodeJava, avroItems, 2000},
		{"AVRO", avro, encodeJSON, objects, 2000},
		{"AVRO", keyed, encodeJSON, items(`{ "id":1}`), 2000},
		{"AVRO", keyed, encodeJSON, items(`{"old":1}`), 2000},
		{"AVRO", keyed, encodeJSON, items(`{"\u0069d":1}`), 2000},
		{"PROTOBUF", protobuf, decodeJSON, filled, 2000},
		{"PROTOBUF", protobuf, decodeJava, messages, 2000},
		{"PROTOBUF", protobuf, encodeJSON, func(n int) string { return `{"a":` + objects(n) + "}" }, 300_000},
		{"JSON", `{"type":"array"}`, encodeJSON, objects, 2_000_000},
	} {
		r := registryWith(t, c.kind, c.schema)
		if _, err := c.call(r, []byte(c.input(2))); err != nil {
			t.Fatalf("case %d, a small record: %.200v", i, err)
		}
		large := []byte(c.input(c.many))
		var err error
		allocated := testrun.Allocated(func() { _, err = c.call(r, large) })
		if _, exhausted := errors.AsType[*work.Exhausted](err); !exhausted || allocated > 16<<20 {
			t.Errorf("case %d: %d bytes were allocated; the error is %.200v", i, allocated, err)
		}
	}
}

func TestOrdinaryRecordsAreNotRefused(t *testing.T) {
	var fields, members []string
	for i := range 150 {
		fields = append(fields, fmt.Sprintf(`{"name":"f%d","type":["null","int"],"default":null}`, i))
		members = append(members, fmt.Sprintf(`"f%d":{"int":1}`, i))
	}
	avro := `{"type":"array","items":{"type":"record","name":"R","fields":[` + strings.Join(fields, ",") + `]}}`
	item := "{" + strings.Join(members, ",") + "}"
	if _, err := registryWith(t, "AVRO", avro).EncodeJSON(t.Context(), 1, []byte("["+strings.Repeat(item+",", 120)+item+"]")); err != nil {
		t.Errorf("Avro with many optional fields: %.200v", err)
	}
	times := strings.Repeat(string(binary.AppendUvarint(nil, 1<<60)), 330_000)
	record := "\x00\x00\x00\x00\x01\x00\x0a" + string(binary.AppendUvarint(nil, uint64(len(times)))) + times
	r := registryWith(t, "PROTOBUF", `syntax = "proto3"; message O { repeated int64 nanoseconds = 1; }`)
	if _, err := r.DecodeJSON(t.Context(), []byte(record)); err != nil {
		t.Errorf("Protobuf with a list of large numbers: %.200v", err)
	}
}

// registryWith returns a registry in which every id has this schema.
func registryWith(t testing.TB, kind, schema string) *serde.Registry {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{"schemaType": kind, "schema": schema})
	}))
	t.Cleanup(server.Close)
	r, err := serde.Dial(map[string]string{"schema.registry.url": server.URL})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestSchemasThatTakeMuchMemoryAreForgotten(t *testing.T) {
	var asked atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		fmt.Fprintf(w, `{"schemaType":"JSON","schema":%q}`, `{"pattern":"`+strings.Repeat("a{1000}", 200)+`"}`)
	}))
	defer server.Close()
	r, err := serde.Open(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []byte{1, 2, 1, 3, 3, 1} { // two fit
		if _, err := r.DecodeJSON(t.Context(), []byte{0, 0, 0, 0, id, '1'}); err != nil {
			t.Fatal(err)
		}
	}
	if asked.Load() != 4 {
		t.Errorf("%d requests, want 4", asked.Load())
	}
}

func TestAMapKeyOfAnotherWireTypeIsAnError(t *testing.T) {
	r := registryWith(t, "PROTOBUF", `syntax = "proto3"; message M { map<string, int32> a = 1; }`)
	record := []byte("\x00\x00\x00\x00\x01\x00\x0a\x05\x0a\x01k\x08\x01")
	_, ofJSON := r.DecodeJSON(t.Context(), record)
	if _, ofJava := r.DecodeJava(t.Context(), record); ofJSON == nil || ofJava == nil {
		t.Errorf("%v, %v", ofJSON, ofJava)
	}
}
