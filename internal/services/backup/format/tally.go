package format

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// tallyPeriod is how long points share a tally.
const tallyPeriod = 6 * time.Hour

// Tally sums up the packs that one run of the writer has listed in a range of points. With the tallies of the newest point,
// a listing of the store shows whether a pack is missing or short, without a request for each point.
type Tally struct {
	Run         string // ends the keys of the packs; a killed run may have left others with the same numbers
	First, Last int64
	Time        time.Time // of the first point
	Bytes       int64
}

// Count sets the tallies of p from those of the point before. It drops the tallies that p does not need, and extends p.Needs to
// the beginning of the first one that remains.
func (p *Point) Count(before []Tally, run string) {
	all := slices.DeleteFunc(slices.Clone(before), func(t Tally) bool { return t.Last < p.Needs })
	for _, pack := range p.Packs {
		if n := len(all); n == 0 || all[n-1].Run != run || p.Time.Sub(all[n-1].Time) >= tallyPeriod {
			all = append(all, Tally{Run: run, First: p.Number, Time: p.Time})
		}
		t := &all[len(all)-1]
		t.Last, t.Bytes = p.Number, t.Bytes+pack.Size
	}
	if p.Tallies = all; len(all) > 0 {
		p.Needs = min(p.Needs, all[0].First)
	}
}

// LastShortTally returns the last point of the last tally whose packs are not all in a sorted listing, or 0.
func (p *Point) LastShortTally(packs []store.Object) int64 {
	for _, t := range slices.Backward(p.Tallies) {
		from, to := PackPrefix(t.First), PackPrefix(t.Last+1)
		for i := sort.Search(len(packs), func(i int) bool { return packs[i].Key >= from }); i < len(packs) && packs[i].Key < to; i++ {
			if strings.HasSuffix(packs[i].Key, t.Run) {
				t.Bytes -= packs[i].Size
			}
		}
		if t.Bytes > 0 {
			return t.Last
		}
	}
	return 0
}
