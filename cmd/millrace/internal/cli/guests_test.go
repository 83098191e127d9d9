package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
)

func TestUpHasASchemaRegistry(t *testing.T) {
	out, ended, stop := start(t, "up", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "off", "--registry", "127.0.0.1:0", "--connect", "off", "--console", "off")
	out.Await(t, "Ctrl-C stops it.", ended)
	_, rest, _ := strings.Cut(out.String(), "Schemas        ")
	url, _, _ := strings.Cut(rest, "\n")
	if got := commandtest.Get(t, url+"/subjects"); got != "[]" {
		t.Errorf("the subjects are %s", got)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func TestRegistryFromAFileOfConfluents(t *testing.T) {
	node, nodeEnded, stopNode := start(t, "up", "--data-dir", t.TempDir(), "--listen", "127.0.0.1:0", "--http", "off", "--registry", "off", "--connect", "off", "--console", "off")
	node.Await(t, "Ctrl-C stops it.", nodeEnded)
	_, rest, _ := strings.Cut(node.String(), "Kafka clients  ")
	kafka, _, _ := strings.Cut(rest, "\n")
	file := filepath.Join(t.TempDir(), "schema-registry.properties")
	text := "listeners=http://127.0.0.1:0\nhost.name=127.0.0.1\nkafkastore.bootstrap.servers=PLAINTEXT://" + kafka +
		"\nkafkastore.topic=_schemas\ndebug=false\nkafkastore.timeout.ms=500\nschema.compatibility.level=full\n"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	out, ended, stop := start(t, "registry", file)
	out.Await(t, "Other instances reach it", ended)
	_, rest, _ = strings.Cut(out.String(), "answers on ")
	address, _, _ := strings.Cut(rest, ".\n")
	if got := commandtest.Get(t, "http://"+address+"/config"); got != `{"compatibilityLevel":"FULL"}` {
		t.Errorf("the configuration is %s", got)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	for text, want := range map[string]string{
		"listener=http://127.0.0.1:0\n":    "did you mean listeners?",
		"listeners=8081\n":                 "http://HOST:PORT",
		"authentication.method=BASIC\n":    "authentication.file",
		"kafkastore.securty.protocol=SSL":  "did you mean security.protocol?",
		"mode.mutability=perhaps\n":        "mode.mutability",
		"schema.compatibility.level=ALL\n": "compatibility level",
	} {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if code, _, stderr := millrace(t, "registry", file); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: code %d, said %s, want %s", text, code, stderr, want)
		}
	}
	if err := stopNode(); err != nil {
		t.Error(err)
	}
}
