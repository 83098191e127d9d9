package replica

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func settingsOfT(pairs ...string) []wire.Message { return topicRecords("t", idT, 0, pairs...)[1:] }

var untieredSettings = []string{"remote.storage.enable", "false", "remote.log.delete.on.disable", "true"}

// nextPeriod is what the controller adds to the settings of a topic that is tiered again.
var nextPeriod = []string{metadata.TierPeriodKey, "1"}

// tierElsewhere has another broker lead t in an epoch, and copy records to the store.
func tierElsewhere(t *testing.T, store tier.Store, epoch int32, settings ...string) {
	other := tieredNode(t, vfs.NewMem(), store, nil)
	defer other.close()
	other.apply(append(topicRecords("t", idT, 0, slices.Concat(tieredSettings, settings)...), partitionRecord(idT, 0, epoch, 1))...)
	synctest.Wait()
	other.fill("t", 0, 20)
	other.copied("t")
}

func storedKeys(t *testing.T, store tier.Store) (keys []string) {
	check(t, "list", store.List(t.Context(), "cluster/t-", func(o tier.Object) error {
		keys = append(keys, o.Key)
		return nil
	}), nil)
	return keys
}

// Tiered storage was off, and is on again. A broker that is behind learns that together with its election.
func TestANewLeaderKeepsTheObjectsOfATopicThatIsTieredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := tier.NewMemory()
		n := tieredNode(t, vfs.NewMem(), store, nil)
		defer n.close()
		n.apply(append(topicRecords("t", idT, 0, untieredSettings...), partitionRecord(idT, 0, 0, 2, 1))...)
		tierElsewhere(t, store, 0)
		want := storedKeys(t, store)
		n.apply(append(settingsOfT(tieredSettings...), partitionRecord(idT, 0, 1, 1, 2))...)
		synctest.Wait()
		check(t, "objects", len(storedKeys(t, store)), len(want))
	})
}

// A leader cannot reach object storage when tiered storage is turned off, and retries the deletion.
func TestARetriedDeletionOfObjects(t *testing.T) {
	tieredAgain := slices.Clip(settingsOfT(slices.Concat(nextPeriod, tieredSettings)...))
	tieredOn := func(nodes ...int32) []wire.Message {
		return append(tieredAgain, partitionRecord(idT, 0, 1, nodes...))
	}
	for name, c := range map[string]struct {
		then []wire.Message
		kept bool
	}{
		"continues while the topic is not tiered":  {then: []wire.Message{partitionRecord(idT, 0, 1, 2, 1)}},
		"continues before this leader tiers again": {then: tieredAgain},
		"spares what another leader tiers":         {then: tieredOn(2, 1), kept: true},
		"spares it if the replica has moved away":  {then: tieredOn(2), kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, store, reachable := nodeWithoutItsStore(t)
				defer n.close()
				n.apply(append(topicRecords("t", idT, 0, untieredSettings...), partitionRecord(idT, 0, 0, 1, 2))...)
				synctest.Wait()
				n.apply(c.then...)
				tierElsewhere(t, store, 0)
				if c.kept {
					tierElsewhere(t, store, 1, nextPeriod...)
				}
				reachable.Store(true)
				time.Sleep(2 * time.Minute)
				check(t, "objects are left", len(storedKeys(t, store)) > 0, c.kept)
				check(t, "objects of the first period", len(keysWith(t, store, "/0/")), 0)
			})
		})
	}
}

// A former leader gets no more metadata, so it does not know that the topic is tiered again.
func TestADeletionSparesTheObjectsOfALaterLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, store, reachable := nodeWithoutItsStore(t)
		defer n.close()
		n.apply(append(topicRecords("t", idT, 0, untieredSettings...), partitionRecord(idT, 0, 0, 1, 2))...)
		tierElsewhere(t, store, 1, nextPeriod...)
		want := len(storedKeys(t, store))
		reachable.Store(true)
		time.Sleep(2 * time.Minute)
		check(t, "objects", len(storedKeys(t, store)), want)
	})
}

// A link creates a copy with the topic id of its source, which a topic that was deleted here may have had, too.
func TestATopicIsDeletedAndCopiedWithItsIDInOneDelta(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 2)...)
		n.fill("t", 0, 3)
		copied := partitionRecord(idT, 0, 0, 1)
		copied.Link, copied.LinkGeneration = int8(metadata.LinkCopying), 7
		created := append(topicRecords("t", idT, 0, kafka.TopicLink, "back"), copied)
		n.apply(slices.Insert(created, 0, removeTopic(idT))...)
		synctest.Wait()
		check(t, "records of the deleted topic", n.partition("t").log.EndOffset(), 0)
		check(t, "a write to the copy", n.append("t", 0, -1, "x").Err, ErrLinked)
		check(t, "a write to a deleted partition", n.append("t", 1, -1, "x").Err, kafka.UnknownTopicOrPartition)
	})
}

// nodeWithoutItsStore returns a node whose requests to object storage fail until the caller sets reachable.
func nodeWithoutItsStore(t *testing.T) (n *node, store *tier.Memory, reachable *atomic.Bool) {
	store, reachable = tier.NewMemory(), new(atomic.Bool)
	n = tieredNode(t, vfs.NewMem(), &tier.Fail{Store: store, Rule: func(string, string) error {
		if reachable.Load() {
			return nil
		}
		return errors.New("no route")
	}}, nil)
	return n, store, reachable
}
