package cli

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestMain(m *testing.M) {
	testrun.Overlap()
	m.Run()
}
