package format

import (
	"context"
	"fmt"
	"iter"
	"sort"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/store"
)

// blockPieces is how many pieces a look-up decodes at most.
const blockPieces = 64

// Index locates the pieces of a point. It is safe for concurrent use.
// A piece takes about 20 bytes. Beyond 64 MiB these are in a temporary file, and half a byte per piece stays in memory.
type Index struct {
	Packs  []IndexedPack // those with a needed piece, in the order in which they were written
	Holes  []Hole        // by partition and offset
	Losses []*Loss       // the causes of the holes

	backup *Backup
	shelf  blockStore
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
	bytes     int64

	// A block is a run of encoded pieces, each after the index of its pack.
	full  []fullBlock
	open  []byte
	count int   // of the pieces in open
	last  Piece // of open
}

type fullBlock struct {
	next int64
	at   blockLocation
}

func (c *indexedCopy) add(l Located, s *blockStore) {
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
	all, failed := make([][]byte, len(pieces)), pieces[0]
	_, err := Read(ctx, x.backup.Store, pack.Ref, from, to-from, func(data []byte) (err error) {
		for i, l := range pieces {
			if all[i], err = l.In(data, from); err != nil {
				failed = l
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read offsets %d to %d of %s, copied at %s: %w",
			failed.First, failed.Next-1, x.copies[failed.Copy].partition, Stamp(pack.Time), err)
	}
	return all, nil
}

func (p Piece) end() int64 { return p.Position + p.Length }

// In returns the checked bytes of the piece, given the bytes of its pack from a position on.
func (p Piece) In(data []byte, position int64) ([]byte, error) {
	from, to := p.Position-position, p.Position-position+p.Length
	if from < 0 || to > int64(len(data)) || Checksum(data[from:to]) != p.CRC {
		return nil, damaged("a piece is short or has a wrong checksum")
	}
	return data[from:to:to], nil
}
