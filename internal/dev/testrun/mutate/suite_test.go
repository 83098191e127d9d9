package main

import (
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestEachResultOfAMutant(t *testing.T) {
	testrun.NeedsWhole(t)
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod": {Data: []byte("module clamp\n")},
		"clamp.go": {Data: []byte(`package clamp
			func clamp(n int) int {
				if n < 0 || n == 100 { return 0 }
				if n == 5 { return 5 }
				if n > 9 { return 9 }
				return n
			}`)},
		"clamp_test.go": {Data: []byte(`package clamp
			import "testing"
			func TestClamp(t *testing.T) { if clamp(-1) != 0 || clamp(5) != 5 { t.Fail() } }`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	mutants, err := conditionsOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := newSuite(t.TempDir(), mutants)
	if err != nil {
		t.Fatal(err)
	}
	var got []result
	for id := range mutants {
		got = append(got, s.try(id))
	}
	if want := []result{detected, survived, neverTrue}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
