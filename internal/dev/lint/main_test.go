// Package lint checks the rules that hold for the whole repository: the import layers, the verdicts on warnings, repeated
// plumbing, the manual's links and commands, the fuzz targets, and the tables of CI. It has only tests.
package lint

import (
	"log"
	"os"
	"testing"
)

// TestMain runs the checks from the root of the repository, so that they report the paths that a contributor would type.
func TestMain(m *testing.M) {
	if err := os.Chdir("../../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}
