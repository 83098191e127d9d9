package main

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

// needs is testrun.Needs. This module does not import that package, because it would inherit all requirements of the product.
func needs(t *testing.T, need string, met bool) {
	t.Helper()
	if met {
		return
	}
	if file := os.Getenv("SKIPPED"); file != "" {
		f := must(os.OpenFile(file, os.O_WRONLY|os.O_APPEND, 0))
		_, err := fmt.Fprintf(f, "release\t%s\t%s\n", t.Name(), need)
		if err := errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	t.Skipf("needs %s; see .ci/needs", need)
}

// needsVariable is testrun.NeedsVariable.
func needsVariable(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	needs(t, name, value != "")
	return value
}
