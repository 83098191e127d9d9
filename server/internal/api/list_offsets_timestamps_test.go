package api

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A leader reads a bounded number of timestamps, none at the end of the partition, and stops waiting for a disk that hangs.
func TestTimestampsForANodeAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const end, hangs = 5000, 4000
		release := make(chan struct{})
		defer close(release)
		ask := func(offsets ...int64) []int64 {
			request := &wire.ListOffsetsRequest{Topics: []wire.ListOffsetsRequestTopics{
				{Name: "t", Partitions: []wire.ListOffsetsRequestPartitions{{TimestampsAt: offsets}}}}}
			response := &wire.ListOffsetsResponse{Topics: []wire.ListOffsetsResponseTopics{
				{Name: "t", Partitions: []wire.ListOffsetsResponsePartitions{{Offset: end}}}}}
			addTimestamps(t.Context(), request, response, func(_ string, _ int32, offset int64) (int64, bool, error) {
				if offset == hangs {
					<-release
				}
				return 10 * offset, true, nil
			})
			return response.Topics[0].Partitions[0].Timestamps
		}
		offsets, want := []int64{end}, []int64{-1}
		for offset := range int64(MaxTimestampReads) {
			offsets, want = append(offsets, offset), append(want, 10*offset)
		}
		if got := ask(append(offsets, 2000)...); !slices.Equal(got, append(want, -1)) {
			t.Errorf("one offset more than the limit: %v", got)
		}
		begun := time.Now()
		if got := ask(1, hangs, 2); !slices.Equal(got, []int64{10, -1, -1}) || time.Since(begun) != timestampTimeout {
			t.Errorf("with a read that hangs: %v after %v", got, time.Since(begun))
		}
		for range maxPendingReads + 5 {
			ask(hangs)
		}
		if got := readsForNodes.pending.Load(); got != maxPendingReads {
			t.Errorf("%d reads hang, want %d", got, maxPendingReads)
		}
	})
}
