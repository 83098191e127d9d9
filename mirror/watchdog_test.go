package mirror

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/reporter"
	"github.com/millrace-io/millrace/internal/finding"
)

// TestAPartitionStarvesOnlyInAFlowThatHasTime has a partition that stands still beside one that moves.
func TestAPartitionStarvesOnlyInAFlowThatHasTime(t *testing.T) {
	still, moving := connect.TopicPartition{Topic: "t"}, connect.TopicPartition{Topic: "t", Partition: 1}
	for behind, want := range map[int64]bool{1: true, 1e6: false} {
		var d watchdog
		var got bool
		for look := range int64(2 * starvedLooks) {
			_, got = d.starved(Status{
				waits: []wait{{still, 0}, {moving, 100 * look}},
				ends:  kadm.ListedOffsets{"t": {0: {Offset: 5}, 1: {Offset: 100*look + behind}}},
			})
		}
		if got != want {
			t.Errorf("beside a partition that is behind by %d records, starved is %v", behind, got)
		}
	}
}

func TestRecordsAreLostOnlyIfTheirGapLasts(t *testing.T) {
	d := watchdog{reporter: reporter.New(reporter.Config{})}
	look := func(first, last int64) []finding.Finding {
		d.judge(Status{Gaps: []Gap{{First: first, Last: last}}}, &finding.Round{})
		return d.reporter.Board.List()
	}
	look(10, 19)
	if found := look(50, 59); len(found) > 0 {
		t.Fatalf("a flow whose stored position is a moment old has %v", found)
	}
	if found := look(50, 99); len(found) != 1 || found[0].Code != finding.MirrorLostRecords {
		t.Errorf("a gap that grows gives %v", found)
	}
}
