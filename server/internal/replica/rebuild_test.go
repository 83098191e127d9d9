package replica

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// setAsideIn returns the directories of logs that were set aside.
func setAsideIn(t *testing.T, disk vfs.FS) (found []string) {
	t.Helper()
	entries, err := disk.ReadDir("d1")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), commitlog.StrayDirSuffix) {
			found = append(found, e.Name())
		}
	}
	return found
}

// healing is a clique of two in which node 2 has found its log damaged, has set it aside, and does not reach its leader.
func healing(t *testing.T) (c *clique, disk *vfs.Mem) {
	c = cliqueOf(t, 1, nil)
	disk = vfs.NewMem()
	n := c.start(2, disk, nil)
	c.apply(topicRecords("t", idT, 0)...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2))
	check(t, "append", c.nodes[1].append("t", 0, -1, "a").Err, nil)
	check(t, "append", c.nodes[1].append("t", 0, -1, "b").Err, nil)
	until(t, "the follower knows that both are committed", func() bool {
		p, _ := n.m.find("t", idT, 0)
		return p.highWatermark.Load() == 2
	})
	c.stop(2)
	name := "d1/t-0/00000000000000000000.log"
	data, err := vfs.ReadFile(disk, name)
	if err != nil {
		t.Fatal(err)
	}
	data[64] ^= 1
	if err := errors.Join(vfs.WriteFile(disk, name, data), commitlog.RemoveCleanShutdown(disk, "d1"), disk.Remove("d1/"+recoveryPointFile)); err != nil {
		t.Fatal(err)
	}
	c.reach(2, false)
	c.start(2, disk, nil)
	lost := wire.NewPartitionChangeRecord()
	lost.TopicID, lost.PartitionID, lost.Isr, lost.Directories = idT, 0, []int32{1}, []kafka.UUID{dir1.ID, kafka.LostDirectory}
	c.apply(lost)
	until(t, "the damaged log is set aside", func() bool { return len(setAsideIn(t, disk)) == 1 })
	return c, disk
}

// TestAFlippedBitInAnEpoch: no checksum covers the leader epoch of a batch. Where it is one that has yet to come, the follower takes what its
// leader has from there on.
func TestAFlippedBitInAnEpoch(t *testing.T) {
	c, disk := cliqueOf(t, 1, nil), vfs.NewMem()
	defer c.close()
	c.start(2, disk, nil)
	c.apply(topicRecords("t", idT, 0)...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2))
	for _, value := range []string{"a", "b", "c"} {
		check(t, "append", c.nodes[1].append("t", 0, -1, value).Err, nil)
	}
	c.stop(2)
	name := "d1/t-0/00000000000000000000.log"
	data, err := vfs.ReadFile(disk, name)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/3+12] ^= 1 // of the second of three equal batches
	if err := errors.Join(vfs.WriteFile(disk, name, data), commitlog.RemoveCleanShutdown(disk, "d1"), disk.Remove("d1/"+recoveryPointFile)); err != nil {
		t.Fatal(err)
	}
	c.start(2, disk, nil)
	untilStored(t, "the follower has what its leader has", func() bool {
		all, err := c.nodes[2].readStored("t", 0)
		return err == nil && slices.Equal(all, []string{"a", "b", "c"}) && c.nodes[2].m.topics.byID(idT).partition(0).log.LastEpoch() == 0
	})
}

// The count raises disk.damage_found, which outlasts the repair.
func TestDamageThatAReadFindsIsCountedOnce(t *testing.T) {
	c, disk := cliqueOf(t, 1, nil), vfs.NewMem()
	defer c.close()
	n := c.start(2, disk, nil)
	c.apply(topicRecords("t", idT, 0)...)
	c.apply(partitionRecord(idT, 0, 0, 2))
	check(t, "append", n.append("t", 0, -1, "a").Err, nil)
	c.stop(2)
	name := "d1/t-0/00000000000000000000.log"
	data, err := vfs.ReadFile(disk, name)
	check(t, "read the segment", err, nil)
	data[64] ^= 1
	check(t, "write the segment", vfs.WriteFile(disk, name, data), nil)
	p := c.start(2, disk, nil).m.topics.byID(idT).partition(0)
	for range 2 {
		_, err := p.log.Read(0, 1<<20, 1, true)
		check(t, "the error", kafka.CodeOf(p.readFailed(err)), kafka.CorruptMessage)
		check(t, "the count", p.dir.Damage(), int64(1))
	}
}

