//go:build unix

package smallfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestALargeOrEndlessFileIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	if content, err := Read(path); string(content) != "key" {
		t.Errorf("%q, %v", content, err)
	}
	if err := os.Truncate(path, most+1); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{path, "/dev/zero"} {
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), "more than 16 MiB") {
			t.Errorf("%s: %v", path, err)
		}
	}
}
