package commitlog

import (
	"errors"
	"testing"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

func TestAScrubFindsNoDamageInALogThatCoolsAndIsCompactedMeanwhile(t *testing.T) {
	h := scripted(t, "a=1 | b=1 b=2 b=3 b=4 | c=1 |")
	h.config.SegmentBytes = 100 // the segments keep their names
	h.log.SetConfig(h.config)
	h.must(h.log.Scrub(t.Context(), &onWait{do: func() {
		if !h.log.Cool() {
			t.Fatal("the log stays hot")
		}
		h.must(h.compactAll(nil))
	}}))
}

func TestAScrubFindsDamageBesideCompaction(t *testing.T) {
	const epochByte = 15 // outside of the CRC, so compaction copies it
	h := scripted(t, "a=1 a=2 | b=1 | c=1")
	h.flipBits(2, segment.LogSuffix, epochByte, 1)
	if err := h.log.Scrub(t.Context(), &onWait{do: func() { h.must(h.compactAll(nil)) }}); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want damage", err)
	}
}
