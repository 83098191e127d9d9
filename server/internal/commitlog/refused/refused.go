// Package refused remembers the batches that the broker has refused on a connection, so that no later batch of an idempotent producer
// overtakes one.
//
// A producer has up to five batches of a partition in flight. Without this package, a batch could be lost:
//
//  1. A leader refuses the first batch with a retriable error, for example because its metadata lags.
//  2. The cause of the error ends.
//  3. The log accepts the second batch, because an unknown producer may begin at any sequence.
//  4. librdkafka infers that the first batch was stored too, and reports it as delivered.
//
// If the log knows the producer, step 3 is OUT_OF_ORDER_SEQUENCE_NUMBER instead, and librdkafka then writes unacknowledged batches
// again with a new epoch.
//
// The last refused batch is remembered, not the first. A batch whose sequence is not later than that one is a retry, so its producer
// has seen the refusals. Waiting for the first one would block a producer that has abandoned that batch, or has written it to another
// leader.
package refused

import (
	"hash/maphash"
	"math"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// MaxBatches is how many refused batches one connection remembers. It limits their memory to about 200 KiB.
const MaxBatches = 4096

// Batch identifies a batch by its producer, its partition, the producer epoch and its first sequence number.
type Batch struct {
	stream   stream
	epoch    int16
	sequence int32
}

// stream identifies a producer and a partition.
type stream struct {
	topic      string
	topicID    kafka.TopicID
	partition  int32
	producerID int64
}

// BatchOf identifies the first batch in records. It returns false unless that batch is from an idempotent producer.
func BatchOf(topic string, id kafka.TopicID, partition int32, records []byte) (Batch, bool) {
	first, err := record.First(records)
	if err != nil || len(first) < record.HeaderLen || first.Magic() != 2 || first.ProducerID() < 0 || first.BaseSequence() < 0 {
		return Batch{}, false
	}
	if !id.IsZero() {
		topic = "" // the broker may learn the name between two batches
	}
	return Batch{stream{topic, id, partition, first.ProducerID()}, first.ProducerEpoch(), first.BaseSequence()}, true
}

// Sequence returns the sequence of the first record.
func (b *Batch) Sequence() int32 { return b.sequence }

var seed = maphash.MakeSeed()

// key returns the map key for the batch's producer and partition. It is a hash, so that long names of unknown topics take no memory.
func (b *Batch) key() uint64 { return maphash.Comparable(seed, b.stream) }

type refusal struct {
	epoch    int16
	sequence int32
	// leaderEpoch is the epoch of the leader that refused the batch because an earlier one may be missing (RecordSequenceGap), or
	// kafka.NoEpoch if it was refused for another reason.
	leaderEpoch int32
}

// Batches has the last refused batch of each producer and partition. The zero value is empty. It is not safe for concurrent use.
type Batches struct {
	last       map[uint64]refusal
	overflowed bool
}

// Overflowed reports whether a refusal could not be remembered. The connection must then append no further request.
func (bs *Batches) Overflowed() bool { return bs.overflowed }

// find returns the last refusal in the producer epoch of b.
func (bs *Batches) find(b *Batch) (refusal, bool) {
	if len(bs.last) == 0 {
		return refusal{}, false
	}
	last, found := bs.last[b.key()]
	return last, found && last.epoch == b.epoch
}

// Overtakes reports whether b is later than the last refused batch.
func (bs *Batches) Overtakes(b *Batch) bool {
	last, found := bs.find(b)
	return found && IsLaterSequence(b.sequence, last.sequence)
}

// IsLaterSequence reports whether sequence comes after other. Sequence numbers wrap around from math.MaxInt32 to 0.
func IsLaterSequence(sequence, other int32) bool {
	distance := (sequence - other) & math.MaxInt32
	return distance > 0 && distance <= math.MaxInt32/2
}

// WasRefusedForSequenceGap reports whether the last refused batch of b's producer and partition was refused in this leader epoch, and
// only because an earlier batch may be missing (RecordSequenceGap).
func (bs *Batches) WasRefusedForSequenceGap(b *Batch, leaderEpoch int32) bool {
	last, found := bs.find(b)
	return found && last.leaderEpoch == leaderEpoch
}

// RecordSequenceGap records that a leader has refused b only because an earlier batch may be missing.
func (bs *Batches) RecordSequenceGap(b *Batch, leaderEpoch int32) { bs.remember(b, leaderEpoch) }

// Record records the outcome of appending b, other than a refusal for a gap in the sequence numbers (RecordSequenceGap). err is nil if
// the log has the batch, and otherwise the reason why it was not appended.
func (bs *Batches) Record(b *Batch, err error) {
	switch {
	case err != nil && isRetried(kafka.CodeOf(err)):
		bs.remember(b, kafka.NoEpoch)
	case len(bs.last) > 0 && (err == nil || !bs.Overtakes(b)): // a later batch that is invalid does not end the wait for the retry
		delete(bs.last, b.key())
	}
}

// isRetried reports whether producers send a batch again after an error.
func isRetried(code kafka.ErrorCode) bool {
	return code.Retriable() || code == kafka.ConcurrentTransactions
}

func (bs *Batches) remember(b *Batch, leaderEpoch int32) {
	key := b.key()
	if _, found := bs.last[key]; !found && len(bs.last) >= MaxBatches {
		bs.overflowed = true
		return
	}
	if bs.last == nil {
		bs.last = map[uint64]refusal{}
	}
	bs.last[key] = refusal{b.epoch, b.sequence, leaderEpoch}
}
