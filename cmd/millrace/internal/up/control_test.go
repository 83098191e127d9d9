//go:build unix

package up

import (
	"os"
	"path/filepath"
	"testing"
)

func TestTheControlSocketReplacesNoFile(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, ControlDir)
	if err := os.WriteFile(file, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	if c, err := listenControl(dir); err == nil {
		c.listener.Close()
	}
	if text, err := os.ReadFile(file); string(text) != "mine" {
		t.Errorf("the file has %q: %v", text, err)
	}
}
