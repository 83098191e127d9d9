package dial

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Secrets may stand in the environment (KIP-421).
func TestLoadExpandsVariables(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.properties")
	text := "config.providers=env\nconfig.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\nsasl.jaas.config=${env:MILLRACE_TEST_PIN}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(file, ""); err == nil || !strings.HasPrefix(err.Error(), file+": line 3: sasl.jaas.config has ${env:MILLRACE_TEST_PIN}: the environment has no MILLRACE_TEST_PIN") {
		t.Errorf("said %v", err)
	}
	t.Setenv("MILLRACE_TEST_PIN", "1234")
	p, err := Load(file, "")
	if err != nil || p["sasl.jaas.config"] != "1234" {
		t.Errorf("got %v, %v", p, err)
	}
	if unknown, err := p.Check(); len(unknown) > 0 || err != nil {
		t.Errorf("the list of providers is a slip: %v, %v", unknown, err)
	}
}

// What is given on the command line is looked up as what stands in the file, by the providers of either.
func TestVariablesOfTheCommandLine(t *testing.T) {
	t.Setenv("MILLRACE_TEST_PIN", "1234")
	file := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(file, []byte("config.providers=e\nconfig.providers.e.class=EnvVarConfigProvider\nsasl.username=${e:HOME}\nclient.id=${late:MILLRACE_TEST_PIN}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := LoadUnder(file, map[string]string{"sasl.password": "${e:MILLRACE_TEST_PIN}", "sasl.username": "me"})
	if err != nil || p["sasl.password"] != "1234" || p["sasl.username"] != "me" || p["client.id"] != "${late:MILLRACE_TEST_PIN}" {
		t.Errorf("by the file's: %v, %v", p, err)
	}
	p, err = LoadUnder(file, map[string]string{"config.providers": "late", "config.providers.late.class": "EnvVarConfigProvider"})
	if err != nil || p["client.id"] != "1234" || p["sasl.username"] != "${e:HOME}" || len(p) != 2 {
		t.Errorf("by the command line's: %v, %v", p, err)
	}
	if p, err = LoadUnder("", map[string]string{"sasl.password": "${e:X}"}); err != nil || p["sasl.password"] != "${e:X}" {
		t.Errorf("by none: %v, %v", p, err)
	}
	if _, err = LoadUnder(file, map[string]string{"sasl.password": "${e:MILLRACE_NO_SUCH}"}); err == nil || !strings.Contains(err.Error(), "sasl.password has ${e:MILLRACE_NO_SUCH}") {
		t.Errorf("of nothing: %v", err)
	}
}

func TestAClosedConnectionIsNoReasonToStartABroker(t *testing.T) {
	said := unreachable(Properties{"bootstrap.servers": "127.0.0.1:1"}, io.EOF).Error()
	if strings.Contains(said, "millrace up") || !strings.Contains(said, "try again") {
		t.Errorf("said %s", said)
	}
}
