package capture

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/process"
)

// avroConverter compiles Java's Avro converter, and returns its class path.
func avroConverter(t *testing.T) []string {
	pom, err := os.ReadFile("testdata/avro/pom.xml")
	check(t, err)
	jars, classes := maven.Jars(t, "avro-converter", pom)+"/*", t.TempDir()
	if out, errOut, err := process.Run(patience, "javac", "-cp", jars, "-d", classes, "testdata/avro/AvroConverter.java"); err != nil {
		t.Fatalf("javac: %v\n%s%s", err, out, errOut)
	}
	return []string{classes, jars}
}

// avroFormat shows a key or a value as its bytes and its registered schema.
func avroFormat(t *testing.T, registryURL string) format {
	client, err := sr.NewClient(sr.URLs(registryURL))
	check(t, err)
	check(t, client.SetCompatibility(t.Context(), sr.SetCompatibility{Level: sr.CompatNone})[0].Err)
	settings := []string{"converter=io.confluent.connect.avro.AvroConverter", "converter.schema.registry.url=" + registryURL,
		"converter.ignore.default.for.nullables=false"} // Confluent's default
	return format{"avro", settings, func(b []byte) string {
		registered, err := client.SchemaByID(t.Context(), int(binary.BigEndian.Uint32(b[1:])))
		check(t, err)
		schema, err := avro.Parse(registered.Schema)
		check(t, err)
		var decoded any
		_, err = schema.Decode(b[5:], &decoded)
		check(t, err)
		if record, optional := strings.CutPrefix(registered.Schema, `["null",`); optional { // a difference that the manual names
			return fmt.Sprintf("%q %s", b[6:], strings.TrimSuffix(record, "]"))
		}
		fields, _ := decoded.(map[string]any)
		return fmt.Sprintf("%q %s", withoutOwnFields(b[5:], fields), registered.Schema)
	}}
}

// withoutOwnFields cuts out of an envelope's bytes what ownTimes, ownSnapshot and ownStamp cut out of JSON.
func withoutOwnFields(b []byte, envelope map[string]any) []byte {
	source, ok := envelope["source"].(map[string]any)
	if !ok {
		return b
	}
	cut := func(fields map[string]any, names ...string) {
		for _, name := range names {
			encoded := fmt.Append(nil, fields[name])
			if n, ok := fields[name].(int64); ok {
				encoded = binary.AppendVarint(nil, n)
			}
			if at := bytes.LastIndex(b, encoded); at >= 0 {
				b = append(b[:at:at], b[at+len(encoded):]...)
			}
		}
	}
	cut(envelope, "ts_ns", "ts_us", "ts_ms")
	if envelope["op"] == "r" {
		cut(source, "lsn", "txId", "sequence")
	}
	if envelope["op"] == "r" || source["txId"] == nil {
		cut(source, "ts_ns", "ts_us", "ts_ms")
	}
	return b
}
