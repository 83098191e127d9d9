package commitlog

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
)

// keptBatches is how many of a producer's last batches are remembered: as many as an idempotent producer may have in flight, so that
// each can be recognized as a duplicate.
const keptBatches = 5

// batchMetadata is what the log remembers of a producer's batch in order to recognize a duplicate, like Kafka's BatchMetadata.
type batchMetadata struct {
	lastSequence int32
	offsetDelta  int32 // the last offset minus the first offset
	lastOffset   int64
	timestamp    int64 // max timestamp, ms
}

func batchMetadataOf(h *record.Header) batchMetadata {
	return batchMetadata{lastSequence: h.LastSequence(), offsetDelta: h.LastOffsetDelta, lastOffset: h.LastOffset(), timestamp: h.MaxTimestamp}
}

func (m *batchMetadata) firstSequence() int32 {
	if m.lastSequence >= m.offsetDelta {
		return m.lastSequence - m.offsetDelta
	}
	return math.MaxInt32 - (m.offsetDelta - m.lastSequence) + 1
}

// producer is what the log knows of one producer id (KIP-98).
type producer struct {
	id                  int64
	epoch               int16
	numBatches          int8 // the number of valid entries in batches
	historySearchFailed bool // a search for its earlier batches has failed, and is not repeated (producer_history.go)
	coordinatorEpoch    int32
	timestamp           int64                      // of the last batch or marker, ms
	txnFirst            int64                      // first offset of the open transaction; -1 if none
	batches             [keptBatches]batchMetadata // oldest first

	prev, next *producer // links of the LRU list of the producers in memory, most recently used first
}

func (p *producer) last() *batchMetadata {
	if p.numBatches == 0 {
		return nil
	}
	return &p.batches[p.numBatches-1]
}

func (p *producer) add(m batchMetadata) {
	if p.numBatches == keptBatches {
		copy(p.batches[:], p.batches[1:])
		p.numBatches--
	}
	p.batches[p.numBatches] = m
	p.numBatches++
}

// expired reports whether the producer has not written after the time cutoffMs. A producer with an open transaction never expires.
func (p *producer) expired(cutoffMs int64) bool { return p.txnFirst < 0 && p.timestamp <= cutoffMs }

func (p *producer) entry() SnapshotEntry {
	e := SnapshotEntry{
		ProducerID: p.id, Epoch: p.epoch, LastSequence: record.NoSequence, LastOffset: -1,
		Timestamp: p.timestamp, CoordinatorEpoch: p.coordinatorEpoch, TxnFirstOffset: p.txnFirst,
	}
	if m := p.last(); m != nil {
		e.LastSequence, e.LastOffset, e.OffsetDelta = m.lastSequence, m.lastOffset, m.offsetDelta
	}
	return e
}

// txn is an open or completed transaction in this partition.
type txn struct {
	producerID  int64
	first, last int64 // last is the offset of its marker; -1 while it is open
}

func byFirstOffset(a, b txn) int { return cmp.Compare(a.first, b.first) }

// txnMarker is the content of a transaction marker, the COMMIT or ABORT control record that ends a transaction (Kafka's
// EndTransactionMarker).
type txnMarker struct {
	found            bool // false if compaction has emptied the batch, or it has another kind of control record
	commit           bool
	coordinatorEpoch int32
}

// producerTable is the state of a log's idempotent and transactional producers, like Kafka's ProducerStateManager. It is guarded by
// Log.mu.
//
// The field limit is the maximum number of producers that are resident in memory; there may be more while the disk is full. Beyond
// that, the least recently used ones are spilled to a file (spill.go). A producer is never dropped to save space: it expires only by
// time, and not while it has an open transaction.
type producerTable struct {
	limit    int
	resident map[int64]*producer
	ring     producer    // the sentinel of the LRU list
	spill    *spillTable // nil until the first producer is evicted from memory
	newSpill func() *spillTable
	stats    *producerStats

	ongoing            []txn // the open transactions, sorted by first offset
	changed            bool  // the table has changed since the last snapshot
	clearedByPromotion bool  // an opened record has emptied the table (clearAtPromotion)

	verifying verifications
}

