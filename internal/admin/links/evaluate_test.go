package links

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestEqualEndsAreEnoughOnlyIfTheLogsWereCompared(t *testing.T) {
	for name, c := range map[string]struct {
		here   Partition
		blocks bool
	}{
		"it runs":                     {Partition{State: Copying, End: new(int64(5)), SourceEnd: new(int64(5))}, false},
		"the source has not answered": {Partition{State: Copying, End: new(int64(5))}, true},
		"it is being cut":             {Partition{State: Waiting, End: new(int64(5)), SourceEnd: new(int64(5))}, true},
		"both logs are empty":         {Partition{State: Copying, End: new(int64(0))}, false},
	} {
		theirs := []wire.DescribeConfigsResponseSourcePartitions{{EndOffset: *c.here.End, StableOffset: *c.here.End}}
		source := &sourceView{topics: map[string]*sourceTopic{"t": {SourcePartitions: theirs}}}
		var all findings
		checkEnds(&all, localTopic{name: "t"}, Topic{Partitions: []Partition{c.here}}, source, source)
		if blocks := len(all) == 1 && all[0].Blocks; blocks != c.blocks {
			t.Errorf("%s: found %+v", name, all)
		}
	}
}

func TestAStandbyWithAnOldSynchronizationIsNotReady(t *testing.T) {
	for ageMs, ready := range map[int64]bool{4_000: true, 90_000: false} {
		var all findings
		status := &Status{SyncedMs: &ageMs}
		new(Link).checkSyncAge(&all, status)
		if r := status.readiness(Passive, all); r.Ready != ready {
			t.Errorf("after %d ms: %+v", ageMs, r)
		}
	}
}

func TestNoNameHidesMissedRecords(t *testing.T) {
	for _, topic := range []string{"orders", "orders-repartition"} {
		reports := map[kafka.TopicPartition]*leaderReport{{Topic: topic}: {&wire.DescribeLogDirsResponseLink{Missed: 90}, 0}}
		if got := new(Link).summarize(localTopic{name: topic, partitions: 1}, reports); !strings.Contains(got.Note, "deleted 90 records") {
			t.Errorf("got %+v", got)
		}
	}
}

func TestASilentSourceIsNotBlamedOnTheBrokerThatAsksIt(t *testing.T) {
	timeout := &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
	if got := explainSilence(timeout).Error(); !strings.Contains(got, "from the source") || strings.Contains(got, "read tcp") {
		t.Errorf("a timeout is %q", got)
	}
	if got := explainSilence(io.EOF); got != io.EOF {
		t.Errorf("another error is %q", got)
	}
}
