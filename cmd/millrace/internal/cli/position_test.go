package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOffsetsAreListedAgainAfterAnElection(t *testing.T) {
	answers := []kadm.ListedOffset{{Err: kerr.OffsetNotAvailable}, {Err: kerr.LeaderNotAvailable}, {Offset: 7}}
	listed, err := settledOffsets(t.Context(), func() (kadm.ListedOffsets, error) {
		defer func() { answers = answers[1:] }()
		return kadm.ListedOffsets{"t": {0: answers[0]}}, nil
	})
	if end, failed := offsetOf(listed, "t", 0); err != nil || failed != nil || end != 7 {
		t.Errorf("the end is %d: %v, %v", end, err, failed)
	}
}
