package sharepartition

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestAnIdleGroupKeepsItsStartOffset(t *testing.T) {
	for name, interrupt := range map[string]func(*node, *Session){
		"the last member leaves": func(_ *node, s *Session) { s.Close() },
		"the broker restarts": func(n *node, _ *Session) {
			n.shares.Close()
			n.start()
			n.apply()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, 1)
			defer n.close()
			n.append(0, 2)
			session := n.join("a", 1)
			check(t, "records from before the group", n.fetch("a", 10, time.Second), "")
			interrupt(n, session)
			n.append(0, 3)
			n.join("b", 2)
			check(t, name, n.fetch("b", 10, time.Second), "0: 2-4*1")
		})
	}
}

func TestDeletedRecordsDoNotRemainAsLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1)
		defer n.close()
		n.join("a", 1)
		n.fetch("a", 1, time.Second)
		n.append(0, 5)
		n.replicas.DeleteRecords("t", 0, 5, time.Minute, func(_ int64, err error) { check(t, "deletion", err, nil) })
		time.Sleep(time.Second)
		check(t, "a fetch of nothing", n.fetch("a", 1, time.Second), "")
		n.persister.set(func(m *memoryPersister) { check(t, "stored start offset", m.state("g", topicT, 0).start, 5) })
	})
}

// A deleted topic is restored while its workers run. They start behind what the restore copies.
func TestAGroupWaitsForTheEndOfARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, 1)
		defer n.close()
		n.append(0, 2)
		time.Sleep(time.Second)
		deletedMs := time.Now().UnixMilli()
		log, err := n.replicas.CurrentLeaderLog(topicT, 0)
		check(t, "the log", err, nil)
		p := &partition{key: key{"g", topicT, 0}, m: n.shares, log: log}
		startWith := func(state metadata.LinkState, c metadata.LinkCopy) string {
			r := wire.NewPartitionRecord()
			r.PartitionID, r.TopicID, r.Replicas, r.Isr, r.Leader, r.Link = 0, topicT, []int32{1}, []int32{1}, 1, int8(state)
			r.Directories = []kafka.DirectoryID{kafka.UnassignedDirectory}
			c.WriteToRecord(r)
			d := metadata.NewDelta(n.image)
			check(t, "the record", d.Replay(r), nil)
			n.shares.image.Store(d.Apply(n.offset+1, 1, 0))
			s, err := p.initialState(&Settings{}, deletedMs)
			if err != nil {
				return err.Error()
			}
			return fmt.Sprint(s.start)
		}
		check(t, "during the restore", startWith(metadata.LinkCopying, metadata.LinkCopy{}), errStillCopying.Error())
		check(t, "after it", startWith(metadata.LinkNone, metadata.LinkCopy{CompleteMs: deletedMs + 1, CompleteEnd: 2}), "2")
		check(t, "with a backdated job", startWith(metadata.LinkNone, metadata.LinkCopy{CompleteMs: deletedMs + 1, CompleteEnd: 1}), "1")
		check(t, "after an earlier promotion", startWith(metadata.LinkNone, metadata.LinkCopy{CompleteMs: deletedMs - 1, CompleteEnd: 1}), "2")
	})
}
