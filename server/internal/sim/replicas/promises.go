package replicas

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
)

// What the clients of a drawn run may rely on:
//
//   - A record that was acknowledged with acks=all, or read, stays, until an unclean election. In a compacted topic a later
//     record with its key may take its place.
//   - With one replica in class disk that holds for acks=1, too, and no election excuses a loss: without moves there would be
//     none.
//   - With more replicas, acks=1 loses nothing when the leader changes without a failure or a reassignment by hand.
//   - No broker says that the partition begins after its first record, and records do not return after DeleteRecords.
//   - A broker on an older copy of its disk costs no record that another replica has.
//   - A read_committed consumer sees no record of an aborted transaction.

// promises are the parts of the ledger that only drawn runs have.
type promises struct {
	terms [partitions][]*term
	// since is the leader epoch of the last unclean election, which has voided all that clients knew before; 0 for none.
	since [partitions]int32
	// relies is the offset that a replica must reach to have every key; 0 once it has. thinned is the highest such offset of a replica
	// that was elected uncleanly. Below it, other replicas may keep values that this leader never got.
	relies  [partitions][maxBrokers]int64
	thinned [partitions]int64
	// aborted are the numbers of the records whose transactions abort. open counts the transactions without an acknowledged marker.
	aborted map[int]bool
	open    int

	deletions deletions
}

// term is the time for which one broker leads a partition without a break.
type term struct {
	first int32 // leader epoch
	// planned says that the previous leader worked, and was replaced by the cluster's own decision.
	planned bool
	// began is where the log ended when the leader learned of the term, -1 until then. early is the offset after the last record
	// that it has acknowledged with acks=1.
	began, early int64
}

// numberOf is the inverse of value. It returns false for a marker or a tombstone.
func numberOf(value string) (number int, ok bool) {
	_, err := fmt.Sscanf(value, "value %d", &number)
	return number, err == nil
}

// losesNothing reports whether the topic keeps every acknowledged record, whatever happens.
func (m *mix) losesNothing() bool { return m.factor == 1 && !m.cache }

// objectsTo reports whether the broker has asked the controller to replace a leader that lacks its records after a crash.
func (n *node) objectsTo(p, leaderEpoch int32) bool {
	return slices.ContainsFunc(n.objections, func(o wire.BrokerHeartbeatRequestObjections) bool {
		return o.PartitionIndex == p && o.LeaderEpoch == leaderEpoch
	})
}

// elected takes note of a change of a partition. failure says that the controller has fenced or registered a broker with it.
func (w *world) elected(before *metadata.Partition, r *wire.PartitionChangeRecord, failure bool) {
	p, l := r.PartitionID, &w.ledger
	if r.Leader >= kafka.NoNode && r.Leader != before.Leader {
		t := &term{first: before.LeaderEpoch + 1, began: -1}
		if before.Leader > 0 && r.Leader > 0 && !failure && !w.operator.reassigns && slices.Contains(before.ISR, r.Leader) {
			old := w.nodes[before.Leader-1]
			t.planned = !old.abrupt && old.m != nil && !w.nodes[r.Leader-1].objectsTo(p, before.LeaderEpoch)
		}
		l.terms[p] = append(l.terms[p], t)
	}
	switch {
	case r.LeaderRecoveryState <= 0 || r.Leader <= 0:
	// In class cache all logs may have lost their tails. Wary brokers compare them where the others elect the last leader uncleanly.
	case comparesLogs(before) && !w.mix.unclean && !(w.mix.wary && w.mix.cache):
		w.note("the longest log of partition %d is elected", p)
		w.report.Compared++
	default:
		w.electedUncleanly(p, r.Leader, before.LeaderEpoch+1)
	}
}

// termOf returns the index of the term that a leader epoch belongs to.
func (w *world) termOf(p, epoch int32) int {
	terms := w.ledger.terms[p]
	for i, t := range slices.Backward(terms) {
		if t.first <= epoch {
			return i
		}
	}
	return 0
}

// learned notes where the logs end that a broker has just begun to lead.
func (n *node) learned() {
	w := n.w
	for p := range int32(partitions) {
		part := n.image.Topic(topic).Partition(p)
		if part == nil || part.Leader != n.id {
			continue
		}
		i := w.termOf(p, part.LeaderEpoch)
		if t := w.ledger.terms[p][i]; t.began < 0 {
			if end, err := n.offsetAt(p, kafka.TimestampLatest, everything); err == nil {
				t.began = end
				n.checkElected(p, end)
				w.checkHandover(p, i)
			}
		}
	}
}

