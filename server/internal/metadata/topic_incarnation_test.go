package metadata

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// Nodes that have replayed the log, a snapshot, or a snapshot of an earlier release never void each other's positions in a copy.
func TestNodesAgreeOnTheLifeOfACopy(t *testing.T) {
	replay := func(records ...wire.Message) *Image {
		d := NewDelta(Empty())
		for _, r := range records {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		return d.Apply(0, 0, 0)
	}
	first := func(epoch int32, generation int64) wire.Message {
		return &wire.PartitionRecord{TopicID: idA, PartitionEpoch: epoch, LinkGeneration: generation}
	}
	const born, restarted = 1000, 2000
	fromLog := replay(topic("t", idA), first(0, born), first(1, restarted))
	var snapshot []wire.Message
	for r := range SnapshotRecords(fromLog) { // with one partition, its record stays valid
		snapshot = append(snapshot, r.Message)
	}
	knowing := []*Topic{fromLog.Topic("t"), replay(snapshot...).Topic("t")}
	all := append(knowing, replay(topic("t", idA), first(1, restarted)).Topic("t"))
	original, next := replay(topic("t", idA), first(0, 0)).Topic("t"), replay(topic("t", idA), first(0, restarted+1)).Topic("t")
	for i, writer := range all {
		for j, reader := range all {
			if stamp := writer.IncarnationStamp(); reader.CreatedAfter(stamp) || stamp > reader.MaxIncarnationStamp() {
				t.Errorf("node %d refuses the stamp %d of node %d", j, stamp, i)
			}
		}
		if !next.CreatedAfter(writer.IncarnationStamp()) {
			t.Errorf("the next copy takes the stamp of node %d", i)
		}
	}
	for i, reader := range knowing {
		if !reader.CreatedAfter(original.IncarnationStamp()) || !EndsIncarnation(original, reader) || EndsIncarnation(reader, reader) {
			t.Errorf("node %d takes the copy, born at %d, for the original", i, reader.CreatedMs)
		}
	}
}
