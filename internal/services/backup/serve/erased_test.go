package serve

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// A restored transaction ends at the same offset and sequence number, and a tombstone expires at the same time.
func TestAThinnedBatchKeepsItsHeader(t *testing.T) {
	topic := format.Topic{ID: kafka.TopicID{1}, Partitions: []format.Partition{{Cut: format.Cut{Copy: 1, End: 20}}}}
	f := &fetch{Server: &Server{view: &View{}}}
	f.view.Omit(format.ErasedIn(1, []format.Topic{topic},
		[]format.Erasure{{Tombstone: format.Tombstone{Topic: topic.ID, Offset: 15, Key: format.HashKey(topic.ID, []byte("a"))}}}))
	for keys, left := range map[string]int32{"aa": 0, "ba": 1, "bb": 2} {
		o := record.NewBuilderOptions()
		o.BaseOffset, o.LeaderEpoch, o.ProducerID, o.ProducerEpoch, o.BaseSequence, o.Transactional, o.DeleteHorizon = 10, 3, 7, 1, 5, true, 99
		builder := record.NewBuilder(o)
		for i := range keys {
			builder.Append(record.Record{Key: []byte(keys[i : i+1]), Value: []byte("value")})
		}
		b := batch{bytes: builder.Build(nil)}
		b.Header, _, _ = record.Split(b.bytes)
		got := must(f.withoutErased(&partition{Cut: topic.Partitions[0].Cut}, b))
		if got.Count != left || got.BaseOffset != 10 || got.NextOffset() != 12 || got.LeaderEpoch != 3 || got.ProducerID != 7 ||
			got.BaseSequence != 5 || !got.Transactional() || left > 0 && (!got.HasDeleteHorizon() || got.BaseTimestamp != 99) {
			t.Errorf("%s gives %+v", keys, got.Header)
		}
	}
}
