//go:build unix

package atomicfile

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestWriteSetsTheModeAndLeavesOpenFilesAlone(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	dir := t.TempDir()
	path := filepath.Join(dir, "secret")
	write := func(content string, mode fs.FileMode) {
		t.Helper()
		if err := Write(path, []byte(content), mode); err != nil {
			t.Fatal(err)
		}
		got, _ := os.ReadFile(path)
		if info, err := os.Stat(path); err != nil || info.Mode() != mode || string(got) != content {
			t.Fatalf("the file is %v with %q, %v; want the mode %v and %q", info, got, err, mode, content)
		}
	}
	write("public", 0o644)
	reader, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	write("private", 0o600)
	if got, _ := io.ReadAll(reader); string(got) != "public" {
		t.Errorf("a reader of the replaced file got %q", got)
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("the directory has %v", entries)
	}
}
