package mirror

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// TestAPartitionStarvesHoweverFarTheOthersAreBehind has a partition that stands still beside one that moves.
func TestAPartitionStarvesHoweverFarTheOthersAreBehind(t *testing.T) {
	still, moving := connect.TopicPartition{Topic: "t"}, connect.TopicPartition{Topic: "t", Partition: 1}
	for _, behind := range []int64{1, 1e6} {
		var d watchdog
		var got bool
		for look := range int64(4 * starvedPolls) {
			stored := 100 * (look / 2) // without an index, once a minute
			_, got = d.starved(Status{
				nextRecords: []nextRecord{{still, 0}, {moving, stored}},
				ends:        kadm.ListedOffsets{"t": {0: {Topic: "t", Offset: 5}, 1: {Topic: "t", Partition: 1, Offset: stored + behind}}},
				positionSum: stored,
			})
		}
		if !got {
			t.Errorf("beside a partition that is behind by %d records, starved is %v", behind, got)
		}
	}
}

func TestNoPartitionStarvesWhileAFlowCatchesUpAfterAnOutage(t *testing.T) {
	still, moving := connect.TopicPartition{Topic: "t"}, connect.TopicPartition{Topic: "t", Partition: 1}
	var d watchdog
	look := func(stored int64) bool {
		_, found := d.starved(Status{nextRecords: []nextRecord{{still, 0}, {moving, stored}}, positionSum: stored,
			ends: kadm.ListedOffsets{"t": {0: {Topic: "t", Offset: 5}, 1: {Topic: "t", Partition: 1, Offset: 1e6}}}})
		return found
	}
	for range 2 * starvedPolls {
		look(0)
	}
	if look(100) {
		t.Error("a partition that awaits its turn starves")
	}
}

func TestANewGapIsAFindingAlsoWhenALargerOneGoes(t *testing.T) {
	d := watchdog{reporter: reporter.New(reporter.Config{})}
	large, small := Gap{First: 0, Last: 999}, Gap{First: 2000, Last: 2001}
	look := func(gaps ...Gap) { d.reportStatus(Status{Gaps: gaps}, &finding.Round{}) }
	look(large)
	look(large, small)
	d.reporter = reporter.New(reporter.Config{})
	look(small)
	if found := d.reporter.Board.List(); len(found) != 1 || !strings.Contains(found[0].Text, "offsets 2000 to 2001") {
		t.Errorf("the findings are %v", found)
	}
}

func TestARestartedMirrorReportsOnlyRecentGaps(t *testing.T) {
	gap := Gap{TopicPartition: connect.TopicPartition{Topic: "t"}, First: 10, Last: 19}
	b := offsetmap.BlockBuilder{Key: offsetmap.GapKey(gap.TopicPartition, ""), Runs: []offsetmap.Run{{SourceOffset: 10, TargetOffset: 10, Len: 10}}}
	key, value := b.Encode()
	for age, want := range map[time.Duration]int{time.Minute: 1, 2 * time.Hour: 0} {
		stored := progress{index: offsetmap.Index{}}
		if err := stored.index.Add(&kgo.Record{Key: key, Value: value, Timestamp: time.Now().Add(-age)}); err != nil {
			t.Fatal(err)
		}
		d := watchdog{reporter: reporter.New(reporter.Config{})}
		for range 2 {
			d.reportStatus(Status{Gaps: []Gap{gap}, gapSkippedAt: stored.gapSkipTimes()}, &finding.Round{})
		}
		if found := d.reporter.Board.List(); len(found) != want {
			t.Errorf("a gap that is %v old gives %v", age, found)
		}
	}
}

func TestRecordsAreLostOnlyIfTheirGapLasts(t *testing.T) {
	d := watchdog{reporter: reporter.New(reporter.Config{})}
	look := func(first, last int64) []finding.Finding {
		d.reportStatus(Status{Gaps: []Gap{{First: first, Last: last}}}, &finding.Round{})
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

// TestNoPartitionStarvesInAFirstCopyOfManyPartitions has a flow that copies one whole partition between two looks.
func TestNoPartitionStarvesInAFirstCopyOfManyPartitions(t *testing.T) {
	ends := map[int32]kadm.ListedOffset{}
	var waits []nextRecord
	for n := range int32(3 * starvedPolls) {
		ends[n] = kadm.ListedOffset{Topic: "t", Partition: n, Offset: 100}
		waits = append(waits, nextRecord{connect.TopicPartition{Topic: "t", Partition: n}, 0})
	}
	var d watchdog
	for look := range waits {
		if w, found := d.starved(Status{nextRecords: waits[look:], ends: kadm.ListedOffsets{"t": ends}, positionSum: 100 * int64(look)}); found {
			t.Fatalf("at look %d, %v starves", look, w)
		}
	}
}

func TestAFlowThatStoresItsPositionsSeldomHasThatLong(t *testing.T) {
	for flushIntervalMs, want := range map[string]int{"": 1, "200": 1, "60000": 1, "600000": 19} {
		d := watchdog{slack: slackOf(flushIntervalMs)}
		for _, position := range []int64{0, 7} {
			looks := 1
			for !d.overdue(Status{nextRecords: []nextRecord{{}}, positionSum: position}) {
				looks++
			}
			if looks != want {
				t.Errorf("with %q ms, position %d is overdue at look %d, want %d", flushIntervalMs, position, looks, want)
			}
		}
	}
}
