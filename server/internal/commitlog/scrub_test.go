package commitlog

import (
	"errors"
	"slices"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

func TestAScrubReadsWhatCompactionHasPutInPlaceMeanwhile(t *testing.T) {
	h := scripted(t, "a=1 | b=1 b=2 b=3 | c=1 | d=1")
	var offsets []int64
	compact := &onWait{do: func() {
		if h.log.Cool() {
			t.Error("the log has cooled")
		}
		h.must(h.compactAll(nil))
	}}
	h.must(h.log.ScrubEach(t.Context(), compact, func(b *record.Header) { offsets = append(offsets, b.BaseOffset) }))
	if want := []int64{0, 3, 4, 5}; !slices.Equal(offsets, want) {
		t.Errorf("the scrub has read the batches at %v, want %v", offsets, want)
	}
}

func TestAScrubFindsDamageBesideCompaction(t *testing.T) {
	const epochByte = 15 // outside of the CRC, so compaction copies it
	h := scripted(t, "a=1 a=2 | b=1 | c=1")
	h.flipBits(2, segment.LogSuffix, epochByte, 1)
	if err := h.log.Scrub(t.Context(), &onWait{do: func() { h.must(h.compactAll(nil)) }}); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want damage", err)
	}
}

func TestAScrubFindsAnOffsetBelowItsSegment(t *testing.T) {
	h := scripted(t, "a=1 b=1 c=1 d=1 | e=1")
	position := int(h.log.hot.active().Size())
	h.play("f=1 g=1 |")
	h.flipBits(4, segment.LogSuffix, position+7, 4)
	if err := h.log.Scrub(t.Context(), unlimited{}); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want damage", err)
	}
}

func TestAScrubKnowsAnEpochThatBeganMeanwhile(t *testing.T) {
	h := scripted(t, "a=1 | k=1")
	h.must(h.log.Scrub(t.Context(), &onWait{do: func() {
		mustAppend(t, h.log, plain(h.now.UnixMilli(), "2"), 1, h.now)
		h.play("|")
		h.must(h.compactAll(nil))
	}}))
}

func TestAScrubRebuildsNoTransactionIndexFromAPartOfTheLog(t *testing.T) {
	h := scripted(t, "a=1 a=2 | t:x=bad | -")
	h.must(h.log.Scrub(t.Context(), &countdown{left: 3, do: func() {
		_, err := h.log.Clean(t.Context(), CleanOptions{Limit: 2, Now: h.now})
		h.must(err)
		h.flipBits(3, segment.TxnIndexSuffix, stableOffsetByte, 64)
	}}))
	if all, err := h.log.AbortedTxns(2, 3); len(all) != 1 {
		t.Errorf("a reader is given %v, %v", all, err)
	}
}
