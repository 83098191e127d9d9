package registry_test

import (
	"encoding/base64"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonschema"
	"github.com/millrace-io/millrace/internal/schema/protobuf"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// numbered repeats a text, with the numbers from 1 in place of N.
func numbered(n int, text, between string) string {
	all := make([]string, n)
	for i := range all {
		all[i] = strings.ReplaceAll(text, "N", fmt.Sprint(i+1))
	}
	return strings.Join(all, between)
}

func TestASmallSchemaThatTakesMuchMemoryIsRefused(t *testing.T) {
	asAvro := func(text string) error { _, err := avro.Parse(text, nil, avro.Options{}); return err }
	asJSON := func(text string) error { _, err := jsonschema.Parse(text, nil); return err }
	asProtobuf := func(text string) error { _, err := protobuf.Parse(text, nil); return err }
	long := strings.Repeat("a", 100_000)
	message := &descriptorpb.DescriptorProto{Name: &long}
	for i := range 1000 {
		message.NestedType = append(message.NestedType, &descriptorpb.DescriptorProto{Name: proto.String(fmt.Sprint("M", i))})
	}
	descriptor, err := proto.Marshal(&descriptorpb.FileDescriptorProto{MessageType: []*descriptorpb.DescriptorProto{message}})
	if err != nil {
		t.Fatal(err)
	}
	properties := `{"properties":{` + numbered(1000, `"pN":{}`, ",") + `}}`
	for _, c := range []struct {
		name       string
		parse      func(string) error
		text, want string
	}{
		{"a namespace", asAvro, `{"type":"record","name":"` + long + `.R","fields":[` +
			numbered(1000, `{"name":"fN","type":{"type":"fixed","name":"FN","size":1}}`, ",") + `]}`, "memory"},
		{"a message", asProtobuf, `syntax="proto3"; message ` + long + `{` + numbered(1000, "int32 fN=N;", "") + `}`, "memory"},
		{"a descriptor", asProtobuf, base64.StdEncoding.EncodeToString(descriptor), "memory"},
		{"an option", asProtobuf, `option (x)={` + strings.Repeat("a<", 5000) + strings.Repeat(">", 5000) + `};`, "nested"},
		{"a property", asJSON, `{"properties":{"` + long + `":` + properties + `}}`, "memory"},
		{"an address", asJSON, `{"$id":"schema:///` + long + `/","allOf":[` + numbered(500, `{"$id":"N"}`, ",") + `]}`, "memory"},
		{"a pattern", asJSON, `{"pattern":"` + strings.Repeat("a{1000}", 1000) + `"}`, "memory"},
		{"many patterns", asJSON, `{"allOf":[` + numbered(1000, `{"pattern":"Na{1000}"}`, ",") + `]}`, "memory"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := c.parse(c.text)
		if runtime.ReadMemStats(&after); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %d KiB have taken %d MiB: %.100v", c.name, len(c.text)>>10, (after.TotalAlloc-before.TotalAlloc)>>20, err)
		}
	}
	if err := asJSON(`{"allOf":[` + numbered(300, `{"pattern":"^.{1,1000}$"}`, ",") + `]}`); err != nil {
		t.Errorf("one pattern in many places: %v", err)
	}
}

func TestAValidationHasALimit(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	operator := `{"properties":{"op":{"const":"N"},"of":{"$ref":"#"},"like":{"format":"regex"}}}`
	s, err := jsonschema.Parse(`{"oneOf":[`+numbered(4, operator, ",")+`]}`, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		depth    int
		op, want string
	}{{8, "5", "steps"}, {3, "1", "<nil>"}, {4, "5", "value must be"}} {
		v := map[string]any{"op": c.op, "like": "a+"}
		for range c.depth {
			v = map[string]any{"op": "1", "of": v}
		}
		if got := fmt.Sprint(s.Validate(v)); !strings.Contains(got, c.want) || len(got) > 20_000 {
			t.Errorf("%d levels: %d bytes: %.100s", c.depth, len(got), got)
		}
	}
}

func TestSchemasThatTakeMuchMemoryAreParsedInTurn(t *testing.T) {
	for name, parse := range map[string]func(word string) (format.Parsed, error){
		"Avro": func(word string) (format.Parsed, error) {
			fields := numbered(20, `{"name":"fN","type":"int"}`, ",")
			return avro.Parse(`{"type":"record","name":"`+word+`.R","fields":[`+fields+`]}`, nil, avro.Options{})
		},
		"JSON": func(word string) (format.Parsed, error) { return jsonschema.Parse(`{"pattern":"`+word+`"}`, nil) },
		"Protobuf": func(word string) (format.Parsed, error) {
			return protobuf.Parse(`syntax="proto3"; message `+word+`{`+numbered(20, "int32 fN=N;", "")+`}`, nil)
		},
	} {
		other := work.SchemaAccount(format.MaxExpansion)
		other.Take(int(other.Free + other.Pool.Size()))
		other.Take(1) // the overdraft
		if _, err := parse("usual"); err != nil {
			t.Error(name, err)
		}
		done := make(chan error, 1)
		go func() { _, err := parse(strings.Repeat("a", 20_000)); done <- err }()
		for !other.Pool.Short() && len(done) == 0 {
			time.Sleep(time.Millisecond)
		}
		early := len(done) > 0
		other.Reset()
		if err := <-done; err != nil || early {
			t.Errorf("%s: parsed beside the other: %t, %.100v", name, early, err)
		}
	}
}
