package commitlog

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/refused"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// A producer snapshot in Kafka's format has only the last batch of each producer. But a producer that got no response, because the
// node was killed or stopped, resends all its in-flight batches, and the first of them must be recognized as a duplicate too. Kafka
// refuses it as out of order. The producer can then only give up, or restart with a new epoch and write the records a second time.
//
// So when a producer resends a batch that precedes its known ones, the log is searched for its earlier batches. They lie close to its
// oldest known batch, so the search begins with the minHistoryBytes before that batch, and widens up to maxHistoryBytes. It gives up
// if two consecutive batches of the producer are further apart.
const (
	minHistoryBytes = 64 << 10
	maxHistoryBytes = 4 << 20

	// maxSearchedBytes limits all searches of one leader epoch to about a second in total, because they hold Log.mu. There can be
	// many searches: spilled producers, which are not in memory, cannot share one, and a client may retry a refused batch for
	// minutes.
	maxSearchedBytes = 1 << 30

	// searchedElections is how many elections a batch may be resent across.
	searchedElections = 4
)

// searchCost counts the bytes that the searches for earlier batches have read in one leader epoch.
type searchCost struct {
	leaderEpoch int32
	bytes       int64
}

// allows reports whether another search may begin in a leader epoch.
func (c *searchCost) allows(leaderEpoch int32) bool {
	if c.leaderEpoch != leaderEpoch {
		*c = searchCost{leaderEpoch: leaderEpoch}
	}
	return c.bytes < maxSearchedBytes
}

// checkProducer validates the producer epoch and the sequence of a batch, and returns the original if the batch is a duplicate. It
// also recognizes a duplicate whose original is no longer in the producer state, by searching the log. The caller holds mu.
func (l *Log) checkProducer(h *hotState, b *record.Header, m txnMarker, a *AppendOptions) (duplicate *batchMetadata, err error) {
	duplicate, err = l.checkWithHistory(h, b, m, a)
	if err == nil || a.Origin != Client || kafka.CodeOf(err) != kafka.OutOfOrderSequenceNumber {
		return duplicate, err
	}
	original, readErr := findBeforeElection(h, b, a.LeaderEpoch)
	switch {
	case readErr != nil && !segment.IsBadBatch(readErr): // a bad batch is reported when it is fetched
		return nil, ioError(fmt.Errorf("%s: look for a batch of producer %d from the previous leader: %w", l.tp, b.ProducerID, readErr))
	case original == nil:
		return nil, err
	}
	return original, nil
}

// findBeforeElection searches the log for the original of b among the last keptBatches that its producer had written at each of the
// last elections. It returns nil if there is none. It prevents this failure:
//
//  1. A Java producer has batches in flight to a leader that has replicated them and then becomes unreachable.
//  2. The producer learns of the new leader, and writes five more batches there.
//  3. The producer resends the first batches, which the producer state no longer has.
//  4. They are refused as out of order. The producer retries them until delivery.timeout.ms, and writes nothing else to the partition
//     meanwhile.
func findBeforeElection(h *hotState, b *record.Header, leaderEpoch int32) (*batchMetadata, error) {
	p := h.producers.resident[b.ProducerID]
	if p == nil || !p.precedesKnownBatches(b) || len(h.epochs.entries) == 0 || h.epochs.latest() != leaderEpoch {
		return nil, nil
	}
	elections := h.epochs.entries[max(0, len(h.epochs.entries)-searchedElections):]
	for _, e := range slices.Backward(elections) {
		if original, err := findBefore(h, p, b, e.Start, leaderEpoch); original != nil || err != nil {
			return original, err
		}
	}
	return nil, nil
}

// findBefore searches for the original of b among the last keptBatches that the producer p has written below the offset elected.
func findBefore(h *hotState, p *producer, b *record.Header, elected int64, leaderEpoch int32) (*batchMetadata, error) {
	for window := int64(minHistoryBytes); window <= maxHistoryBytes && h.historySearchCost.allows(leaderEpoch); window *= 4 {
		from, err := offsetNear(h, elected, -window)
		if err != nil {
			return nil, err
		}
		found, err := lastBatches(h, from, map[int64]int64{p.id: elected})
		batches := found[p.id]
		for i := range batches {
			if batches[i].firstSequence() == b.BaseSequence && batches[i].lastSequence == b.LastSequence() {
				return &batches[i], nil
			}
		}
		if err != nil || len(batches) == keptBatches {
			return nil, err
		}
	}
	return nil, nil
}

// checkWithHistory validates a batch against its producer's state. A producer snapshot has only each producer's last batch, so before
// it refuses a possible duplicate of an earlier one, it loads the earlier batches from the log and checks again.
func (l *Log) checkWithHistory(h *hotState, b *record.Header, m txnMarker, a *AppendOptions) (duplicate *batchMetadata, err error) {
	duplicate, err = h.producers.check(b, m, a, l.tp)
	if err == nil || a.Origin != Client {
		return duplicate, err
	}
	p := h.producers.resident[b.ProducerID] // check has loaded the producer into memory
	if p == nil || p.historySearchFailed || !p.mayRepeatUnknownBatch(b) {
		return nil, err
	}
	window := int64(minHistoryBytes)
	for !p.historySearchFailed && p.mayRepeatUnknownBatch(b) && h.historySearchCost.allows(a.LeaderEpoch) {
		err := loadEarlierBatches(h, p.firstKnownOffset(), window)
		window = min(4*window, maxHistoryBytes)
		if segment.IsBadBatch(err) { // a bad batch is reported when it is fetched
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			l.logger.Warn("the broker cannot check whether an idempotent producer's retry is a duplicate, because nearby batches in the "+
				"log are corrupt. Such retries fail with OUT_OF_ORDER_SEQUENCE_NUMBER. Check the log with `millrace log check`", logged.DuplicateCheckImpossible,
				"partition", l.tp, "producer", p.id, "err", err)
			p.historySearchFailed = true
			break
		}
		if err != nil {
			return nil, ioError(fmt.Errorf("%s: look for the last batches of producer %d: %w", l.tp, p.id, err))
		}
	}
	return h.producers.check(b, m, a, l.tp)
}

