//go:build linux || darwin

package confine

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestAPipeIsNotOpenedForReading(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, within := range []Directories{nil, {dir}} {
		if _, err := within.Open(path, os.O_RDONLY); err == nil || !strings.Contains(err.Error(), "is a pipe") {
			t.Errorf("within %v: %v", within, err)
		}
	}
}
