package replica

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// tieredCopy is a site whose copy of t is tiered, in generation 7.
type tieredCopy struct {
	*site
	store *tier.Memory
	away  atomic.Bool // object storage fails
}

// newTieredCopy returns a copy of 20 records, most of which are in object storage alone.
func newTieredCopy(t *testing.T, nodes int32, settings ...string) (c *tieredCopy, source *site) {
	source, c = sourceSite(t), &tieredCopy{store: tier.NewMemory()}
	store := &tier.Fail{Store: c.store, Rule: func(string, string) error {
		if c.away.Load() {
			return errStore
		}
		return nil
	}}
	c.site = &site{from: &bridge{node: source.leader()}}
	c.change = withTier(t, store, func(o *Options) { o.Sources = c.from })
	c.clique = cliqueOf(t, nodes, c.change)
	t.Cleanup(func() {
		c.close()
		time.Sleep(time.Second) // for fetches that were given up
	})
	r := partitionRecord(idT, 0, 0, c.ids()...)
	r.Link, r.LinkGeneration, r.LinkTiered = int8(metadata.LinkCopying), 7, true
	c.apply(append(topicRecords("t", idT, 0, slices.Concat(tieredSettings, settings, []string{kafka.TopicLink, "eu"})...), r)...)
	for i := range 20 {
		source.leader().fill("t", i, i+1)
		c.reaches(int64(i + 1))
	}
	c.tier()
	if start := c.leader().replica().log.StartOffset(); start < 10 {
		t.Fatalf("the local log begins at %d", start)
	}
	return c, source
}

func (c *tieredCopy) reaches(end int64) {
	c.t.Helper()
	await(c.t, fmt.Sprint("offset ", end), func() bool { return c.status().Cause == linklead.Running && c.status().High == end })
}

// tier lets the leader store its closed segments, and all replicas delete them.
func (c *tieredCopy) tier() {
	for range 2 { // retention may close the active segment
		time.Sleep(2 * time.Second)
		synctest.Wait()
		c.leader().trim()
	}
	time.Sleep(time.Second)
	synctest.Wait()
}

func (c *tieredCopy) start() int64 { return c.leader().offsetFor("t", kafka.TimestampEarliest).Offset }

// has checks that consumers get from the copy what they get from the source.
func (c *tieredCopy) has(source *site) {
	c.t.Helper()
	c.reaches(source.leader().replica().log.EndOffset())
	c.tier()
	start := source.leader().replica().log.StartOffset()
	check(c.t, "the start", c.start(), start)
	check(c.t, "the records", c.leader().consume("t", start), source.leader().consume("t", start))
}

// places returns the directories of the partition that have objects.
func (c *tieredCopy) places() []string {
	dirs := map[string]bool{}
	c.store.List(c.t.Context(), "cluster/", func(o tier.Object) error {
		dirs[strings.SplitN(path.Dir(o.Key), "/", 3)[2]] = true
		return nil
	})
	return slices.Sorted(maps.Keys(dirs))
}

// loseDisk starts a site of one node on a new disk.
func (c *tieredCopy) loseDisk() {
	c.elect(kafka.NoNode)
	c.powerOff(1)
	c.site.start(1, vfs.NewMem(), c.change)
	c.elect(1)
}

// rewrittenCopy returns a copy whose log has the records of twin from offset 20 on. Object storage is away, and has others up to stored.
func rewrittenCopy(t *testing.T) (c *tieredCopy, twin *site, stored int64) {
	c, source := newTieredCopy(t, 1)
	twin = sourceSite(t)
	twin.plantBytes(source.leader().bytes())
	behind := c.leader().fs.(*vfs.Mem).CrashClone(vfs.CrashOptions{})
	for i := 20; i < 40; i++ {
		source.leader().fill("t", i, i+1)
		c.reaches(int64(i + 1))
	}
	c.tier()
	stored = c.leader().offsetFor("t", kafka.TimestampLatestTiered).Offset
	c.elect(kafka.NoNode)
	c.powerOff(1)
	c.from.set(func() { c.from.node = twin.leader() })
	c.away.Store(true)
	c.site.start(1, behind, c.change)
	c.elect(1) // unclean: object storage has more than this log
	for i := 20; i < 50; i++ {
		twin.write(fmt.Sprint("other ", i))
		c.reaches(int64(i + 1))
	}
	return c, twin, stored
}

