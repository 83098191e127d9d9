package replica

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/quota"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestALinkCopies(t *testing.T) {
	inBubble(t, "offsets, epochs and transactions, to every replica", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a", "b")
		copied := copySite(source, 3)
		source.send(7, 0, true)
		source.elect(1)
		source.send(8, 0, true)
		check(t, "abort", source.endTransaction(7, false), nil)
		copied.awaitCopyOf(source)
		log := copied.leader().replica().log
		check(t, "stable offset", noError(log.LastStable(5)), 3)
		aborted, _ := log.AbortedTxns(0, 5)
		check(t, "aborted", aborted, []commitlog.AbortedTxn{{ProducerID: 7, FirstOffset: 2, LastOffset: 4, LastStableOffset: 3}})
		check(t, "late transactions here", len(copied.leader().m.LateTransactions(time.Now().Add(time.Hour))), 0)
		check(t, "late transactions there", len(source.leader().m.LateTransactions(time.Now().Add(time.Hour))), 1)
		s := copied.status()
		check(t, "status", []any{s.Link, s.SourceEnd, s.High, s.Behind, s.BehindFor, s.Reason}, []any{"eu", 5, 5, 0, "0s", ""})
	})
	inBubble(t, "with a leader epoch that is not below the log's", func(t *testing.T) {
		source := sourceSite(t)
		source.alterState(func(r *wire.PartitionRecord) { r.LeaderEpoch = 70 })
		source.write("a")
		copied := copySite(source, 1)
		copied.awaitCopyOf(source)
		check(t, "leader epoch", copied.partition().LeaderEpoch, 128)
		end, err := copied.leader().m.OffsetForLeaderEpoch("t", 0, 128, 128)
		check(t, "where the leader's own epoch ends", []any{end, err}, []any{EpochEnd{70, 1}, nil})
	})
	inBubble(t, "through elections and power cuts here", func(t *testing.T) {
		source := sourceSite(t)
		copied := copySite(source, 3)
		for round := range int32(3) {
			source.write("a", "b")
			copied.awaitCopyOf(source)
			copied.elect((round+1)%3 + 1)
			copied.crash(round + 1)
			source.write("c")
			copied.awaitCopyOf(source)
			check(t, "the last epoch in the leader's log", copied.leader().replica().log.LastEpoch(), 0)
			copied.whole()
		}
	})
	inBubble(t, "through a move to another log directory", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a")
		n := newNode(t, vfs.NewMem(), func(o *Options) { o.Sources = &bridge{node: source.leader()} }, dir1, dir2).load()
		defer n.close()
		n.apply(linkedTopic(1)...)
		await(t, "the first record", func() bool { return n.replica().highWatermark.Load() == 1 })
		check(t, "move", n.m.MoveReplica("t", 0, dir2.Path), nil)
		await(t, "the move", func() bool { return n.replica().dir.Path == dir2.Path })
		source.write("b")
		await(t, "the second record", func() bool { return n.replica().highWatermark.Load() == 2 })
	})
	inBubble(t, "from a Kafka without topic ids", func(t *testing.T) {
		source := siteOf(t, 1)
		source.apply(topicRecords("t", idU, 1)...)
		source.write("a")
		copied := copySite(source, 1, kafka.LinkPaused, "true")
		copied.from.set(func() { copied.from.old = true })
		copied.apply(setting(kafka.LinkPaused, ""))
		copied.awaitCopyOf(source)
		copied.elect(1)
		source.write("b")
		copied.awaitCopyOf(source)
	})
	inBubble(t, "old message formats as batches", func(t *testing.T) {
		source := sourceSite(t)
		source.plantBytes(slices.Concat(oldMessage(0, 0, "a"), oldMessage(1, 1, "b")))
		copied := copySite(source, 3)
		await(t, "two records", func() bool { return copied.status().High == 2 })
		copied.elect(2) // the seam is a converted message
		source.write("c")
		await(t, "three records", func() bool { return copied.status().High == 3 })
		check(t, "values", copied.nodes[3].stored("t", 0), []string{"a", "b", "c"})
		at, err := copied.leader().m.ListOffsets(OffsetQuery{Topic: "t", CurrentLeaderEpoch: -1, Timestamp: 1, ReplicaID: -1})
		check(t, "the first with a timestamp", []any{at, err}, []any{OffsetResult{Offset: 1, Timestamp: 1234, LeaderEpoch: 0}, nil})
		copied.crash(3)
		copied.whole()
	})
}

