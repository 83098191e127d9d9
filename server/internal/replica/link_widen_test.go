package replica

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestOneLinkedPartitionMayFillAResponse(t *testing.T) {
	for rate, want := range map[int64]int32{NoRate: 10 << 20, 16 << 20: 4 << 20, 1000: 1 << 20} {
		k := link{activeFetches: map[kafka.TopicIDPartition]*sourceFetch{{}: {}}}
		k.throttle.SetRate(rate)
		partitions := []wire.FetchRequestPartitions{{PartitionMaxBytes: 1 << 20}}
		k.raisePartitionLimits(&wire.FetchRequest{MaxBytes: 10 << 20, Topics: []wire.FetchRequestTopics{{Partitions: partitions}}})
		if got := partitions[0].PartitionMaxBytes; got != want {
			t.Errorf("at the rate %d: got %d, want %d", rate, got, want)
		}
	}
}
