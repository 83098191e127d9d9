package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestMain lets a test run the command in a process of its own.
func TestMain(m *testing.M) {
	if os.Getenv("RUN_AS_RELEASE") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// commitTime is the time of the stand-in's commits.
const commitTime = "2026-03-04T23:30:00Z"

// standInClone returns a repository with two commits of testdata/standin. The first has no `man`, changelog or services.
func standInClone(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	source := must(os.ReadFile("testdata/standin/main.go"))
	first := []entry{{name: "cmd/millrace/main.go", data: bytes.Replace(source, []byte("= true"), []byte("= false"), 1)}}
	for _, name := range []string{"../LICENSE", "../docs/examples/millrace.service", "../docs/examples/server.properties", "go.mod", "go.sum"} {
		data := bytes.Replace(must(os.ReadFile(name)), []byte("millrace/release\n"), []byte("millrace\n"), 1)
		first = append(first, entry{name: strings.TrimPrefix(name, "../"), data: data})
	}
	second := []entry{{name: "cmd/millrace/main.go", data: source}, {name: "CHANGELOG.md", data: []byte("# Changelog\n")}}
	for _, name := range []string{"NOTICE", "docs/examples/millrace-hide.path", "docs/examples/millrace-hide.service"} {
		second = append(second, entry{name: name, data: must(os.ReadFile("../" + name))})
	}
	for _, service := range services {
		for _, name := range []string{"millrace-" + service + ".service", service + ".properties"} {
			name = "docs/examples/" + name
			second = append(second, entry{name: name, data: must(os.ReadFile("../" + name))})
		}
	}
	gitIn(t, dir, "init")
	for _, entries := range [][]entry{first, second} {
		if err := writeFiles(dir, entries); err != nil {
			t.Fatal(err)
		}
		gitIn(t, dir, "add", ".")
		gitIn(t, dir, "-c", "user.name=Ada", "-c", "user.email=ada@example.com", "commit", "-m", "a commit")
	}
	return dir
}

func gitIn(t *testing.T, dir string, args ...string) string {
	t.Helper()
	env := append(withoutGitSettings(), "GIT_AUTHOR_DATE="+commitTime, "GIT_COMMITTER_DATE="+commitTime)
	out, err := output(t.Context(), dir, env, "git", args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// standInProducts leaves out the chart, whose manifests the stand-in lacks.
const standInProducts = "--only=tarball,deb,rpm,image,sbom"

// buildRelease runs the command, and returns the directory of its files.
func buildRelease(t *testing.T, args ...string) string {
	t.Helper()
	out := t.TempDir()
	if err := run(t.Context(), append(args, "--out", out), io.Discard); err != nil {
		t.Fatal(err)
	}
	return out
}

// buildElsewhere is buildRelease in a process that a shell has prepared. The shell starts in an empty directory.
func buildElsewhere(t *testing.T, prepare string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", prepare+`; exec "$0" --out dist "$@"`, must(os.Executable()))
	cmd.Args, cmd.Dir, cmd.Env = append(cmd.Args, args...), t.TempDir(), append(os.Environ(), "RUN_AS_RELEASE=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(cmd.Dir, "dist")
}

func fileIn(t *testing.T, dir, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

type unpacked struct {
	tar.Header
	data string
}

// unpack returns the entries of a tar file, which may be compressed.
func unpack(data []byte) map[string]unpacked {
	var r io.Reader = bytes.NewReader(data)
	if bytes.HasPrefix(data, []byte{0x1f, 0x8b}) {
		r = must(gzip.NewReader(r))
	}
	entries := make(map[string]unpacked)
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if err == io.EOF {
			return entries
		}
		entries[strings.TrimPrefix(must(h, err).Name, "./")] = unpacked{*h, string(must(io.ReadAll(archive)))}
	}
}

func wantText(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s lacks %q:\n%.2000s", what, part, text)
		}
	}
}