// oldMessage is a message of magic 0, or of magic 1 with the timestamp 1234.
func oldMessage(offset int64, magic byte, value string) []byte {
	be, body := binary.BigEndian, []byte{magic, 0}
	if magic == 1 {
		body = be.AppendUint64(body, 1234)
	}
	body = append(be.AppendUint32(be.AppendUint32(body, 0xffffffff), uint32(len(value))), value...)
	head := be.AppendUint32(be.AppendUint64(nil, uint64(offset)), uint32(4+len(body)))
	return append(be.AppendUint32(head, crc32.ChecksumIEEE(body)), body...)
}

func TestACopyTakesNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := sourceSite(t)
		source.send(7, 0, true)
		copied := copySite(source, 1)
		copied.awaitCopyOf(source)
		e := copied.leader().append("t", 0, -1, "x")
		check(t, "produce", []any{errors.Is(e.Err, ErrLinked), e.Leader.Known}, []any{true, false})
		_, err := copied.leader().m.BeginVerification(&AppendEntry{Topic: "t"}, &record.Header{ProducerID: 9}, true)
		check(t, "joining a transaction", err, ErrLinked)
		check(t, "DeleteRecords", kafka.CodeOf(copied.deleteRecords(1)), kafka.PolicyViolation)
		check(t, "a marker of this cluster for the same producer id", copied.endTransaction(7, true), nil)
		copied.awaitCopyOf(source)
	})
}

func TestTheStartOfACopy(t *testing.T) {
	inBubble(t, "follows the source's, and no retention here", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a", "b", "c")
		copied := copySite(source, 3, "retention.ms", "1")
		copied.awaitCopyOf(source)
		time.Sleep(time.Second)
		p := copied.leader().replica()
		p.log.Retain(time.Now(), p.highWatermark.Load())
		check(t, "start after retention", p.log.StartOffset(), 0)
		check(t, "DeleteRecords", source.deleteRecords(2), nil)
		copied.awaitCopyOf(source)
	})
	inBubble(t, "may lie inside a batch, and survives a power cut", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a")
		source.leader().append("t", 0, -1, "b", "c", "d")
		source.deleteRecords(2)
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		check(t, "missed", copied.status().Missed, 0)
		copied.crash(1)
		copied.elect(1)
		copied.awaitCopyOf(source)
		copied.whole()
	})
	inBubble(t, "counts what the source has deleted first", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a")
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		copied.apply(setting(kafka.LinkPaused, "true"))
		source.write("b", "c", "d")
		source.deleteRecords(3)
		copied.apply(setting(kafka.LinkPaused, ""))
		copied.awaitCopyOf(source)
		check(t, "missed", copied.status().Missed, 2)
		check(t, "logged", strings.Contains(copied.leader().logs.String(), "deleted records before they were copied"), true)
		copied.crash(1)
		copied.whole()
	})
}

