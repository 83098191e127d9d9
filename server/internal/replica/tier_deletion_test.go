package replica

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// keysWith returns the names of the objects that have a part.
func keysWith(t *testing.T, store tier.Store, part string) []string {
	return slices.DeleteFunc(storedKeys(t, store), func(key string) bool { return !strings.Contains(key, part) })
}

// slowListing is a store whose first listing after hold begins only after release.
type slowListing struct {
	tier.Store
	hold, release chan struct{}
}

func (s slowListing) List(ctx context.Context, prefix string, each func(tier.Object) error) error {
	select {
	case <-s.hold:
		<-s.release
	default:
	}
	return s.Store.List(ctx, prefix, each)
}

// The deletion of the first period lists the store only when the second has stored its segments, and the disk has given them up.
func TestALateDeletionSparesATopicThatIsTieredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := slowListing{tier.NewMemory(), make(chan struct{}, 1), make(chan struct{})}
		n := tieredNode(t, vfs.NewMem(), store, nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		time.Sleep(time.Minute)
		store.hold <- struct{}{}
		n.apply(settingsOfT("remote.log.delete.on.disable", "true", "remote.storage.enable", "false")...)
		synctest.Wait()
		start := n.partition("t").log.StartOffset()
		n.apply(settingsOfT(metadata.TierPeriodKey, "1", "remote.storage.enable", "true")...)
		n.fill("t", 20, 40)
		n.copied("t")
		close(store.release)
		time.Sleep(time.Minute)
		check(t, "objects of the first period", len(keysWith(t, store, "/0/")), 0)
		check(t, "records", len(n.consume("t", start)), 40-int(start))

		// A broker that was away learns of both changes at once.
		n.apply(settingsOfT(metadata.TierPeriodKey, "2")...)
		n.fill("t", 40, 60)
		n.copied("t")
		time.Sleep(time.Minute)
		check(t, "objects of the second period", len(keysWith(t, store, "/0.period/1/")), 0)
		check(t, "the third has objects", len(keysWith(t, store, "/0.period/2/")) > 0, true)
		n.apply(removeTopic(idT))
		synctest.Wait()
		check(t, "objects of the deleted topic", len(keysWith(t, store, "")), 0)
	})
}

// In the next period, epochs below the start would say that object storage has those records (tier/trimmed.go).
func TestALogForgetsTheEpochsBelowItsStartWhenTieringEnds(t *testing.T) {
	t.Run("in use", func(t *testing.T) { endTiering(t, func(*node) {}) })
	t.Run("cold", func(t *testing.T) {
		endTiering(t, func(n *node) {
			until(n.t, "the log is cold", func() bool {
				n.trim()
				return !n.partition("t").log.Hot()
			})
		})
	})
}

func endTiering(t *testing.T, before func(*node)) {
	synctest.Test(t, func(t *testing.T) {
		n := tieredNode(t, vfs.NewMem(), tier.NewMemory(), nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		n.copied("t")
		log := n.partition("t").log
		hasPast := func() bool {
			history, err := log.EpochHistory()
			check(t, "reading the epochs", err, nil)
			return history[0].Start < log.StartOffset()
		}
		n.apply(settingsOfT("retention.ms", "3600000")...)
		check(t, "a past after another change", hasPast(), true)
		before(n)
		n.apply(settingsOfT("remote.log.delete.on.disable", "true", "remote.storage.enable", "false")...)
		check(t, "a past without tiering", hasPast(), false)
	})
}

// A leader learns of a lost segment from the first read of it.
func TestALeaderReportsAHoleUntilItsRecordsAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := tier.NewMemory()
		n := tieredNode(t, vfs.NewMem(), store, nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		n.copied("t")
		check(t, "the loss", store.Delete(t.Context(), keysWith(t, store, ".log")[0]), nil)
		errorAt := func(offset int64) kafka.ErrorCode {
			req := fetchOf("t", offset)
			req.MaxWait = time.Second
			return kafka.CodeOf(n.fetch(req).Responses[0].Err)
		}
		errorAt(0)
		time.Sleep(2 * time.Minute)
		hole := maps.Collect(n.m.TierHoles())[kafka.TopicPartition{Topic: "t"}]
		check(t, "the hole begins the partition", fmt.Sprint(hole.From, hole.To > 0), "0 true")
		check(t, "earliest", n.offsetFor("t", kafka.TimestampEarliest).Offset, int64(0))
		check(t, "a fetch in the hole", errorAt(0), kafka.CorruptMessage)
		check(t, "records behind it", len(n.consume("t", hole.To)), 20-int(hole.To))
		for s := range n.m.TieredTopics() {
			check(t, "missing offsets", s.Missing, hole.To)
		}
		check(t, "it is logged", strings.Contains(n.logs.String(), "object storage lacks records"), true)
		n.m.DeleteRecords("t", 0, hole.To, time.Minute, func(_ int64, err error) { check(t, "the deletion", err, nil) })
		time.Sleep(time.Second)
		check(t, "holes that are left", len(maps.Collect(n.m.TierHoles())), 0)
	})
}

// With remote.log.copy.disable, retention deletes segments that the store never had. The stored start has to follow.
func TestRetentionWithoutCopyingLeavesNoHole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := tieredNode(t, vfs.NewMem(), tier.NewMemory(), func(o *Options) { o.Broker.Tier.Interval = time.Minute })
		defer n.close()
		n.apply(topicRecords("t", idT, 1, append([]string{"retention.ms", "3600000"}, tieredSettings...)...)...)
		n.fill("t", 0, 20)
		n.copied("t")
		n.apply(settingsOfT("remote.log.copy.disable", "true")...)
		n.fill("t", 20, 40)
		for range 3 { // the store expires, the active segment is closed, and it expires too
			time.Sleep(2 * time.Hour)
			n.trim()
		}
		check(t, "the local log", n.partition("t").log.StartOffset(), int64(40))
		check(t, "earliest", n.offsetFor("t", kafka.TimestampEarliest).Offset, int64(40))
	})
}

// The leader of a topic is away while the topic is deleted. A broker without a replica of it lets the sweep delete its objects.
func TestAnyBrokerMarksADeletedTieredTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := tier.NewMemory()
		tierElsewhere(t, store, 0)
		n := tieredNode(t, vfs.NewMem(), store, nil)
		defer n.close()
		n.apply(append(topicRecords("t", idT, 0, tieredSettings...), partitionRecord(idT, 0, 0, 2))...)
		n.apply(removeTopic(idT))
		time.Sleep(time.Minute)
		check(t, "marks", len(keysWith(t, store, "/deleted")), 1)
	})
}
