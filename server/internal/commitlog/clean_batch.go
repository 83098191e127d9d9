package commitlog

import (
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// batchDecision is what becomes of a batch.
type batchDecision int8

const (
	batchKept      batchDecision = iota // it stays as it is
	batchRewritten                      // it was written anew
	batchDropped
)

const (
	// longestTombstoneRetention bounds delete.retention.ms, which users set to the largest long to mean "for ever". It is over 100,000 years.
	longestTombstoneRetention = 1 << 52
	// overflowedHorizon is what earlier releases stored for such a setting. A batch with it gets a new horizon.
	overflowedHorizon = 1
)

// horizon returns the time from which tombstones and markers may go that this pass is the first to keep (KIP-534).
func (p *cleanerPass) horizon() int64 {
	return max(p.Now.UnixMilli()+min(p.config.TombstoneRetention, longestTombstoneRetention), overflowedHorizon+1)
}

// filterBatch decides about a batch, and appends what replaces it to dst when it changes.
func (p *cleanerPass) filterBatch(dst []byte, b *segment.Batch, bytes []byte) ([]byte, batchDecision, error) {
	if b.Magic < 2 {
		return p.filterLegacy(dst, b, bytes)
	}
	horizon := int64(0) // the one that it has
	if b.HasDeleteHorizon() && b.BaseTimestamp != overflowedHorizon {
		horizon = b.BaseTimestamp
	}
	expired := horizon > 0 && horizon <= p.Now.UnixMilli() && (p.MayPurge == nil || p.MayPurge(b.LastOffset(), horizon))
	var m endMarker
	if b.Control() {
		m = markerOf(bytes, &b.Header)
	}
	discard := p.txns.batch(b, m)
	orphanMarker := discard && b.Control()
	if orphanMarker { // readers that are behind may still need it to see where the transaction ended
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
	due := horizon == 0 && (tombstones || orphanMarker)
	if staying == int(b.Count) && !due {
		return dst, batchKept, nil
	}
	if due {
		horizon = p.horizon()
	}
	dst, err := p.builder.Thin(dst, bytes, horizon, p.keep, p.decompressor)
	if err != nil {
		err = &Damage{Partition: p.log.tp, From: b.BaseOffset, To: b.LastOffset() + 1, Position: b.Position, Cause: err}
	}
	return dst, batchRewritten, err
}

// shouldRetain decides about a record. gone says that the tombstones of its batch have been there for long enough.
func (p *cleanerPass) shouldRetain(r *record.Record, expired bool) bool {
	switch {
	case r.Offset >= p.covered:
		return true
	case r.Key == nil: // the topic was not a compacted one when it came
		return false
	case r.Offset < p.keys.last(r.Key):
		return false
	}
	purges := r.Value == nil && expired
	p.purged = p.purged || purges
	return !purges
}

// isLastOfProducer reports whether a batch holds the last sequence of a producer that the log knows, or its epoch.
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

// filterLegacy is judge for a message of an old format. It becomes a batch, so that its tombstones get a horizon, too.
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
	epoch := int32(record.NoLeaderEpoch)
	if known := p.log.EpochAt(b.BaseOffset); known >= 0 {
		epoch = known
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
		horizon = p.horizon()
	}
	dst, err = p.builder.Thin(dst, whole, horizon, p.keep, p.decompressor)
	return dst, batchRewritten, err
}