// mayRepeatUnknownBatch reports whether b may repeat one of the producer's last keptBatches that is not in memory: fewer than that are
// known, and b precedes them.
func (p *producer) mayRepeatUnknownBatch(b *record.Header) bool {
	return p.numBatches < keptBatches && p.precedesKnownBatches(b)
}

// precedesKnownBatches reports whether b has the producer's current epoch, and its sequences precede those of all known batches.
func (p *producer) precedesKnownBatches(b *record.Header) bool {
	return p.numBatches > 0 && b.ProducerEpoch == p.epoch && refused.IsLaterSequence(p.batches[0].firstSequence(), b.LastSequence())
}

// firstKnownOffset returns the base offset of the producer's oldest known batch.
func (p *producer) firstKnownOffset() int64 {
	return p.batches[0].lastOffset - int64(p.batches[0].offsetDelta)
}

// addEarlier inserts batches before the producer's known ones. It stops where the sequence numbers have restarted, because a new
// batch could otherwise be mistaken for a duplicate of one from before the restart.
func (p *producer) addEarlier(batches []batchMetadata) {
	for _, mark := range slices.Backward(batches) {
		if p.numBatches == keptBatches || !refused.IsLaterSequence(p.batches[0].firstSequence(), mark.lastSequence) {
			return
		}
		copy(p.batches[1:], p.batches[:p.numBatches])
		p.batches[0] = mark
		p.numBatches++
	}
}

// loadEarlierBatches reads about window bytes on each side of offset. Every producer in memory whose oldest known batch lies in that
// range gets its earlier batches from it. One scan serves all of them, because after a restart they resend at the same time, and
// Log.mu is held during the scan.
func loadEarlierBatches(h *hotState, offset, window int64) error {
	from, err := offsetNear(h, offset, -window)
	if err != nil {
		return err
	}
	to, err := offsetNear(h, offset, window)
	if err != nil {
		return err
	}
	from, to = min(from, offset), max(to, offset)
	before := map[int64]int64{}
	for id, p := range h.producers.resident {
		if p.numBatches > 0 && p.numBatches < keptBatches && from <= p.firstKnownOffset() && p.firstKnownOffset() <= to {
			before[id] = p.firstKnownOffset()
		}
	}
	found, err := lastBatches(h, from, before)
	if err != nil {
		return err
	}
	for id, first := range before {
		p := h.producers.resident[id]
		p.addEarlier(found[id])
		if window == maxHistoryBytes && first >= offset && p.firstKnownOffset() == first {
			p.historySearchFailed = true
		}
	}
	return nil
}

// lastBatches searches the log for the last batches of some producers, which must be in memory. All searches begin at the offset in
// the parameter from. The parameter before maps each producer id to the offset at which its search ends. The result has at most
// keptBatches data batches for each producer, all of its current epoch.
func lastBatches(h *hotState, from int64, before map[int64]int64) (map[int64][]batchMetadata, error) {
	found := map[int64][]batchMetadata{}
	note := func(b *segment.Batch, bytes func() ([]byte, error)) error {
		h.historySearchCost.bytes += int64(b.Length)
		if b.ProducerID < 0 && b.Control() {
			raw, err := bytes()
			if err == nil && record.Batch(raw).IsOpened() { // earlier batches are of another cluster's producers with the same ids
				maps.DeleteFunc(found, func(id int64, _ []batchMetadata) bool { return before[id] > b.LastOffset() })
			}
			return err
		}
		if id := b.ProducerID; b.LastOffset() < before[id] && b.ProducerEpoch == h.producers.resident[id].epoch && !b.Control() {
			batches := append(found[id], batchMetadataOf(&b.Header))
			found[id] = slices.Delete(batches, 0, max(len(batches)-keptBatches, 0))
		}
		return nil
	}
	var to int64
	for _, offset := range before {
		to = max(to, offset)
	}
	for i := find(h.segs, from); i < len(h.segs) && h.segs[i].Base < to; i++ {
		if err := (batchScan{from: from, to: to}).each(h.segs[i], note); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// offsetNear returns an offset that lies about distance bytes after offset, or before it if distance is negative. Beyond the ends of
// the log, the result is the base offset of the first segment, or math.MaxInt64.
func offsetNear(h *hotState, offset, distance int64) (int64, error) {
	i := find(h.segs, offset)
	at, err := h.segs[i].Offsets.Lookup(offset)
	if err != nil {
		return 0, err
	}
	position := at.Position + distance
	for position < 0 && i > 0 {
		i--
		position += h.segs[i].Size()
	}
	for position >= h.segs[i].Size() {
		position -= h.segs[i].Size()
		i++
		if i == len(h.segs) {
			return math.MaxInt64, nil
		}
	}
	at, err = h.segs[i].Offsets.LookupPosition(max(position, 0))
	return at.Offset, err
}
