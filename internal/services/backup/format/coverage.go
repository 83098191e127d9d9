package format

import (
	"slices"
	"sort"
)

// Loss is an unavailable or damaged object, or a run of missing points.
type Loss struct {
	Point int64 // that the object belongs to; the last of a run
	Cause error // names the object

	hidden []CopyID // the copies whose damage no listing shows: at most checksMax, or AnyCopy alone
}

func (l *Loss) hide(id CopyID) {
	switch {
	case slices.Contains(l.hidden, id) || slices.Contains(l.hidden, AnyCopy):
	case len(l.hidden) == checksMax:
		l.hidden = []CopyID{AnyCopy}
	default:
		l.hidden = append(l.hidden, id)
	}
}

// Gap is a range of offsets of a copy that cannot be read.
type Gap struct {
	First, Next int64
	Losses      []*Loss // the objects that have or list these offsets, or may; oldest first, and never none

	pack int // the position of the first loss in lostPacks, counted from 1; 0 if no point lists the offsets
}

// gapsApart is how many gaps of a copy name exactly their pack. Further neighbours are joined, so a lost folder takes little memory.
const gapsApart = 64

// Coverage says which offsets of each copy can be read from the restore points added so far. Its memory grows with the copies and the losses.
type Coverage struct {
	copies                map[CopyID]*covered
	lostPoints, lostPacks []*Loss // by point
	point                 int64   // the last that was added
	since                 int64   // as in covered, for all copies
}

type covered struct {
	next  int64 // pieces and gaps reach up to here
	since int64 // no earlier point lists offsets from next on
	gaps  []Gap
}

// Gaps returns those of a copy so far, by offset. A gap keeps its index.
func (v *Coverage) Gaps(id CopyID) []Gap { return v.of(id).gaps }

// Lacks returns the range of Gaps that lie in a cut of the last added point.
func (v *Coverage) Lacks(cut Cut) (from, to int) {
	if cut.Start >= cut.End {
		return 0, 0
	}
	gaps := v.reach(cut.Copy, cut.End).gaps
	return sort.Search(len(gaps), func(i int) bool { return gaps[i].Next > cut.Start }),
		sort.Search(len(gaps), func(i int) bool { return gaps[i].First >= cut.End })
}

func (v *Coverage) of(id CopyID) *covered {
	if v.copies == nil {
		v.copies = map[CopyID]*covered{}
	}
	if v.copies[id] == nil {
		v.copies[id] = &covered{}
	}
	return v.copies[id]
}

// reach adds a gap if the pieces of a copy end before an offset. Any point that was lost since their end was known may list the rest.
func (v *Coverage) reach(id CopyID, offset int64) *covered {
	c := v.of(id)
	if c.next >= offset {
		return c
	}
	losses := v.lostPoints[sort.Search(len(v.lostPoints), func(i int) bool { return v.lostPoints[i].Point >= max(c.since, v.since) }):]
	if len(losses) == 0 {
		losses = []*Loss{{v.point, errUnlisted, []CopyID{id}}}
	}
	c.gaps, c.next = append(c.gaps, Gap{First: c.next, Next: offset, Losses: losses}), offset
	return c
}

var errUnlisted = damaged("no point lists some pieces")

// add enters the pieces of the next point, and removes from its packs those that add no records.
func (v *Coverage) add(found Scanned) {
	p := found.Point
	v.point = p.Number
	for i, checked := range found.packs {
		if checked.loss != nil {
			v.lostPacks = append(v.lostPacks, checked.loss)
		}
		whole := p.Packs[i].Pieces[:0]
		for j, piece := range p.Packs[i].Pieces {
			c := v.reach(piece.Copy, piece.First)
			switch {
			case piece.Next <= c.next:
				continue
			case checked.lost[j]:
				v.lose(c, piece.Next)
			case piece.Length > 0:
				whole = append(whole, piece)
			}
			c.next, c.since = piece.Next, p.Number
		}
		p.Packs[i].Pieces = whole
	}
	if found.Whole { // its state says how far each copy has come, also an idle one or a renewal
		for _, c := range p.Copies {
			v.reach(c.ID, c.Next)
		}
		v.since = p.Number
	}
}

// lose adds a gap up to next, for a piece of the last lost pack.
func (v *Coverage) lose(c *covered, next int64) {
	gap := Gap{First: c.next, Next: next, pack: len(v.lostPacks)}
	if n := len(c.gaps); n > 0 {
		if last := c.gaps[n-1]; last.Next == gap.First && (last.pack == gap.pack || last.pack > 0 && n > gapsApart) {
			gap.First, gap.pack, c.gaps = last.First, last.pack, c.gaps[:n-1]
		}
	}
	gap.Losses = v.lostPacks[gap.pack-1:]
	c.gaps = append(c.gaps, gap)
}
