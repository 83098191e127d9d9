//go:build unix

package smallfile

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestALargeOrEndlessFileIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	if content, err := Read(path); string(content) != "key" {
		t.Errorf("%q, %v", content, err)
	}
	if err := os.Truncate(path, maxFileBytes+1); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{path, "/dev/zero"} {
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), "more than 16 MiB") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestAPipeNeedsAWriter(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := openPipe(path, time.Millisecond); err == nil || !strings.Contains(err.Error(), "no process has written") {
		t.Errorf("without a writer: %v", err)
	}
	go os.WriteFile(path, []byte("key"), 0o600)
	pipe, err := openPipe(path, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	if content, err := io.ReadAll(pipe); string(content) != "key" {
		t.Errorf("with a writer: %q, %v", content, err)
	}
}

// A shell passes <(command) in this way, and the command may have ended.
func TestThePipeOfAShellIsRead(t *testing.T) {
	for _, text := range []string{"key", ""} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		w.WriteString(text)
		w.Close()
		if content, err := Read(fmt.Sprint("/dev/fd/", r.Fd())); string(content) != text || err != nil {
			t.Errorf("%q, %v; want %q", content, err, text)
		}
		r.Close()
	}
}
