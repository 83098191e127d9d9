//go:build linux || darwin

package confine

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheHiddenFileIsRefusedUnderEveryName(t *testing.T) {
	etc, other := t.TempDir(), t.TempDir()
	hidden := filepath.Join(etc, "server.properties")
	t.Setenv(HiddenVariable, hidden)
	t.Chdir(etc)
	err := errors.Join(os.WriteFile(hidden, nil, 0o600), os.WriteFile("connect.properties", nil, 0o600), os.Mkdir("certs", 0o700),
		os.Symlink(hidden, other+"/link"), os.Symlink(etc+"/certs", other+"/certs"))
	if err != nil {
		t.Fatal(err)
	}
	for _, within := range []Directories{nil, {etc, other}} {
		for _, name := range []string{hidden, "server.properties", other + "/link", other + "/certs/../server.properties"} {
			_, opened := within.Open(name, os.O_RDONLY)
			for _, err := range []error{within.Check(name), opened} {
				if err == nil || !strings.Contains(err.Error(), HiddenVariable) {
					t.Errorf("%s within %v: %v", name, within, err)
				}
			}
		}
		if err := within.Check("connect.properties"); err != nil {
			t.Errorf("another file within %v: %v", within, err)
		}
	}
}
