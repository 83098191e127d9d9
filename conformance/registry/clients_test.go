package registry

import (
	"bytes"
	"context"
	"embed"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/registry/serde"
)

//go:embed drivers
var driverFiles embed.FS

// installed puts a driver with what its files pin into the user's cache, once.
func installed(t *testing.T, name string, pins []string, install func(dir string) error) string {
	t.Helper()
	files, err := fs.Sub(driverFiles, "drivers/"+name)
	if err != nil {
		t.Fatal(err)
	}
	var pinned []byte
	for _, pin := range pins {
		b, err := fs.ReadFile(files, pin)
		if err != nil {
			t.Fatal(err)
		}
		pinned = append(pinned, b...)
	}
	dir, err := cache.Dir("registry/"+name, pinned, func(dir string) error {
		if err := os.CopyFS(dir, files); err != nil {
			return err
		}
		return install(dir)
	})
	if err != nil {
		t.Fatal(err)
	}
	// The driver itself may be newer than what it needs.
	for _, file := range []string{"driver.py", "driver.js"} {
		if b, err := fs.ReadFile(files, file); err == nil {
			if err := os.WriteFile(filepath.Join(dir, file), b, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}

// installer runs a command of an installation.
func installer(name string, args ...string) error {
	if out, errOut, err := process.Run(10*time.Minute, name, args...); err != nil {
		return fmt.Errorf("%s %v: %w\n%s%s", name, args, err, out, errOut)
	}
	return nil
}

func python(t *testing.T) []string {
	dir := installed(t, "python", []string{"requirements.txt"}, func(dir string) error {
		env := filepath.Join(dir, "env")
		if err := installer("python3", "-m", "venv", env); err != nil {
			return err
		}
		return installer(filepath.Join(env, "bin", "pip"), "-q", "--disable-pip-version-check", "install", "--no-deps",
			"-r", filepath.Join(dir, "requirements.txt"))
	})
	return []string{filepath.Join(dir, "env", "bin", "python"), "-B", filepath.Join(dir, "driver.py")}
}

func nodejs(t *testing.T) []string {
	dir := installed(t, "node", []string{"package.json", "package-lock.json"}, func(dir string) error {
		return installer("npm", "ci", "--silent", "--no-audit", "--no-fund", "--prefix", dir)
	})
	return []string{"node", filepath.Join(dir, "driver.js")}
}

// up starts a node with its registry and returns the URL of that.
func up(t *testing.T) string {
	t.Helper()
	_, url := upWithBroker(t)
	return url
}

// upWithBroker is up that also returns the address of the broker.
func upWithBroker(t *testing.T) (broker, url string) {
	t.Helper()
	kafka, registry := process.FreeAddr(t), process.FreeAddr(t)
	p := process.Start(t, "millrace", exec.Command(node.Binary(t), "up", "--data-dir", t.TempDir(), "--listen", kafka, "--http", "off",
		"--connect", "off", "--rest-proxy", "off", "--console", "off", "--registry", registry))
	p.AwaitOutput(t, node.Ready, time.Minute)
	return kafka, "http://" + registry
}

const (
	personAvro  = `{"type":"record","name":"Person","namespace":"shop","fields":[{"name":"name","type":"string"},{"name":"number","type":["null","int"],"default":null}]}`
	personJSON  = `{"title":"Person","type":"object","properties":{"name":{"type":"string"},"number":{"type":"integer"}},"required":["name"],"additionalProperties":false}`
	personProto = "syntax = \"proto3\";\npackage shop;\nmessage Person {\n  string name = 1;\n  int32 number = 2;\n}\n"
	ada         = `{"name":"ada","number":7}`
)

// Each client writes a record of each format, and each reads all of them.
func TestClientsReadEachOther(t *testing.T) {
	url := up(t)
	clients := map[string][]string{"confluent-kafka-python": python(t), "@confluentinc/schemaregistry": nodejs(t)}
	written := make(map[string]string) // by format and client, in hex
	run := func(name string, args ...string) []string {
		line := append(append([]string{}, clients[name]...), args...)
		out, errOut, err := process.Run(time.Minute, line[0], line[1:]...)
		if err != nil {
			t.Fatalf("%s %v: %v\n%s%s", name, args, err, out, errOut)
		}
		return strings.Fields(out)
	}
	for _, name := range []string{"confluent-kafka-python", "@confluentinc/schemaregistry"} { // the first registers
		for _, word := range run(name, "write", url) {
			format, record, _ := strings.Cut(word, "=")
			written[format+" "+name] = record
		}
	}
	ours, err := serde.Open(url)
	if err != nil {
		t.Fatal(err)
	}
	for format, schema := range map[string]serde.Schema{"avro": {Text: personAvro}, "json": {Type: serde.JSON, Text: personJSON}, "protobuf": {Type: serde.Protobuf, Text: personProto}} {
		s, err := ours.Serde(t.Context(), schema, serde.LookUp())
		if err != nil {
			t.Fatal(err)
		}
		record, err := s.EncodeJSON(t.Context(), format, []byte(ada))
		if err != nil {
			t.Fatalf("%s: the schema of the others is not found: %v", format, err)
		}
		written[format+" millrace"] = hex.EncodeToString(record)
	}
	client, err := sr.NewClient(sr.URLs(url))
	if err != nil {
		t.Fatal(err)
	}
	written["json franz-go"] = franz(t, client)
	whats := slices.Sorted(maps.Keys(written))
	var words []string
	for _, what := range whats {
		format, _, _ := strings.Cut(what, " ")
		words = append(words, format+"="+written[what])
		raw, err := hex.DecodeString(written[what])
		if err != nil {
			t.Fatal(err)
		}
		if got, err := ours.DecodeJSON(t.Context(), raw); err != nil || string(got) != ada {
			t.Errorf("millrace reads %s as %s, %v", what, got, err)
		}
	}
	for name := range clients {
		got := run(name, append([]string{"read", url}, words...)...)
		for i, what := range whats {
			if len(got) != len(whats) || got[i] != ada {
				t.Errorf("%s reads %s in %q", name, what, got)
			}
		}
	}
	if len(written) != 10 {
		t.Errorf("written are %v", written)
	}
}

// franz writes a record with the Serde of franz-go, and reads it again.
func franz(t *testing.T, client *sr.Client) string {
	t.Helper()
	made, err := client.CreateSchema(context.Background(), "franz-value", sr.Schema{Type: sr.TypeJSON, Schema: personJSON})
	if err != nil {
		t.Fatal(err)
	}
	type person struct {
		Name   string `json:"name"`
		Number int    `json:"number"`
	}
	var s sr.Serde
	s.Register(made.ID, person{}, sr.EncodeFn(json.Marshal), sr.DecodeFn(json.Unmarshal))
	record, err := s.Encode(person{"ada", 7})
	if err != nil {
		t.Fatal(err)
	}
	var back person
	if err := s.Decode(record, &back); err != nil || back != (person{"ada", 7}) || !bytes.HasSuffix(record, []byte(ada)) {
		t.Errorf("franz-go reads %+v, %v", back, err)
	}
	return hex.EncodeToString(record)
}

// number reads a bound from the environment.
func number(t *testing.T, key string, usual int) int {
	t.Helper()
	text := os.Getenv(key)
	if text == "" {
		return usual
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", key, err)
	}
	return n
}
