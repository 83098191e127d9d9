package worker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connect/confine"
)

func TestNoProviderGivesAConnectorTheHiddenFile(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"hidden", "other"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("password=secret"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(confine.HiddenVariable, filepath.Join(dir, "hidden"))
	w := &Worker{providers: providers(map[string]string{
		"config.providers":            "file,dir",
		"config.providers.file.class": "FileConfigProvider",
		"config.providers.dir.class":  "DirectoryConfigProvider",
	})}
	for _, form := range []string{"${file:DIR/NAME:password}", "${dir:DIR:NAME}"} {
		read := func(name string) (string, error) {
			props, err := w.expand(map[string]string{"key": strings.NewReplacer("DIR", dir, "NAME", name).Replace(form)})
			return props["key"], err
		}
		if value, err := read("hidden"); err == nil || !strings.Contains(err.Error(), confine.HiddenVariable) {
			t.Errorf("%s gives %q of the hidden file, and the error %v", form, value, err)
		}
		if value, err := read("other"); !strings.HasSuffix(value, "secret") {
			t.Errorf("%s gives %q of another file, and the error %v", form, value, err)
		}
	}
}
