package commitlog

import (
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// fate is what becomes of a batch.
type fate int8

const (
	same    fate = iota // it stays as it is
	changed             // it was written anew
	dropped
)

const (
	// longestTombstoneRetention bounds delete.retention.ms, which users set to the largest long to mean "for ever". It is over 100,000 years.
	longestTombstoneRetention = 1 << 52
	// overflowedHorizon is what earlier releases stored for such a setting. A batch with it gets a new horizon.
	overflowedHorizon = 1
)

// horizon returns the time from which tombstones and markers may go that this pass is the first to keep (KIP-534).
func (p *pass) horizon() int64 {
	return max(p.Now.UnixMilli()+min(p.config.TombstoneRetention, longestTombstoneRetention), overflowedHorizon+1)
}

// judge decides about a batch, and appends what replaces it to dst when it changes.
func (p *pass) judge(dst []byte, b *segment.Batch, bytes []byte) ([]byte, fate, error) {
	if b.Magic < 2 {
		return p.judgeOld(dst, b, bytes)
	}
	horizon := int64(0) // the one that it has
	if b.HasDeleteHorizon() && b.BaseTimestamp != overflowedHorizon {
		horizon = b.BaseTimestamp
	}
	gone := horizon > 0 && horizon <= p.Now.UnixMilli() && (p.Purges == nil || p.Purges(b.LastOffset(), horizon))
	var m endMarker
	if b.Control() {
		m = markerOf(bytes, &b.Header)
	}
	idle := p.txns.batch(b, m)
	marksNothing := idle && b.Control()
	if marksNothing { // readers that are behind may still need it to see where the transaction ended
		idle = b.Count == 0 || gone
		p.purged = p.purged || b.Count > 0 && gone
	}

	staying, tombstones := 0, false
	p.keep = p.keep[:0]
	switch {
	case idle:
	case b.Control():
		for range b.Count {
			p.keep = append(p.keep, true)
		}
		staying = int(b.Count)
	default:
		err := p.records(b, bytes, func(r *record.Record) bool {
			stays := p.stays(r, gone)
			if p.keep = append(p.keep, stays); stays {
				staying++
				tombstones = tombstones || r.Value == nil
			}
			return true
		})
		if err != nil {
			return dst, same, err
		}
	}
	p.done.Dropped += int64(int(b.Count) - staying)
	if staying == 0 {
		if p.lastOf(b) {
			if b.Count == 0 {
				return dst, same, nil
			}
			return record.Emptied(dst, &b.Header), changed, nil
		}
		return dst, dropped, nil
	}
	due := horizon == 0 && (tombstones || marksNothing)
	if staying == int(b.Count) && !due {
		return dst, same, nil
	}
	if due {
		horizon = p.horizon()
	}
	dst, err := p.builder.Thin(dst, bytes, horizon, p.keep, p.decompressor)
	if err != nil {
		err = &Damage{Partition: p.log.tp, From: b.BaseOffset, To: b.LastOffset() + 1, Position: b.Position, Cause: err}
	}
	return dst, changed, err
}

// stays decides about a record. gone says that the tombstones of its batch have been there for long enough.
func (p *pass) stays(r *record.Record, gone bool) bool {
	switch {
	case r.Offset >= p.covered:
		return true
	case r.Key == nil: // the topic was not a compacted one when it came
		return false
	case r.Offset < p.keys.last(r.Key):
		return false
	}
	purges := r.Value == nil && gone
	p.purged = p.purged || purges
	return !purges
}

// lastOf reports whether a batch holds the last sequence of a producer that the log knows, or its epoch.
func (p *pass) lastOf(b *segment.Batch) bool {
	last, known := p.producers[b.ProducerID]
	switch {
	case b.ProducerID < 0 || !known:
		return false
	case last.offset >= 0:
		return b.LastOffset() == last.offset
	}
	return b.Control() && b.ProducerEpoch == last.epoch
}

// judgeOld is judge for a message of an old format. It becomes a batch, so that its tombstones get a horizon, too.
func (p *pass) judgeOld(dst []byte, b *segment.Batch, bytes []byte) ([]byte, fate, error) {
	p.keep = p.keep[:0]
	staying, tombstones := 0, false
	err := p.records(b, bytes, func(r *record.Record) bool {
		stays := p.stays(r, false)
		if p.keep = append(p.keep, stays); stays {
			staying++
			tombstones = tombstones || r.Value == nil
		}
		return true
	})
	if err != nil {
		return dst, same, err
	}
	p.done.Dropped += int64(len(p.keep) - staying)
	if staying == 0 {
		return dst, dropped, nil
	}
	epoch := int32(record.NoLeaderEpoch)
	if known := p.log.EpochAt(b.BaseOffset); known >= 0 {
		epoch = known
	}
	compressor := compressors.Get().(*record.Compressor)
	defer compressors.Put(compressor)
	if staying == len(p.keep) && !tombstones {
		dst, err = record.Message(bytes).Converted(dst, epoch, p.decompressor, compressor)
		return dst, changed, err
	}
	whole, err := record.Message(bytes).Converted(nil, epoch, p.decompressor, compressor)
	if err != nil {
		return dst, same, err
	}
	horizon := int64(0)
	if tombstones {
		horizon = p.horizon()
	}
	dst, err = p.builder.Thin(dst, whole, horizon, p.keep, p.decompressor)
	return dst, changed, err
}
