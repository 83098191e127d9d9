package replica

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

const creationTime = 200 * time.Millisecond

// slowCreator returns a node that follows in topic u, and takes creationTime for each new log. Clear the rule before such a
// log is used: it would sleep under the log's lock, which stops the clock of a bubble.
func slowCreator(t *testing.T) (*node, *vfs.Fail) {
	fail := vfs.NewFail(vfs.NewMem())
	n := newNode(t, fail, nil).load()
	n.apply(append(topicRecords("u", idU, 0), partitionRecord(idU, 0, 0, 2, 1))...)
	fail.Add(&vfs.Rule{Ops: vfs.OpMkdir, Path: "t*", Hook: func(vfs.Op, string) { time.Sleep(creationTime) }})
	return n, fail
}

func (n *node) applyPromptly(records ...wire.Message) {
	d := metadata.NewDelta(n.image)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			n.t.Fatal(err)
		}
	}
	n.offset += int64(len(records))
	n.image = d.Apply(n.offset, 1, 0)
	n.m.ApplyPromptly(n.image, d)
}

func TestAFailoverDoesNotWaitForNewLogs(t *testing.T) {
	for name, c := range map[string]struct {
		topics, partitions int
		waits              time.Duration
	}{
		"a large topic":     {1, 200, 0},
		"many small topics": {200, 1, 0},
		"a slow disk":       {1, 100, applyTimeout},
	} {
		inBubble(t, name, func(t *testing.T) {
			n, disk := slowCreator(t)
			defer n.close()
			var records []wire.Message
			for i := range c.topics {
				records = append(records, topicRecords(fmt.Sprint("t", i), kafka.TopicID{0: 7, 15: byte(i)}, c.partitions)...)
			}
			began := time.Now()
			n.applyPromptly(records...)
			elected := partitionRecord(idU, 0, 1, 1, 2)
			elected.Isr = []int32{1}
			n.applyPromptly(elected)
			check(t, "the time of both images", time.Since(began), c.waits)
			time.Sleep(creationTime)
			synctest.Wait()
			check(t, "the new leader knows its watermark", n.partition("u").highWatermarkKnown(), true)
			check(t, "an append to it", n.append("u", 0, -1, "a").Err, nil)

			n.m.AwaitCreated(t.Context())
			disk.Clear()
			for i := range c.topics {
				check(t, "an append to a new topic", n.append(fmt.Sprint("t", i), int32(c.partitions-1), 1, "a").Err, nil)
			}
		})
	}
}

func TestATopicIsDeletedAndCreatedAgainWhileItsLogsAreCreated(t *testing.T) {
	for _, partitions := range []int{1, 200, 210} {
		inBubble(t, fmt.Sprint(partitions), func(t *testing.T) {
			n, disk := slowCreator(t)
			defer n.close()
			n.applyPromptly(topicRecords("t", idT, 200)...)
			n.applyPromptly(removeTopic(idT))
			n.applyPromptly(topicRecords("t", kafka.TopicID{0: 7}, partitions)...)
			n.m.AwaitCreated(t.Context())
			disk.Clear()
			n.m.AwaitIdle()
			for p := range int32(partitions) {
				check(t, "an append", n.append("t", p, -1, "a").Err, nil)
			}
			check(t, "replicas", int(n.m.dirs[0].replicas.Load()), partitions+1)
		})
	}
}

func TestALeaderWithoutItsLogSendsNoClientToItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, disk := slowCreator(t)
		defer n.close()
		n.applyPromptly(topicRecords("t", idT, 200)...)
		appended := n.append("t", 0, 1, "a")
		check(t, "the error", kafka.CodeOf(appended.Err), kafka.NotLeaderOrFollower)
		check(t, "a producer's hint", appended.Leader, LeaderHint{})
		check(t, "a consumer's hint", n.fetch(fetchOf("t", 0)).Responses[0].Leader, LeaderHint{})
		probe := fetchOf("t", probeOffset)
		probe.ReplicaID = 2
		check(t, "a former leader's hint", n.fetch(probe).Responses[0].Leader, LeaderHint{Known: true, Leader: 1})
		n.m.AwaitCreated(t.Context())
		disk.Clear()
	})
}
