package commitlog

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestEpochsThatContradictABatchAreAViolation(t *testing.T) {
	b := record.Batch(plain(0, "v").batch())
	b.SetBaseOffset(10)
	b.SetLeaderEpoch(3)
	if err := checkEpochs([]EpochEntry{{1, 0}, {3, 10}}, b); err != nil {
		t.Error(err)
	}
	for _, entries := range [][]EpochEntry{nil, {{1, 0}}, {{3, 0}, {4, 10}}, {{1, 0}, {3, 11}}, {{4, 0}, {3, 5}}, {{1, 5}, {3, 5}}} {
		if checkEpochs(entries, b) == nil {
			t.Errorf("%v are accepted for offset 10 in epoch 3", entries)
		}
	}
}
