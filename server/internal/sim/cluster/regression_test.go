package cluster

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestRegressionSeeds(t *testing.T) {
	testrun.Replay(t, TestSeeds, 5056854568)
}
