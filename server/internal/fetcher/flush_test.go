package fetcher

import (
	"testing"
	"testing/synctest"
	"time"
)

// slowFlush is a replica whose flush does not end.
type slowFlush struct{ stub }

func (*slowFlush) Position() Position { return Position{End: 1, Flushing: true} }

func TestASlowFlushDelaysTheNextFetchOnlyBriefly(t *testing.T) {
	for replicas, want := range map[int]time.Duration{0: 0, 1: 4 * time.Millisecond, 10: 10 * time.Millisecond, 100: 20 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var f fetcher
			for range replicas {
				f.due = append(f.due, &following{Partition: Partition{Replica: new(slowFlush)}})
			}
			begun := time.Now()
			f.awaitFlush(t.Context())
			if got := time.Since(begun); got != want {
				t.Errorf("with %d flushing replicas the fetcher waited %s, want %s", replicas, got, want)
			}
		})
	}
}
