package tier

import (
	"crypto/sha256"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/record"
)

// mismatch is a batch of the leader's log in whose place an audit has found another one. Readers get no error for it, so only an audit
// can end it. The sum lets one do that after the local log has given the batch up.
type mismatch struct {
	segment *segment
	sum     [sha256.Size]byte
}

// noteMismatch remembers that a segment lacks a batch of the local log.
func (f *flaws) noteMismatch(s *segment, ours []byte) {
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
func (f *flaws) endMismatch(s *segment, offset int64, stored []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m, known := f.mismatches[offset]; known && m.segment.same(s) && m.sum == sha256.Sum256(stored) {
		delete(f.mismatches, offset)
	}
}

// pruneMismatches forgets those that no reader of a view can meet. The caller holds mu.
func (f *flaws) pruneMismatches(v *view) {
	maps.DeleteFunc(f.mismatches, func(offset int64, m mismatch) bool {
		i := find(v.row, offset)
		return offset < v.start || i == len(v.row) || !v.row[i].same(m.segment)
	})
}

// offsets returns those with damage, and then those with a mismatch. The caller holds mu.
func (f *flaws) offsets() []int64 {
	return slices.Concat(f.damaged, slices.Sorted(maps.Keys(f.mismatches)))
}

// firstIn returns an offset of a piece that is known to be damaged or to have a mismatch.
func (f *flaws) firstIn(in piece) (offset int64, known bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, offset := range f.offsets() {
		if in.from <= offset && offset < in.to {
			return offset, true
		}
	}
	return 0, false
}
