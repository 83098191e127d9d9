package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A former leader gets no more metadata, so it does not know that the topic is tiered again.
func TestADeletionSparesTheObjectsOfALaterLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reachable atomic.Bool
		store := tier.NewMemory()
		n := tieredNode(t, vfs.NewMem(), &tier.Fail{Store: store, Rule: func(string, string) error {
			if reachable.Load() {
				return nil
			}
			return errors.New("no route")
		}}, nil)
		defer n.close()
		n.apply(append(topicRecords("t", idT, 0, untieredSettings...), partitionRecord(idT, 0, 0, 1, 2))...)
		tierElsewhere(t, store, 1)
		want := len(storedKeys(t, store))
		reachable.Store(true)
		time.Sleep(2 * time.Minute)
		check(t, "objects", len(storedKeys(t, store)), want)
	})
}
