package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// twinCopy returns a copy with three replicas, and a second source with the same epochs and the same last batch.
func twinCopy(t *testing.T, generation int64) (copied, twin *site) {
	source, twin := sourceSite(t), sourceSite(t)
	source.write("a", "b")
	twin.write("A", "b", "c")
	copied = copySite(source, 3)
	copied.alterState(func(r *wire.PartitionRecord) { r.LinkGeneration = generation })
	copied.awaitCopyOf(source)
	return copied, twin
}

func TestAReplicaThatMissesARestart(t *testing.T) {
	for name, generation := range map[string]int64{"of an earlier generation": 7, "of a release without generations": 0} {
		restarted := func(t *testing.T) (copied, twin *site, disk *vfs.Mem) {
			copied, twin = twinCopy(t, generation)
			disk = copied.powerOff(3)
			copied.from.set(func() { copied.from.node = twin.leader() })
			copied.alterState(func(r *wire.PartitionRecord) { restartCopy(r); r.Isr = []int32{1, 2} })
			copied.awaitState(metadata.LinkCopying)
			copied.awaitCopyOf(twin)
			return copied, twin, disk
		}
		inBubble(t, "replaces a log "+name, func(t *testing.T) {
			copied, twin, disk := restarted(t)
			copied.start(3, disk, copied.change)
			copied.awaitCopyOf(twin)
			check(t, "it is set aside", len(copied.nodes[3].strays()) > 0, generation == 0)
			marked, err := copied.crash(3).replica().log.LinkGeneration()
			check(t, "the generation after a power cut", []any{marked, err}, []any{generation + 1, nil})
			copied.whole()
		})
		inBubble(t, "and the promotion sets aside a log "+name, func(t *testing.T) {
			copied, _, disk := restarted(t)
			copied.promote()
			n := copied.start(3, disk, copied.change)
			await(t, "the same bytes", func() bool { return string(n.bytes()) == string(copied.leader().bytes()) })
			check(t, "strays", len(n.strays()) > 0, true)
		})
	}
	inBubble(t, "by a cut of all records is emptied too", func(t *testing.T) {
		copied, _ := twinCopy(t, 7)
		other := sourceSite(t)
		other.write("A", "B", "C")
		disk := copied.powerOff(3)
		copied.from.set(func() { copied.from.node = other.leader() })
		copied.alterState(func(r *wire.PartitionRecord) { r.Isr = []int32{1, 2} }, setting(kafka.TopicLinkCut, "2"))
		copied.awaitCopyOf(other)
		copied.start(3, disk, copied.change)
		copied.awaitCopyOf(other)
	})
}

func TestACutOfAllRecordsSurvivesACrashBeforeTheNewGeneration(t *testing.T) {
	for name, generation := range map[string]int64{"with a generation": 7, "of a release without generations": 0} {
		inBubble(t, name, func(t *testing.T) {
			copied, _ := twinCopy(t, generation)
			other := sourceSite(t)
			other.write("A", "B", "C")
			disk := copied.powerOff(3)
			copied.from.set(func() { copied.from.node = other.leader() })
			copied.alterState(func(r *wire.PartitionRecord) { r.Isr = []int32{1, 2} })
			copied.awaitStop(linklead.Diverged)
			copied.start(1, copied.powerOff(1), func(o *Options) { copied.change(o); o.Cluster = noController{o.Cluster} })
			copied.apply(setting(kafka.TopicLinkCut, "2"))
			await(t, "the saved records", func() bool { return len(copied.nodes[1].strays()) > 0 })
			time.Sleep(2 * time.Second)
			copied.crash(1)
			copied.elect(1)
			copied.awaitCopyOf(other)
			copied.start(3, disk, copied.change)
			copied.awaitCopyOf(other)
		})
	}
}