func TestATieredCopy(t *testing.T) {
	inBubble(t, "keeps its records under other leaders, and after the promotion", func(t *testing.T) {
		c, source := newTieredCopy(t, 3)
		c.elect(2)
		source.elect(1)
		source.leader().fill("t", 20, 30)
		c.has(source)
		c.promote()
		c.write("own")
		c.elect(3)
		c.tier()
		check(t, "the records", c.leader().consume("t", 0), append(source.leader().consume("t", 0), "own"))
		check(t, "the places", c.places(), []string{"0.copy/7"})
		c.whole()
	})
	inBubble(t, "deletes only what the source deletes, until the promotion", func(t *testing.T) {
		c, source := newTieredCopy(t, 1, "retention.ms", "1000")
		c.has(source)
		check(t, "delete", source.deleteRecords(5), nil)
		c.has(source)
		c.from.set(func() { c.from.away = true })
		c.elect(1)
		c.tier()
		check(t, "the start under a new leader", c.start(), int64(5))
		c.promote()
		c.tier()
		check(t, "retention has begun", c.start() >= 20, true)
	})
	inBubble(t, "deletes nothing locally that is not stored", func(t *testing.T) {
		c, source := newTieredCopy(t, 1, "retention.ms", "1000")
		c.alterState(func(*wire.PartitionRecord) {}, setting("remote.log.copy.disable", "true"))
		check(t, "delete", source.deleteRecords(20), nil)
		source.leader().fill("t", 20, 40)
		c.has(source)
	})
	inBubble(t, "stores a segment that retention closes while it deletes another", func(t *testing.T) {
		c, source := newTieredCopy(t, 1, "local.retention.ms", "1")
		source.leader().fill("t", 20, 21)
		c.has(source)
		check(t, "the last stored offset", c.leader().offsetFor("t", kafka.TimestampLatestTiered).Offset, int64(20))
	})
	inBubble(t, "skips what the source has deleted meanwhile", func(t *testing.T) {
		c, source := newTieredCopy(t, 2)
		c.from.set(func() { c.from.away = true })
		c.elect(2)
		source.leader().fill("t", 20, 40)
		check(t, "delete", source.deleteRecords(30), nil)
		c.from.set(func() { c.from.away = false })
		c.has(source)
	})
	inBubble(t, "serves nothing of an earlier generation", func(t *testing.T) {
		c, _ := newTieredCopy(t, 2)
		twin := sourceSite(t) // with the same topic id and leader epoch
		for i := range 30 {
			twin.write(fmt.Sprint("other ", i))
		}
		c.from.set(func() { c.from.node = twin.leader() })
		c.alterState(func(r *wire.PartitionRecord) { restartCopy(r); r.LinkTiered = true })
		c.awaitState(metadata.LinkCopying)
		c.reaches(30)
		twin.write(strings.Repeat("x", 300))
		c.has(twin)
		check(t, "the places", c.places(), []string{"0.copy/8"})
	})
	inBubble(t, "compares its last batch after local retention, and is not cut", func(t *testing.T) {
		c, _ := newTieredCopy(t, 1, "local.retention.ms", "1", kafka.TopicLinkCut, "100")
		twin := sourceSite(t)
		for i := range 30 {
			twin.write(fmt.Sprint("other ", i))
		}
		c.from.set(func() { c.from.node = twin.leader() })
		c.elect(1)
		stop := c.awaitStop(linklead.Diverged)
		c.tier()
		check(t, "records to give up", stop.RequiredLimit, int64(20))
		check(t, stop.Reason, strings.Contains(stop.Reason, "link restart"), true)
		c.leader().checkAll("t", 20)
	})
	inBubble(t, "stores anew what the source has rewritten in the same epoch", func(t *testing.T) {
		c, twin, _ := rewrittenCopy(t)
		c.away.Store(false)
		c.elect(1)
		c.has(twin)
	})
	inBubble(t, "continues after object storage on a new disk", func(t *testing.T) {
		c, source := newTieredCopy(t, 1)
		c.away.Store(true)
		c.loseDisk()
		c.tier()
		check(t, "the end while object storage is away", c.leader().replica().log.EndOffset(), int64(0))
		c.away.Store(false)
		c.has(source)
	})
	inBubble(t, "on a new disk is promoted after object storage", func(t *testing.T) {
		c, _ := newTieredCopy(t, 1, "local.retention.ms", "1")
		c.from.set(func() { c.from.away = true })
		c.away.Store(true)
		c.loseDisk()
		c.beginPromotion()
		c.tier()
		c.away.Store(false)
		c.awaitState(metadata.LinkNone)
		c.write(number(20))
		c.leader().checkAll("t", 21)
	})
	inBubble(t, "on a new disk compares the epoch in object storage", func(t *testing.T) {
		c, source := newTieredCopy(t, 1)
		c.from.set(func() { c.from.away = true })
		c.loseDisk()
		source.lose(5)
		source.leader().fill("t", 100, 130)
		c.from.set(func() { c.from.away = false })
		c.awaitStop(linklead.Diverged)
	})
}

