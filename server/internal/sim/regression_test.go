package sim

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestRegressionSeeds(t *testing.T) {
	testrun.Replay(t, TestSeeds, 327045807, 392620083, 2673974260)
	testrun.Replay(t, TestSeedsOfShares, 679290367350)
	testrun.Replay(t, TestSeedsOfStreams, 1439658119)
}
