package format

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// Depth says how a scan looks for damage in packs.
type Depth int

// The depths. Each includes those before.
const (
	Contents Depth = iota // not at all
	Listings              // it finds missing, short and archived packs, and the damage that a check has recorded
	Bytes                 // it reads every needed piece
)

// Hole is a range of offsets of a point that cannot be read.
type Hole struct {
	kafka.TopicPartition
	Copy        CopyID
	First, Next int64
	Point       int64 // the point that lists the pieces; if that is lost, the last one that may have listed them
	Cause       error // of its first offsets
	Curable     error // the error of its first archived or unreadable object, which may become readable again, or nil
}

// Index reads the contents of the points that some topics of p need. It fails if a piece is not listed; a lost point that listed
// none of these pieces does no harm. progress may be nil.
func (b *Backup) Index(ctx context.Context, p *Point, topics []Topic, progress func(done, total int)) (*Index, error) {
	x, err := b.Survey(ctx, p, topics, Contents, progress)
	if err == nil && len(x.Holes) > 0 {
		return nil, Lacking(p, x.Holes)
	}
	return x, err
}

// Lacking returns the error for holes of a point.
func Lacking(p *Point, holes []Hole) error {
	names := make([]string, len(holes))
	for i, h := range holes {
		names[i] = h.Topic
	}
	return fmt.Errorf("the point of %s lacks records of %s: %w", Stamp(p.Time), kafka.SomeOf(slices.Compact(names)), holes[0].Cause)
}

// Survey is Index for a backup that may be damaged. The index has the pieces that were not found damaged, and Holes has the others.
func (b *Backup) Survey(ctx context.Context, p *Point, topics []Topic, depth Depth, progress func(done, total int)) (*Index, error) {
	x := &Index{backup: b, shelf: blockStore{inMemory: shelfChunksInMemory}, copies: map[CopyID]*indexedCopy{}}
	s := &Scan{Backup: b, Depth: depth, Skips: x.skips}
	first := p.Number + 1
	for _, t := range topics {
		for i, part := range t.Partitions {
			if part.Start < part.End {
				x.copies[part.Copy] = &indexedCopy{partition: kafka.TopicPartition{Topic: t.Name, Partition: int32(i)}, cut: part.Cut}
				*s.of(part.Copy) = covered{next: part.Start, since: part.FirstPoint}
				first = min(first, max(part.FirstPoint, 1))
			}
		}
	}
	if depth > Contents && len(x.copies) > 0 {
		var err error
		if s.Packs, err = Originals(ctx, b.Store, PacksFolder); err != nil {
			return nil, err
		}
		if s.Checks, err = Checks(ctx, b.Store); err != nil {
			return nil, err
		}
	}
	s.Visit = func(found Scanned) error {
		if found.Point != nil {
			x.addPacks(found.Point)
			if progress != nil {
				progress(int(found.Point.Number-first+1), int(p.Number-first+1))
			}
		}
		return nil
	}
	if err := s.Run(ctx, first, p.Number); err != nil {
		return nil, err
	}
	x.addHoles(&s.Coverage)
	if depth == Listings && len(x.Packs) > 0 { // the store may refuse to give out the packs that it lists
		if err := Probe(ctx, b.Store, x.Packs[0].Ref); Unavailable(err) || !store.Temporary(err) {
			return x, err
		}
	}
	return x, nil
}

func (x *Index) skips(piece Piece) bool {
	c := x.copies[piece.Copy]
	return c == nil || piece.Next <= c.cut.Start || piece.First >= c.cut.End
}

func (x *Index) addPacks(p *Point) {
	for _, pack := range p.Packs {
		for _, piece := range pack.Pieces {
			x.copies[piece.Copy].add(Located{piece, len(x.Packs)}, &x.shelf)
		}
		if len(pack.Pieces) > 0 {
			x.Packs = append(x.Packs, IndexedPack{pack.Ref, pack.Size, p.Time})
		}
	}
}

func (x *Index) addHoles(v *Coverage) {
	losses := map[*Loss]State{}
	curable := map[[2]*Loss]error{} // by the first and the last loss of a gap; many partitions share a long row of lost points
	for id, c := range x.copies {
		from, to := v.Lacks(c.cut)
		for _, gap := range v.Gaps(id)[from:to] {
			h := Hole{TopicPartition: c.partition, Copy: id, First: gap.First, Next: min(gap.Next, c.cut.End), Cause: gap.Losses[0].Cause}
			ends := [2]*Loss{gap.Losses[0], gap.Losses[len(gap.Losses)-1]}
			if _, seen := curable[ends]; !seen {
				curable[ends] = x.addLosses(gap.Losses, losses)
			}
			h.Point, h.Curable = ends[1].Point, curable[ends]
			x.Holes = append(x.Holes, h)
		}
	}
	x.sortHoles()
}

// addLosses adds those that have no state yet. It returns the cause of the first archived or unreadable one, or nil.
func (x *Index) addLosses(losses []*Loss, states map[*Loss]State) (curable error) {
	for _, loss := range losses {
		if _, seen := states[loss]; !seen {
			states[loss] = StateOf(loss.Cause)
			x.Losses = append(x.Losses, loss)
		}
		if curable == nil && states[loss] != Lost {
			curable = loss.Cause
		}
	}
	return curable
}

// sortHoles also joins neighbours.
func (x *Index) sortHoles() {
	slices.SortFunc(x.Holes, func(a, b Hole) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.First, b.First))
	})
	joined := x.Holes[:0]
	for _, h := range x.Holes {
		if last := len(joined) - 1; last >= 0 && joined[last].Copy == h.Copy && joined[last].Next == h.First {
			joined[last].Next, joined[last].Point, joined[last].Curable = h.Next, h.Point, cmp.Or(joined[last].Curable, h.Curable)
		} else {
			joined = append(joined, h)
		}
	}
	x.Holes = joined
}

// Span formats a duration for messages, to the minute or the second.
func Span(d time.Duration) string {
	if d < time.Hour {
		return d.Round(time.Second).String()
	}
	text := d.Round(time.Minute).String()
	return text[:len(text)-len("0s")]
}
