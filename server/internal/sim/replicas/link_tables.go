package replicas

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// These invariants hold for a topic that moves between two clusters, except for the records that are older than retention.ms:
//
//   - After a promotion that was not forced, and at the end, each key has the value that was acknowledged last.
//   - No replica has a deleted key together with a committed record that was written after the tombstone.
//   - At the end all replicas on both sides give the same table of keys.
//
// A forced promotion may lose anything. The table of the promoted side counts from then on.

const (
	// tombstonesLast and recordsLast are how long tombstones and records are retained. They are the simulation's short values of
	// delete.retention.ms and retention.ms.
	tombstonesLast = 1500 * time.Millisecond
	recordsLast    = 6 * time.Second
	// responseWait is how long a producer waits before it sends a record again.
	responseWait = 500 * time.Millisecond
)

// tables drives the producers of a topic that moves, and keeps the expected table of each partition: the last acknowledged record of each
// key.
type tables struct {
	// compacted and expires are the topic's cleanup.policy. Without compaction each record has a key of its own.
	compacted, expires bool
	// target is the cluster that the producers' address leads to.
	target *world
	// resting pauses the producers. They finish the records in flight, and begin no new ones.
	resting   bool
	producers []*producer
	// counted is how many producer ids each cluster has given out.
	counted map[*world]int64
	written int               // how many records were generated, which numbers their keys and values
	acked   [partitions]table // the expected tables
}

// table has the last record of each key.
type table map[string]entry

// entry is a record. The value of a tombstone is "".
type entry struct {
	key, value string
	at         time.Time
}

// producer is an idempotent producer of one partition. It has at most one record in flight, and writes only its own keys. It never writes a
// key again after deleting it.
type producer struct {
	partition int32
	id        int64
	epoch     int16
	sequence  int32
	live      []string // the keys that it has written and not deleted
	pending   *entry   // the record in flight, or nil
}

// drawAging randomly chooses the topic's cleanup.policy and retention, and returns the topic's configuration.
func (k *tables) drawAging(w *world) map[string]string {
	kind := w.rng.IntN(6)
	k.compacted, k.expires = kind != 0, kind < 2
	set := map[string]string{"cleanup.policy": []string{"delete", "compact,delete", "compact"}[min(kind, 2)], "segment.ms": "400"}
	if k.expires {
		set["retention.ms"] = fmt.Sprint(recordsLast.Milliseconds())
	}
	if k.compacted && !w.one(4) { // w.one(4) is true in one of four draws
		set["delete.retention.ms"] = fmt.Sprint(tombstonesLast.Milliseconds())
	}
	return set
}

// redirect points the producers' address at a cluster, and starts one more producer there for each partition.
func (k *tables) redirect(w *world) {
	if k.target = w; k.counted == nil {
		k.counted = map[*world]int64{}
		for p := range k.acked {
			k.acked[p] = table{}
		}
	}
	for p := range int32(partitions) {
		c := &producer{partition: p, id: k.counted[w]}
		if k.counted[w]++; w.Bug != SharesProducerIDs {
			c.id += w.head.image.ProducerIDBase(w.id)
		}
		k.producers = append(k.producers, c)
		k.produce(c)
	}
}

// produce sends a producer's record until it is acknowledged, and then the next one.
func (k *tables) produce(c *producer) {
	w := k.target
	again := func() {
		w.after(w.between(5*time.Millisecond, time.Duration(len(k.producers))*30*time.Millisecond), func() { k.produce(c) })
	}
	if c.pending == nil && !k.resting {
		c.pending = k.draw(c)
	}
	n, _ := w.leader(c.partition)
	if c.pending == nil || n == nil {
		again()
		return
	}
	o, r := record.NewBuilderOptions(), record.Record{Key: []byte(c.pending.key), Timestamp: c.pending.at.UnixMilli()}
	if o.ProducerID, o.ProducerEpoch, o.BaseSequence = c.id, c.epoch, c.sequence; c.pending.value != "" {
		r.Value = []byte(c.pending.value)
	}
	b := record.NewBuilder(o)
	b.Append(r)
	request := &replica.AppendRequest{Acks: -1, Version: 12}
	request.Entries = []replica.AppendEntry{{Topic: topic, Partition: c.partition, Records: b.Build(nil)}}
	outcome, generation, limit := n.submit(request, nil), n.generation, w.now+responseWait
	var poll func()
	poll = func() {
		switch err := outcome(); {
		case n.generation != generation || k.target != w:
		case errors.Is(err, errPending) && w.now < limit:
			w.after(5*time.Millisecond, poll)
			return
		case err == nil:
			w.transcript.Routine(w.now, "%sbroker %d acknowledges %s=%.12s", w.name, n.id, c.pending.key, c.pending.value)
			if c.pending.value == "" {
				c.pending.at = w.head.clock()
			}
			k.acked[c.partition][c.pending.key], c.pending = *c.pending, nil
			c.sequence++
			w.worlds[0].report.Acked++
		case kafka.CodeOf(err) == kafka.OutOfOrderSequenceNumber, kafka.CodeOf(err) == kafka.InvalidProducerEpoch: // KIP-360
			c.epoch, c.sequence = c.epoch+1, 0
		}
		again()
	}
	poll()
}

