package replicas

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir/cleaner"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// This file simulates a compacted topic that loses its tombstones and markers within the run. Its keys go out of use, so that a deleted one stays
// deleted. Its producers are reused, because a log keeps the last batch of each, and with it the marker. The cleaners have different paces, and
// some followers copy slowly.
//
// At rest, in every drawn run, each replica gives a read_committed consumer the same table and the same last stable offset.

// forgetting is what a seed draws for such a topic.
type forgetting struct {
	// hold takes the place of the week for which tombstones wait for a replica.
	hold time.Duration
	// paces are the pauses of the brokers' cleaners, and pieces the sizes of their fetches.
	paces  [maxBrokers]time.Duration
	pieces [maxBrokers]int32
	// producers are those of each partition, by their ids.
	producers [partitions][]*transactor
	// tombstones has the number of the last one that was sent for each key.
	tombstones [partitions]map[string]int
}

// transactor is a producer that has one transaction in each of its epochs.
type transactor struct {
	id    int64
	epoch int16
	busy  bool
}

func (w *world) drawForgetting() *forgetting {
	f := &forgetting{hold: []time.Duration{200 * time.Millisecond, time.Second, time.Hour}[w.side.IntN(3)]}
	for i := range maxBrokers {
		f.paces[i] = []time.Duration{100 * time.Millisecond, 300 * time.Millisecond, 3 * time.Second}[w.side.IntN(3)]
		f.pieces[i] = []int32{400, 1 << 20}[w.side.IntN(2)]
	}
	for p := range partitions {
		f.tombstones[p] = map[string]int{}
	}
	return f
}

func (f *forgetting) configure(set map[string]string) {
	set["delete.retention.ms"], set["internal.segment.bytes"] = "300", "1500"
}

func (f *forgetting) equip(n *node, o *replica.Options, c *cleaner.Config) {
	c.Backoff, c.MaxExtraTombstoneRetention, o.Broker.Fetcher.PartitionMaxBytes = f.paces[n.id-1], f.hold, f.pieces[n.id-1]
}

// keys is how many different keys are in use at a time.
const keys = 40

func (m *mix) keyOf(number int) string {
	if m.forgets != nil {
		return strconv.Itoa(number/240*keys + number%keys)
	}
	return strconv.Itoa(number % keys)
}

// deletes reports whether the record with a number is a tombstone.
func (m *mix) deletes(number int) bool { return m != nil && m.forgets != nil && number%3 == 0 }

// valueOf returns what a reader gets for a record.
func (m *mix) valueOf(number int) string {
	if m.deletes(number) {
		return ""
	}
	return value(number)
}

// mayBeDeleted reports whether a tombstone was sent after a record.
func (m *mix) mayBeDeleted(p int32, number int) bool {
	return m.forgets != nil && m.forgets.tombstones[p][m.keyOf(number)] > number
}

// mayBeAborted reports whether the transaction of a record may have ended with an abort. If an unclean election drops its commit marker,
// the producer's next marker ends it.
func (w *world) mayBeAborted(p int32, number int) bool {
	aborted, transactional := w.ledger.aborted[number]
	return aborted || transactional && w.mix.forgets != nil && w.mayHaveLostMarker(p)
}

// transactor returns the producer for the transaction of a record.
func (m *mix) transactor(p int32, number int) *transactor {
	if m.forgets == nil {
		return &transactor{id: int64(number)}
	}
	all := &m.forgets.producers[p]
	i := slices.IndexFunc(*all, func(t *transactor) bool { return !t.busy })
	if i < 0 {
		i, *all = len(*all), append(*all, &transactor{id: int64(len(*all)), epoch: -1})
	}
	t := (*all)[i]
	t.epoch, t.busy = t.epoch+1, true
	return t
}

// committedView is what a read_committed consumer makes of fetched batches.
type committedView struct {
	// aborted are the offsets of the records that it skips. table has the offset and the value of each key.
	aborted map[int64]bool
	table   map[string]string
}

// add takes the batches of one response, as Kafka's consumer does.
func (v *committedView) add(batches []byte, named []commitlog.AbortedTxn, from int64) {
	if v.table == nil {
		v.aborted, v.table = map[int64]bool{}, map[string]string{}
	}
	aborting := map[int64]bool{}
	for b, rest, _ := record.Next(batches); b != nil; b, rest, _ = record.Next(rest) {
		named = slices.DeleteFunc(named, func(a commitlog.AbortedTxn) bool {
			begun := a.FirstOffset < b.NextOffset()
			aborting[a.ProducerID] = aborting[a.ProducerID] || begun
			return begun
		})
		for r := range b.Records(nil) {
			switch {
			case b.Control():
				const abort = 0 // the type in the marker's key
				aborting[b.ProducerID()] = aborting[b.ProducerID()] && r.Key[3] != abort
			case r.Offset < from:
			case b.Transactional() && aborting[b.ProducerID()]:
				v.aborted[r.Offset] = true
			case r.Value == nil:
				delete(v.table, string(r.Key))
			default:
				v.table[string(r.Key)] = fmt.Sprintf("%d: %.12s", r.Offset, r.Value)
			}
		}
	}
}

// committed reads the local log of a replica from an offset on, and returns its last stable offset.
func (n *node) committed(p int32, next int64) (v committedView, stable int64) {
	for n.w.failure == nil {
		f := fetchRequest(p, next, consumer, kafka.NoEpoch)
		f.Isolation = kafka.ReadCommitted
		n.m.Fetch(f)
		x := &f.Responses[0]
		if x.Err != nil {
			n.w.fail("node %d: partition %d cannot be read at offset %d: %v", n.id, p, next, x.Err)
		}
		batches := take(x)
		stable = max(stable, x.LastStableOffset) // a replica without a lease hides it in an empty answer
		if len(batches) == 0 {
			break
		}
		v.add(batches, x.Aborted, next)
		next = n.w.each(batches, func(int64, string) {}, next)
	}
	return v, stable
}

// checkAlike compares what the replicas of a partition give, from where all have the records.
func (w *world) checkAlike(p int32) {
	from := int64(0)
	for _, n := range w.holders(p) {
		from = max(from, n.localStart(p))
	}
	leader := w.nodes[w.head.partition(p).Leader-1]
	want, wantStable := leader.committed(p, from)
	for _, n := range w.holders(p) {
		got, stable := n.committed(p, from)
		switch {
		case w.mayMissOpenTransaction(p, from, min(stable, wantStable)):
		case stable != wantStable:
			w.fail("partition %d is stable up to offset %d on node %d, whose log begins at %d, and up to %d on its leader, from %d on",
				p, stable, n.id, n.localStart(p), wantStable, leader.localStart(p))
		default:
			for _, key := range slices.Sorted(maps.Keys(merged(got.table, want.table))) {
				if got.table[key] != want.table[key] && !w.ledger.mayLack(p, got.table[key], want.table[key]) {
					w.fail("partition %d has %q for the key %s on node %d, and %q on its leader",
						p, got.table[key], key, n.id, want.table[key])
				}
			}
		}
	}
}

func merged(a, b map[string]string) map[string]string {
	all := map[string]string{}
	maps.Copy(all, a)
	maps.Copy(all, b)
	return all
}