func TestGapsInACopy(t *testing.T) {
	inBubble(t, "are no damage where the topic is not compacted", func(t *testing.T) {
		source := sourceSite(t, "cleanup.policy", "compact")
		source.plant(3)
		source.plant(9)
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		for id := range int32(3) {
			n := copied.crash(id + 1)
			copied.whole()
			check(t, "end", n.replica().log.EndOffset(), 10)
			check(t, "scrub", n.replica().log.Scrub(context.Background(), new(quota.Throttle)), nil)
			check(t, "compacted up to", n.replica().disk.FirstDirty(), 0)
		}
	})
	inBubble(t, "stop a copy that may have missed tombstones, until a restart", func(t *testing.T) {
		source := sourceSite(t, "cleanup.policy", "compact")
		source.plant(0)
		copied := copySite(source, 3, "cleanup.policy", "compact", "delete.retention.ms", "3000")
		copied.awaitCopyOf(source)
		time.Sleep(4 * time.Second) // idle is not behind
		source.plant(5)
		copied.awaitCopyOf(source)
		copied.apply(setting(kafka.LinkPaused, "true"))
		time.Sleep(4 * time.Second)
		source.plant(9)
		copied.apply(setting(kafka.LinkPaused, ""))
		check(t, "where it stops", copied.awaitStop(linklead.Stale).High, 6)
		copied.alterState(restartCopy)
		copied.awaitState(metadata.LinkCopying)
		copied.awaitCopyOf(source)
	})
	inBubble(t, "at the source's end count as copied, and the opened record comes after them", func(t *testing.T) {
		source := sourceSite(t, "cleanup.policy", "compact")
		source.plant(0)
		source.plant(1)
		copied := copySite(source, 3, "cleanup.policy", "compact", kafka.LinkPaused, "true")
		copied.from.set(func() {
			copied.from.change = func(_ *wire.FetchRequest, got *wire.FetchResponse) { // compaction has removed offset 1
				for _, topic := range got.Responses {
					a := &topic.Partitions[0]
					if first, _, _ := record.Next(a.Records); first != nil && first.BaseOffset() == 0 {
						a.Records = first
					} else {
						a.Records = nil
					}
				}
				copied.from.mu.Unlock()
				time.Sleep(20 * time.Millisecond)
				copied.from.mu.Lock()
			}
		})
		copied.apply(setting(kafka.LinkPaused, ""))
		await(t, "nothing behind", func() bool { s := copied.status(); return s.High == 2 && s.Behind == 0 && s.Cause == linklead.Running })
		copied.promote()
		last, _, _ := copied.leader().replica().log.LastBatch()
		check(t, "the offset of the opened record", last.BaseOffset, 2)
		copied.crash(2)
		copied.whole()
	})
}

func TestACopyThatDiverges(t *testing.T) {
	inBubble(t, "stops until link.cut allows the cut, and saves the records", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a", "b", "c", "d")
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		had := copied.leader().bytes()
		source.lose(1)
		source.write("B", "C", "D", "E")
		check(t, "records to cut", copied.awaitStop(linklead.Diverged).RequiredLimit, 3)
		copied.apply(setting(kafka.TopicLinkCut, "2"))
		time.Sleep(3 * time.Second)
		check(t, "with too small a number", copied.leader().stored("t", 0), []string{"a", "b", "c", "d"})
		copied.apply(setting(kafka.TopicLinkCut, "3"))
		copied.awaitCopyOf(source)
		check(t, "saved", bytes.Equal(copied.leader().strays(), had[len(had)/4:]), true)
		copied.crash(1)
		copied.whole()
	})
	inBubble(t, "gets a new leader epoch with the cut", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a", "b")
		copied := copySite(source, 3, kafka.TopicLinkCut, "1")
		copied.awaitCopyOf(source)
		source.lose(1)
		copied.awaitCopyOf(source)
		check(t, "leader epoch", copied.partition().LeaderEpoch, 64)
	})
	inBubble(t, "across several epochs names the whole number", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a", "b")
		other := copySite(source, 1)
		other.awaitCopyOf(source)
		other.apply(setting(kafka.LinkPaused, "true"))
		source.lose(1)
		source.write("B", "C", "D") // in epoch 1
		other.alterState(func(r *wire.PartitionRecord) { r.Link, r.LeaderEpoch = 0, 2 }, setting(kafka.TopicLink, ""), setting(kafka.LinkPaused, ""))
		other.write("x") // in epoch 2, after "b" of epoch 0
		source.alterState(func(r *wire.PartitionRecord) { r.LeaderEpoch = 3 })
		other.linkTo(source)
		check(t, "records to cut", other.awaitStop(linklead.Diverged).RequiredLimit, 2)
	})
	inBubble(t, "within one epoch is found at the seam", func(t *testing.T) {
		source, twin := sourceSite(t), sourceSite(t)
		source.write("a", "b")
		twin.write("a", "B", "C")
		twin.deleteRecords(1)
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		copied.from.set(func() { copied.from.node = twin.leader() })
		check(t, "records to cut", copied.awaitStop(linklead.Diverged).RequiredLimit, 2)
		check(t, "kept", copied.leader().stored("t", 0), []string{"a", "b"})
		copied.apply(setting(kafka.TopicLinkCut, "2"))
		copied.awaitCopyOf(twin)
	})
	inBubble(t, "only from a leader that has been replaced cuts nothing", func(t *testing.T) {
		source, replaced := sourceSite(t), sourceSite(t)
		source.write("a")
		replaced.write("a")
		source.elect(1)
		source.write("b")
		copied := copySite(source, 1, kafka.TopicLinkCut, "1")
		copied.awaitCopyOf(source)
		copied.from.set(func() { copied.from.node = replaced.leader() })
		time.Sleep(5 * time.Second)
		check(t, "kept", []any{copied.status().Cause, copied.leader().stored("t", 0)}, "[waiting [a b]]")
		await(t, "the cut, since that leader stays", func() bool { return copied.status().High == 1 })
	})
	inBubble(t, "from a topic with another id stops", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a")
		copied := copySite(source, 1)
		copied.awaitCopyOf(source)
		source.apply(removeTopic(idT))
		await(t, "the reason", func() bool { return copied.status().Reason == "the source has no such topic" })
		source.apply(topicRecords("t", idU, 1)...)
		copied.awaitStop(linklead.Recreated)
		check(t, "kept", copied.leader().stored("t", 0), []string{"a"})
	})
	inBubble(t, "is copied anew by a restart, also on the followers", func(t *testing.T) {
		source, twin := sourceSite(t), sourceSite(t)
		source.write("a", "b")
		twin.write("A", "b", "c") // the same epochs, and the same seam
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		copied.from.set(func() { copied.from.node = twin.leader() })
		copied.isolate(3, true)
		copied.alterState(func(r *wire.PartitionRecord) { r.Link = int8(metadata.LinkRestarting) })
		time.Sleep(time.Second)
		copied.isolate(3, false)
		copied.awaitCopyOf(twin)
	})
}

