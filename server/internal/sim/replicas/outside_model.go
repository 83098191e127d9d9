package replicas

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// This file has every exception to the invariants of a drawn run. Each follows one of two events that the fault model excludes: an unclean
// election, or an older copy of a disk that the controller takes for a complete replica. Both pass through leaveModel, so a run inside the
// model (inside_model.go) can reach no exception.

// leaveModel precedes an event that weakens the checks.
func (w *world) leaveModel(event string, p int32) {
	if w.mix.inside {
		w.fail("partition %d has %s, although all faults are inside the model", p, event)
	}
}

// electedUncleanly voids what clients were told before a leader epoch.
func (w *world) electedUncleanly(p, leader, epoch int32) {
	l := &w.ledger
	w.note("the election of partition %d is unclean", p)
	w.leaveModel("an unclean election", p)
	l.thinned[p] = max(l.thinned[p], l.relies[p][leader-1])
	if !w.mix.losesNothing() {
		l.since[p], l.deletions.acknowledged[p] = epoch, 0
		l.known[p], l.end[p], l.read[p], l.epoch[p] = nil, 0, 0, epoch
	}
}

// fetchedAfterElection follows each fetch. A replica that was elected uncleanly copies from its former leader until it gets the metadata,
// so the log that it leads with may lack more keys than the one that it had at the election.
func (n *node) fetchedAfterElection(p int32) {
	l, now, known := &n.w.ledger, n.w.head.partition(p), n.image.Topic(topic).Partition(p)
	if n.w.isVoid(p, known.LeaderEpoch) && electable(now.ISR, now.ELR, n.id) {
		l.thinned[p] = max(l.thinned[p], l.relies[p][n.id-1])
	}
}

// isVoid reports whether an unclean election has followed a leader epoch, so that its acknowledgements promise nothing.
func (w *world) isVoid(p, epoch int32) bool { return epoch < w.ledger.since[p] }

// mayHaveLostMarker reports whether a transaction may stay open, or end otherwise than its producer was told.
func (w *world) mayHaveLostMarker(p int32) bool { return w.ledger.since[p] > 0 }

// mayMissOpenTransaction reports whether a transaction that has lost its marker may be unknown to a replica that begins at an offset.
func (w *world) mayMissOpenTransaction(p int32, from, stable int64) bool {
	return w.mayHaveLostMarker(p) && from > 0 && stable <= from
}

// mayHaveOtherStart reports whether a replica may have a log start offset that its leader never had.
func (w *world) mayHaveOtherStart(p int32) bool { return w.ledger.since[p] > 0 }

// mayLack reports whether the values of a key are all so old that an unclean leader may never have got them.
func (l *promises) mayLack(p int32, values ...string) bool {
	for _, value := range values {
		digits, _, _ := strings.Cut(value, ":")
		if offset, err := strconv.ParseInt(digits, 10, 64); err == nil && offset >= l.thinned[p] {
			return false
		}
	}
	return true
}

// dropExpected removes from a comparison of replicas the real differences that an unclean election leaves.
func (w *world) dropExpected(p int32, r *verifyproto.Result) {
	r.Differences = slices.DeleteFunc(r.Differences, func(d verifyproto.Difference) bool {
		return d.Part == verifyproto.InStart && w.mayHaveOtherStart(p) || d.Part == verifyproto.InKey && d.Offset < w.ledger.thinned[p]
	})
	r.LeftOut = slices.DeleteFunc(r.LeftOut, func(o verifyproto.Omission) bool {
		return w.mayHaveLostMarker(p) && strings.Contains(o.Text, "from the deleted offset") ||
			w.mayHaveOtherStart(p) && startsLater(o)
	})
}

// A copy from the last moments of a broker has the stamp that the controller knows, so the broker stays eligible without some
// acknowledged records. The other electable replicas are the witnesses:
//
//   - A witness cuts none of those records, unless the restored leader has records that the witness lacks, or has waited long for the
//     controller. It sets them aside then.
//   - The partition may also go on without any witness: as many replicas have failed as min.insync.replicas counts on.
//
// In both cases clients have lost records, and the run ends as excused. Otherwise they lose nothing.
//
// Brokers that do not trust an unclean stop have no such excuse: every copy counts as noticed, and no record may be lost.

// errExcused ends a run without a violation.
var errExcused = errors.New("acknowledged records are lost, and no rule could prevent it")

// yieldsFor is how long a restored leader waits to be replaced.
const yieldsFor = 5 * time.Second

// shortfall is a replica that may be elected although it lacks acknowledged records.
type shortfall struct {
	node      *node
	witnesses []int32
	// since is when its disk was put back.
	since time.Duration
	// leftISR is false while the session of the previous process keeps the replica in the ISR, which then proves nothing.
	leftISR bool
}

