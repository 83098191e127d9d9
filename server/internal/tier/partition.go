package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// Partition is what object storage has of one partition. Its methods are safe for concurrent use; those that write to the store run one
// after the other.
type Partition struct {
	t   *Tier
	tp  kafka.TopicPartition
	dir string // of its objects, with a slash at the end
	// generation is that of a tiered copy, and copies the directory of all its generations. Otherwise they are 0 and "".
	generation int64
	copies     string

	view atomic.Pointer[view] // nil before Load

	turn     chan struct{} // full while a call changes what follows, or the store
	segments []*segment    // all that may count, those that nothing reads too
	starts   []int64       // the .start objects that are there
	epoch    int32         // in which this node copied last; -1
	untidy   bool          // there may be objects below the start
	cleaned  time.Time     // when the store was last looked through for what nothing reads

	reading sync.Mutex
	streams [8]stream // those read last
	oldest  int       // of streams
}

// view is what readers see; it does not change.
type view struct {
	row    []piece // ascending, without a hole
	epochs []Epoch // from the beginning of the row, or before
	size   int64
	floor  int64 // what lies below was deleted and stays so. Invariant: the row begins there or behind it
}

func newView(row []piece, epochs []Epoch, floor int64) *view {
	v := &view{row: from(row, floor), epochs: epochs, floor: floor}
	for _, p := range row {
		v.size += p.bytes()
	}
	return v
}

func (v *view) start() int64 {
	if v == nil || len(v.row) == 0 {
		return -1
	}
	return v.row[0].from
}

func (v *view) end() int64 {
	if v == nil || len(v.row) == 0 {
		return -1
	}
	return v.row[len(v.row)-1].to
}

// Local is what a replica has of the partition.
type Local struct {
	Start, End int64                    // End is 0 on a new disk: nothing in the store contradicts that
	EpochAt    func(offset int64) int32 // of the record at an offset within it
	// BatchAt returns the batch that has an offset, or none if it is damaged. The field is nil where leader epochs identify the records.
	BatchAt func(offset int64) ([]byte, error)
}

// Segment is a closed segment to be copied.
type Segment struct {
	Base, End   int64 // offsets: where it begins, and where the next one does
	Start       int64 // of the log that readers see: what the segment has below it was deleted
	LeaderEpoch int32 // of the leader that copies it
	Log         io.ReaderAt
	Size        int64
	Aborted     []AbortedTxn // those that a reader of Base to End has to know
}

// errNotLoaded says that a caller is too early.
var errNotLoaded = errors.New("what object storage has of the partition is not known yet")

