package tier

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

// mismatch is a batch of the leader's log for which an audit has found a different batch in a tiered segment. Readers get no error for it, so
// only another audit can clear it. The checksum lets an audit do that after the local log has deleted the batch.
type mismatch struct {
	segment *segment
	sum     [sha256.Size]byte
}

// isAnotherBatch reports whether a stored batch differs from the local one at or behind its offset by more than compaction explains.
// A topic may have been compacted before it was tiered, and the replica that made the copy to another extent than this one.
func isAnotherBatch(ours, stored record.Batch) bool {
	if bytes.Equal(ours, stored) {
		return false
	}
	a, _, errOurs := record.Split(ours)
	b, _, errStored := record.Split(stored)
	switch {
	case errOurs != nil || errStored != nil || record.IsOld(ours) || record.IsOld(stored):
		return true
	case a.BaseOffset > b.LastOffset(): // the comparison of the replicas evaluates the gaps of a local log
		return false
	case a.BaseOffset != b.BaseOffset || a.LastOffsetDelta != b.LastOffsetDelta || a.ProducerID != b.ProducerID:
		return true
	case !a.Thinned() && !b.Thinned() && !a.HasDeleteHorizon() && !b.HasDeleteHorizon():
		return true
	}
	sums := map[int64][sha256.Size]byte{}
	for _, batch := range []record.Batch{ours, stored} {
		for r, err := range batch.Records(nil) {
			sum := sha256.Sum256(fmt.Appendf(nil, "%d %x %x %x", r.Timestamp, r.Key, r.Value, r.Headers))
			if first, shared := sums[r.Offset]; err != nil || shared && first != sum {
				return true
			}
			sums[r.Offset] = sum
		}
	}
	return false
}

// noteMismatch remembers that a segment lacks a batch of the local log.
func (f *defects) noteMismatch(s *segment, ours []byte) {
	h, _, err := record.Split(ours)
	if err != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mismatches == nil {
		f.mismatches = make(map[int64]mismatch)
	}
	f.mismatches[h.BaseOffset] = mismatch{s, sha256.Sum256(ours)}
}

// endMismatch forgets the mismatch at an offset, if its segment has the leader's batch there now.
func (f *defects) endMismatch(s *segment, offset int64, stored []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m, known := f.mismatches[offset]; known && m.segment.same(s) && m.sum == sha256.Sum256(stored) {
		delete(f.mismatches, offset)
	}
}

// pruneMismatches forgets those that no reader of a view can meet. The caller holds mu.
func (f *defects) pruneMismatches(v *view) {
	maps.DeleteFunc(f.mismatches, func(offset int64, m mismatch) bool {
		i := find(v.row, offset)
		return offset < v.start || i == len(v.row) || !v.row[i].same(m.segment)
	})
}

// offsets returns those with damage, and then those with a mismatch. The caller holds mu.
func (f *defects) offsets() []int64 {
	return slices.Concat(f.damaged, slices.Sorted(maps.Keys(f.mismatches)))
}

// firstIn returns an offset of a piece that is known to be damaged or to have a mismatch.
func (f *defects) firstIn(in piece) (offset int64, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, offset := range f.offsets() {
		if in.from <= offset && offset < in.to {
			return offset, true
		}
	}
	return 0, false
}
