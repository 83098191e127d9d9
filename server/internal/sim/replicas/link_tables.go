package replicas

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// The cleaner goes by the wall clock, which a run does not have. So the source removes tombstones at once, compacts only at the start of a
// cycle, and gets none in the last tombstonesLast of a cycle. The copy has that as its delete.retention.ms, and does not compact.
const (
	cycle          = 3 * time.Second
	compactsFor    = 400 * time.Millisecond
	tombstonesLast = 1500 * time.Millisecond
	tablesChaosFor = 20 * time.Second

	lagKey, forEver = "min.compaction.lag.ms", "3153600000000"
)

// tables is a link of a compacted topic.
type tables struct {
	*link
	// live are the keys that the source has. deleted has the offsets of its tombstones; a deleted key is never written again.
	live    [partitions][]string
	deleted [partitions]map[string]int64
	paused  bool
}

// RunLinkedTables runs one seed in which a cluster copies a compacted topic whose keys are deleted. Its brokers crash, drain and stay down,
// and its operator pauses the link and restarts the copy, always when it is stale. The source has one broker, and no faults.
//
// No replica ever has a key whose tombstone lies below the end of its log. At the end all replicas on both sides give the same table.
func RunLinkedTables(seed uint64, broken replica.Broken) (Report, error) {
	t := new(timeline)
	source := newWorld(t, seed, Options{Brokers: 1, RecordsOnly: true})
	w := newWorld(t, ^seed, Options{Balances: true, RecordsOnly: true, Broken: broken})
	source.mix = &mix{factor: 1, minISR: 1, compacted: true}
	w.mix = &mix{factor: 1 + w.dice.IntN(3), compacted: true, calm: 1 + time.Duration(w.dice.IntN(2))}
	w.mix.minISR, w.Brokers = 1+w.dice.IntN(min(w.mix.factor, 2)), w.mix.factor+1
	k := &tables{link: &link{source: source, copy: w}}
	source.name, w.name, w.link, w.report.Mix = "source: ", "copy: ", k.link, w.mix.String()
	return w.outcome(seed, k.story)
}

func (k *tables) story() {
	source, w := k.source, k.copy
	source.boot()
	w.boot()
	w.run(time.Second)
	source.head.createTopic()
	source.set(topicResource, topic, "delete.retention.ms", "0")
	k.compact(false)
	k.create(w.mix.factor, w.mix.minISR, k.settings())
	w.chaos = true
	for p := range int32(partitions) {
		k.deleted[p] = map[string]int64{}
		k.write(p)
	}
	w.head.spread()
	w.harm()
	w.after(time.Second, k.operate)
	k.restartIfStale()
	w.run(tablesChaosFor)
	w.endFaults()
	if k.paused {
		k.pause()
	}
	source.rest = true
	w.run(w.now + restFor)
	w.await(k.complete)
	k.checkDeleted()
	k.checkTables()
}

// settings are those that the link's coordinator reports of the source.
func (k *tables) settings() []wire.CreateTopicsRequestConfigs {
	retention := wire.CreateTopicsRequestConfigs{Name: "delete.retention.ms", Value: config.Value(fmt.Sprint(tombstonesLast.Milliseconds()))}
	return append(k.source.mix.topicConfigs(), retention, wire.CreateTopicsRequestConfigs{Name: lagKey, Value: config.Value(forEver)})
}

// compact turns the compaction at the source on or off, again and again. It is off a while before compactsFor has passed.
func (k *tables) compact(on bool) {
	w, lag, next := k.source, forEver, cycle-k.source.now%cycle
	if on {
		lag, next = "0", compactsFor-50*time.Millisecond
	}
	w.set(topicResource, topic, lagKey, lag)
	w.after(next, func() { k.compact(!on) })
}

// write adds, changes or deletes a key at the source, again and again.
func (k *tables) write(p int32) {
	w := k.source
	if w.rest {
		return
	}
	w.after(w.between(10*time.Millisecond, 60*time.Millisecond), func() { k.write(p) })
	n := w.nodes[0]
	end, err := n.offsetAt(p, kafka.TimestampLatest, everything)
	if err != nil {
		return
	}
	w.ledger.sent++
	key, r := fmt.Sprint(w.ledger.sent), record.Record{Timestamp: 1_700_000_000_000, Value: []byte(value(w.ledger.sent))}
	if live := k.live[p]; len(live) < keys/2 || w.one(4) {
		k.live[p] = append(live, key)
	} else {
		i, at := w.dice.IntN(len(live)), w.now%cycle
		if key = live[i]; compactsFor < at && at < cycle-tombstonesLast && !w.one(3) {
			r.Value, k.deleted[p][key], k.live[p] = nil, end, slices.Delete(live, i, i+1)
		}
	}
	r.Key = []byte(key)
	b := record.NewBuilder(record.NewBuilderOptions())
	b.Append(r)
	entry := replica.AppendEntry{Topic: topic, Partition: p, Records: b.Build(nil)}
	n.send(&replica.AppendRequest{Acks: 1, Version: 12, Entries: []replica.AppendEntry{entry}}, nil)
}