// draw randomly chooses a producer's next record, which adds, changes or deletes a key.
func (k *tables) draw(c *producer) *entry {
	w := k.target
	k.written++
	e := &entry{key: fmt.Sprint(k.written), value: value(k.written), at: w.head.clock()}
	if !k.compacted || len(c.live) == 0 || w.one(3) {
		c.live = append(c.live, e.key)
		return e
	}
	i := w.rng.IntN(len(c.live))
	if e.key = c.live[i]; w.one(4) {
		e.value, c.live = "", slices.Delete(c.live, i, i+1)
	}
	return e
}

// quiet returns an error if a producer still has a record in flight.
func (k *tables) quiet() error {
	for _, c := range k.producers {
		if c.pending != nil {
			return fmt.Errorf("producer %d cannot write to partition %d", c.id, c.partition)
		}
	}
	return nil
}

// table reads the log of a replica, and returns its keys that are not deleted, and the time of its newest record.
func (k *tables) table(n *node, p, who int32) (t table, newest time.Time) {
	all, _ := n.whole(p, who)
	t, start := table{}, n.localStart(p)
	for b, rest, _ := record.Next(all); b != nil; b, rest, _ = record.Next(rest) {
		for r := range b.Records(nil) {
			if b.Control() || r.Offset < start {
				continue
			}
			e := entry{string(r.Key), string(r.Value), time.UnixMilli(r.Timestamp)}
			if t[e.key] = e; e.value == "" || k.expired(e) {
				delete(t, e.key)
			}
			if e.at.After(newest) {
				newest = e.at
			}
		}
	}
	return t, newest
}

func (k *tables) expired(e entry) bool {
	return k.expires && k.target.head.clock().UnixMilli()-e.at.UnixMilli() >= recordsLast.Milliseconds()
}

// forgetLost replaces the expected tables with those of a cluster that was promoted by force, which may have lost acknowledged records.
func (k *tables) forgetLost(w *world) {
	for p := range int32(partitions) {
		k.acked[p], _ = k.table(w.current(p), p, consumer)
	}
}

func (k *tables) checkAcknowledged() {
	w := k.target
	for p := range int32(partitions) {
		stored, _ := k.table(w.current(p), p, consumer)
		for _, key := range slices.Sorted(maps.Keys(k.acked[p])) {
			want := k.acked[p][key]
			rewritten := slices.ContainsFunc(k.producers, func(c *producer) bool { return c.pending != nil && c.pending.key == key })
			if got := stored[key].value; got != want.value && want.value != "" && !rewritten && !k.expired(want) {
				w.fail("%spartition %d has %.12q for the key %s, and %.12q was acknowledged", w.name, p, got, key, want.value)
			}
		}
	}
	k.checkDeleted()
}

// replicas calls do for each replica of a partition that is up, on both sides.
func (k *tables) replicas(p int32, do func(*node)) {
	for _, w := range k.target.worlds {
		for _, n := range w.holders(p) {
			if n.m != nil && n.image != nil {
				do(n)
			}
		}
	}
}

func (k *tables) checkDeleted() {
	for p := range int32(partitions) {
		k.replicas(p, func(n *node) {
			stored, newest := k.table(n, p, consumer)
			for _, key := range slices.Sorted(maps.Keys(stored)) {
				if last, known := k.acked[p][key]; known && last.value == "" && last.at.Before(newest) {
					n.w.fail("%spartition %d has the key %s on broker %d, which was deleted; that was acknowledged at %v",
						n.w.name, p, key, n.id, last.at.Sub(firstMoment))
				}
			}
		})
	}
}

func (k *tables) checkTables() {
	for p := range int32(partitions) {
		want, _ := k.table(k.target.current(p), p, consumer)
		k.replicas(p, func(n *node) {
			if got, _ := k.table(n, p, everything); !maps.Equal(got, want) {
				n.w.fail("%spartition %d has another table on broker %d: %d keys, and %d at the source",
					n.w.name, p, n.id, len(got), len(want))
			}
		})
	}
}
