package share

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/sharepartition"
)

// A write is stored, but its response is lost. The leader takes its start offset back and writes again. The next leader must not deliver
// the records that were accepted before.
func TestAcceptedRecordsSurviveALostResponse(t *testing.T) {
	settings := &sharepartition.Settings{RecordLocks: 2000, DeliveryLimit: 5, LockDuration: 30 * time.Second}
	leader, stored := sharepartition.New(0), &state{complete: unknown}
	write := func(answered bool) {
		t.Helper()
		var q wire.WriteShareGroupStateRequestPartitions
		if !leader.Write(&q) {
			t.Fatal("nothing to write")
		}
		stored = stored.merged(&wire.ShareUpdateValue{StartOffset: q.StartOffset, DeliveryCompleteCount: q.DeliveryCompleteCount,
			StateBatches: converted[wire.ShareUpdateValueStateBatches](converted[batch](q.StateBatches))})
		leader.Written(answered, settings, time.Second)
	}
	acquire := func(s *sharepartition.State, member string, from int64, records int) []sharepartition.Acquired {
		limits := &sharepartition.Limits{Member: member, Records: records, Exact: true, BatchSize: 100}
		return s.Acquire(limits, from, []sharepartition.Batch{{First: 0, Last: 11}}, settings, 0)
	}
	accept := func(member string, first, last int64) {
		t.Helper()
		if _, err := leader.Acknowledge(member, []sharepartition.Acknowledgement{{First: first, Last: last, Types: []int8{1}}}, settings, time.Second); err != nil {
			t.Fatal(err)
		}
	}
	acquire(leader, "a", 0, 5)
	acquire(leader, "b", 5, 5)
	accept("b", 5, 9)
	write(true)
	accept("a", 0, 4)
	write(false)
	leader.Expire(settings, 31*time.Second)
	write(true)

	next, err := sharepartition.Restore(stored.start, converted[wire.ReadShareGroupStateResponseStateBatches](stored.batches), settings)
	if err != nil {
		t.Fatal(err)
	}
	if got := acquire(next, "c", stored.start, 12); len(got) != 1 || got[0].FirstOffset != 10 || got[0].LastOffset != 11 {
		t.Errorf("the next leader delivers %v, want offsets 10 to 11", got)
	}
}
