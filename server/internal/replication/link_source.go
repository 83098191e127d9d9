package replication

import (
	"errors"
	"fmt"
	"math"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// A linked partition is a copy of a partition in another cluster, the source. This file validates what its leader fetches from there.
// The source's bytes are not trusted: they must not bring anything into the log that log recovery would report as corruption. The
// CRCs are not checked here, because the log checks them when it appends.

// SourceState is what the leader of a linked partition (a copy of a partition in another cluster, the source) knows when records
// arrive from the source.
type SourceState struct {
	// LeaderEpoch is the epoch in which the source's leader has responded, or -1. HighWatermark is the high watermark in
	// that response.
	LeaderEpoch   int32
	HighWatermark int64
	// End and LastEpoch are the log end offset and the last leader epoch of the local log.
	End       int64
	LastEpoch int32
}

// ValidatedBatches are batches from the source cluster of a link that can be appended, provided that their CRCs are right and that
// they begin at or after the local log end offset.
type ValidatedBatches struct {
	Batches []byte
	// First is the header of the first batch. Converted says that it was a message of an old format.
	First     record.Header
	Converted bool
	// Epoch is the leader epoch of the last batch, and Next the offset after it. Both are -1 without a batch.
	Epoch int32
	Next  int64
	// Gaps is true if compaction at the source has removed records after the local log end offset.
	Gaps bool
}

const (
	// epochMax is the highest leader epoch that the source cluster of a link may have. The higher epochs are reserved for promotions.
	// A promotion ends the copying from the source, and makes the local partition writable.
	epochMax = math.MaxInt32 - 1<<22
	// OffsetMax bounds the offsets of a source, and gapMax the distance between two batches. No log gets near them.
	OffsetMax = 1 << 62
	gapMax    = 1 << 40
	// convertedMax bounds the records of one old message, decompressed. Conversion holds them in memory.
	convertedMax = 256 << 20
)

// ValidateSource checks the headers of the batches in a fetch response from the source, and drops an incomplete batch at the end. The
// bytes stay as they are, except that:
//
//   - a message of magic 0 or 1 becomes a batch with the same offsets and timestamps;
//   - a batch without a leader epoch gets the one before it, or 0, since the replicas here compare their logs by epochs;
//   - empty batches fill a gap that is wider than the 2³¹ offsets of a segment.
//
// It may change records in place, and allocates only in these cases.
func ValidateSource(records []byte, s SourceState) (ValidatedBatches, error) {
	v := sourceValidator{SourceState: s, ValidatedBatches: ValidatedBatches{Epoch: -1, Next: -1}}
	for rest := records; len(rest) > 0; {
		h, after, err := record.Split(rest)
		if errors.Is(err, record.ErrTorn) {
			break
		}
		if err == nil {
			err = v.add(h, rest[:h.Length], records[:len(records)-len(after)])
		}
		if err != nil {
			return ValidatedBatches{}, err
		}
		rest = after
	}
	return v.ValidatedBatches, nil
}

type sourceValidator struct {
	SourceState
	ValidatedBatches
	// copied is true once Batches is a buffer of its own, and no longer a slice of the response.
	copied       bool
	decompressor *record.Decompressor
	compressor   *record.Compressor
}

// add validates the next batch and adds it to the result. responsePrefix is the response up to the end of that batch.
func (v *sourceValidator) add(h record.Header, batch, responsePrefix []byte) (err error) {
	old := h.Magic < 2
	if old {
		if batch, h, err = v.convert(batch); err != nil {
			return err
		}
	}
	before := max(v.LastEpoch, v.Epoch, 0)
	if h.LeaderEpoch == record.NoLeaderEpoch {
		h.LeaderEpoch = before
		record.Batch(batch).SetLeaderEpoch(before)
	} else if h.LeaderEpoch > epochMax || v.LeaderEpoch >= 0 && h.LeaderEpoch > v.LeaderEpoch {
		return fmt.Errorf("the batch at offset %d has leader epoch %d, and its leader has %d", h.BaseOffset, h.LeaderEpoch, v.LeaderEpoch)
	}
	if err := v.check(&h, before); err != nil {
		return err
	}
	if v.Next < 0 {
		v.First, v.Converted = h, old
	}
	from := max(v.Next, v.End)
	v.Gaps = v.Gaps || h.NextOffset() > v.End && (h.BaseOffset > from || h.Thinned())
	if old || h.LastOffset()-from > math.MaxInt32 {
		v.Batches, v.copied = v.appendableBatches(), true
	}
	for h.LastOffset()-from > math.MaxInt32 {
		filler := record.Header{
			BaseOffset: from, LeaderEpoch: before, LastOffsetDelta: int32(min(1<<30, h.BaseOffset-from) - 1), MaxTimestamp: record.NoTimestamp,
			ProducerID: record.NoProducerID, ProducerEpoch: record.NoProducerEpoch, BaseSequence: record.NoSequence,
		}
		v.Batches, from = record.Emptied(v.Batches, &filler), filler.NextOffset()
	}
	if v.copied {
		v.Batches = append(v.Batches, batch...)
	} else {
		v.Batches = responsePrefix
	}
	v.Next, v.Epoch = h.NextOffset(), h.LeaderEpoch
	return nil
}

// appendableBatches returns Batches in a form to which the caller can append without overwriting the response.
func (v *sourceValidator) appendableBatches() []byte {
	if v.copied {
		return v.Batches
	}
	return v.Batches[:len(v.Batches):len(v.Batches)]
}

// check verifies that a batch can follow the batches before it. epoch is the leader epoch of the last of those.
func (v *sourceValidator) check(h *record.Header, epoch int32) error {
	from := max(v.Next, v.End)
	switch {
	case h.BaseOffset > OffsetMax || h.LastOffsetDelta < 0 || h.Count < 0 || int64(h.Count) > int64(h.LastOffsetDelta)+1:
		return fmt.Errorf("the batch at offset %d claims %d records for %d offsets", h.BaseOffset, h.Count, int64(h.LastOffsetDelta)+1)
	case h.BaseOffset < v.Next:
		return fmt.Errorf("a batch at offset %d follows offset %d", h.BaseOffset, v.Next-1)
	case h.BaseOffset > from && (h.BaseOffset >= v.HighWatermark || h.BaseOffset-from > gapMax): // compaction stays below the watermark
		return fmt.Errorf("a batch at offset %d follows offset %d, and the high watermark is %d", h.BaseOffset, from-1, v.HighWatermark)
	case h.LeaderEpoch < 0 || h.LeaderEpoch < epoch && h.BaseOffset >= v.End:
		return fmt.Errorf("the batch at offset %d has leader epoch %d, after epoch %d", h.BaseOffset, h.LeaderEpoch, epoch)
	}
	return nil
}

func (v *sourceValidator) convert(message record.Message) (batch []byte, h record.Header, err error) {
	if v.decompressor == nil {
		v.decompressor, v.compressor = &record.Decompressor{MaxBytes: convertedMax}, record.NewCompressor()
	}
	if err = message.CheckCRC(); err == nil { // the converted batch gets a new CRC, which would hide corruption
		batch, err = message.Converted(nil, record.NoLeaderEpoch, v.decompressor, v.compressor)
	}
	if err == nil {
		h, err = record.ParseHeader(batch)
	}
	return batch, h, err
}

// CompareBoundary compares the last batch of the local log, the boundary batch, with what the source has sent for that batch's last
// offset. It detects divergence that leader epochs cannot show: different records at a source without epochs, and a topic without an
// id that was deleted and created again. It returns the batches after the boundary batch.
//
// Either side may have compacted the batch, or converted it from an old format, which changes its CRC. Fewer fields are
// compared then.
func CompareBoundary(last *record.Header, v *ValidatedBatches) (rest []byte, agrees bool) {
	first := &v.First
	if first.BaseOffset >= last.NextOffset() { // compaction has removed the batch at the source
		return v.Batches, true
	}
	rest = v.Batches[first.Length:]
	compacted := func(h *record.Header) bool { return h.Thinned() || h.HasDeleteHorizon() }
	// The log cleaner ends a segment with such an empty batch when it has removed the segment's last batch.
	placeholder := func(h *record.Header) bool { return h.Count == 0 && h.ProducerID == record.NoProducerID }
	switch {
	case first.LastOffset() != last.LastOffset():
		return nil, false
	case last.Magic < 2, placeholder(first), placeholder(last):
		return rest, true
	case compacted(first) || compacted(last):
		return rest, first.ProducerID == last.ProducerID && first.BaseSequence == last.BaseSequence
	case v.Converted:
		return rest, first.BaseOffset != last.BaseOffset || first.MaxTimestamp == last.MaxTimestamp
	}
	return rest, first.BaseOffset == last.BaseOffset && first.CRC == last.CRC
}

// CommonEnd takes the source's response to OffsetForLeaderEpoch (KIP-320), and returns the offset up to which the two logs can match
// at most. If the local log lacks the epoch in the response, the logs may diverge earlier, and next is the epoch for the next request
// (KIP-279). Otherwise next is -1.
func CommonEnd(theirs EpochEnd, log LogBounds) (upTo int64, next int32, err error) {
	if theirs.Epoch < 0 || theirs.Offset < 0 { // the source has no epochs
		return log.EndOffset(), -1, nil
	}
	found, end, err := log.EndOffsetForEpoch(theirs.Epoch)
	switch {
	case err != nil:
		return 0, -1, err
	case found < 0:
		return min(theirs.Offset, log.EndOffset()), -1, nil
	case found < theirs.Epoch:
		return min(theirs.Offset, end), found, nil
	}
	return min(theirs.Offset, end), -1, nil
}