func (s *site) isolate(id int32, afterTruncation bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cut[id] = afterTruncation
}

// strays returns the bytes in the node's stray directories.
func (n *node) strays() (all []byte) {
	dirs, _ := n.fs.ReadDir(dir1.Path)
	for _, d := range dirs {
		if !strings.HasSuffix(d.Name(), commitlog.StrayDirSuffix) {
			continue
		}
		files, _ := n.fs.ReadDir(path.Join(dir1.Path, d.Name()))
		for _, f := range files {
			b, _ := vfs.ReadFile(n.fs, path.Join(dir1.Path, d.Name(), f.Name()))
			all = append(all, b...)
		}
	}
	return all
}

func TestDamagedBytesOfASourceAreNotStored(t *testing.T) {
	for name, at := range map[string]int{"offset": 2, "leader epoch": 13, "record": 65} {
		inBubble(t, name, func(t *testing.T) {
			source := sourceSite(t)
			source.write("a")
			copied := copySite(source, 1)
			copied.awaitCopyOf(source)
			size := len(source.leader().bytes())
			copied.from.set(func() {
				copied.from.change = func(_ *wire.FetchRequest, got *wire.FetchResponse) {
					for _, topic := range got.Responses {
						if b := topic.Partitions[0].Records; len(b) > 0 {
							b[len(b)-size+at] ^= 1
						}
					}
				}
			})
			source.write("b")
			copied.awaitStop(linklead.Corrupt)
			time.Sleep(time.Second)
			check(t, "state", []any{copied.status().Cause, copied.status().High, copied.partition().LeaderEpoch},
				[]any{linklead.Corrupt, 1, 0})
			copied.from.set(func() { copied.from.change = nil })
			copied.awaitCopyOf(source)
		})
	}
}

