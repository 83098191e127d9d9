package tier

import (
	"bytes"
	"testing"
)

// grow appends batches of one record in an epoch, up to an offset.
func (l *local) grow(epoch int32, end int64) *local {
	for l.end() < end {
		l.append(epoch, 1, 1000, []byte{byte(epoch)})
	}
	return l
}

// A leader without a log continues the branch of the last leader that has copied, also if a dropped branch is longer.
func TestAnEmptyLogContinuesTheLatestBranch(t *testing.T) {
	dropped := (&local{}).grow(1, 40)
	for name, c := range map[string]struct {
		latest      *local
		copied, end int64
	}{
		"within a dropped segment":     {(&local{}).grow(1, 15).grow(2, 25), 25, 25},
		"between two dropped segments": {(&local{}).grow(1, 15).grow(2, 30), 30, 30},
		"beyond the dropped branch":    {(&local{}).grow(1, 15).grow(2, 45), 45, 45},
		"on the same branch":           {dropped, 25, 40},
	} {
		store := NewMemory()
		p := load(t, open(t, store), dropped)
		for base := int64(0); base < 40; base += 10 {
			upload(t, p, dropped.segment(base, base+10, 1))
		}
		upload(t, load(t, open(t, store), c.latest), c.latest.segment(10, c.copied, 2))
		p = load(t, open(t, store), &local{})
		if p.End() != c.end || !bytes.Equal(readAll(t, p, 0, 1<<20), c.latest.bytes(0, c.end)) {
			t.Errorf("the latest copy ends %s: the store has %d records, want the %d of the latest leader", name, p.End(), c.end)
		}
	}
}
