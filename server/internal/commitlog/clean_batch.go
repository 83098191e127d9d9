package commitlog

import (
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// batchDecision says what compaction does with a batch.
type batchDecision int8

const (
	batchKept      batchDecision = iota // the batch is copied unchanged
	batchRewritten                      // the batch is replaced by a re-encoded one
	batchDropped                        // the batch is removed
)

const (
	// longestTombstoneRetention caps delete.retention.ms, so that the delete horizon does not overflow when users set the largest
	// long to mean "forever". The cap is over 100,000 years.
	longestTombstoneRetention = 1 << 52
	// overflowedHorizon is the delete horizon that earlier releases stored after such an overflow. A batch with it gets a new
	// horizon.
	overflowedHorizon = 1
)

// newDeleteHorizon returns the delete horizon (KIP-534) for the tombstones and markers that this pass is the first to keep: the time in ms
// from which a later pass may remove them.
func (p *cleanerPass) newDeleteHorizon() int64 {
	return max(p.Now.UnixMilli()+min(p.config.TombstoneRetention, longestTombstoneRetention), overflowedHorizon+1)
}

// filterBatch decides whether a batch is kept, rewritten or dropped. If it is rewritten, the new batch is appended to dst.
func (p *cleanerPass) filterBatch(dst []byte, b *segment.Batch, bytes []byte) ([]byte, batchDecision, error) {
	if b.Magic < 2 {
		return p.filterLegacy(dst, b, bytes)
	}
	horizon := int64(0) // the batch's delete horizon; 0 if it has none
	if b.HasDeleteHorizon() && b.BaseTimestamp != overflowedHorizon {
		horizon = b.BaseTimestamp
	}
	expired := horizon > 0 && horizon <= p.Now.UnixMilli() && (p.MayPurge == nil || p.MayPurge(b.LastOffset(), horizon))
	var m txnMarker
	if b.Control() {
		m = markerOf(bytes, &b.Header)
	}
	discard := p.txns.batch(b, m)
	orphanMarker := discard && b.Control()
	// No record of the marker's transaction is left. Lagging consumers may still need the marker to see where the transaction ended,
	// so it stays until its delete horizon.
	if orphanMarker {
		discard = b.Count == 0 || expired
		p.purged = p.purged || b.Count > 0 && expired
	}

	staying, tombstones := 0, false
	p.keep = p.keep[:0]
	switch {
	case discard:
	case b.Control():
		for range b.Count {
			p.keep = append(p.keep, true)
		}
		staying = int(b.Count)
	default:
		err := p.records(b, bytes, func(r *record.Record) bool {
			stays := p.shouldRetain(r, expired)
			if p.keep = append(p.keep, stays); stays {
				staying++
				tombstones = tombstones || r.Value == nil
			}
			return true
		})
		if err != nil {
			return dst, batchKept, err
		}
	}
	p.result.Dropped += int64(int(b.Count) - staying)
	if staying == 0 {
		if p.isLastOfProducer(b) {
			if b.Count == 0 {
				return dst, batchKept, nil
			}
			return record.Emptied(dst, &b.Header), batchRewritten, nil
		}
		return dst, batchDropped, nil
	}
	needsHorizon := horizon == 0 && (tombstones || orphanMarker)
	if staying == int(b.Count) && !needsHorizon {
		return dst, batchKept, nil
	}
	if needsHorizon {
		horizon = p.newDeleteHorizon()
	}
	dst, err := p.builder.Thin(dst, bytes, horizon, p.keep, p.decompressor)
	if err != nil {
		err = &Damage{Partition: p.log.tp, From: b.BaseOffset, To: b.LastOffset() + 1, Position: b.Position, Cause: err}
	}
	return dst, batchRewritten, err
}

// shouldRetain reports whether compaction keeps a record. expired says that the tombstones of its batch may be removed.
func (p *cleanerPass) shouldRetain(r *record.Record, expired bool) bool {
	switch {
	case r.Offset >= p.keysCollectedTo:
		return true
	case r.Key == nil: // it was written before the topic became compacted
		return false
	case r.Offset < p.keys.last(r.Key):
		return false
	}
	purges := r.Value == nil && expired
	p.purged = p.purged || purges
	return !purges
}

// isLastOfProducer reports whether a batch has the last sequence of a known producer or, for a producer without a data batch, its
// epoch. The header of such a batch must stay, so that the producer state can be rebuilt from the log.
func (p *cleanerPass) isLastOfProducer(b *segment.Batch) bool {
	last, known := p.producers[b.ProducerID]
	switch {
	case b.ProducerID < 0 || !known:
		return false
	case last.offset >= 0:
		return b.LastOffset() == last.offset
	}
	return b.Control() && b.ProducerEpoch == last.epoch
}

// filterLegacy compacts a message of magic 0 or 1. Unless the whole message is dropped, it is converted to a batch and appended to
// dst, so that its tombstones get a delete horizon too.
func (p *cleanerPass) filterLegacy(dst []byte, b *segment.Batch, bytes []byte) ([]byte, batchDecision, error) {
	p.keep = p.keep[:0]
	staying, tombstones := 0, false
	err := p.records(b, bytes, func(r *record.Record) bool {
		stays := p.shouldRetain(r, false)
		if p.keep = append(p.keep, stays); stays {
			staying++
			tombstones = tombstones || r.Value == nil
		}
		return true
	})
	if err != nil {
		return dst, batchKept, err
	}
	p.result.Dropped += int64(len(p.keep) - staying)
	if staying == 0 {
		return dst, batchDropped, nil
	}
	epoch, err := p.log.EpochAt(b.BaseOffset)
	if err != nil {
		return dst, batchKept, err
	}
	compressor := compressors.Get().(*record.Compressor)
	defer compressors.Put(compressor)
	if staying == len(p.keep) && !tombstones {
		dst, err = record.Message(bytes).Converted(dst, epoch, p.decompressor, compressor)
		return dst, batchRewritten, err
	}
	whole, err := record.Message(bytes).Converted(nil, epoch, p.decompressor, compressor)
	if err != nil {
		return dst, batchKept, err
	}
	horizon := int64(0)
	if tombstones {
		horizon = p.newDeleteHorizon()
	}
	dst, err = p.builder.Thin(dst, whole, horizon, p.keep, p.decompressor)
	return dst, batchRewritten, err
}