func newProducers(limit int, newSpill func() *spillTable, stats *producerStats) *producerTable {
	p := &producerTable{limit: limit, newSpill: newSpill, stats: stats}
	p.ring.prev, p.ring.next = &p.ring, &p.ring
	return p
}

func (ps *producerTable) count() int {
	n := len(ps.resident)
	if ps.spill != nil {
		n += ps.spill.numProducers
	}
	return n
}

// spilled reports whether some producers are in the spill file instead of in memory.
func (ps *producerTable) spilled() bool { return ps.spill != nil && ps.spill.numProducers > 0 }

// report publishes the size of the table in stats.
func (ps *producerTable) report() {
	ps.stats.ids.Store(int32(ps.count()))
	if ps.spill != nil {
		ps.stats.spillPages.Store(int32(len(ps.spill.pages)))
	}
}

// clearAtPromotion empties the table at an opened record: the control record that is written when a mirror of another cluster's partition
// is promoted to take writes (linked.go). The producer ids before that record were assigned by the source cluster, and this cluster
// assigns the same ids to other producers.
func (ps *producerTable) clearAtPromotion() {
	ps.close()
	*ps = producerTable{limit: ps.limit, newSpill: ps.newSpill, stats: ps.stats, changed: true, clearedByPromotion: true}
	ps.ring.prev, ps.ring.next = &ps.ring, &ps.ring
}

// mayNeedReload reports whether the producer state may have to be reloaded after a truncation. That is so if the table has producers. It is
// also so if the table was emptied when this partition stopped mirroring a partition of another cluster and began to take writes
// (clearAtPromotion): a truncation that removes the control record of that event must bring the earlier producers back.
func (ps *producerTable) mayNeedReload() bool { return ps.clearedByPromotion || ps.count() > 0 }

func (p *producer) unlink() { p.prev.next, p.next.prev = p.next, p.prev }

func (ps *producerTable) pushFront(p *producer) {
	p.prev, p.next = &ps.ring, ps.ring.next
	ps.ring.next.prev = p
	ps.ring.next = p
}

// get returns the producer with an id, or nil if it is not known. A spilled producer is moved back into memory.
func (ps *producerTable) get(id int64) (*producer, error) {
	if p := ps.resident[id]; p != nil {
		if ps.ring.next != p {
			p.unlink()
			ps.pushFront(p)
		}
		return p, nil
	}
	if !ps.spilled() {
		return nil, nil
	}
	p, err := ps.spill.take(id)
	if err != nil || p == nil {
		return nil, err
	}
	return p, ps.insert(p)
}

// insert adds a producer to memory. If the limit is reached, it first spills the least recently used ones.
func (ps *producerTable) insert(p *producer) error {
	if ps.resident == nil {
		ps.resident = make(map[int64]*producer)
	}
	for len(ps.resident) >= ps.limit {
		cold := ps.ring.prev
		err := ps.toSpill(cold)
		if isTransient(err) {
			break // exceed the limit: few new producers can append while the disk is full or no descriptor is free
		}
		if err != nil {
			return err
		}
		cold.unlink()
		delete(ps.resident, cold.id)
	}
	ps.resident[p.id] = p
	ps.pushFront(p)
	ps.report()
	return nil
}

func (ps *producerTable) toSpill(p *producer) error {
	if ps.spill == nil {
		ps.spill = ps.newSpill()
	}
	if err := ps.spill.put(p); err != nil {
		return fmt.Errorf("spill producer %d: %w", p.id, err)
	}
	return nil
}

