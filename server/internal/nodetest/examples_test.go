package nodetest_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/server"
)

// A node starts from the properties file that the manual offers, and every key in it acts.
func TestExampleProperties(t *testing.T) {
	text, err := os.ReadFile("../../../docs/examples/server.properties")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(string(text), "#advertised", "advertised")), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := server.LoadConfig(file, "log.dirs=/data")
	if err != nil {
		t.Fatal(err)
	}
	if len(cfg.Inert) > 0 {
		t.Errorf("keys without an effect: %v", cfg.Inert)
	}
	for _, l := range cfg.Listeners { // a package installs this file, and it has no authentication
		if l.Host != "127.0.0.1" {
			t.Errorf("other machines reach the listener %s", l.Name)
		}
	}
	s, err := server.New(cfg, server.AutoFormat(), server.WithDisk(server.NewMemoryDisk()), server.WithoutSockets())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
