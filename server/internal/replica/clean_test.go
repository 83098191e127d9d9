package replica

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// keyedBatch makes a batch of one record.
func keyedBatch(key, value string) []byte {
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: []byte(value)})
	return b.Build(nil)
}

// put writes a record with a key to a partition of "t".
func (n *node) put(partition int32, key, value string) {
	n.t.Helper()
	if e := <-n.appendAsync("t", partition, -1, keyedBatch(key, value)); e.Err != nil {
		n.t.Fatalf("append: %v", e.Err)
	}
}

// table reads a partition as a table: the last value of each key. records is how many records there are.
func (n *node) table(partition int32) (table map[string]string, records int) {
	n.t.Helper()
	table = map[string]string{}
	for from, high := int64(0), int64(1); from < high; {
		req := fetchOf("t", from)
		req.Partitions[0].Partition, req.Partitions[0].MaxBytes = partition, 1000
		res := &n.fetch(req).Responses[0]
		if res.Err != nil {
			n.t.Fatalf("fetch at %d: %v", from, res.Err)
		}
		if high = res.HighWatermark; res.Slice.Range == nil {
			return table, records
		}
		b := make([]byte, res.Slice.Range.Len())
		if read, err := res.Slice.Range.ReadAt(b, 0); read < len(b) {
			n.t.Fatal(err)
		}
		res.Slice.Range.Release()
		for len(b) > 0 {
			batch, rest, err := record.Next(b)
			if err != nil {
				n.t.Fatal(err)
			}
			for r, err := range batch.Records(nil) {
				if err != nil {
					n.t.Fatal(err)
				}
				table[string(r.Key)] = string(r.Value)
				records++
			}
			b, from = rest, batch.NextOffset()
		}
	}
	return table, records
}

var compactedTopic = []string{"cleanup.policy", "compact", "internal.segment.bytes", "400"}

// TestCompactionOfANode: logs of compacted topics shrink by themselves, those of others do not; where a log is compacted to
// outlives a restart, also one without warning, and the topic's policy.
func TestCompactionOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil).load()
		n.apply(append(topicRecords("t", idT, 2, compactedTopic...), topicRecords("u", idU, 1, "internal.segment.bytes", "400")...)...)
		want := map[string]string{}
		for i := range 100 {
			key := fmt.Sprint("key ", i%7)
			want[key] = fmt.Sprint(i)
			n.put(0, key, want[key])
			check(t, "append", (<-n.appendAsync("u", 0, -1, keyedBatch(key, "x"))).Err, nil)
		}
		others := n.m.topics.byID(idU).partition(0)
		size := others.log.Size()
		time.Sleep(time.Minute)
		table, records := n.table(0)
		if !maps.Equal(table, want) || records > 20 {
			t.Errorf("%d records are left: %v, want %v", records, table, want)
		}
		check(t, "the other topic", others.log.Size(), size)
		check(t, "what is known of it", others.cleaning.State() == nil, true)
		check(t, "what is known of an empty one", n.m.topics.byID(idT).partition(1).cleaning.State() == nil, true)
		s := n.m.topics.byID(idT).partition(0).cleaning.State()
		if s == nil || s.FirstDirty == 0 || s.Dirty != 0 || n.m.Cleaner().Passes == 0 {
			t.Errorf("it is said to be at %+v, %+v", s, n.m.Cleaner())
		}
		passes := n.m.Cleaner().Passes
		time.Sleep(time.Hour)
		check(t, "passes over what has not changed", n.m.Cleaner().Passes, passes)

		disks := []*vfs.Mem{killed(mem), mem.CrashClone(vfs.CrashOptions{}), mem}
		n.close()
		for i, disk := range disks {
			n = newNode(t, disk, nil).load()
			compacted, err := logdir.ReadCompacted(disk, "d1")
			check(t, "read the checkpoint", err, nil)
			check(t, "first dirty", compacted[kafka.TopicPartition{Topic: "t"}], s.FirstDirty)
			if i%2 == 0 { // gaps are no damage when the topic is no compacted one any more
				n.apply(topicRecords("t", idT, 2, "internal.segment.bytes", "400")...)
			} else {
				n.apply(topicRecords("t", idT, 2, compactedTopic...)...)
			}
			table, after := n.table(0)
			if !maps.Equal(table, want) || after != records {
				t.Errorf("disk %d: %d records after a restart, %d before: %v", i, after, records, table)
			}
			check(t, "damage", n.m.Dirs()[0].Damage, 0)
			n.close()
		}
	})
}