// check validates a batch against its producer's state, before anything is written. For a duplicate it returns the original batch.
func (ps *producerTable) check(h *record.Header, m txnMarker, a *AppendOptions, tp kafka.TopicPartition) (duplicate *batchMetadata, err error) {
	origin := a.Origin
	p, err := ps.get(h.ProducerID)
	if err != nil {
		return nil, ioError(err)
	}
	if a.RefuseSequenceGap && leavesGap(h, p) {
		return nil, ErrOvertakesEarlierBatch
	}
	verify := a.VerifyTransaction && origin == Client && h.Transactional() && !h.Control()
	if p == nil && verify {
		return nil, ps.checkVerified(h, p, a.Guard, tp)
	}
	if p == nil || origin == replication {
		return nil, nil // the leader has validated a replicated batch, and an unknown producer may begin at any sequence
	}
	if h.Control() {
		if !m.found {
			return nil, nil
		}
		return nil, p.checkMarker(h, m, a.TransactionVersion, tp)
	}
	first := h.BaseSequence
	if origin == Client && h.ProducerEpoch == p.epoch {
		for i := range p.batches[:p.numBatches] {
			if b := &p.batches[i]; b.firstSequence() == first && b.lastSequence == h.LastSequence() {
				return b, nil
			}
		}
	}
	if h.ProducerEpoch < p.epoch {
		return nil, staleEpoch(h, p, tp)
	}
	if verify {
		if err := ps.checkVerified(h, p, a.Guard, tp); err != nil {
			return nil, err
		}
	}
	if origin == Client {
		switch {
		case h.ProducerEpoch != p.epoch:
			if first != 0 && p.epoch != record.NoProducerEpoch {
				return nil, kafka.OutOfOrderSequenceNumber.Errorf("producer %d begins epoch %d in %s with sequence %d; a new epoch begins with 0 (the epoch before was %d)", h.ProducerID, h.ProducerEpoch, tp, first, p.epoch)
			}
		case p.epoch == record.NoProducerEpoch: // without an epoch, the sequence is not checked
		default:
			last := record.NoSequence
			if m := p.last(); m != nil {
				last = m.lastSequence
			}
			if next := int64(last) + 1; int64(first) != next && !(first == 0 && last == math.MaxInt32) {
				return nil, kafka.OutOfOrderSequenceNumber.Errorf("producer %d sent sequence %d to %s, where %d was the last", h.ProducerID, first, tp, last)
			}
		}
	}
	if p.txnFirst >= 0 && !h.Transactional() {
		return nil, kafka.InvalidTxnState.Errorf("producer %d has an open transaction in %s, but sent a non-transactional batch",
			h.ProducerID, tp)
	}
	return nil, nil
}

// leavesGap reports whether a batch skips sequence numbers, so that an earlier batch of its producer is missing. p is nil for an
// unknown producer.
func leavesGap(h *record.Header, p *producer) bool {
	switch {
	case p != nil && h.ProducerEpoch < p.epoch:
		return false
	case p == nil || h.ProducerEpoch > p.epoch || p.numBatches == 0:
		return h.BaseSequence > 0
	}
	return refused.IsLaterSequence(h.BaseSequence-1, p.last().lastSequence)
}

func staleEpoch(h *record.Header, p *producer, tp kafka.TopicPartition) error {
	return kafka.InvalidProducerEpoch.Errorf("producer %d wrote to %s with epoch %d, but epoch %d was seen", h.ProducerID, tp, h.ProducerEpoch, p.epoch)
}

// txnOutcome is a transaction that a marker has just committed or aborted.
type txnOutcome struct {
	txn
	aborted          bool
	lastStableOffset int64 // the last stable offset after it, as far as this log knows
}