// Earlier releases stored it there.
func TestATopicThatIsTieredAfterItsPromotionHasTheOrdinaryPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, end := storeWith(t)
		n := tieredNode(t, vfs.NewMem(), store, nil)
		records := inEpoch(1, 1)
		records[len(records)-1].(*wire.PartitionRecord).LinkGeneration = 7
		n.apply(records...)
		synctest.Wait()
		n.checkAll("t", int(end))
	})
}

// A link deletes its records below the log start that a source reports. A request can meet a leader between two calls of retier.
func TestATieredLeaderNeverReportsItsLocalStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newTieredCopy(t, 1)
		n := c.leader()
		defer n.replica().tiering.Store(n.replica().tiering.Swap(nil))
		at, err := n.m.ListOffsets(OffsetQuery{Topic: "t", CurrentLeaderEpoch: -1, Timestamp: kafka.TimestampEarliest, ReplicaID: -1})
		check(t, "the earliest offset", []any{at.Offset, kafka.CodeOf(err)}, []any{-1, kafka.NotLeaderOrFollower})
		check(t, "the start in a fetch", n.fetch(fetchOf("t", 20)).Responses[0].LogStartOffset, int64(-1))
	})
}

// Object storage has the only sound bytes of the batch that a new leader compares.
func TestDamageOnTheDiskCostsATieredCopyNoStoredRecord(t *testing.T) {
	for _, restarts := range []bool{false, true} { // the log checks a batch only if an earlier process has written it
		inBubble(t, fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			c, source := newTieredCopy(t, 1)
			for i := 20; i < 40; i++ {
				source.leader().fill("t", i, i+1)
				c.reaches(int64(i + 1))
			}
			time.Sleep(2 * time.Second)
			n := c.leader()
			stored, dir := n.offsetFor("t", kafka.TimestampLatestTiered).Offset, n.replica().log.Dir()
			c.elect(kafka.NoNode)
			if restarts {
				n.close()
			}
			check(t, "damaged segments", damageValue(t, n.fs, dir, number(int(stored))), 1)
			if restarts {
				c.site.start(1, n.fs.(*vfs.Mem), c.change)
			}
			c.elect(1)
			c.tier()
			check(t, "the start", c.start(), int64(0))
			check(t, "the stored records stay", c.leader().offsetFor("t", kafka.TimestampLatestTiered).Offset >= stored, true)
			c.leader().checkAll("t", 40)
		})
	}
}

// damageValue changes a byte of a value in the segments of a directory, and returns how many had it.
func damageValue(t *testing.T, fs vfs.FS, dir, value string) (segments int) {
	entries, err := fs.ReadDir(dir)
	check(t, "listing", err, nil)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		content, err := vfs.ReadFile(fs, name)
		check(t, "reading", err, nil)
		if at := strings.Index(string(content), value); at >= 0 && path.Ext(name) == ".log" {
			content[at]++
			check(t, "writing", vfs.WriteFile(fs, name, content), nil)
			segments++
		}
	}
	return segments
}

func TestDamageOnTheDiskDoesNotHideThatObjectsAreOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, stored := rewrittenCopy(t)
		n := c.leader()
		n.writeHeld()
		check(t, "damaged segments", damageValue(t, n.fs, n.replica().log.Dir(), fmt.Sprint("other ", stored)), 1)
		c.away.Store(false)
		c.elect(1)
		c.tier()
		got := n.fetch(fetchOf("t", 20)).Responses[0]
		if got.Slice.Range == nil {
			t.Fatal("no records: ", got.Err)
		}
		defer got.Slice.Range.Release()
		served := make([]byte, got.Slice.Range.Len())
		got.Slice.Range.ReadAt(served, 0)
		check(t, "offset 20 has the source's record", strings.Contains(string(served), "other 20"), true)
	})
}
