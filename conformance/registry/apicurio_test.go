package registry

import (
	"encoding/hex"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/registry/serde"
)

// Apicurio's Java deserializer speaks only the API of its own registry. It reads the bytes that were written through ours
// when the schema has the same id in both: ours takes it in mode IMPORT.
func TestApicurioReadsOurBytes(t *testing.T) {
	theirs := reference(t)
	dir := installed(t, "java", []string{"pom.xml", "Driver.java"}, func(dir string) error {
		return maven.Run(filepath.Join(dir, "pom.xml"), "dependency:build-classpath", "-Dmdep.outputFile="+filepath.Join(dir, "classpath"))
	})
	classpath, err := os.ReadFile(filepath.Join(dir, "classpath"))
	if err != nil {
		t.Fatal(err)
	}
	ours := up(t)
	var made struct{ ID int }
	if status, err := ask("POST", theirs+"/subjects/serde-avro/versions", map[string]string{"schema": personAvro}, &made); err != nil || status != http.StatusOK {
		t.Fatalf("the reference answers %d, %v", status, err)
	}
	for _, call := range []struct {
		method, path string
		body         any
	}{
		{"PUT", "/mode/avro-value", map[string]string{"mode": "IMPORT"}},
		{"POST", "/subjects/avro-value/versions", map[string]any{"schema": personAvro, "id": made.ID, "version": 1}},
	} {
		if status, err := ask(call.method, ours+call.path, call.body, nil); err != nil || status != http.StatusOK {
			t.Fatalf("%s %s: %d, %v", call.method, call.path, status, err)
		}
	}
	registry, err := serde.Open(ours)
	if err != nil {
		t.Fatal(err)
	}
	writer, err := registry.Serde(t.Context(), serde.Schema{Text: personAvro}, serde.LookUp())
	if err != nil {
		t.Fatal(err)
	}
	record, err := writer.EncodeJSON(t.Context(), "avro", []byte(ada))
	if err != nil {
		t.Fatal(err)
	}
	own := strings.Replace(theirs, "/apis/ccompat/v7", "/apis/registry/v3", 1)
	out, errOut, err := process.Run(time.Minute, "java", "-cp", strings.TrimSpace(string(classpath)), filepath.Join(dir, "Driver.java"), own, hex.EncodeToString(record))
	if err != nil || strings.TrimSpace(out) != `{"name": "ada", "number": 7}` {
		t.Errorf("Apicurio reads %s, %v\n%s", out, err, errOut)
	}
}
