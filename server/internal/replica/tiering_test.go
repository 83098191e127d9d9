package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tiering"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// tieredSettings make segments of a few records, of which local retention keeps none that is closed and copied.
var tieredSettings = []string{"remote.storage.enable", "true", "internal.segment.bytes", "300", "local.retention.bytes", "1", "file.delete.delay.ms", "0"}

// tieredNode is a node with object storage in memory.
func tieredNode(t testing.TB, disk vfs.FS, store tier.Store, change func(*Options)) *node {
	return newNode(t, disk, withTier(t, store, change)).load()
}

func withTier(t testing.TB, store tier.Store, change func(*Options)) func(*Options) {
	return func(o *Options) {
		o.Tier = tier.New(tier.Options{Store: store, ClusterID: "cluster", Log: o.Log})
		stored := o.Tier
		t.Cleanup(func() { stored.Close() })
		o.Broker.Tier.Interval = time.Second
		if change != nil {
			change(o)
		}
	}
}

func (n *node) partition(topic string) *Partition {
	p, err := n.m.find(topic, kafka.TopicID{}, 0)
	if err != nil {
		n.t.Fatal(err)
	}
	return p
}

// fill appends batches of one record, from one number to another.
func (n *node) fill(topic string, from, to int) {
	n.t.Helper()
	for i := from; i < to; i++ {
		if e := n.append(topic, 0, -1, number(i)); e.Err != nil {
			n.t.Fatal(e.Err)
		}
	}
}

func number(i int) string { return fmt.Sprintf("record %06d", i) }

// trim runs retention.
func (n *node) trim() {
	for _, d := range n.m.dirs {
		d.janitor.Pass()
		d.SaveLogStartOffsets()
	}
}

// copied waits until everything closed is in object storage, and deletes it locally.
func (n *node) copied(topic string) *tiering.Partition {
	n.t.Helper()
	p := n.partition(topic)
	var t *tiering.Partition
	until(n.t, "all closed segments are copied", func() bool {
		t = p.tiering.Load()
		if t == nil || !t.Loaded() {
			return false
		}
		t.Round()
		closed, err := p.log.ClosedSegmentsFrom(max(t.Copied(), p.log.StartOffset()))
		return err == nil && len(closed) == 0
	})
	n.trim()
	return t
}

// consume reads all records from an offset to the end of the log, as a consumer does.
func (n *node) consume(topic string, offset int64) (all []string) {
	n.t.Helper()
	return n.consumeTo(topic, offset, n.partition(topic).highWatermark.Load())
}

