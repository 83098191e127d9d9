package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The reference is generated from the tables of settings, so a new password cannot be left out.
func TestAlterationsHideEveryPassword(t *testing.T) {
	reference, err := os.ReadFile("../../../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	public := []string{"ssl.keystore.certificate.chain", "ssl.truststore.certificates", "rsm.config.storage.aws.access.key.id"}
	rows := regexp.MustCompile("(?m)^\\| `(\\S+)` \\| password ").FindAllStringSubmatch(string(reference), -1)
	if len(rows) < 10 {
		t.Fatalf("the reference has only %d passwords", len(rows))
	}
	for _, row := range rows {
		for _, key := range []string{row[1], row[1] + "+", "listener.name.clients.plain." + row[1]} {
			text := Alterations(map[string]string{key: "hunter2", "retention.ms": "5"}, nil)
			if strings.Contains(text, "hunter2") && !slices.Contains(public, row[1]) || !strings.Contains(text, "retention.ms=5") {
				t.Errorf("it prints %s", text)
			}
		}
	}
}