// stop stops one node. Its disk stays.
func (c *clique) stop(id int32) {
	c.mu.Lock()
	n := c.nodes[id]
	delete(c.nodes, id)
	c.mu.Unlock()
	n.close()
}

// reach says whether others reach a node, and it them.
func (c *clique) reach(id int32, reached bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut[id] = !reached
}

// TestADamagedLogGoesOnceItsReplicaIsInSync: until then it stays, whatever stops the node meanwhile.
func TestADamagedLogGoesOnceItsReplicaIsInSync(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	for _, stop := range []string{"none", "clean", "killed"} {
		t.Run(stop, func(t *testing.T) {
			c, disk := healing(t)
			defer c.close()
			if stop != "none" {
				now := disk
				if stop == "killed" {
					now = killed(disk)
				}
				c.stop(2)
				disk = now
				c.start(2, disk, nil)
			}
			kept := len(setAsideIn(t, disk))
			if kept == 0 || kept > 1 && stop != "killed" { // a kill right after the log was set aside has its empty successor set aside as well
				t.Errorf("%d logs are kept while the replica is not in sync", kept)
			}
			found := wire.NewPartitionChangeRecord()
			found.TopicID, found.PartitionID, found.Directories = idT, 0, []kafka.UUID{dir1.ID, dir1.ID}
			c.apply(found)
			c.reach(2, true)
			until(t, "a full ISR", func() bool { return len(c.isr("t", 0)) == 2 })
			until(t, "the damaged log is deleted", func() bool { return len(setAsideIn(t, disk)) == 0 })
			check(t, "the healed log", c.nodes[2].stored("t", 0), []string{"a", "b"})
			until(t, "the list goes, too", func() bool { _, err := disk.Stat("d1/" + strayListFile); return err != nil })
			check(t, "told", strings.Count(c.nodes[2].logs.String(), "the replica is in sync again"), kept)
		})
	}
}

// TestADamagedLogStaysWhereTheHealedOneLacksRecords: the leader is lost for good, and the replica that was to be healed is elected
// without what it had. Only the operator deletes the damaged log then.
func TestADamagedLogStaysWhereTheHealedOneLacksRecords(t *testing.T) {
	c, disk := healing(t)
	defer c.close()
	elect := func(leader int32, isr ...int32) {
		r := wire.NewPartitionChangeRecord()
		r.TopicID, r.PartitionID, r.Leader, r.Isr = idT, 0, leader, isr
		c.apply(r)
	}
	elect(kafka.NoNode, 1)
	c.stop(2)
	c.start(2, disk, nil)
	check(t, "kept while there is no leader", len(setAsideIn(t, disk)), 1)
	elect(2, 2)
	check(t, "append", c.nodes[2].append("t", 0, 1, "c", "d", "e").Err, nil)
	until(t, "told", func() bool {
		return strings.Contains(c.nodes[2].logs.String(), "may have records that its partition lacks")
	})
	for range 2 {
		aside := setAsideIn(t, disk)
		check(t, "kept", len(aside), 1)
		if data, err := vfs.ReadFile(disk, path.Join("d1", aside[0], "00000000000000000000.log")); err != nil || !strings.Contains(string(data), "b") {
			t.Errorf("what it had is gone: %v", err)
		}
		c.stop(2)
		c.start(2, disk, nil)
	}
}

// TestADamagedLogOfATopicThatIsDeleted goes with the topic; one whose topic is not there when the node starts is kept, as other
// strays are.
func TestADamagedLogOfATopicThatIsDeleted(t *testing.T) {
	c, disk := healing(t)
	defer c.close()
	before := killed(disk)
	damaged := setAsideIn(t, before)[0]
	c.apply(removeTopic(idT))
	until(t, "the damaged log is deleted", func() bool { return len(setAsideIn(t, disk)) == 0 })
	c.stop(2)
	n := c.start(2, before, nil)
	until(t, "told", func() bool { return strings.Contains(n.logs.String(), "may have records that its partition lacks") })
	check(t, "kept", slices.Contains(setAsideIn(t, before), damaged), true)
}