// begin waits for the turn to write to the store.
func (p *Partition) begin(ctx context.Context) error {
	select {
	case p.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (p *Partition) done() { <-p.turn }

func (p *Partition) fail(what string, err error) error {
	return fmt.Errorf("%s %s: %w", what, p.tp, err)
}

// Load finds out what the store has, and changes nothing there. Where that contradicts the local log, after an unclean election, it
// ends for readers, and is to be copied again from there on.
func (p *Partition) Load(ctx context.Context, local Local) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	defer p.done()
	found, err := p.list(ctx)
	if err != nil {
		return p.fail("list the tiered segments of", err)
	}
	floor, err := p.floorOf(ctx, found, local)
	if err != nil {
		return p.fail("load the tiered segments of", err)
	}
	row, epochs, err := p.align(ctx, found.segments, floor, local)
	if err == nil && local.BatchAt != nil {
		row, epochs, err = p.checkLastBatch(ctx, row, epochs, local)
	}
	if err != nil {
		return p.fail("load the tiered segments of", err)
	}
	p.segments, p.starts, p.epoch, p.cleaned = found.segments, found.starts, -1, time.Now()
	p.untidy = true
	p.view.Store(newView(unbroken(row), epochs, floor))
	return nil
}

// listing is the objects of a partition.
type listing struct {
	segments []*segment // with both objects
	starts   []int64
	halves   []Object // logs without an index, and the reverse
}

func (p *Partition) list(ctx context.Context) (found listing, err error) {
	var objects []Object
	err = p.t.options.Store.List(ctx, p.dir, func(o Object) error {
		objects = append(objects, o)
		return nil
	})
	if err != nil {
		return found, err
	}
	slices.SortFunc(objects, func(a, b Object) int { return cmp.Compare(a.Key, b.Key) })
	var last *segment // an index, whose log comes next
	var lastObject Object
	drop := func() {
		if last != nil {
			found.halves = append(found.halves, lastObject)
		}
		last = nil
	}
	for _, o := range objects {
		s, suffix, ok := parseKey(p.dir, strings.TrimPrefix(o.Key, p.dir))
		switch {
		case !ok: // not ours
		case suffix == startSuffix:
			found.starts = append(found.starts, s.base)
		case suffix == indexSuffix:
			drop()
			s.indexSize = o.Size
			last, lastObject = &s, o
		case last != nil && last.key(logSuffix) == o.Key:
			last.size = o.Size
			found.segments = append(found.segments, last)
			last = nil
		default:
			drop()
			found.halves = append(found.halves, o)
		}
	}
	drop()
	return found, nil
}

// Loaded reports whether Load has succeeded.
func (p *Partition) Loaded() bool { return p.view.Load() != nil }

// Start returns the first offset that can be read, or -1 without segments.
func (p *Partition) Start() int64 { return p.view.Load().start() }

// End returns the offset after the last that can be read, or -1 without segments.
func (p *Partition) End() int64 { return p.view.Load().end() }

// Floor returns the offset below which retention and DeleteRecords have deleted all, as far as this node knows: also where nothing is
// left, so that Start is -1.
func (p *Partition) Floor() int64 {
	if v := p.view.Load(); v != nil {
		return v.floor
	}
	return 0
}

// Size returns about how many bytes of log there are from Start to End.
func (p *Partition) Size() int64 {
	if v := p.view.Load(); v != nil {
		return v.size
	}
	return 0
}

// Newest returns the greatest timestamp of a segment from Start to End, or -1 without one.
func (p *Partition) Newest() int64 {
	newest := int64(-1)
	if v := p.view.Load(); v != nil {
		for _, s := range v.row {
			newest = max(newest, s.newest)
		}
	}
	return newest
}

// EndOffsetForEpoch returns the greatest leader epoch that is not above the one asked for, and where it ended: at the next epoch, or at
// End. ok is false when all that is here is later.
func (p *Partition) EndOffsetForEpoch(epoch int32) (of int32, end int64, ok bool) {
	v := p.view.Load()
	if v == nil || len(v.row) == 0 || epoch < 0 {
		return -1, -1, false
	}
	n := len(v.epochs)
	for n > 0 && v.epochs[n-1].Epoch > epoch {
		n--
	}
	if n == 0 {
		return -1, -1, false
	}
	if end = v.end(); n < len(v.epochs) {
		end = v.epochs[n].Start
	}
	return v.epochs[n-1].Epoch, end, true
}

// EpochAt returns the leader epoch of the record at an offset; -1 when it is not known.
func (p *Partition) EpochAt(offset int64) int32 {
	v := p.view.Load()
	if v == nil || offset < v.start() || offset >= v.end() {
		return -1
	}
	return epochAt(v.epochs, offset)
}

// Upload copies a segment, all of whose records are below the last stable offset. It may be called again after an error. A segment that
// overlaps others takes their place; one behind a hole is the beginning of a new row.
func (p *Partition) Upload(ctx context.Context, s Segment) error {
	if err := p.begin(ctx); err != nil {
		return err
	}
	defer p.done()
	v := p.view.Load()
	if v == nil {
		return p.fail("copy a segment of", errNotLoaded)
	}
	if s.Base >= s.End {
		return nil
	}
	// A start above the floor is of a dropped branch. The next leader would apply it to the records that reuse its offsets.
	if slices.ContainsFunc(p.starts, func(start int64) bool { return start > v.floor }) {
		if err := p.advance(ctx, v.floor); err != nil {
			return p.fail("copy a segment of", err)
		}
	}
	x, newest, err := survey(ctx, &s, p.t.chunkBytes)
	if err != nil {
		return p.fail("copy a segment of", err)
	}
	if newest < 0 {
		newest = time.Now().UnixMilli()
	}
	x.epochs = joined(v.epochs, s.Base, x.epochs)
	to := &segment{dir: p.dir, base: s.Base, end: s.End, copied: s.LeaderEpoch, epoch: epochAt(x.epochs, s.End-1), newest: newest, size: s.Size}
	entries := x.append(nil)
	to.indexSize = int64(len(entries))
	if err := p.t.put(ctx, to.key(logSuffix), s.Log, s.Size); err != nil {
		return p.fail("copy a segment of", err)
	}
	floor := max(v.floor, min(s.Start, s.End))
	if floor > s.Base {
		if err := p.keepStart(ctx, floor); err != nil {
			return p.fail("copy a segment of", err)
		}
		v = newView(v.row, v.epochs, floor) // also if what follows fails, since then the segment may count all the same
		p.view.Store(v)
	}
	// It may be there even after an error, and then the next leader finds it.
	p.segments = append(slices.DeleteFunc(p.segments, to.same), to)
	if err := p.t.put(ctx, to.key(indexSuffix), bytes.NewReader(entries), to.indexSize); err != nil {
		return p.fail("copy a segment of", err)
	}
	if end := v.end(); end >= 0 && s.Base > end {
		p.t.options.Log.Error("object storage lacks records: what lies before them is not read any more", "partition", p.tp, "from", end, "to", s.Base)
	}
	p.epoch = s.LeaderEpoch
	p.view.Store(newView(unbroken(overlay(slices.Clone(v.row), to.whole())), x.epochs, floor))
	return nil
}

// keepStart writes an object that says where the log starts, for segments that begin before.
func (p *Partition) keepStart(ctx context.Context, offset int64) error {
	known := slices.Contains(p.starts, offset)
	if known && offset <= p.Floor() { // one above the floor may be gone, after a failed deletion
		return nil
	}
	if err := p.t.options.Store.Put(ctx, startKey(p.dir, offset), bytes.NewReader(nil), 0); err != nil {
		return err
	}
	if !known {
		p.starts = append(p.starts, offset)
	}
	return nil
}
