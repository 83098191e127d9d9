// Package maven has the jars that Java programs in the tests need. They come from Maven Central once, and are kept in the user's cache directory.
package maven

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/process"
)

// Run runs mvn on a pom, up to three times because a download may fail. Maven does not lock its local repository, so Run does.
// It begins with the phase validate, in which a pom checks the versions of Java and Maven.
func Run(pomFile string, args ...string) error {
	unlock, err := cache.Lock("maven")
	if err != nil {
		return err
	}
	defer unlock()
	var out, errOut string
	for range 3 {
		if out, errOut, err = process.Run(10*time.Minute, "mvn", append([]string{"-q", "-B", "-U", "-f", pomFile, "validate"}, args...)...); err == nil {
			return nil
		}
	}
	return fmt.Errorf("mvn -f %s: %w\n%s%s", pomFile, err, out, errOut)
}

// Resolve returns a folder with all that a pom depends on. The folder gets its name when it is whole.
func Resolve(name string, pom []byte) (string, error) {
	dir, err := cache.Path(name)
	if err != nil {
		return "", err
	}
	unlock, err := cache.Lock("jars-" + name)
	if err != nil {
		return "", err
	}
	defer unlock()
	if have, err := os.ReadFile(filepath.Join(dir, "pom.xml")); err == nil && bytes.Equal(have, pom) {
		return dir, nil
	}
	fresh, err := os.MkdirTemp(filepath.Dir(dir), name+".")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(fresh)
	file := filepath.Join(fresh, "pom.xml")
	if err := os.WriteFile(file, pom, 0o644); err != nil {
		return "", err
	}
	if err := Run(file, "dependency:copy-dependencies", "-DoutputDirectory="+fresh, "-DincludeScope=runtime"); err != nil {
		return "", err
	}
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	return dir, os.Rename(fresh, dir)
}

// Jars is Resolve for a test, which fails on an error.
func Jars(t testing.TB, name string, pom []byte) string {
	t.Helper()
	dir, err := Resolve(name, pom)
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