func (n *node) consumeTo(topic string, offset, end int64) (all []string) {
	n.t.Helper()
	for offset < end {
		req := fetchOf(topic, offset)
		req.MaxWait = time.Second
		r := &n.fetch(req).Responses[0]
		if kafka.CodeOf(r.Err) == kafka.KafkaStorageError { // clients ask again
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if r.Err != nil {
			n.t.Fatalf("fetch at %d: %v", offset, r.Err)
		}
		if r.Slice.Range == nil {
			continue
		}
		next := r.Slice.NextOffset
		all = append(all, values(n.t, r)...)
		offset = next
	}
	return all
}

func (n *node) checkAll(topic string, count int) {
	n.t.Helper()
	got := n.consume(topic, 0)
	if len(got) != count {
		n.t.Fatalf("%d records are read, not %d", len(got), count)
	}
	for i, v := range got {
		if v != number(i) {
			n.t.Fatalf("at offset %d there is %q", i, v)
		}
	}
}

func (n *node) offsetFor(topic string, timestamp int64) OffsetResult {
	n.t.Helper()
	found, err := n.m.ListOffsets(OffsetQuery{Topic: topic, CurrentLeaderEpoch: -1, Timestamp: timestamp, ReplicaID: consumerReplica})
	if err != nil {
		n.t.Fatalf("offset for %d: %v", timestamp, err)
	}
	return found
}

// TestTieredStorage: closed segments go to object storage, local retention deletes them on the disk, and readers see one log.
func TestTieredStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := tieredNode(t, vfs.NewMem(), tier.NewMemory(), nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		time.Sleep(time.Hour)
		half := time.Now().UnixMilli()
		n.fill("t", 20, 40)
		stored := n.copied("t")
		p := n.partition("t")
		local := p.log.StartOffset()
		if local < 30 || stored.Start() != 0 || stored.Copied() != local {
			t.Fatalf("the local log begins at %d, object storage has %d to %d", local, stored.Start(), stored.Copied())
		}
		n.checkAll("t", 40)

		check(t, "earliest", n.offsetFor("t", kafka.TimestampEarliest), OffsetResult{0, -1, 0})
		check(t, "earliest local", n.offsetFor("t", kafka.TimestampEarliestLocal), OffsetResult{local, -1, 0})
		check(t, "latest tiered", n.offsetFor("t", kafka.TimestampLatestTiered), OffsetResult{local - 1, -1, 0})
		check(t, "earliest that waits", n.offsetFor("t", kafka.TimestampEarliestPendingUpload), OffsetResult{local, -1, 0})
		check(t, "latest", n.offsetFor("t", kafka.TimestampLatest), OffsetResult{40, -1, 0})
		check(t, "a timestamp in object storage", n.offsetFor("t", half), OffsetResult{20, half, 0})
		check(t, "the first timestamp", n.offsetFor("t", 0).Offset, int64(0))

		led, err := n.m.CurrentLeaderLog(idT, 0)
		if err != nil {
			t.Fatal(err)
		}
		for offset := int64(0); offset < 40; { // as a share group reads
			ready := make(chan struct{}, 1)
			s, _, err := led.Fetch(offset, 1<<20, true, true, func() { ready <- struct{}{} })
			if err != nil {
				t.Fatal(err)
			}
			if s.Range == nil {
				<-ready
				continue
			}
			check(t, "a record for a share group", values(t, &FetchedPartition{Slice: s})[0], number(int(offset)))
			offset = s.NextOffset
		}

		low := func(offset int64) (int64, error) {
			type response struct {
				low int64
				err error
			}
			done := make(chan response, 1)
			n.m.DeleteRecords("t", 0, offset, time.Minute, func(low int64, err error) { done <- response{low, err} })
			a := <-done
			return a.low, a.err
		}
		start, err := low(7)
		check(t, "delete records in object storage", fmt.Sprint(start, err), "7 <nil>")
		check(t, "earliest after that", n.offsetFor("t", kafka.TimestampEarliest).Offset, int64(7))
		check(t, "a fetch below", kafka.CodeOf(n.fetch(fetchOf("t", 6)).Responses[0].Err), kafka.OffsetOutOfRange)
		check(t, "what is left", len(n.consume("t", 7)), 33)
		start, err = low(39)
		check(t, "delete records of the local log", fmt.Sprint(start, err), "39 <nil>")
		check(t, "what is left then", n.consume("t", 39), []string{number(39)})
	})
}

// TestRetentionOfATieredTopic: retention.ms is for the whole partition, and empties both places.
func TestRetentionOfATieredTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := tier.NewMemory()
		n := tieredNode(t, vfs.NewMem(), store, nil)
		defer n.close()
		n.apply(topicRecords("t", idT, 1, append([]string{"retention.ms", "7200000", "local.retention.ms", "3600000"}, tieredSettings...)...)...)
		n.fill("t", 0, 20)
		n.copied("t")
		time.Sleep(90 * time.Minute)
		n.copied("t") // the idle active segment is closed, and copied next
		n.copied("t")
		p := n.partition("t")
		check(t, "the local log", fmt.Sprint(p.log.StartOffset(), p.log.EndOffset()), "20 20")
		n.checkAll("t", 20)
		time.Sleep(time.Hour)
		n.fill("t", 20, 21)
		until(t, "the old records are deleted", func() bool {
			p.tiering.Load().Round()
			return p.tiering.Load().Start() == 20
		})
		synctest.Wait()
		left := map[string]int{}
		store.List(t.Context(), "cluster/", func(o tier.Object) error {
			left[path.Ext(o.Key)]++
			return nil
		})
		check(t, "objects that are left: the floor, the start and the anchor", fmt.Sprint(left), "map[.floor:1 .start:2]")
		check(t, "what is left", n.consume("t", 20), []string{number(20)})
	})
}

// errStore is what a store says that fails.
var errStore = errors.New("the store fails")

// TestTheStoreFails at every call in turn: nothing that was acknowledged is lost, and writes and local reads go on meanwhile.
func TestTheStoreFails(t *testing.T) {
	for at := int64(1); ; at++ {
		var failed atomic.Bool
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int64
			store := &tier.Fail{Store: tier.NewMemory(), Rule: func(op, key string) error {
				if n := calls.Add(1); n == at || n == at+1 {
					failed.Store(true)
					if at%2 == 0 {
						return tier.ErrResponseLost
					}
					return errStore
				}
				return nil
			}}
			n := tieredNode(t, vfs.NewMem(), store, nil)
			defer n.close()
			n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
			n.fill("t", 0, 12)
			n.copied("t")
			n.fill("t", 12, 16)
			time.Sleep(time.Minute)
			n.checkAll("t", 16)
		})
		if !failed.Load() || t.Failed() {
			t.Logf("%d calls", at-1)
			return
		}
	}
}

// hanging is a store that does not answer while it hangs, and that may or may not look at its context.
type hanging struct {
	tier.Store
	hangs atomic.Bool
}

