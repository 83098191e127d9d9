//go:build unix

package up

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
)

func TestALinkedOrSharedClientFileIsNotReplaced(t *testing.T) {
	for name, change := range map[string]func(file string) error{
		"shared": func(file string) error { return os.Chmod(file, 0o640) },
		"linked": func(file string) error {
			return errors.Join(os.Rename(file, file+".own"), os.Symlink(file+".own", file))
		},
	} {
		s, err := openSafe(t.TempDir(), "127.0.0.1:0", "", "")
		if err != nil {
			t.Fatal(err)
		}
		file := s.path(command.ClientFile)
		if err := change(file); err != nil {
			t.Fatal(err)
		}
		before, _ := os.Lstat(file)
		err = s.nameBrokers("127.0.0.1:1")
		if after, _ := os.Lstat(file); err == nil || !os.SameFile(before, after) {
			t.Errorf("a %s file was replaced, or there is no message: %v", name, err)
		}
		if text, _ := os.ReadFile(s.path(librdkafkaFile)); !strings.Contains(string(text), "bootstrap.servers=127.0.0.1:1\n") {
			t.Errorf("beside a %s file, %s does not name the broker", name, librdkafkaFile)
		}
	}
}
