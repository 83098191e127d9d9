package commitlog

import "testing"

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
