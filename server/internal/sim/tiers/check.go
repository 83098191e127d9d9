package tiers

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// entry is a committed record, alone in its batch.
type entry struct {
	offset  int64
	epoch   int32
	written time.Time
	before  *entry // in its branch
	batch   []byte
	revived bool // an unclean leader had it on its disk, and no copy of it has ended since
}

// ledger has all records, and what was decided about them.
type ledger struct {
	records []*entry
	// decided has, for the epoch of a leader, the offset below which retention or an operator has let it delete. That covers the records
	// of all branches up to its epoch: an unclean election has dropped those of the others.
	decided map[int32]int64
	// deleted is the log start offset that a client was promised.
	deleted int64
	atRest  bool
	uncertainty
}

func (l *ledger) newRecord(history []*entry, epoch int32) *entry {
	r := &entry{offset: int64(len(history)), epoch: epoch, written: time.Now()}
	if r.offset > 0 {
		r.before = history[r.offset-1]
	}
	o := record.NewBuilderOptions()
	o.BaseOffset, o.LeaderEpoch = r.offset, epoch
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: r.written.UnixMilli(), Value: binary.BigEndian.AppendUint32(nil, uint32(len(l.records)))})
	r.batch = b.Build(nil)
	l.records = append(l.records, r)
	return r
}

// parse returns the records in a row of batches. A batch ends with its value and the count of its headers.
func (l *ledger) parse(batches []byte) (all []*entry) {
	for len(batches) > 0 {
		h, rest, err := record.SplitChecked(batches)
		if err != nil {
			panic(err)
		}
		all, batches = append(all, l.records[binary.BigEndian.Uint32(batches[h.Length-5:])]), rest
	}
	return all
}

// branchTo returns a history that ends at an offset, with the epoch if that is known.
func (l *ledger) branchTo(end int64, epoch int32) []*entry {
	history := make([]*entry, end)
	for _, r := range slices.Backward(l.records) {
		if r.offset == end-1 && (epoch < 0 || r.epoch == epoch) {
			for ; r != nil; r = r.before {
				history[r.offset] = r
			}
			break
		}
	}
	return history
}

func (l *ledger) decide(epoch int32, offset int64) { l.decided[epoch] = max(l.decided[epoch], offset) }

// released reports whether a decision lets a record be deleted.
func (l *ledger) released(r *entry) bool {
	for epoch, offset := range l.decided {
		if r.epoch <= epoch && r.offset < offset {
			return true
		}
	}
	return false
}

// expire lets every broker that takes itself for the leader delete what is older than retention.ms.
func (w *world) expire() {
	for _, n := range w.nodes {
		if n.lead == nil || w.retention == 0 {
			continue
		}
		for _, r := range n.history {
			if time.Since(r.written) > w.retention {
				w.ledger.decide(n.lead.Epoch(), r.offset+1)
			}
		}
	}
}

// checkStored fails if a leader's local retention has deleted the last copy of a record that nothing has released.
func (w *world) checkStored(n *node, deleted []*entry) {
	for _, r := range deleted {
		if !w.ledger.released(r) && !has(w.store.objects, r) && !has(w.store.missing, r) {
			w.fail("broker %d has deleted offset %d of epoch %d from its disk, and the store lacks it", n.id, r.offset, r.epoch)
		}
	}
}

// checkDeleted fails if a deleted object had the last copy of a record that nothing has released. That of a dropped branch counts
// too, unless its period is over.
func (w *world) checkDeleted(by *node, key string, o *object) {
	for _, r := range o.records {
		onDisk := func(n *node) bool { return r.offset >= n.log.StartOffset() && n.has(r) }
		switch {
		case w.ledger.released(r), has(w.store.objects, r), has(w.store.missing, r), slices.ContainsFunc(w.nodes, onDisk):
		case w.tiered && o.period == w.period, w.leader.has(r) && !w.excuses(otherBranch, r):
			w.fail("broker %d has deleted the last copy of offset %d of epoch %d, in %s", by.id, r.offset, r.epoch, shortNames.Replace(key))
		}
	}
}

func (n *node) has(r *entry) bool {
	return r.offset < int64(len(n.history)) && n.history[r.offset] == r
}

// consume reads from the start of the partition to that of the leader's log. It gets each record of the leader's history, or an error.
func (w *world) consume() {
	n, l := w.leader, &w.ledger
	if n.lead != nil && l.atRest && !n.settled() {
		w.fail("the leader does not find out what the store has")
	}
	if !n.settled() {
		return
	}
	start := n.lead.Start()
	w.checkStart(start)
	for at := start; at < n.log.StartOffset() && w.failure == nil; {
		got, next, err := w.fetch(at)
		if err != nil {
			w.checkError(n.history[at], err)
			at++
			continue
		}
		if next != at+int64(len(got)) || len(got) == 0 {
			w.fail("a consumer at offset %d gets %d records, and continues at %d", at, len(got), next)
		}
		for _, r := range got {
			if r.offset != at || !n.has(r) && !w.excuses(otherBranch, r) {
				w.fail("a consumer at offset %d gets offset %d of epoch %d, which is of another branch", at, r.offset, r.epoch)
			}
			at++
			w.report.Read++
		}
	}
}

func (w *world) fetch(offset int64) (got []*entry, next int64, err error) {
	for {
		s, _, err := w.leader.lead.Read(offset, 1<<20, true, nil)
		if errors.Is(err, tier.ErrComing) {
			w.Wait()
			continue
		}
		if err != nil || s.Range == nil {
			return nil, s.NextOffset, err
		}
		defer s.Range.Release()
		b := make([]byte, s.Range.Len())
		_, err = s.Range.ReadAt(b, 0)
		return w.ledger.parse(b), s.NextOffset, err
	}
}

// checkStart fails if the start has moved without a decision, or has moved back.
func (w *world) checkStart(start int64) {
	l := &w.ledger
	if start < l.deleted && !w.excuses(deletionUndone, nil) {
		w.fail("the partition begins at %d, although the records below %d were deleted", start, l.deleted)
	}
	if start == 0 {
		return
	}
	if r := w.leader.history[start-1]; !l.released(r) && !w.excuses(startMoved, r) {
		w.fail("the partition begins at %d, although nothing has deleted offset %d of epoch %d", start, r.offset, r.epoch)
	}
}

// checkError fails for an error that makes a consumer skip records or stop. At rest, there is no error at all.
func (w *world) checkError(r *entry, err error) {
	l := &w.ledger
	w.report.Errors++
	switch {
	case kafka.CodeOf(err) == kafka.OffsetOutOfRange:
		w.fail("a consumer at offset %d is told to skip records: %v", r.offset, err)
	case !l.atRest && tiering.MayCome(err): // the consumer retries
	case w.Mode == OutsideModel:
		w.checkHole(r, err)
	default:
		w.fail("the store has lost nothing, and a consumer at offset %d gets: %v", r.offset, err)
	}
}

// checkLitter fails if the store keeps, at rest, a segment below the start or an earlier leader's floor.
func (w *world) checkLitter() {
	if !w.leader.settled() || w.excuses(litter, nil) {
		return
	}
	for key, o := range w.store.objects {
		if strings.HasSuffix(key, ".floor") && o.period == w.period && !strings.HasSuffix(key, fmt.Sprintf(".%d.floor", w.epoch)) {
			w.fail("the store keeps the floor of an earlier leader")
		}
		if strings.HasSuffix(key, ".log") && o.period == w.period && o.records[len(o.records)-1].offset < w.ledger.deleted {
			w.fail("the store keeps a segment below offset %d, where the partition begins", w.ledger.deleted)
		}
	}
}
