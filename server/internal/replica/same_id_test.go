package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// copyOfT creates t as a link does, with the id that it had before.
func copyOfT() []wire.Message {
	copied := partitionRecord(idT, 0, 0, 1)
	copied.Link, copied.LinkGeneration = int8(metadata.LinkCopying), 7
	return append(topicRecords("t", idT, 0, kafka.TopicLink, "back"), copied)
}

func TestATopicIsDeletedAndCopiedWithItsIDInASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 2)...)
		n.fill("t", 0, 3)
		snapshot := metadata.NewDelta(metadata.Empty())
		for _, r := range copyOfT() {
			check(t, "replay", snapshot.Replay(r), nil)
		}
		image := snapshot.Apply(100, 1, 0)
		n.m.Apply(image, metadata.Between(n.image, image))
		synctest.Wait()
		check(t, "records of the deleted topic", n.partition("t").log.EndOffset(), 0)
		check(t, "a write to the copy", n.append("t", 0, -1, "x").Err, ErrLinked)
		check(t, "they are set aside", len(n.strays()) > 0, true)
		check(t, "a write to a deleted partition", n.append("t", 1, -1, "x").Err, kafka.UnknownTopicOrPartition)
	})
}

// A snapshot that an earlier release wrote lacks the generation of a promoted topic, and the controller still has it.
func TestAPromotedTopicKeepsItsRecordsWhenItsGenerationReturns(t *testing.T) {
	states := map[string]metadata.LinkState{"in a snapshot": metadata.LinkNone, "when it is linked back": metadata.LinkBecomingReadOnly}
	for name, state := range states {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, vfs.NewMem(), nil).load()
				defer n.close()
				n.apply(topicRecords("t", idT, 1)...)
				n.fill("t", 0, 3)
				whole := partitionRecord(idT, 0, 1, 1)
				whole.Link, whole.LinkGeneration = int8(state), 7
				n.apply(whole)
				synctest.Wait()
				check(t, "records", n.partition("t").log.EndOffset(), 3)
			})
		})
	}
}

func TestATopicIsDeletedAndCopiedWithItsIDWhileItsLogIsCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, vfs.NewMem(), nil).load()
		defer n.close()
		n.apply(topicRecords("u", idU, 1)...)
		slowDisk := make(chan struct{})
		n.m.dirs[0].Queue(func() { <-slowDisk })
		n.apply(topicRecords("t", idT, 2)...)
		n.apply(removeTopic(idT))
		n.apply(copyOfT()...)
		close(slowDisk)
		synctest.Wait()
		check(t, "a write to the copy", n.append("t", 0, -1, "x").Err, ErrLinked)
		check(t, "the copy has a log", n.partition("t").log != nil, true)
		check(t, "replicas", n.m.dirs[0].replicas.Load(), 2)
	})
}

func TestATopicIsDeletedAndCopiedWithItsIDWhileTheBrokerIsDown(t *testing.T) {
	for name, c := range map[string]struct {
		state metadata.LinkState
		began time.Duration // after the log was created
		kept  bool
	}{
		"the copy runs":                      {metadata.LinkCopying, time.Second, false},
		"it is being promoted":               {metadata.LinkBecomingWritable, time.Second, false},
		"a younger log has only lost a mark": {metadata.LinkCopying, -time.Second, true},
	} {
		inBubble(t, name, func(t *testing.T) {
			disk, records := vfs.NewMem(), copyOfT()
			copied := records[len(records)-1].(*wire.PartitionRecord)
			copied.Link, copied.LinkGeneration = int8(c.state), time.Now().Add(c.began).UnixMilli()
			n := newNode(t, disk, nil).load()
			n.apply(topicRecords("t", idT, 1)...)
			n.fill("t", 0, 3)
			time.Sleep(2 * time.Second)
			disk = disk.CrashClone(vfs.CrashOptions{})
			n.close()

			n = newNode(t, disk, nil).load()
			defer n.close()
			n.apply(records...)
			synctest.Wait()
			check(t, "in its place, set aside", []bool{n.replica().log.EndOffset() >= 3, len(n.strays()) > 0}, []bool{c.kept, !c.kept})
		})
	}
}
