package format

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/backup/store"
	"github.com/millrace-io/millrace/kafka"
)

const (
	// readsAtOnce is how many points an index reads concurrently.
	readsAtOnce = 64
	// blockPieces is how many pieces a look-up decodes at most.
	blockPieces = 64
)

// Index locates the pieces of a point. It is safe for concurrent use.
// A piece takes about 20 bytes. Beyond 64 MiB these are in a temporary file, and half a byte stays in memory.
type Index struct {
	Packs []IndexedPack // those with a needed piece, in the order in which they were written

	backup *Backup
	shelf  shelf
	copies map[CopyID]*indexedCopy
}

// IndexedPack is a pack of an index.
type IndexedPack struct {
	store.Ref
	Size int64
	Time time.Time // of the point that lists it
}

// Located is a piece and its pack.
type Located struct {
	Piece
	Pack int // in Index.Packs
}

type indexedCopy struct {
	partition kafka.TopicPartition
	cut       Cut
	covered   int64 // the pieces reach from cut.Start to here without a hole
	bytes     int64

	// A block is a run of encoded pieces, each after the index of its pack.
	full  []fullBlock
	open  []byte
	count int   // of the pieces in open
	last  Piece // of open
}

type fullBlock struct {
	next int64
	at   place
}

// Index reads the contents of the points that some topics of p need. It fails if a piece is not listed; a lost point that listed
// none of these pieces does no harm. progress may be nil.
func (b *Backup) Index(ctx context.Context, p *Point, topics []Topic, progress func(done, total int)) (*Index, error) {
	x, first := &Index{backup: b, shelf: shelf{inMemory: shelfChunksInMemory}, copies: map[CopyID]*indexedCopy{}}, p.Number+1
	for _, t := range topics {
		for i, part := range t.Partitions {
			if part.Start < part.End {
				name := kafka.TopicPartition{Topic: t.Name, Partition: int32(i)}
				x.copies[part.Copy] = &indexedCopy{partition: name, cut: part.Cut, covered: part.Start}
				first = min(first, max(part.FirstPoint, 1))
			}
		}
	}
	from, _ := b.Search(first)
	to, _ := b.Search(p.Number + 1)
	var loss error
	done := 0
	read := func(ctx context.Context, l Listed) (*Point, error) { return b.Contents(ctx, l.Number) }
	err := Ahead(ctx, b.Points[from:to], readsAtOnce, read, func(l Listed, listing *Point, err error) error {
		if expected := first + int64(done); l.Number != expected && loss == nil {
			loss = b.about(PointKey(expected), store.ErrMissing)
		}
		done++
		if progress != nil {
			progress(done, to-from)
		}
		if err == nil {
			x.add(listing)
		} else if IsLoss(err) {
			loss, err = cmp.Or(loss, err), nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if short := x.topics(func(c *indexedCopy) bool { return c.covered < c.cut.End }); short != "" {
		return nil, fmt.Errorf("the point of %s lacks records of %s: %w", Stamp(p.Time), short,
			cmp.Or(loss, damaged("no point lists them")))
	}
	return x, nil
}

// topics names the topics of the copies that match.
func (x *Index) topics(match func(*indexedCopy) bool) string {
	var names []string
	for _, c := range x.copies {
		if match(c) {
			names = append(names, c.partition.Topic)
		}
	}
	slices.Sort(names)
	return kafka.SomeOf(slices.Compact(names))
}

func (x *Index) add(p *Point) {
	for _, pack := range p.Packs {
		needed := false
		for _, piece := range pack.Pieces {
			c := x.copies[piece.Copy]
			if c == nil || c.covered >= c.cut.End || piece.First > c.covered || piece.Next <= c.covered {
				continue
			}
			c.covered = piece.Next
			if piece.Length > 0 {
				c.add(Located{piece, len(x.Packs)}, &x.shelf)
				needed = true
			}
		}
		if needed {
			x.Packs = append(x.Packs, IndexedPack{pack.Ref, pack.Size, p.Time})
		}
	}
}

func (c *indexedCopy) add(l Located, s *shelf) {
	out := coder{buf: c.open}
	number(&out, &l.Pack)
	out.piece(&l.Piece, &c.last)
	c.open, c.count, c.last, c.bytes = out.buf, c.count+1, l.Piece, c.bytes+l.Length
	if c.count == blockPieces {
		c.full = append(c.full, fullBlock{l.Next, s.put(c.open)})
		c.open, c.count, c.last = c.open[:0], 0, Piece{}
	}
}

// Pieces returns the pieces of a copy that end after an offset, in order. None is empty. The first and the last piece of a copy may
// have batches outside the point's cut.
func (x *Index) Pieces(id CopyID, offset int64) iter.Seq[Located] {
	return func(yield func(Located) bool) {
		c := x.copies[id]
		if c == nil {
			return
		}
		for i := sort.Search(len(c.full), func(i int) bool { return c.full[i].next > offset }); i <= len(c.full); i++ {
			in := coder{buf: c.open, reading: true}
			if i < len(c.full) {
				in.buf = x.shelf.get(c.full[i].at)
			}
			var l Located
			for len(in.buf) > 0 && !in.bad {
				before := l.Piece
				number(&in, &l.Pack)
				in.piece(&l.Piece, &before)
				if l.Next > offset && !yield(l) {
					return
				}
			}
		}
	}
}

// Find returns the first piece of a copy that ends after an offset.
func (x *Index) Find(id CopyID, offset int64) (Located, bool) {
	for l := range x.Pieces(id, offset) {
		return l, true
	}
	return Located{}, false
}

// Bytes returns the size of the pieces of a copy.
func (x *Index) Bytes(id CopyID) int64 {
	if c := x.copies[id]; c != nil {
		return c.bytes
	}
	return 0
}

// Read returns the checked bytes of pieces of one pack. It sends one request, for the range that contains them all.
// An error names a partition, its offsets and the time.
func (x *Index) Read(ctx context.Context, pieces ...Located) ([][]byte, error) {
	if len(pieces) == 0 {
		return nil, nil
	}
	pack := x.Packs[pieces[0].Pack]
	from, to := pack.Size, int64(0)
	for _, l := range pieces {
		from, to = min(from, l.Position), max(to, l.Position+l.Length)
	}
	data, err := x.backup.Store.Get(ctx, pack.Ref, from, to-from)
	all := make([][]byte, len(pieces))
	for i, l := range pieces {
		if err == nil {
			all[i], err = l.In(data, from)
			err = x.backup.about(pack.Key, err)
		}
		if err != nil {
			return nil, fmt.Errorf("read offsets %d to %d of %s, copied at %s: %w",
				l.First, l.Next-1, x.copies[l.Copy].partition, Stamp(pack.Time), err)
		}
	}
	return all, nil
}

// In returns the checked bytes of the piece, given the bytes of its pack from a position on.
func (p Piece) In(data []byte, position int64) ([]byte, error) {
	from, to := p.Position-position, p.Position-position+p.Length
	if from < 0 || to > int64(len(data)) || Checksum(data[from:to]) != p.CRC {
		return nil, damaged("a piece is short or has a wrong checksum")
	}
	return data[from:to:to], nil
}
