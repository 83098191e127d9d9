package tiers

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/tier"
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
	// deleted is the start that a client was promised, until an unclean election or the end of a period.
	deleted int64
	// untiered is the highest start that a log had by an earlier period. Replicas differ below it, without the store knowing.
	untiered int64
	// unproven is the highest offset below which a leader knew no epochs, and the store had no segment that could tell them. The
	// indexes of that leader pass the gap on to its successors.
	unproven int64
	// unsure is the offset below which a leader could not know its branch.
	unsure int64
	// markedStart is where the leader's log began at its election, if the store had a .trimmed for that offset; otherwise 0.
	markedStart int64
	// markHidden says that a leader may have missed a start. Deleted records may then return, or count as a hole.
	markHidden bool
	atRest     bool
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

// doubt notes that a leader has to guess its branch below an offset, if there are several.
func (l *ledger) doubt(below int64) {
	first := map[int64]*entry{}
	for _, r := range l.records {
		if r.offset < below && first[r.offset] != nil {
			l.unsure = max(l.unsure, below)
		}
		first[r.offset] = r
	}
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

// judgeLeader notes whether a new leader can know its branch. One that began its log anew knows no epoch before that offset. The store
// then tells its branch, unless an epoch begins exactly there, or the segment that reaches the offset is missing.
func (w *world) judgeLeader() {
	n := w.leader
	epochs, err := n.log.History()
	w.must(err)
	l, first := &w.ledger, epochs[0].Start
	before := l.unsure
	l.markedStart = 0
	if start := n.log.StartOffset(); w.store.hasTrimmed(start) {
		l.markedStart = start
		w.report.Trimmed++
	}
	if first > 0 && !w.store.hasInPeriod(n.history[first-1]) {
		l.unproven = max(l.unproven, first)
	}
	l.doubt(l.unproven)
	if first > 0 && (n.beginsEpochAt(first) || w.store.loses || w.store.mislists) {
		l.doubt(first)
	}
	if l.unsure > before {
		w.report.Unsure++
	}
}

func (n *node) beginsEpochAt(offset int64) bool {
	return offset == int64(len(n.history)) || n.history[offset].epoch != n.history[offset-1].epoch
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
		case w.tiered && o.period == w.period, w.leader.has(r) && r.offset >= w.ledger.unsure:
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
			if r.offset != at || at >= l.unsure && !n.has(r) {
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

// checkStart fails if the start has moved without a decision, or has moved back. Only a start object can tell that the oldest
// segment is missing.
func (w *world) checkStart(start int64) {
	l := &w.ledger
	if start < l.deleted && !l.markHidden && !w.guessedWrong(l.deleted-1) {
		w.fail("the partition begins at %d, although the records below %d were deleted", start, l.deleted)
	}
	if start <= l.unsure || l.markHidden && w.store.loses {
		return
	}
	if r := w.leader.history[start-1]; !l.released(r) {
		w.fail("the partition begins at %d, although nothing has deleted offset %d of epoch %d", start, r.offset, r.epoch)
	}
}

// guessedWrong reports whether the leader could not know its branch at an offset, and has taken another one, with that one's start.
func (w *world) guessedWrong(offset int64) bool {
	served := w.leader.lead.EpochAt(offset)
	return offset < w.ledger.unsure && served >= 0 && served != w.leader.history[offset].epoch
}

// checkError fails for an error that makes a consumer skip records. At rest, only the records of a lost segment give an error.
func (w *world) checkError(r *entry, err error) {
	l := &w.ledger
	w.report.Errors++
	switch {
	case kafka.CodeOf(err) == kafka.OffsetOutOfRange:
		w.fail("a consumer at offset %d is told to skip records: %v", r.offset, err)
	case l.atRest && w.inMarkedGap(r):
		w.fail("the retention of the leader's own log has deleted offset %d, and a consumer gets: %v", r.offset, err)
	case !l.atRest, r.offset < max(l.unsure, l.untiered), l.markHidden && l.released(r):
	case w.report.Returned > 1 && l.released(r): // the leader of one branch has outdated the start of another
	case has(w.store.objects, r) && !has(w.store.missing, r):
		w.fail("the store has offset %d of epoch %d, and a consumer gets: %v", r.offset, r.epoch, err)
	case !has(w.store.missing, r) && !w.awaitedSecondCopy(r):
		w.fail("offset %d of epoch %d was deleted, and counts as a hole: %v", r.offset, r.epoch, err)
	case !slices.ContainsFunc(w.leader.lead.Holes(), func(h tier.Hole) bool { return h.From <= r.offset && r.offset < h.To }):
		w.fail("the leader reports no hole at offset %d, and a consumer gets: %v", r.offset, err)
	}
}

// awaitedSecondCopy reports whether a start has deleted a record, an unclean leader has brought it back and dropped that start, and
// no leader has copied it again. A successor without the record cannot tell that from a loss, and has to report a hole.
func (w *world) awaitedSecondCopy(r *entry) bool {
	if !r.revived || !w.ledger.released(r) {
		return false
	}
	for key, o := range w.store.objects {
		if o.period == w.period && strings.HasSuffix(key, ".dropped") && r.offset < offsetOf(key) {
			return true
		}
	}
	return false
}

// inMarkedGap reports whether a record lies just before the leader's log because of the leader's own retention, although the
// predecessor had marked that start before the election.
func (w *world) inMarkedGap(r *entry) bool {
	l := &w.ledger
	return r.offset == l.markedStart-1 && !l.markHidden && !w.store.loses && !w.store.mislists && w.report.Unclean == 0
}

// checkLitter fails if the store keeps, at rest, a segment below the start or an earlier leader's floor. A branch that returns
// brings its earlier start back, and leaves the segments of the leaders in between to its next decision.
func (w *world) checkLitter() {
	if !w.leader.settled() || w.ledger.markHidden || w.ledger.unsure > 0 || w.report.Unclean > 1 {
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