func (h *hanging) wait(ctx context.Context) error {
	if !h.hangs.Load() {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func (h *hanging) List(ctx context.Context, prefix string, each func(tier.Object) error) error {
	if err := h.wait(ctx); err != nil {
		return err
	}
	return h.Store.List(ctx, prefix, each)
}

func (h *hanging) Get(ctx context.Context, key string, from, n int64) ([]byte, error) {
	if err := h.wait(ctx); err != nil {
		return nil, err
	}
	return h.Store.Get(ctx, key, from, n)
}

// TestTheStoreHangs: writes, local reads, changes of role, and the end of the node do not wait for it.
func TestTheStoreHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, disk := &hanging{Store: tier.NewMemory()}, vfs.NewMem()
		n := tieredNode(t, disk, store, nil)
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		n.copied("t")
		n.close()

		store.hangs.Store(true)
		begun := time.Now()
		m := tieredNode(t, disk, store, nil)
		m.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		m.fill("t", 20, 40)
		local := m.partition("t").log.StartOffset()
		m.trim()
		check(t, "the start of the local log", m.partition("t").log.StartOffset(), local)
		check(t, "a read of the local log", len(m.consume("t", local)), 40-int(local))
		if took := time.Since(begun); took > time.Second {
			t.Errorf("all that took %v", took)
		}
		_, err := m.m.ListOffsets(OffsetQuery{Topic: "t", CurrentLeaderEpoch: -1, Timestamp: kafka.TimestampEarliest, ReplicaID: consumerReplica})
		check(t, "earliest", kafka.CodeOf(err), kafka.OffsetNotAvailable)

		// One fetch for two partitions: the local one is answered, the other later.
		m.apply(topicRecords("u", idU, 1)...)
		check(t, "append", m.append("u", 0, -1, "x").Err, nil)
		both := fetchOf("t", 0)
		both.Partitions, both.MaxWait = append(both.Partitions, fetchPartition("u", 0, 0)), time.Minute
		begun = time.Now()
		response := m.fetch(both)
		check(t, "records of the tiered partition", values(t, &response.Responses[0]), []string(nil))
		check(t, "records of the other", values(t, &response.Responses[1]), []string{"x"})
		check(t, "at once", time.Since(begun) < 100*time.Millisecond, true)
		alone := fetchOf("t", 0)
		alone.MaxWait = time.Minute
		begun = time.Now()
		check(t, "the tiered partition alone", m.fetch(alone).Responses[0].Err, nil)
		check(t, "after remote.fetch.max.wait.ms", time.Since(begun), 500*time.Millisecond)

		waits := fetchOf("t", 0)
		waits.MaxWait = time.Minute
		done := m.fetchAsync(waits)
		begun = time.Now()
		m.close()
		<-done
		check(t, "the end", time.Since(begun) < time.Second, true)
	})
}

// deaf is a store that hangs and does not look at its context, as a mounted share may.
type deaf struct {
	tier.Store
	called, over chan struct{}
}

func (d *deaf) Put(context.Context, string, io.ReaderAt, int64) error {
	close(d.called)
	<-d.over
	return errStore
}

// TestTheStoreHangsForever: the node stops all the same, and its logs are closed as after any other stop.
func TestTheStoreHangsForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, disk := &deaf{tier.NewMemory(), make(chan struct{}), make(chan struct{})}, vfs.NewMem()
		n := tieredNode(t, disk, store, nil)
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		<-store.called
		begun := time.Now()
		n.m.SetBrokerEpoch(7)
		n.close()
		check(t, "the end takes", time.Since(begun).Round(time.Second), 2*time.Second)
		close(store.over)
		m := tieredNode(t, disk, tier.NewMemory(), nil)
		defer m.close()
		check(t, "a clean stop", m.m.PreviousBrokerEpoch(), 7)
		m.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		m.checkAll("t", 20)
	})
}

// TestInternalTopicsAreNotTiered, whatever their settings say: a coordinator reads its log from the first record on, and from the disk.
func TestInternalTopicsAreNotTiered(t *testing.T) {
	n := tieredNode(t, vfs.NewMem(), tier.NewMemory(), nil)
	defer n.close()
	n.apply(topicRecords(kafka.ShareGroupStateTopic, idT, 1, tieredSettings...)...)
	p := n.partition(kafka.ShareGroupStateTopic)
	check(t, "a tiered partition", p.tiering.Load() != nil, false)
	check(t, "retention.bytes", p.log.Config().RetentionBytes, int64(-1))
}

