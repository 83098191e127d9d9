// Package maven has the jars that Java programs in the tests need. They come from Maven Central once, and are kept in the user's cache directory.
package maven

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/process"
)

// Jars returns a folder with all that a pom depends on. The folder gets its name when it is whole.
func Jars(t testing.TB, name string, pom []byte) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "millrace-conformance", name)
	complete := func() bool {
		have, err := os.ReadFile(filepath.Join(dir, "pom.xml"))
		return err == nil && bytes.Equal(have, pom)
	}
	if complete() {
		return dir
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	fresh, err := os.MkdirTemp(filepath.Dir(dir), name+".")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(fresh)
	file := filepath.Join(fresh, "pom.xml")
	if err := os.WriteFile(file, pom, 0o644); err != nil {
		t.Fatal(err)
	}
	var out, errOut string
	for range 3 { // a download may fail, also because another package fills Maven's repository at the same time
		out, errOut, err = process.Run(10*time.Minute, "mvn", "-q", "-B", "-U", "-f", file, "dependency:copy-dependencies",
			"-DoutputDirectory="+fresh, "-DincludeScope=runtime")
		if err == nil {
			break
		}
	}
	if err != nil {
		t.Fatalf("mvn could not resolve %s: %v\n%s%s", name, err, out, errOut)
	}
	if complete() { // another package was faster
		return dir
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(fresh, dir); err != nil && !complete() {
		t.Fatal(err)
	}
	return dir
}
