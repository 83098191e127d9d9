package smallfile

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAWatchedFileIsAdoptedOnceItIsValidAndUnchanged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("ada")
	w, err := WatchFile(path, func(path string) (string, error) {
		text, err := Read(path)
		switch string(text) {
		case "invalid":
			return "", errors.New("invalid")
		case "bob,": // its writer continues during the read
			write("bob,eve")
		}
		return string(text), err
	})
	if err != nil {
		t.Fatal(err)
	}
	var logged bytes.Buffer
	expect := func(when, want string) {
		t.Helper()
		if got := w.Current(slog.New(slog.NewTextHandler(&logged, nil))); got != want {
			t.Errorf("%s: the content is %q, want %q", when, got, want)
		}
	}
	write("invalid")
	expect("an invalid file", "ada")
	expect("the same file again", "ada")
	if n := strings.Count(logged.String(), "level=ERROR"); n != 1 {
		t.Errorf("the invalid file was logged %d times", n)
	}
	os.Remove(path)
	expect("a missing file", "ada")
	write("bob,")
	expect("a file that is being written", "ada")
	expect("the whole file", "bob,eve")
}
