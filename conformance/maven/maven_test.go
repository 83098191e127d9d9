package maven

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

func TestOneMavenRunsAtATime(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", dir)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	script := fmt.Sprintf("#!/bin/sh\necho begin >>%q\nls / >/dev/null\necho end >>%[1]q\n", filepath.Join(dir, "runs"))
	if err := os.WriteFile(filepath.Join(dir, "mvn"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	const poms = 4
	var callers sync.WaitGroup
	for i := range 3 * poms {
		callers.Go(func() {
			if _, err := Resolve(fmt.Sprint("jars", i%poms), []byte("<project/>")); err != nil {
				t.Error(err)
			}
		})
	}
	callers.Wait()
	runs, err := os.ReadFile(filepath.Join(dir, "runs"))
	if want := slices.Repeat([]string{"begin", "end"}, poms); err != nil || !slices.Equal(strings.Fields(string(runs)), want) {
		t.Errorf("mvn ran as %q, %v; want %q", runs, err, want)
	}
}
