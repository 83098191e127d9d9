package registry

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The converters decode each record of Confluent's serializers as the message or branch that its producer meant.
func TestGeneratedSchemasKeepIndexesAndBranches(t *testing.T) {
	url := up(t)
	out, errOut, err := process.Run(5*time.Minute, python(t)[0], "-B", "drivers/python/generated.py", url, fmt.Sprint(testrun.Seed(t)))
	if err != nil || out == "" {
		t.Fatalf("%v\n%s", err, errOut)
	}
	converters := map[string]connect.Converter{}
	for format, class := range map[string]connect.ConverterClass{"protobuf": convert.Protobuf, "json": convert.JSONSchema} {
		c := connect.Config{}.With("schema.registry.url", url)
		if format == "protobuf" {
			c = c.With("protobuf.index.counts.maps", "true") // as the serializer for Python does
		}
		if converters[format], err = class.New(c, connect.ForValue); err != nil {
			t.Fatal(err)
		}
	}
	for line := range strings.Lines(out) {
		var format, want string
		var record []byte
		if _, err := fmt.Sscanf(line, "%s %x %s", &format, &record, &want); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if got, err := converters[format].Decode("t", nil, record); err != nil || !strings.HasPrefix(got.Value.String(), want) {
			t.Errorf("%x is decoded as %s (%v), want %s", record, got.Value, err, want)
		}
	}
}
