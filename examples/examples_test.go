// Package examples_test runs the examples against `millrace up`, and compares their output with README.md.
package examples_test

import (
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var (
	session = regexp.MustCompile("(?s)```\n\\$ go run \\./examples/(\\S+)\n(.*?)```")
	link    = regexp.MustCompile(`\]\(([^):#]+)\)`)
)

func readIndex(t *testing.T) string {
	t.Helper()
	index, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(index)
}

// shownOutputs returns the output that the index shows for each example.
func shownOutputs(t *testing.T) map[string]string {
	outputs := map[string]string{}
	for _, match := range session.FindAllStringSubmatch(readIndex(t), -1) {
		outputs[match[1]] = match[2]
	}
	return outputs
}

func TestIndexIsComplete(t *testing.T) {
	programs, err := filepath.Glob("*/main.go")
	if err != nil {
		t.Fatal(err)
	}
	for i, program := range programs {
		programs[i] = filepath.Dir(program)
	}
	if shown := slices.Sorted(maps.Keys(shownOutputs(t))); !slices.Equal(shown, programs) {
		t.Errorf("README.md shows the output of %v; the examples are %v", shown, programs)
	}
	for _, match := range link.FindAllStringSubmatch(readIndex(t), -1) {
		if _, err := os.Stat(match[1]); err != nil {
			t.Errorf("README.md has a broken link: %v", err)
		}
	}
}

func TestExamplesPrintWhatTheIndexShows(t *testing.T) {
	testrun.NeedsWhole(t) // links every example, and the node
	bin := t.TempDir()
	if output, err := exec.Command("go", "build", "-o", bin, "./...", "../cmd/millrace").CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, output)
	}
	broker, registry := startUp(t, filepath.Join(bin, "millrace"))

	for name, want := range shownOutputs(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := []string{"-broker", broker}
			if name == "schema-evolution" {
				args = append(args, "-registry", registry)
			}
			for _, run := range []string{"first", "second"} { // the second run finds what the first has left in the cluster
				example := exec.CommandContext(t.Context(), filepath.Join(bin, name), args...)
				example.Stderr = t.Output()
				got, err := example.Output()
				if err != nil || string(got) != want {
					t.Fatalf("the %s run printed (error: %v)\n%s\nREADME.md shows\n%s", run, err, got, want)
				}
			}
		})
	}
}

// startUp runs `millrace up` until the test ends, and returns the address of its broker and the URL of its schema registry.
func startUp(t *testing.T, millrace string) (broker, registry string) {
	addresses := testrun.Addresses(t, 2)
	broker, registry = addresses[0], "http://"+addresses[1]
	up := exec.CommandContext(t.Context(), millrace, "up", "--data-dir", t.TempDir(), "--memory", "512MiB",
		"--listen", broker, "--registry", addresses[1], "--http", "off", "--rest-proxy", "off", "--connect", "off", "--console", "off")
	up.Stderr = t.Output()
	if err := up.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = up.Wait() }) // the end of the test's context kills it

	client := http.Client{Timeout: 10 * time.Second}
	testrun.Await(t, time.Minute, "the schema registry answers", func() bool {
		response, err := client.Get(registry + "/subjects")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	})
	return broker, registry
}
