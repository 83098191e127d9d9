package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
)

// checkMeant checks that a committed offset comes from a transaction that its producer has tried to commit.
func (w *txnWorld) checkMeant(app, serial string) {
	if n, err := strconv.Atoi(serial); err != nil || !w.meant[n] {
		w.fail("the offsets of an aborted transaction do not count", "%s is where transaction %s was, which its producer never committed", app, serial)
	}
}

// checkFinalState looks at everything when the applications have stopped.
func (w *txnWorld) checkFinalState() {
	seen := map[string]map[int]int{}
	for _, a := range w.apps {
		seen[a.name] = map[int]int{}
	}
	for _, p := range w.parts {
		end := p.log.EndOffset()
		if stable, err := p.log.LastStable(end); err != nil || stable != end {
			w.fail("when everything has healed, no transaction is open", "the last stable offset of %s is %d of %d (%v)", p, stable, end, err)
		}
		w.read(p, p.log.EndOffset(), func(r record.Record) {
			var app string
			var number, serial int
			_, err := fmt.Sscan(string(r.Value), &app, &number, &serial)
			w.must("read a record", err)
			if !w.meant[serial] {
				w.fail("no record of an aborted transaction is read", "%d of %s, of transaction %d in %s", number, app, serial, p)
			}
			if string(r.Key) != app {
				seen[app][number]++
			}
		})
	}
	for _, a := range w.apps {
		w.groups.OffsetFetch(&wire.OffsetFetchRequestGroups{GroupID: a.name, MemberEpoch: -1, Topics: []wire.OffsetFetchRequestGroupsTopics{{Name: inTopic, PartitionIndexes: []int32{0}}}}, true,
			func(r *wire.OffsetFetchResponseGroups, err error) {
				if err != nil || r.Topics[0].Partitions[0].ErrorCode != kafka.None {
					w.fail("when everything has healed, no transaction is open", "the offsets of %s: %v, %+v", a.name, err, r)
					return
				}
				w.checkOnce(a.name, int(r.Topics[0].Partitions[0].CommittedOffset), seen[a.name])
			})
	}
}

// checkOnce checks that every number below the committed offset was written once, and that no later one was written.
func (w *txnWorld) checkOnce(app string, position int, seen map[int]int) {
	const once = "what is read is written exactly once"
	for n := range position {
		if seen[n] != 1 {
			w.fail(once, "%s is at %d, and has written %d %d times", app, position, n, seen[n])
			return
		}
	}
	if len(seen) > max(0, position) {
		w.fail(once, "%s is at %d, and has written %d numbers", app, position, len(seen))
	}
}

// read reads a partition below an offset as consumers do that read committed records.
func (w *txnWorld) read(p *part, end int64, each func(record.Record)) {
	aborted, err := p.log.AbortedTxns(0, end)
	w.must("list the aborted transactions", err)
	slices.SortFunc(aborted, func(a, b commitlog.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	skipped := map[int64]bool{}
	w.batches(p.log, end, func(b record.Batch) {
		for len(aborted) > 0 && aborted[0].FirstOffset <= b.LastOffset() {
			skipped[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}
		if b.Control() {
			delete(skipped, b.ProducerID())
			return
		}
		if skipped[b.ProducerID()] {
			return
		}
		for r, err := range b.Records(nil) {
			w.must("read a record", err)
			each(r)
		}
	})
}