// acknowledged takes an answer of a drawn run.
func (w *world) acknowledged(a response) {
	p, l := a.partition, &w.ledger
	if part := a.node.image.Topic(topic).Partition(p); part != nil && part.Leader == a.node.id {
		a.epoch = part.LeaderEpoch // it may have lost the partition and got it back unawares
	}
	switch {
	case w.isVoid(p, a.epoch):
	case a.acks == -1 || w.mix.losesNothing():
		w.report.Acked++
		w.know(p, a.offset, w.mix.valueOf(a.number), "was acknowledged")
	default:
		i := w.termOf(p, a.epoch)
		l.terms[p][i].early = max(l.terms[p][i].early, a.offset+1)
		w.checkHandover(p, i+1)
	}
}

// checkHandover checks that a planned term began with all that the term before has acknowledged.
func (w *world) checkHandover(p int32, i int) {
	terms := w.ledger.terms[p]
	if i == 0 || i >= len(terms) {
		return
	}
	if t, early := terms[i], terms[i-1].early; t.planned && t.began >= 0 && t.began < early {
		w.fail("offset %d of partition %d was acknowledged with acks=1, and the leader of epoch %d began at offset %d, "+
			"although nothing had failed", early-1, p, t.first, t.began)
	}
}

func (n *node) offsetAt(p int32, timestamp int64, who int32) (int64, error) {
	q := replica.OffsetQuery{Topic: topic, Partition: p, CurrentLeaderEpoch: kafka.NoEpoch, Timestamp: timestamp, ReplicaID: who}
	found, err := n.m.ListOffsets(q)
	return found.Offset, err
}

// localStart returns where the local log of a replica begins, or 0 if the replica does not say.
func (n *node) localStart(p int32) int64 {
	start, err := n.offsetAt(p, kafka.TimestampEarliestLocal, everything)
	if err != nil {
		return 0
	}
	return start
}

// endTransaction ends the transaction of a record after a while. It commits only if the record was acknowledged.
func (w *world) endTransaction(p int32, number int, sender *transactor, acknowledged func() bool) {
	w.ledger.open++
	w.after(w.between(20*time.Millisecond, 200*time.Millisecond), func() {
		commit := acknowledged() && !w.one(3)
		w.ledger.aborted[number] = !commit
		marker := record.Marker{ProducerID: sender.id, ProducerEpoch: sender.epoch, Commit: commit, Timestamp: time.Now().UnixMilli()}
		w.writeMarker(p, sender, marker, 400*time.Millisecond)
	})
}

// writeMarker writes a marker until one is acknowledged, as a coordinator does.
func (w *world) writeMarker(p int32, sender *transactor, marker record.Marker, timeout time.Duration) {
	stored := func() bool { return false }
	if n, _ := w.leader(p); n != nil {
		entry := replica.AppendEntry{Topic: topic, Partition: p, Records: record.AppendMarker(nil, 0, 0, marker)}
		stored = n.send(&replica.AppendRequest{Acks: -1, Internal: true, Origin: commitlog.Coordinator,
			Entries: []replica.AppendEntry{entry}}, nil)
	}
	next := timeout
	if w.DrawsSettings { // retries at a fixed rate would outrun a follower that fetches one batch at a time
		next = min(2*timeout, 10*time.Second)
	}
	w.after(timeout, func() {
		if stored() {
			w.ledger.open--
			sender.busy = false
		} else {
			w.writeMarker(p, sender, marker, next)
		}
	})
}

// settled reports what is not at rest yet after the last write.
func (w *world) settled() error {
	if err := w.converged(); err != nil {
		return err
	}
	if w.ledger.open > 0 {
		return fmt.Errorf("%d transactions are open", w.ledger.open)
	}
	if w.ledger.deletions.pending > 0 {
		return fmt.Errorf("%d deletions are not acknowledged", w.ledger.deletions.pending)
	}
	for p := range int32(partitions) {
		leader := w.nodes[w.head.partition(p).Leader-1]
		if _, err := leader.offsetAt(p, kafka.TimestampEarliest, consumer); err != nil {
			return fmt.Errorf("the leader of partition %d does not know its start: %w", p, err)
		}
		committed, err := leader.offsetAt(p, kafka.TimestampLatest, consumer)
		if end, _ := leader.offsetAt(p, kafka.TimestampLatest, everything); err != nil || committed != end {
			return fmt.Errorf("partition %d ends at %d, and is committed up to %d: %v", p, end, committed, err)
		}
	}
	return nil
}

