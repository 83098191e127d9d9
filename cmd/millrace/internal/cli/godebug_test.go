package cli

import (
	"os"
	"strings"
	"testing"
)

// `go install MODULE/cmd/millrace@VERSION` ignores the godebug lines of go.mod. A directive in package main applies to every build.
func TestEveryGodebugSettingSurvivesGoInstall(t *testing.T) {
	module, err := os.ReadFile("../../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("../../main.go")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(module)) {
		if setting, is := strings.CutPrefix(line, "godebug "); is && !strings.Contains(string(source), "\n//go:debug "+setting) {
			t.Errorf("main.go lacks the directive go:debug %s", setting)
		}
	}
}