func TestACopyThatIsHeldBack(t *testing.T) {
	testrun.NeedsWhole(t)
	inBubble(t, "by a source that is away says for how long", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a")
		copied := copySite(source, 1)
		copied.awaitCopyOf(source)
		time.Sleep(5 * time.Second)
		check(t, "an idle copy has heard of the source", copied.status().Heard <= time.Second, true)
		copied.from.set(func() { copied.from.away = true })
		time.Sleep(5 * time.Second)
		s := copied.status()
		check(t, "away", []any{s.Cause, s.Heard.Truncate(5 * time.Second), s.BehindFor == s.Heard}, []any{linklead.Waiting, "5s", true})
		source.write("b")
		copied.from.set(func() { copied.from.away = false })
		copied.awaitCopyOf(source)
	})
	inBubble(t, "by link.paused asks nothing", func(t *testing.T) {
		source := sourceSite(t)
		source.write("a")
		copied := copySite(source, 1, kafka.LinkPaused, "true")
		time.Sleep(time.Second)
		check(t, "paused", []any{copied.status().Cause, copied.status().Heard, len(copied.from.requests)}, []any{linklead.Paused, "-1ns", 0})
	})
	inBubble(t, "by link.rate keeps to it", func(t *testing.T) {
		source := sourceSite(t)
		copied := copySite(source, 1)
		rate := "10000"
		copied.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceLink), ResourceName: "eu", Name: kafka.LinkRate, Value: &rate})
		for range 10 {
			source.write(strings.Repeat("x", 10000))
			time.Sleep(50 * time.Millisecond)
		}
		s := copied.status()
		check(t, "after half a second", []any{s.High, s.Cause}, []any{1, linklead.Running})
		copied.awaitCopyOf(source)
	})
	inBubble(t, "by a quota of the source waits as long as it is asked to", func(t *testing.T) {
		source := sourceSite(t)
		copied := copySite(source, 1)
		copied.awaitCopyOf(source)
		before := 0
		copied.from.set(func() {
			before = copied.from.requests["FetchRequest"]
			copied.from.change = func(_ *wire.FetchRequest, got *wire.FetchResponse) { got.ThrottleTimeMs, got.Responses = 4000, nil }
		})
		time.Sleep(4 * time.Second)
		check(t, "what a throttled answer says is not taken for news", copied.status().Heard >= 4*time.Second, true)
		copied.from.set(func() { check(t, "at most one more fetch", copied.from.requests["FetchRequest"] <= before+1, true) })
	})
	inBubble(t, "by a slow follower does not run far ahead of it", func(t *testing.T) {
		source := sourceSite(t)
		copied := copySite(source, 2)
		copied.awaitCopyOf(source)
		copied.isolate(2, true)
		for range 50 {
			source.write(strings.Repeat("x", 1_000_000))
		}
		time.Sleep(time.Second)
		end := copied.leader().replica().log.EndOffset()
		check(t, "a little more than 32 MiB", end > 32 && end < 42, true)
	})
	inBubble(t, "by min.insync.replicas here is behind", func(t *testing.T) {
		source := sourceSite(t)
		copied := copySite(source, 2, "min.insync.replicas", "2")
		copied.awaitCopyOf(source)
		copied.isolate(2, true)
		source.write("a")
		time.Sleep(5 * time.Second)
		s := copied.status()
		check(t, "behind", []any{s.Behind, s.BehindFor.Truncate(5 * time.Second)}, []any{1, "5s"})
	})
}

func TestIdleLinkedPartitionsAreNotAskedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 100
		source := siteOf(t, 1)
		source.apply(topicRecords("t", idT, partitions)...)
		copied := siteOf(t, 1)
		copied.from.node = source.leader()
		copied.apply(linkedTopic(partitions)...)
		time.Sleep(1250 * time.Millisecond) // between two fetches
		copied.from.set(func() { copied.from.fetched, copied.from.requests = 0, nil })
		time.Sleep(5 * time.Second)
		copied.from.set(func() {
			check(t, "requests, and partitions in them", []any{copied.from.requests, copied.from.fetched}, "[map[FetchRequest:10] 0]")
		})
	})
}

func linkedTopic(partitions int) []wire.Message {
	records := topicRecords("t", idT, partitions, kafka.TopicLink, "eu")
	for _, r := range records {
		if r, ok := r.(*wire.PartitionRecord); ok {
			r.Link = int8(metadata.LinkCopying)
		}
	}
	return records
}

