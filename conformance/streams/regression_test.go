package streams

import (
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestRegressionSeeds(t *testing.T) {
	testrun.Replay(t, TestJudge, 2031492019)
}
