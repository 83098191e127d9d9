package kubernetes

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
)

// Image returns the one file of the image: the binary, built to need no library of the machine. It lies beside the one that other tests use.
func Image(t testing.TB) string {
	t.Helper()
	root, err := filepath.Abs(cmp.Or(os.Getenv("MILLRACE_SOURCE"), "../.."))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(filepath.Dir(node.Binary(t)), "millrace-static")
	build := exec.Command("go", "build", "-C", root, "-o", path, "./cmd/millrace")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the image: %v\n%s", err, out)
	}
	return path
}

var absolutePath = regexp.MustCompile(`/\S+`)

// libraries returns the shared libraries that a binary needs in a pod, if it was not built by [Image].
func libraries(binary string) []string {
	out, _ := exec.Command("ldd", binary).Output() // it fails for a static binary
	return absolutePath.FindAllString(string(out), -1)
}