// TestOneBadPartition: a log that cannot be compacted is named, and the others are compacted.
func TestOneBadPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		n := newNode(t, mem, nil).load()
		defer n.close()
		n.apply(topicRecords("t", idT, 3, compactedTopic...)...)
		for i := range 30 {
			for p := range int32(3) {
				n.put(p, "key", fmt.Sprint(i))
			}
		}
		n.writeHeld()
		name := "d1/t-1/00000000000000000000.log"
		data, err := vfs.ReadFile(mem, name)
		if err != nil {
			t.Fatal(err)
		}
		data[record.HeaderLen+3] ^= 1
		check(t, "flip a bit", vfs.WriteFile(mem, name, data), nil)
		time.Sleep(time.Minute)
		for _, p := range []int32{0, 2} {
			if _, records := n.table(p); records > 6 {
				t.Errorf("partition %d has %d records", p, records)
			}
		}
		if s := n.m.topics.byID(idT).partition(1).cleaning.State(); s == nil || s.Err == nil || time.Since(s.FailedAt) > time.Minute {
			t.Errorf("partition 1 is said to be well: %+v", s)
		}
		check(t, "named", strings.Count(n.logs.String(), "a log cannot be compacted"), 1)
		data[record.HeaderLen+3] ^= 1
		check(t, "repair it", vfs.WriteFile(mem, name, data), nil)
		time.Sleep(20 * time.Minute)
		if s := n.m.topics.byID(idT).partition(1).cleaning.State(); s.Err != nil || s.Dirty != 0 {
			t.Errorf("after the repair: %+v", s)
		}
	})
}

// TestPowerCutsWhileCompacting: producers write small records, which the journal holds, while the logs are compacted all the
// time. Whenever the power is cut, every key has a value that is no older than the last acknowledged one.
func TestPowerCutsWhileCompacting(t *testing.T) {
	testrun.NeedsWhole(t)
	for seed := range uint64(2) {
		mem := vfs.NewMem()
		fast := func(o *Options) {
			o.Broker.OffsetCheckpointInterval = time.Millisecond
		}
		topic := func() []wire.Message {
			return topicRecords("t", idT, 2, append(compactedTopic, "min.cleanable.dirty.ratio", "0", "file.delete.delay.ms", "0")...)
		}
		n := newNode(t, mem, fast).load()
		d := n.m.dirs[0]
		d.Simulate(logdir.Simulation{JournalBytes: 16 * vfs.DirectSector})
		n.apply(topic()...)
		type afterTruncation struct {
			disk  *vfs.Mem
			acked [2]map[string]int
			what  string
		}
		var mu sync.Mutex
		var cuts []afterTruncation
		acked := [2]map[string]int{{}, {}}
		dice := rand.New(rand.NewPCG(seed, 9))
		mem.SetSyncHook(func(name string) {
			mu.Lock()
			defer mu.Unlock()
			if dice.IntN(4) > 0 {
				return
			}
			o := vfs.CrashOptions{}
			if dice.IntN(2) == 0 {
				o.Rand = rand.New(rand.NewPCG(dice.Uint64(), 0))
			}
			before := [2]map[string]int{maps.Clone(acked[0]), maps.Clone(acked[1])}
			cuts = append(cuts, afterTruncation{mem.CrashClone(o), before, name})
		})
		var writers sync.WaitGroup
		for p := range int32(2) {
			writers.Go(func() {
				for i := range 120 {
					key := fmt.Sprint("key ", i%5)
					n.put(p, key, fmt.Sprintf("%04d", i))
					mu.Lock()
					acked[p][key] = i
					mu.Unlock()
					if i%10 == 9 {
						n.m.cleaner.Run(d.Dir)
					}
				}
			})
		}
		writers.Wait()
		mem.SetSyncHook(nil)
		mu.Lock() // a checkpoint that is being saved may still be in the hook
		taken := cuts
		mu.Unlock()
		if n.m.Cleaner().Passes < 2 || len(taken) < 50 {
			t.Errorf("%d passes, %d cuts", n.m.Cleaner().Passes, len(taken))
		}
		n.close()
		for i, c := range taken {
			n := newNode(t, c.disk, fast).load()
			n.apply(topic()...)
			for p := range int32(2) {
				table, _ := n.table(p)
				for _, key := range slices.Sorted(maps.Keys(c.acked[p])) {
					if want := fmt.Sprintf("%04d", c.acked[p][key]); table[key] < want {
						t.Errorf("seed %d, cut %d at the sync of %s: %s of partition %d is %q, %q was acknowledged", seed, i, c.what, key, p, table[key], want)
					}
				}
			}
			if damage := n.m.Dirs()[0].Damage; damage != 0 {
				t.Errorf("seed %d, cut %d at the sync of %s: damage was found %d times:\n%s", seed, i, c.what, damage, n.logs.String())
			}
			n.close()
		}
	}
}
