package scan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/yield"
)

const (
	// batchUsual is the decompressed size up to which a batch is read in parts. One record can be as large as its batch, so a larger batch
	// is unpacked within the memory budget of the process (unpack.Batch).
	batchUsual = 1 << 20
	// memoryWait is how long such a batch waits for memory.
	memoryWait = 5 * time.Second
	// maxProblems is how many problems a walker keeps.
	maxProblems = 10
)

var decompressors record.Pool

// Record is a record and its position. It is valid until the function that got it returns.
type Record struct {
	record.Record
	Partition int32
	Appended  bool // the timestamp is the broker's (LogAppendTime)
}

// Walker hands out the records of chunks. It leaves out markers and aborted transactions.
type Walker struct {
	Meter    *Meter
	Unpacked int      // the decompressed size of the largest batch that is read; 0: unpack.DefaultLimit
	Problems []string // sentences about records that were not handed out
	Gaps     bool     // it has passed offsets that have no record, as compaction leaves them

	current Record
	giver   yield.Giver
}

// walk is one call of Walk.
type walk struct {
	*Walker
	ctx    context.Context
	timely context.Context // also ends with the time of the meter
	d      *record.Decompressor
	do     func(*Record) bool
	next   int64
}

// errEnough ends a walk whose function has returned false.
var errEnough = errors.New("the reader has enough")

// Walk hands out the records of a chunk from an offset on, until the function returns false or the time of the meter is over.
// It returns the offset to continue from. A damaged batch is skipped, and mentioned in Problems.
// The error is that of the context, or unpack.ErrFull.
func (w *Walker) Walk(ctx context.Context, c Chunk, from int64, do func(*Record) bool) (int64, error) {
	defer takeTurn(ctx)()
	if ctx.Err() != nil {
		return from, ctx.Err()
	}
	timely, cancel := w.Meter.Within(ctx)
	defer cancel()
	k := walk{Walker: w, ctx: ctx, timely: timely, d: decompressors.Get(), do: do, next: from}
	defer decompressors.Put(k.d)
	w.current.Partition = c.Partition
	err := k.batches(c)
	if err == errEnough {
		err = nil
	}
	return k.next, err
}

func (k *walk) batches(c Chunk) error {
	hidden := newHidden(c.aborted)
	for rest := c.Batches; len(rest) > 0; {
		batch, after, err := record.Next(rest)
		switch {
		case errors.Is(err, record.ErrMagic):
			return k.messages(rest)
		case errors.Is(err, record.ErrTorn), batch == nil && err == nil:
			return nil
		case err != nil:
			k.damaged(k.next, err)
			k.next++ // what follows cannot be found; the broker may know
			return nil
		}
		if rest = after; batch.LastOffset() < k.next {
			continue
		}
		k.Gaps = k.Gaps || batch.BaseOffset() > k.next
		if !hidden.batch(batch, k.d) {
			if err := k.batch(batch); err == errEnough || errors.Is(err, unpack.ErrFull) || err != nil && k.ctx.Err() != nil {
				return cmp.Or(k.ctx.Err(), err)
			} else if err != nil {
				k.damaged(batch.BaseOffset(), err)
			}
			k.Gaps = k.Gaps || batch.NextOffset() > k.next
		}
		k.next = batch.NextOffset()
	}
	return nil
}

func (k *walk) batch(b record.Batch) error {
	if err := b.CheckCRC(); err != nil {
		return err
	}
	if err := k.records(b); !errors.Is(err, record.ErrTooLarge) {
		return err
	}
	ctx, cancel := context.WithTimeout(k.ctx, memoryWait)
	defer cancel()
	maxBytes := cmp.Or(k.Unpacked, unpack.DefaultLimit)
	plain, err := unpack.Batch(ctx, b, maxBytes)
	switch {
	case errors.Is(err, record.ErrTooLarge):
		return fmt.Errorf("it unpacks to more bytes than %s allows (%d)", unpack.Key, maxBytes)
	case err != nil:
		return err
	}
	return k.records(plain)
}

func (k *walk) records(b record.Batch) error {
	k.current.Appended, k.d.MaxBytes = b.LogAppendTime(), max(batchUsual, int64(len(b)))
	for r, err := range b.Records(k.d) {
		if err == nil {
			err = k.hand(&r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (k *walk) hand(r *record.Record) error {
	if r.Offset < k.next {
		return nil
	}
	if k.timely.Err() != nil {
		return cmp.Or(k.ctx.Err(), errEnough)
	}
	if k.Meter.Read%64 == 0 {
		k.giver.GiveWay()
	}
	k.Meter.Read++
	k.Gaps = k.Gaps || r.Offset > k.next
	k.current.Record, k.next = *r, r.Offset+1
	if !k.do(&k.current) {
		return errEnough
	}
	return nil
}

// messages walks through the formats before Kafka 0.11, which logs may still have.
func (k *walk) messages(rest []byte) error {
	k.d.MaxBytes = int64(cmp.Or(k.Unpacked, unpack.DefaultLimit))
	for len(rest) > 0 {
		m, after, err := record.NextMessage(rest)
		if err != nil || m == nil { // torn, or of the format of today, which the next chunk begins with
			return nil
		}
		if rest = after; m.Offset() < k.next {
			continue
		}
		k.current.Appended = m.LogAppendTime()
		for r, err := range m.Records(k.d) {
			if err != nil {
				k.damaged(m.Offset(), err)
				break
			}
			if err := k.hand(&r); err != nil {
				return err
			}
		}
		k.next = m.Offset() + 1
	}
	return nil
}

func (k *walk) damaged(offset int64, err error) {
	k.Mention("Partition %d has a batch at offset %d that cannot be read: %v.", k.current.Partition, offset, err)
}

// Mention adds a sentence to Problems, unless it is there already or there are many.
func (w *Walker) Mention(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(w.Problems) < maxProblems && !slices.Contains(w.Problems, text) {
		w.Problems = append(w.Problems, text)
	}
}

// aborted is a transaction whose records are not to be seen.
type aborted struct{ producer, first int64 }

// hidden finds the batches of aborted transactions.
type hidden struct {
	waiting []aborted // by first offset
	open    map[int64]bool
}

func newHidden(all []aborted) *hidden {
	h := &hidden{waiting: slices.Clone(all), open: make(map[int64]bool)}
	slices.SortFunc(h.waiting, func(a, b aborted) int { return cmp.Compare(a.first, b.first) })
	return h
}

// batch reports whether a batch is not to be seen: it belongs to an aborted transaction, or is a marker. Batches come in order.
func (h *hidden) batch(b record.Batch, d *record.Decompressor) bool {
	for len(h.waiting) > 0 && h.waiting[0].first <= b.LastOffset() {
		h.open[h.waiting[0].producer] = true
		h.waiting = h.waiting[1:]
	}
	if b.Control() {
		if marker, ok, err := b.Marker(d); err == nil && ok && !marker.Commit {
			delete(h.open, marker.ProducerID)
		}
		return true
	}
	return b.Transactional() && h.open[b.ProducerID()]
}
