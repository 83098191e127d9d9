package replica

import (
	"testing"
	"testing/synctest"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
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
		n.apply(topicRecords("t", idT, 1)...)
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
	})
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
