package format

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

const (
	// A scan reads this many contents of points, whole points, and packs concurrently.
	contentsAtOnce, pointsAtOnce, packReadsAtOnce = 64, 16, 8
	// rangeBytes bounds a request for neighbouring pieces.
	rangeBytes = 4 << 20
)

// Scan passes once over points, oldest first, and enters their pieces in a Coverage. It alone decides which offsets cannot be read, and
// which objects are the cause: for a restore, its plan, a proof and `verify`.
type Scan struct {
	Coverage
	Backup *Backup
	Depth  Depth
	Packs  []store.Object // the originals, by key; unused at the depth Contents
	Checks []Check
	States bool // read whole points instead of their contents

	// These may be nil, and run concurrently.
	Skips func(Piece) bool
	// Reads chooses the packs whose bytes are read. must says that the depth or a check has chosen this one. The result is nil for a
	// pack that is not chosen, or else a further test for each piece whose checksum is right.
	Reads func(p *Point, must bool) func(Piece, []byte) error

	Visit func(Scanned) error // gets each listed point, and each run of missing ones, after the coverage has
}

// Scanned is what a scan has found of a point.
type Scanned struct {
	Point  *Point // nil if its contents are lost. Its packs have only the pieces that add records to the coverage.
	Whole  bool   // its state was read too
	Losses []*Loss

	packs []scannedPack
}

type scannedPack struct {
	loss *Loss        // nil if there is no damage
	lost map[int]bool // by the index of the piece
}

// Run scans the points from first to last. A further call must be for later points, which need none of those in between.
func (s *Scan) Run(ctx context.Context, first, last int64) error {
	s.since = first
	expected := first
	readers := make(chan struct{}, packReadsAtOnce)
	width := contentsAtOnce
	if s.States {
		width = pointsAtOnce
	}
	missingBefore := func(number int64) error {
		if expected >= number {
			return nil
		}
		return s.enter(Scanned{Losses: []*Loss{s.Backup.MissingPoints(expected, number-1)}})
	}
	read := func(ctx context.Context, l Listed) (Scanned, error) { return s.read(ctx, l, readers) }
	err := parallel.Ahead(ctx, s.Backup.Between(first, last), width, read, func(l Listed, found Scanned, err error) error {
		if err := cmp.Or(err, missingBefore(l.Number)); err != nil {
			return err
		}
		expected = l.Number + 1
		return s.enter(found)
	})
	if err != nil {
		return err
	}
	return missingBefore(last + 1)
}

// MissingPoints returns the loss of points that the store does not list.
func (b *Backup) MissingPoints(first, last int64) *Loss {
	cause := fmt.Errorf("%s lacks the points %d to %d; %s: %w", b.Store, first, last, PointKey(last), store.ErrMissing)
	return &Loss{Point: last, Cause: cause}
}

func (s *Scan) enter(found Scanned) error {
	if found.Point == nil {
		s.lostPoints = append(s.lostPoints, found.Losses...)
	} else {
		s.add(found)
	}
	return s.Visit(found)
}

// read runs concurrently. It returns the errors that are no loss.
func (s *Scan) read(ctx context.Context, l Listed, readers chan struct{}) (found Scanned, err error) {
	var stateErr error
	if s.States {
		found.Point, err = s.Backup.Point(ctx, l.Number)
		found.Whole, stateErr = err == nil, err
	}
	if !s.States || Unavailable(err) { // later points need only the contents
		found.Point, err = s.Backup.Contents(ctx, l.Number)
	}
	if cause := cmp.Or(err, stateErr); Unavailable(cause) {
		found.Losses = []*Loss{{Point: l.Number, Cause: fmt.Errorf("the point written at %s cannot be read: %w", Stamp(l.Modified), cause)}}
	}
	if Unavailable(err) {
		if !l.Archived || StateOf(err) != Archived {
			found.Losses[0].hide(AnyCopy)
		}
		return Scanned{Losses: found.Losses}, nil
	} else if err != nil {
		return found, err
	}
	p := found.Point
	for i := 0; s.Skips != nil && i < len(p.Packs); i++ {
		p.Packs[i].Pieces = slices.DeleteFunc(p.Packs[i].Pieces, s.Skips)
	}
	check := func(ctx context.Context, pack Pack) (scannedPack, error) { return s.checkPack(ctx, p, pack, readers) }
	err = parallel.Ahead(ctx, p.Packs, packReadsAtOnce, check, func(_ Pack, checked scannedPack, err error) error {
		found.packs = append(found.packs, checked)
		if checked.loss != nil {
			found.Losses = append(found.Losses, checked.loss)
		}
		return err
	})
	return found, err
}