// apply updates the table with a batch that is in the log. It returns the transaction that the batch has ended. The field last of the
// result is -1 if the batch ended no transaction.
func (ps *producerTable) apply(h *record.Header, m txnMarker) (txnOutcome, error) {
	none := txnOutcome{txn: txn{last: -1}}
	if h.Control() && !m.found {
		return none, nil
	}
	p, err := ps.get(h.ProducerID)
	if err != nil {
		return none, err
	}
	if p == nil {
		p = &producer{id: h.ProducerID, epoch: record.NoProducerEpoch, coordinatorEpoch: -1, timestamp: record.NoTimestamp, txnFirst: -1}
		if err := ps.insert(p); err != nil {
			return none, err
		}
	}
	ps.changed = true
	if h.Transactional() {
		ps.clearVerification(h)
	}
	if p.epoch != h.ProducerEpoch {
		p.epoch, p.numBatches = h.ProducerEpoch, 0
	}
	p.timestamp = h.MaxTimestamp
	if !h.Control() {
		p.add(batchMetadataOf(h))
		if h.Transactional() && p.txnFirst < 0 {
			p.txnFirst = h.BaseOffset
			ps.ongoing = append(ps.ongoing, txn{h.ProducerID, h.BaseOffset, -1})
		}
		return none, nil
	}
	p.coordinatorEpoch = m.coordinatorEpoch
	if p.txnFirst < 0 {
		return none, nil // a marker of a transaction that wrote nothing here
	}
	e := txnOutcome{txn: txn{h.ProducerID, p.txnFirst, h.BaseOffset}, aborted: !m.commit, lastStableOffset: h.BaseOffset + 1}
	p.txnFirst = -1
	if i, found := slices.BinarySearchFunc(ps.ongoing, e.txn, byFirstOffset); found && i == 0 {
		ps.ongoing = ps.ongoing[1:] // the usual case, without moving the others
	} else if found {
		ps.ongoing = slices.Delete(ps.ongoing, i, i+1)
	}
	if len(ps.ongoing) > 0 {
		e.lastStableOffset = ps.ongoing[0].first
	}
	return e, nil
}

// firstOngoing returns the first offset of the oldest open transaction, or -1 if none is open.
func (ps *producerTable) firstOngoing() int64 {
	if len(ps.ongoing) == 0 {
		return -1
	}
	return ps.ongoing[0].first
}

// restore adds a producer from a snapshot to the table. The first ones stay in memory, because a snapshot begins with the most
// recently used producers. The caller must call finishRestore after the last one.
func (ps *producerTable) restore(e SnapshotEntry) error {
	p := producer{
		id: e.ProducerID, epoch: e.Epoch, coordinatorEpoch: e.CoordinatorEpoch, timestamp: e.Timestamp, txnFirst: e.TxnFirstOffset,
	}
	if e.LastOffset >= 0 {
		p.add(batchMetadata{lastSequence: e.LastSequence, offsetDelta: e.OffsetDelta, lastOffset: e.LastOffset, timestamp: e.Timestamp})
	}
	if ps.resident[p.id] != nil {
		return fmt.Errorf("%w: it has producer %d more than once", ErrSnapshotCorrupt, p.id)
	}
	if p.txnFirst >= 0 {
		ps.ongoing = append(ps.ongoing, txn{p.id, p.txnFirst, -1})
	}
	if len(ps.resident) >= ps.limit {
		if err := ps.toSpill(&p); !isTransient(err) {
			return err
		}
	}
	return ps.insert(new(p))
}

// finishRestore completes the loading of a snapshot: it sorts the open transactions, and publishes the size of the table.
func (ps *producerTable) finishRestore() {
	slices.SortFunc(ps.ongoing, byFirstOffset)
	ps.report()
}

// expire runs one step of a scan that removes the producers which have not written after the time cutoffMs. The parameter from is a
// producer id: pass math.MinInt64 in the first call, and then the returned next, until done is true.
func (ps *producerTable) expire(from, cutoffMs int64) (next int64, done bool, err error) {
	before := ps.count()
	if from == math.MinInt64 {
		ps.expireVerifications(cutoffMs)
	}
	next, done = 0, true
	if ps.spill != nil {
		next, done, err = ps.spill.expire(from, cutoffMs)
	}
	for p := ps.ring.next; p != &ps.ring; p = p.next { // in every step, since producers move between memory and the file
		if p.expired(cutoffMs) {
			p.unlink()
			delete(ps.resident, p.id)
		}
	}
	ps.changed = ps.changed || ps.count() < before
	ps.report()
	return next, done, err
}

// expireAll runs all steps of expire at once.
func (ps *producerTable) expireAll(cutoffMs int64) (err error) {
	for from, done := int64(math.MinInt64), false; !done && err == nil; {
		from, done, err = ps.expire(from, cutoffMs)
	}
	return err
}

func (ps *producerTable) close() {
	if ps.spill != nil {
		ps.spill.close()
	}
	ps.stats.ids.Store(0)
	ps.stats.spillPages.Store(0)
}