// history reads a partition from its leader as a consumer, also from object storage. It returns the values by offset, and the
// offsets that a read_committed consumer skips.
func (n *node) history(p int32) (stored map[int64]string, aborted map[int64]bool) {
	w := n.w
	stored, view := map[int64]string{}, committedView{}
	next, _ := n.offsetAt(p, kafka.TimestampEarliest, consumer)
	end, _ := n.offsetAt(p, kafka.TimestampLatest, consumer)
	isolation := kafka.ReadCommitted
	if w.mayHaveLostMarker(p) {
		isolation = kafka.ReadUncommitted
	}
	const tries = 20 // a response is empty while the records are on their way from object storage
	for empty := 0; next < end && w.failure == nil; {
		done := make(chan struct{})
		f := fetchRequest(p, next, consumer, kafka.NoEpoch)
		f.Isolation, f.Done = isolation, func(*replica.FetchRequest) { close(done) }
		n.m.Fetch(f)
		<-done
		x := &f.Responses[0]
		from, batches := next, take(x)
		view.add(batches, x.Aborted, from)
		next = w.each(batches, func(offset int64, value string) { stored[offset] = value }, next)
		if next > from {
			empty = 0
		} else if empty++; empty == tries {
			w.fail("a consumer of partition %d does not get past offset %d of %d: %v", p, next, end, x.Err)
		}
	}
	return stored, view.aborted
}

// checkDrawn compares what a consumer gets from the leader with what clients were told, and with the other replicas.
func (w *world) checkDrawn(p int32) {
	l := &w.ledger
	stored, aborted := w.nodes[w.head.partition(p).Leader-1].history(p)
	last := map[string]int64{} // the offset of the last record of each key that was not aborted
	for _, offset := range slices.Sorted(maps.Keys(stored)) {
		number, isRecord := numberOf(stored[offset])
		if isRecord && !w.mayHaveLostMarker(p) && aborted[offset] != l.aborted[number] {
			w.fail("record %d at offset %d of partition %d: its producer aborted: %t; consumers are told: %t",
				number, offset, p, l.aborted[number], aborted[offset])
		}
		if isRecord && !aborted[offset] {
			last[w.mix.keyOf(number)] = offset
		}
	}
	for _, offset := range slices.Sorted(maps.Keys(l.known[p])) {
		want := l.known[p][offset]
		got, there := stored[offset]
		number, isRecord := numberOf(want)
		compacted := !there && w.mix.compacted &&
			(!isRecord || w.mayBeAborted(p, number) || last[w.mix.keyOf(number)] > offset || w.mix.mayBeDeleted(p, number))
		if compacted {
			w.report.Compacted++
		} else if got != want && (there || offset >= l.deletions.requested[p]) {
			w.fail("partition %d has %.12q at offset %d, where clients saw %.12q", p, got, offset, want)
		}
	}
	for _, n := range w.holders(p) {
		w.checkReplica(n, p, stored)
	}
	w.checkStarts(p)
	w.checkAlike(p)
	w.note("partition %d ends with %d records", p, len(stored))
}

// checkReplica checks that the local log of a replica has the leader's records. Replicas compact at different times.
func (w *world) checkReplica(n *node, p int32, stored map[int64]string) {
	local, err := n.whole(p, everything)
	if err != nil {
		w.fail("node %d: partition %d cannot be read: %v", n.id, p, err)
	}
	has, start := map[int64]string{}, n.localStart(p)
	w.each(local, func(offset int64, value string) { has[offset] = value }, start)
	w.report.Tiered += int(min(start, math.MaxInt32))
	for _, offset := range slices.Sorted(maps.Keys(stored)) {
		if got, there := has[offset]; got != stored[offset] && offset >= start && (there || !w.mix.compacted) {
			w.fail("partition %d has %.12q at offset %d on node %d, and %.12q on its leader", p, got, offset, n.id, stored[offset])
		}
	}
}