func (s *Scan) checkPack(ctx context.Context, p *Point, pack Pack, readers chan struct{}) (scannedPack, error) {
	if s.Depth == Contents || len(pack.Pieces) == 0 {
		return scannedPack{}, nil
	}
	size, err := s.readable(ctx, pack)
	if err != nil && !Unavailable(err) {
		return scannedPack{}, err
	}
	loss, lost := &Loss{Point: p.Number, Cause: err}, map[int]bool{}
	var present []int
	for i, piece := range pack.Pieces {
		if piece.Length > 0 && piece.end() > size {
			lost[i] = true
		} else if piece.Length > 0 {
			present = append(present, i)
		}
	}
	must := s.Depth == Bytes || Damaged(s.Checks, p.Number)
	var test func(Piece, []byte) error
	if s.Reads != nil && len(present) > 0 {
		test = s.Reads(p, must)
	}
	if must || test != nil {
		readers <- struct{}{}
		defer func() { <-readers }()
		err := s.readPieces(ctx, pack, present, func(i int, batches []byte, err error) {
			if err == nil && test != nil {
				err = test(pack.Pieces[i], batches)
			}
			if err != nil {
				lost[i], loss.Cause = true, cmp.Or(loss.Cause, err)
				loss.hide(pack.Pieces[i].Copy)
			}
		})
		if err != nil {
			return scannedPack{}, err
		}
	}
	if loss.Cause == nil {
		return scannedPack{}, nil
	}
	loss.Cause = fmt.Errorf("records that were copied at %s are in %s: %w", Stamp(p.Time), pack.Key, loss.Cause)
	return scannedPack{loss, lost}, nil
}

// readPieces passes to use the bytes or the loss of the pieces with some indexes. It returns the errors that are no loss.
func (s *Scan) readPieces(ctx context.Context, pack Pack, indexes []int, use func(index int, batches []byte, loss error)) error {
	for len(indexes) > 0 {
		from, n := pack.Pieces[indexes[0]].Position, 1
		for n < len(indexes) && pack.Pieces[indexes[n]].end()-from <= rangeBytes {
			n++
		}
		data, failure := Read(ctx, s.Backup.Store, pack.Ref, from, pack.Pieces[indexes[n-1]].end()-from, func(data []byte) error {
			for _, i := range indexes[:n] {
				if _, err := pack.Pieces[i].In(data, from); err != nil {
					return err
				}
			}
			return nil
		})
		if failure != nil && !Unavailable(failure) {
			return failure
		}
		for _, i := range indexes[:n] {
			batches, err := pack.Pieces[i].In(data, from) // the checksum decides, since a bad sector leaves the other pieces whole
			if err != nil && !errors.Is(failure, ErrDamaged) {
				err = failure
			}
			use(i, batches, err)
		}
		indexes = indexes[n:]
	}
	return nil
}

// readable returns how many bytes of a pack can be read according to the listing, and the loss if that is not the pack's size.
// It compares keys, since a copy of the backup has other version ids.
func (s *Scan) readable(ctx context.Context, pack Pack) (int64, error) {
	i, found := slices.BinarySearchFunc(s.Packs, pack.Key, func(o store.Object, key string) int { return cmp.Compare(o.Key, key) })
	if !found {
		return 0, store.ErrMissing
	}
	if s.Packs[i].Archived {
		if err := Probe(ctx, s.Backup.Store, pack.Ref); errors.Is(err, store.ErrArchived) {
			return 0, store.ErrArchived
		} else if err != nil {
			return 0, err
		}
	}
	if size := s.Packs[i].Size; size != pack.Size {
		return size, fmt.Errorf("%w: it has %d bytes instead of %d", ErrDamaged, size, pack.Size)
	}
	return pack.Size, nil
}
