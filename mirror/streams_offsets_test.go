package mirror

import (
	"encoding/base64"
	"slices"
	"testing"
)

func (c streamsCommit) covers(offset, clock int64) bool {
	return slices.ContainsFunc(c.cuts, func(cut streamsCut) bool {
		return offset < cut.end && cut.compareRank(streamsCut{clock: clock, last: offset}) >= 0
	})
}

// A record counts as processed in the target exactly if it does in the source.
func FuzzStreamsCommit(f *testing.F) {
	const from, shift = 10, 3
	seed := streamsCommit{head: []byte{2, 8: 0}, cuts: []streamsCut{{20, 7, 15}, {30, 5, 2}}}
	raw, _ := base64.StdEncoding.DecodeString(seed.metadata(from))
	for _, offset := range []byte{0, 5, 6, 19, 20} {
		f.Add(raw, offset, int64(7))
		f.Add(raw, offset, int64(4))
	}
	f.Fuzz(func(t *testing.T, raw []byte, behind byte, clock int64) {
		text, offset := base64.StdEncoding.EncodeToString(raw), from+int64(behind)
		source, _ := parseStreamsCommit(from, text)
		if slices.ContainsFunc(source.cuts, func(c streamsCut) bool { return max(c.end, c.last) > 1<<62 }) {
			return
		}
		target, _ := parseStreamsCommit(from+shift, translateCuts(text, from, from+shift, func(at int64) int64 { return at + shift }))
		if len(source.cuts) > 0 && source.covers(offset, clock) != target.covers(offset+shift, clock) {
			t.Errorf("%v becomes %v", source.cuts, target.cuts)
		}
	})
}