// TestATieredTopicWithoutObjectStorage: a broker that lacks the settings of the others says so, and keeps the local log by retention.*.
func TestATieredTopicWithoutObjectStorage(t *testing.T) {
	n := newNode(t, vfs.NewMem(), nil).load()
	defer n.close()
	n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
	check(t, "it is logged", strings.Contains(n.logs.String(), "this broker has no object storage"), true)
	n.fill("t", 0, 10)
	n.trim()
	n.checkAll("t", 10)
}

// TestLeadershipOfATieredPartitionMoves: what a leader copied another one reads, and goes on with.
func TestLeadershipOfATieredPartitionMoves(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	store := tier.NewMemory()
	c := cliqueOf(t, 2, withTier(t, store, nil))
	defer c.close()
	c.apply(topicRecords("t", idT, 0, append([]string{"min.insync.replicas", "2"}, tieredSettings...)...)...)
	c.apply(partitionRecord(idT, 0, 0, 1, 2))
	count := 0
	for round := range 4 {
		leader, follower := c.nodes[int32(1+round%2)], c.nodes[int32(2-round%2)]
		leader.fill("t", count, count+15)
		count += 15
		if round < 3 {
			leader.copied("t")
			for epoch := range int32(round) {
				end, err := leader.m.OffsetForLeaderEpoch("t", 0, -1, epoch)
				check(t, fmt.Sprint("the end of epoch ", epoch), fmt.Sprint(end, err), fmt.Sprint(EpochEnd{epoch, 15 * int64(epoch+1)}, nil))
			}
		}
		start := leader.partition("t").log.StartOffset()
		until(t, "the follower deletes what its leader has deleted", func() bool {
			follower.trim()
			return follower.partition("t").log.StartOffset() == start
		})
		leader.checkAll("t", count)
		req := fetchOf("t", 0)
		check(t, "a fetch from the follower", kafka.CodeOf(follower.fetch(req).Responses[0].Err), kafka.OffsetOutOfRange)

		change := wire.NewPartitionChangeRecord()
		change.TopicID, change.PartitionID, change.Leader = idT, 0, int32(2-round%2)
		c.apply(change)
		check(t, "the old leader copies no more", leader.partition("t").tiering.Load() == nil, true)
		untilStored(t, "the new leader's watermark reaches the end", func() bool { return follower.partition("t").highWatermark.Load() == int64(count) })
		follower.checkAll("t", count)
	}
}

// TestDeletingATieredTopic deletes its objects, and so does turning tiered storage off.
func TestDeletingATieredTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := tier.NewMemory()
		n := tieredNode(t, vfs.NewMem(), store, nil)
		defer n.close()
		objects := func(topic string) (count int) {
			store.List(t.Context(), "cluster/", func(o tier.Object) error {
				if strings.HasPrefix(o.Key, "cluster/"+topic+"-") {
					count++
				}
				return nil
			})
			return count
		}
		for topic, id := range map[string]kafka.TopicID{"t": idT, "u": idU} {
			n.apply(topicRecords(topic, id, 1, tieredSettings...)...)
			n.fill(topic, 0, 20)
			n.copied(topic)
			check(t, "there are objects", objects(topic) > 0, true)
		}
		n.apply(removeTopic(idT))
		synctest.Wait()
		check(t, "objects of a deleted topic", objects("t"), 0)
		off, on := "false", "true"
		local := n.partition("u").log.StartOffset()
		n.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "u", Name: "remote.storage.enable", Value: &off},
			&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "u", Name: "remote.log.delete.on.disable", Value: &on})
		synctest.Wait()
		check(t, "objects of a topic that is not tiered any more", objects("u"), 0)
		check(t, "its start", n.offsetFor("u", kafka.TimestampEarliest).Offset, local)
	})
}

func TestTheWaitsForObjectStorageAreDynamic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, disk := &hanging{Store: tier.NewMemory()}, vfs.NewMem()
		n := tieredNode(t, disk, store, nil)
		n.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		n.fill("t", 0, 20)
		n.copied("t")
		n.trim()
		n.close()

		store.hangs.Store(true)
		m := tieredNode(t, disk, store, func(o *Options) { o.DynamicBroker = clusterDefaults })
		defer m.close()
		m.apply(topicRecords("t", idT, 1, tieredSettings...)...)
		for key, value := range map[string]string{"remote.fetch.max.wait.ms": "2000", "remote.list.offsets.request.timeout.ms": "7000"} {
			m.apply(&wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), Name: key, Value: &value})
		}
		request, begun := fetchOf("t", 0), time.Now()
		request.MaxWait = time.Minute
		m.fetch(request)
		check(t, "the wait of a fetch", time.Since(begun), 2*time.Second)
		ctx, cancel := m.m.SearchContext(t.Context())
		defer cancel()
		deadline, _ := ctx.Deadline()
		check(t, "the limit of a search", time.Until(deadline), 7*time.Second)
	})
}