func TestPromotion(t *testing.T) {
	inBubble(t, "aborts what is open, and forgets the source's producers on every replica", func(t *testing.T) {
		source := sourceSite(t)
		source.send(1, 0, false)
		source.send(2, 0, false)
		source.send(3, 0, false)
		source.send(4, 0, true)
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		copied.from.set(func() { copied.from.away = true })
		copied.promote()
		log := copied.leader().replica().log
		aborted, _ := log.AbortedTxns(0, 6)
		check(t, "aborted", aborted, []commitlog.AbortedTxn{{ProducerID: 4, FirstOffset: 3, LastOffset: 4, LastStableOffset: 5}})
		check(t, "stable offset", noError(log.LastStable(6)), 6)
		check(t, "the same id and sequence, at the leader", copied.send(1, 0, false).BaseOffset, 6)
		copied.elect(2)
		check(t, "at a former follower", copied.send(2, 0, false).BaseOffset, 7)
		copied.crash(3)
		copied.elect(3)
		check(t, "after recovery", copied.send(3, 0, false).BaseOffset, 8)
		check(t, "a true duplicate", copied.send(1, 0, false).BaseOffset, 6)
		check(t, "status", copied.status().Cause, linklead.StopCause(-1))
		copied.whole()
	})
	inBubble(t, "waits for the in-sync replicas, and is finished by the next leader", func(t *testing.T) {
		source := sourceSite(t)
		source.send(4, 0, true)
		copied := copySite(source, 3)
		copied.awaitCopyOf(source)
		copied.isolate(3, true)
		copied.beginPromotion()
		time.Sleep(time.Second)
		check(t, "state", copied.partition().Link, metadata.LinkBecomingWritable)
		check(t, "produce", copied.send(1, 0, false).Err, ErrLinked)
		check(t, "marker", copied.endTransaction(4, true), ErrLinked)
		copied.isolate(3, false)
		copied.elect(3)
		copied.awaitState(metadata.LinkNone)
		copied.write("x")
		for _, n := range copied.nodes {
			check(t, "the same bytes", bytes.Equal(n.bytes(), copied.leader().bytes()), true)
			check(t, "open transactions", n.replica().log.HasOpenTxn(), false)
		}
	})
}

func TestTheWayBack(t *testing.T) {
	inBubble(t, "in a planned swap loses nothing", func(t *testing.T) {
		old := sourceSite(t)
		now := copySite(old, 1)
		for round := range int32(3) {
			old.write(fmt.Sprint(round))
			now.awaitCopyOf(old)
			now.apply(setting(kafka.LinkPaused, "true"))
			old.send(5, 0, true)
			old.linkTo(now)
			time.Sleep(time.Second)
			check(t, "state", []any{old.partition().Link, old.status().Reason}, []any{metadata.LinkBecomingReadOnly, "open transactions have to end"})
			check(t, "produce", old.send(5, 1, true).Err, ErrLinked)
			check(t, "a commit that was under way", old.endTransaction(5, true), nil)
			check(t, "records that the new side lacks", old.awaitStop(linklead.Diverged).RequiredLimit, 2)
			now.apply(setting(kafka.LinkPaused, ""))
			now.awaitCopyOf(old)
			now.promote()
			old.awaitCopyOf(now)
			old, now = now, old
		}
		aborted, _ := old.leader().replica().log.AbortedTxns(0, 100)
		check(t, "aborted transactions", len(aborted), 0)
		check(t, "end", old.leader().replica().log.EndOffset(), 3*4)
		now.crash(1)
		now.whole()
	})
	inBubble(t, "after a forced promotion cuts what was never copied", func(t *testing.T) {
		old := sourceSite(t)
		old.write("a")
		now := copySite(old, 1)
		now.awaitCopyOf(old)
		now.promote()
		old.write("b")
		old.elect(1)
		old.write("c")
		now.write("x", "y", "z")
		old.linkTo(now)
		check(t, "records to cut", old.awaitStop(linklead.Diverged).RequiredLimit, 2)
		old.apply(setting(kafka.TopicLinkCut, "2"))
		old.awaitCopyOf(now)
	})
	inBubble(t, "forgets an own epoch without records", func(t *testing.T) {
		source, here := sourceSite(t), sourceSite(t)
		source.write("a")
		here.alterState(func(r *wire.PartitionRecord) { r.LeaderEpoch = 9 })
		here.leader().m.OffsetForLeaderEpoch("t", 0, -1, 9)
		check(t, "noted", here.leader().replica().log.LastEpoch(), 9)
		here.linkTo(source)
		here.awaitCopyOf(source)
	})
}

// noError returns the result of a call that cannot fail on an intact log.
func noError[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}