func (w *world) excuse(format string, args ...any) {
	if w.failure == nil {
		w.note("the run ends: "+format, args...)
		w.failure = errExcused
		w.report.Excused++
	}
}

// records returns the values of a partition on a broker's disk, by offset.
func (n *node) records(p int32) map[int64]string {
	all := map[int64]string{}
	n.stored(p, func(r *record.Record) { all[r.Offset] = string(r.Value) })
	return all
}

// noteShortfalls follows the return of such a copy.
func (n *node) noteShortfalls() {
	w := n.w
	for p := range int32(partitions) {
		part, last := w.head.partition(p), w.ledger.end[p]-1
		value, has := n.records(p)[last]
		whole := last < 0 || has && value == w.ledger.known[p][last]
		if whole && !n.mayLackMarker(p) || !electable(part.ISR, part.ELR, n.id) {
			continue
		}
		w.note("broker %d may lead partition %d, and lacks records", n.id, p)
		w.leaveModel("an electable replica that lacks records", p)
		others := slices.DeleteFunc(slices.Concat(part.ISR, part.ELR), func(id int32) bool { return id == n.id })
		w.short[p] = &shortfall{node: n, witnesses: others, since: w.now}
	}
	w.watchShortfalls()
}

// mayLackMarker reports whether the last marker of another replica is not on this disk. The ledger does not know which are acknowledged.
func (n *node) mayLackMarker(p int32) bool {
	own := n.records(p)
	return n.w.mix.transactional && slices.ContainsFunc(n.w.holders(p), func(other *node) bool {
		last, marker := int64(-1), ""
		for offset, value := range other.records(p) {
			if _, isRecord := numberOf(value); !isRecord && value != "" && offset > last {
				last, marker = offset, value
			}
		}
		return own[last] != marker
	})
}

// watchShortfalls follows each change of the metadata.
func (w *world) watchShortfalls() {
	for p, s := range w.short {
		if s == nil {
			continue
		}
		part, id := w.head.partition(int32(p)), s.node.id
		s.witnesses = slices.DeleteFunc(s.witnesses, func(id int32) bool { return !electable(part.ISR, part.ELR, id) })
		s.leftISR = s.leftISR || !slices.Contains(part.ISR, id)
		switch {
		case !electable(part.ISR, part.ELR, id), s.leftISR && slices.Contains(part.ISR, id) && part.Leader > 0 && part.Leader != id:
			w.short[p], s.node.lackedBefore[p] = nil, part.LeaderEpoch
			w.report.Witnessed++
		case len(s.witnesses) == 0:
			w.excuse("partition %d has no electable replica with all records", p)
		}
	}
}

// lacks reports whether a broker has such a replica.
func (n *node) lacks(p int32) bool { return n.w.short[p] != nil && n.w.short[p].node == n }

// mayEndEarly reports whether a broker led with such a replica in a leader epoch.
func (n *node) mayEndEarly(p, epoch int32) bool { return n.lacks(p) || epoch < n.lackedBefore[p] }

// watchWitness returns the check for after a broker has taken a diverging epoch from a leader.
func (n *node) watchWitness(p int32, leader *node) (check func()) {
	w, s := n.w, n.w.short[p]
	if !leader.lacks(p) || !slices.Contains(s.witnesses, n.id) {
		return func() {}
	}
	had, end, start := n.records(p), n.logEnd(p), max(n.localStart(p), 0)
	return func() {
		now := n.logEnd(p)
		if n.after != nil {
			w.excuse("broker %d loses its power while it compares partition %d", n.id, p)
		}
		if now < 0 || now >= end {
			return
		}
		forked := w.mix.acksOne > 0 && (leader.m == nil || leader.logEnd(p) > now) // such a record may not be on its disk
		for offset, value := range leader.records(p) {
			other, has := had[offset]
			forked = forked || offset >= start && (!has || other != value)
		}
		if !forked && w.now-s.since < yieldsFor {
			w.fail("broker %d cuts partition %d at offset %d, although its log continues the leader's", n.id, p, now)
		}
		known, kept := w.ledger.known[p], map[int64]bool{}
		n.stored(p, func(r *record.Record) { kept[r.Offset] = kept[r.Offset] || string(r.Value) == known[r.Offset] })
		for _, offset := range slices.Sorted(maps.Keys(known)) {
			if value, has := had[offset]; has && value == known[offset] && offset >= now && !kept[offset] {
				w.fail("broker %d has cut the acknowledged record at offset %d of partition %d, and has not set it aside", n.id, offset, p)
			}
		}
		w.excuse("broker %d sets the end of partition %d aside", n.id, p)
	}
}
