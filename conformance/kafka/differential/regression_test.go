package differential

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestRegressionSeeds(t *testing.T) {
	testrun.Replay(t, TestDifferential, 943383809)
}