// The source is lost, and node 3 may have the last records. An earlier release stores no mark, and leaves an old one in place.
func TestALogThatMayBeTheLastIsNotDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		mark   int64
		state  metadata.LinkState
		leader int32
		kept   bool // in its place, and not as a stray
	}{
		"without a mark":                  {0, metadata.LinkCopying, 1, false},
		"with an old mark, as the leader": {5, metadata.LinkCopying, 3, false},
		"with an old mark, and no leader": {5, metadata.LinkCopying, kafka.NoNode, false},
		"that is newer than the metadata": {9, metadata.LinkCopying, 1, false},
		"while it is linked back":         {5, metadata.LinkBecomingReadOnly, 3, true},
	} {
		inBubble(t, name, func(t *testing.T) {
			copied, _ := twinCopy(t, c.mark)
			copied.from.set(func() { copied.from.away = true })
			disk := copied.powerOff(3)
			copied.powerOff(2)
			copied.isolate(3, true)
			copied.alterState(func(r *wire.PartitionRecord) {
				r.Link, r.LinkGeneration, r.Leader, r.Isr = int8(c.state), 7, c.leader, []int32{max(c.leader, 1)}
			})
			n := copied.start(3, disk, copied.change)
			synctest.Wait()
			check(t, "in its place, set aside", []bool{len(n.bytes()) > 0, len(n.strays()) > 0}, []bool{c.kept, !c.kept})
		})
	}
}

func TestALogWithoutAGenerationIsKept(t *testing.T) {
	for name, generation := range map[string]int64{"in a partition without one": 0, "by a member of the ISR": 7} {
		inBubble(t, name, func(t *testing.T) {
			copied, _ := twinCopy(t, 0)
			copied.from.set(func() { copied.from.away = true })
			disk := copied.powerOff(3)
			copied.isolate(3, true)
			copied.alterState(func(r *wire.PartitionRecord) { r.LinkGeneration = generation })
			copied.start(3, disk, copied.change)
			synctest.Wait()
			copied.alterState(func(r *wire.PartitionRecord) { r.Isr = []int32{1, 2} })
			copied.crash(3)
			for _, n := range copied.nodes {
				check(t, "records", n.stored("t", 0), []string{"a", "b"})
			}
		})
	}
}

func TestAMoveToAnotherDirectoryKeepsTheGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil, dir1, dir2).load()
		defer n.close()
		r := partitionRecord(idT, 0, 0, 1)
		r.LinkGeneration = 7
		n.apply(append(topicRecords("t", idT, 0), r)...)
		check(t, "move", n.m.MoveReplica("t", 0, dir2.Path), nil)
		await(t, "the mark", func() bool {
			marked, _ := n.replica().log.LinkGeneration()
			return n.replica().dir.Path == dir2.Path && marked == 7
		})
	})
}

func TestTheNextLeaderOfACompactedCopy(t *testing.T) {
	// paused returns a copy that was complete a moment ago, and whose source then gets a gap.
	paused := func(t *testing.T) (source, copied *site) {
		source = sourceSite(t, "cleanup.policy", "compact")
		source.plant(0)
		copied = copySite(source, 2, "cleanup.policy", "compact", "delete.retention.ms", "3000")
		copied.awaitCopyOf(source)
		time.Sleep(4 * time.Second)
		copied.apply(setting(kafka.LinkPaused, "true"))
		synctest.Wait()
		source.plant(5)
		return source, copied
	}
	inBubble(t, "continues if the copy was idle and not behind", func(t *testing.T) {
		source, copied := paused(t)
		copied.elect(2)
		copied.apply(setting(kafka.LinkPaused, ""))
		copied.awaitCopyOf(source)
	})
	inBubble(t, "stops if it was behind, although its own log is new", func(t *testing.T) {
		_, copied := paused(t)
		time.Sleep(4 * time.Second)
		copied.powerOff(2)
		n := copied.start(2, vfs.NewMem(), copied.change)
		await(t, "the new replica", func() bool { return n.replica().log.EndOffset() == 1 })
		copied.elect(2)
		copied.apply(setting(kafka.LinkPaused, ""))
		check(t, "where it stops", copied.awaitStop(linklead.Stale).High, 1)
	})
	inBubble(t, "stays stopped, also with a longer delete.retention.ms", func(t *testing.T) {
		source, copied := paused(t)
		time.Sleep(4 * time.Second)
		copied.apply(setting(kafka.LinkPaused, ""))
		copied.awaitStop(linklead.Stale)
		await(t, "the metadata", func() bool { return copied.partition().LinkCopy().Stale })
		copied.apply(setting("delete.retention.ms", "86400000"))
		copied.elect(2)
		time.Sleep(3 * time.Second)
		check(t, "state", []any{copied.status().Cause, copied.status().High}, []any{linklead.Stale, 1})
		copied.alterState(restartCopy)
		copied.awaitState(metadata.LinkCopying)
		copied.awaitCopyOf(source)
	})
}