// operate has the operator of the copy do something, again and again until the faults end.
func (k *tables) operate() {
	w := k.copy
	if !w.chaos {
		return
	}
	w.after(w.between(200*time.Millisecond, 2*time.Second), k.operate)
	switch n, action := w.nodes[w.dice.IntN(len(w.nodes))], w.dice.IntN(12); {
	case action < 3:
		k.pause()
	case action < 6:
		w.drain(n)
	case action < 8:
		n.roll()
	case action < 11:
		w.note("broker %d stays down for a while", n.id)
		n.downUntil = w.now + w.between(cycle, 3*cycle)
		n.kill()
	default:
		k.restart()
	}
}

// pause pauses the link, or resumes it.
func (k *tables) pause() {
	k.paused = !k.paused
	k.copy.set(kafka.ResourceLink, linkName, kafka.LinkPaused, fmt.Sprint(k.paused))
}

// restartIfStale follows the advice of a stale copy after a while, again and again.
func (k *tables) restartIfStale() {
	w := k.copy
	w.after(w.between(100*time.Millisecond, cycle), k.restartIfStale)
	for p := range int32(partitions) {
		if w.head.partition(p).Copy().Stale {
			w.report.Stale++
			k.restart()
			return
		}
	}
}

func (k *tables) restart() {
	k.checkDeleted()
	k.copy.report.Restarts++
	k.copy.set(topicResource, topic, kafka.TopicLinkRestart, "true")
	k.report(k.settings())
}

// complete reports what keeps the copy from being promoted without force.
func (k *tables) complete() error {
	w := k.copy
	if err := w.converged(); err != nil {
		return err
	}
	for p := range int32(partitions) {
		part := w.head.partition(p)
		end, _ := k.source.nodes[0].offsetAt(p, kafka.TimestampLatest, everything)
		for _, n := range w.holders(p) {
			if high, _ := n.offsetAt(p, kafka.TimestampLatest, everything); high != end || part.Link != metadata.LinkCopying {
				return fmt.Errorf("partition %d is %+v, and ends at %d on broker %d and at %d at the source", p, part, high, n.id, end)
			}
		}
		for s := range w.nodes[part.Leader-1].m.Partitions() {
			if s.Link != nil && s.Link.Why != linklead.Runs {
				return fmt.Errorf("partition %d does not copy: %s", s.Partition, s.Link.Reason)
			}
		}
	}
	return nil
}

// table returns the last value of each key that is not deleted, and the offset after the last record.
func (n *node) table(p int32) (table map[string]string, end int64) {
	all, _ := n.whole(p, everything)
	table = map[string]string{}
	for b, rest, _ := record.Next(all); b != nil; b, rest, _ = record.Next(rest) {
		for r := range b.Records(nil) {
			if table[string(r.Key)] = string(r.Value); r.Value == nil {
				delete(table, string(r.Key))
			}
		}
		end = b.NextOffset()
	}
	return table, end
}

func (k *tables) checkDeleted() {
	for p := range int32(partitions) {
		for _, n := range k.copy.holders(p) {
			if n.m == nil || n.image == nil {
				continue
			}
			table, end := n.table(p)
			for _, key := range slices.Sorted(maps.Keys(table)) {
				if at, deleted := k.deleted[p][key]; deleted && at < end {
					n.w.fail("partition %d ends at %d on broker %d, and has the key %s, which was deleted at offset %d",
						p, end, n.id, key, at)
				}
			}
		}
	}
}

func (k *tables) checkTables() {
	for p := range int32(partitions) {
		if k.copy.failure != nil {
			return
		}
		theirs, _ := k.source.nodes[0].table(p)
		for _, n := range k.copy.holders(p) {
			if ours, _ := n.table(p); !maps.Equal(ours, theirs) || len(ours) != len(k.live[p]) {
				n.w.fail("partition %d has another table on broker %d: %d keys, and %d at the source", p, n.id, len(ours), len(theirs))
			}
		}
	}
}
