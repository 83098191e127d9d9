package format

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/kafka"
)

const (
	// readsAtOnce is how many points a survey reads concurrently, and packReadsAtOnce the same if it reads their packs too.
	readsAtOnce, packReadsAtOnce = 64, 8
	// rangeBytes bounds a request for neighbouring pieces.
	rangeBytes = 4 << 20
)

// Depth says how a survey looks for damage in packs.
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
	Point       int64 // that lists the pieces; the last that may, if the point itself is lost
	Cause       error // of its first offsets
	Curable     error // of its first archived or unreadable object, or nil
	// Hidden has the points with damage in the range that a listing may not show. Each needs its own check.
	Hidden []int64
}

// survey builds an index.
type survey struct {
	*Index
	depth  Depth
	packs  []store.Object // sorted by key
	checks []Check

	lost      error // of the last point whose contents could not be read
	lostPoint int64
}

// surveyed are the contents of a point, with the losses of needed pieces.
type surveyed struct {
	*Point
	losses map[[2]int]error // by the indexes of the pack and the piece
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
	s := &survey{Index: &Index{backup: b, shelf: shelf{inMemory: shelfChunksInMemory}, copies: map[CopyID]*indexedCopy{}}, depth: depth}
	first := p.Number + 1
	for _, t := range topics {
		for i, part := range t.Partitions {
			if part.Start < part.End {
				name := kafka.TopicPartition{Topic: t.Name, Partition: int32(i)}
				s.copies[part.Copy] = &indexedCopy{partition: name, cut: part.Cut, covered: part.Start}
				first = min(first, max(part.FirstPoint, 1))
			}
		}
	}
	if err := s.list(ctx); err != nil {
		return nil, err
	}
	from, _ := b.Search(first)
	to, _ := b.Search(p.Number + 1)
	width, done, expected := readsAtOnce, 0, first
	if depth == Bytes {
		width = packReadsAtOnce
	}
	err := Ahead(ctx, b.Points[from:to], width, s.read, func(l Listed, contents surveyed, err error) error {
		if l.Number != expected {
			s.lost, s.lostPoint = b.about(PointKey(l.Number-1), store.ErrMissing), l.Number-1
		}
		done, expected = done+1, l.Number+1
		if progress != nil {
			progress(done, to-from)
		}
		if err == nil {
			s.add(contents)
		} else if Unavailable(err) {
			s.lost, s.lostPoint, err = err, l.Number, nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	s.finish(p)
	return s.Index, s.probe(ctx)
}

func (s *survey) list(ctx context.Context) (err error) {
	if s.depth == Contents || len(s.copies) == 0 {
		return nil
	}
	if s.packs, err = Originals(ctx, s.backup.Store, PacksFolder); err != nil {
		return err
	}
	s.checks, err = Checks(ctx, s.backup.Store)
	return err
}

// probe fails if the store refuses to give out the oldest pack, although it lists it.
func (s *survey) probe(ctx context.Context) error {
	if s.depth != Listings || len(s.Packs) == 0 {
		return nil
	}
	if err := Probe(ctx, s.backup.Store, s.Packs[0].Ref); Unavailable(err) || !store.Temporary(err) {
		return err
	}
	return nil
}

// read runs concurrently. Of the copies it uses only the cuts.
func (s *survey) read(ctx context.Context, l Listed) (surveyed, error) {
	p, err := s.backup.Contents(ctx, l.Number)
	if err != nil || s.depth == Contents {
		return surveyed{Point: p}, err
	}
	result := surveyed{p, map[[2]int]error{}}
	for i, pack := range p.Packs {
		var needed []int
		for j, piece := range pack.Pieces {
			if c := s.copies[piece.Copy]; c != nil && piece.Length > 0 && c.cut.Start < piece.Next && piece.First < c.cut.End {
				needed = append(needed, j)
			}
		}
		err := s.checkPack(ctx, pack, needed, s.depth == Bytes || Damaged(s.checks, l.Number), func(piece int, cause error) {
			result.losses[[2]int{i, piece}] = fmt.Errorf("records that were copied at %s are in %s: %w", Stamp(p.Time), pack.Key, cause)
		})
		if err != nil {
			return result, err
		}
	}
	return result, nil
}

// checkPack calls lose for each needed piece that cannot be read. It returns the errors that are no loss.
func (s *survey) checkPack(ctx context.Context, pack Pack, needed []int, read bool, lose func(piece int, cause error)) error {
	if len(needed) == 0 {
		return nil
	}
	size, err := Readable(ctx, s.backup.Store, s.packs, pack)
	if err != nil && !Unavailable(err) {
		return err
	}
	for len(needed) > 0 {
		from, n := pack.Pieces[needed[0]].Position, 1
		for n < len(needed) && pack.Pieces[needed[n]].end()-from <= rangeBytes {
			n++
		}
		var data []byte
		failure := err
		if read && from < size {
			check := func(data []byte) error {
				for _, i := range needed[:n] {
					if _, err := pack.Pieces[i].In(data, from); err != nil {
						return err
					}
				}
				return nil
			}
			data, failure = Read(ctx, s.backup.Store, pack.Ref, from, pack.Pieces[needed[n-1]].end()-from, check)
			if failure != nil && !Unavailable(failure) {
				return failure
			}
		}
		for _, i := range needed[:n] {
			switch piece := pack.Pieces[i]; {
			case piece.end() > size:
				lose(i, err)
			case !read || failure == nil:
			default: // the checksum decides, since a bad sector leaves the other pieces whole
				if _, err := piece.In(data, from); err != nil && errors.Is(failure, ErrDamaged) {
					lose(i, err)
				} else if err != nil {
					lose(i, failure)
				}
			}
		}
		needed = needed[n:]
	}
	return nil
}

// Readable returns how many bytes of a pack can be read according to a sorted listing, and the loss if that is not the pack's size.
// It compares keys, since a copy of the backup has other version ids.
func Readable(ctx context.Context, s store.Store, listing []store.Object, pack Pack) (int64, error) {
	i, found := slices.BinarySearchFunc(listing, pack.Key, func(o store.Object, key string) int { return cmp.Compare(o.Key, key) })
	if !found {
		return 0, store.ErrMissing
	}
	if listing[i].Archived {
		if err := Probe(ctx, s, pack.Ref); errors.Is(err, store.ErrArchived) {
			return 0, store.ErrArchived
		} else if err != nil {
			return 0, err
		}
	}
	if size := listing[i].Size; size != pack.Size {
		return size, fmt.Errorf("%w: it has %d bytes instead of %d", ErrDamaged, size, pack.Size)
	}
	return pack.Size, nil
}

func (s *survey) add(p surveyed) {
	for i, pack := range p.Packs {
		needed := false
		for j, piece := range pack.Pieces {
			c := s.copies[piece.Copy]
			if c == nil || c.covered >= c.cut.End || piece.Next <= c.covered {
				continue
			}
			s.unlisted(c, piece.First, p.Number)
			if loss := p.losses[[2]int{i, j}]; loss != nil {
				s.hole(c, piece.Next, p.Number, loss)
			} else if piece.Length > 0 && piece.First < c.cut.End {
				c.add(Located{piece, len(s.Packs)}, &s.shelf)
				needed = true
			}
			c.covered = piece.Next
		}
		if needed {
			s.Packs = append(s.Packs, IndexedPack{pack.Ref, pack.Size, p.Time})
		}
	}
}

// unlisted adds a hole if the pieces of a copy have not reached an offset when a point is read.
func (s *survey) unlisted(c *indexedCopy, offset, point int64) {
	if c.covered < offset {
		s.hole(c, offset, max(cmp.Or(s.lostPoint, point), c.cut.FirstPoint), cmp.Or(s.lost, damaged("no point lists them")))
	}
}

// hole gives up the offsets of a copy up to next. Neighbours are joined, so the holes of a lost folder take little memory.
func (s *survey) hole(c *indexedCopy, next, point int64, cause error) {
	first := c.covered
	c.covered, next = next, min(next, c.cut.End)
	switch {
	case first >= next:
		return
	case c.lastHole > 0 && s.Holes[c.lastHole-1].Next == first:
		s.Holes[c.lastHole-1].Next, s.Holes[c.lastHole-1].Point = next, point
	default:
		s.Holes = append(s.Holes, Hole{c.partition, c.cut.Copy, first, next, point, cause, nil, nil})
		c.lastHole = len(s.Holes)
	}
	h := &s.Holes[c.lastHole-1]
	if h.Curable == nil && StateOf(cause) != Lost {
		h.Curable = cause
	}
	if errors.Is(cause, ErrDamaged) || StateOf(cause) == Unreadable {
		h.Hidden = append(h.Hidden, point)
	}
}

func (s *survey) finish(p *Point) {
	for _, c := range s.copies {
		s.unlisted(c, c.cut.End, p.Number)
	}
	s.sortHoles()
}

// sortHoles also joins neighbours.
func (x *Index) sortHoles() {
	slices.SortFunc(x.Holes, func(a, b Hole) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.First, b.First))
	})
	joined := x.Holes[:0]
	for _, h := range x.Holes {
		if last := len(joined) - 1; last >= 0 && joined[last].Copy == h.Copy && joined[last].Next == h.First {
			joined[last].Next, joined[last].Curable = h.Next, cmp.Or(joined[last].Curable, h.Curable)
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
