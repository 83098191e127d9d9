package oldformat

import (
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/codecs"
	"github.com/millrace-io/millrace/server/internal/invariants"
)

// wrapperBytes is how many uncompressed bytes go into one wrapper. A larger batch becomes several, so it is never in memory as a whole.
const wrapperBytes = 128 << 10

// errFull ends a conversion that has reached its size.
var errFull = errors.New("the message set is full")

// Down converts batches for one consumer. It is not safe for concurrent use.
type Down struct {
	Memory *budget.Budget
	// Magic is 0 for Fetch versions 0 and 1, and 1 for versions 2 and 3.
	Magic int8
	// Took is the time that Append has spent computing, for the client's request quota.
	Took time.Duration

	pending []byte // the memory of setWriter.pending
}

// Append appends a message set with the records of whole batches, from an offset on. The set ends before it would exceed maxBytes, but its
// first message may be larger. So it is empty only if the batches have no such record. Control batches and headers are left out.
//
// A batch that cannot be converted ends the set, and is an error only if the set is empty. Errors carry a kafka.ErrorCode.
func (d *Down) Append(dst, batches []byte, from int64, maxBytes int) ([]byte, error) {
	w := setWriter{out: dst, pending: d.pending}
	err := codecs.Within(d.Memory, 0, func(lease codecs.Lease) error {
		began := time.Now()
		w = setWriter{lease: lease, out: dst, start: len(dst), from: from, maxBytes: maxBytes, pending: w.pending[:0]}
		w.format.Magic = d.Magic
		err := w.writeAll(batches)
		d.Took += time.Since(began)
		return err
	})
	if cap(w.pending) <= 2*wrapperBytes {
		d.pending = w.pending
	}
	if len(w.out) > len(dst) {
		return w.out, nil
	}
	return dst, coded(err, kafka.CorruptMessage)
}

// setWriter writes one message set to out, from start on.
type setWriter struct {
	lease           codecs.Lease
	out             []byte
	start, maxBytes int
	from            int64

	// format and codec are those of the current batch.
	format record.MessageFormat
	codec  record.Codec
	// pending has the messages of the next wrapper, whose offsets are first to last.
	pending                   []byte
	first, last, maxTimestamp int64
}

func (w *setWriter) writeAll(batches []byte) error {
	for len(batches) > 0 {
		h, rest, err := record.SplitChecked(batches) // the messages get new CRCs, so the client cannot notice damage
		if err != nil {
			return err
		}
		if !h.Control() && h.Count != 0 && h.LastOffset() >= w.from {
			if err := w.writeBatch(&h, batches[:h.Length]); err != nil {
				return err
			}
		}
		batches = rest
	}
	return nil
}

func (w *setWriter) writeBatch(h *record.Header, batch []byte) error {
	w.codec, w.format.LogAppendTime = h.Codec(), h.LogAppendTime()
	write := w.writeWrapped
	switch w.codec {
	case record.CodecNone:
		write = w.writePlain
	case record.CodecZstd:
		return kafka.UnsupportedCompressionType.Errorf("the batch at offset %d has zstd, which old message formats lack", h.BaseOffset)
	}
	for r, err := range record.RecordsOf(batch, w.lease.Decompressor) {
		if err == nil && r.Offset >= w.from {
			err = write(r)
		}
		if err != nil {
			return err
		}
	}
	return w.flush()
}

func (w *setWriter) fits(size int) bool {
	return len(w.out) == w.start || len(w.out)-w.start+size <= w.maxBytes
}

func (w *setWriter) writePlain(r record.Record) error {
	if !w.fits(w.format.Size(&r)) {
		return errFull
	}
	w.out = w.format.Append(w.out, &r)
	return nil
}

func (w *setWriter) writeWrapped(r record.Record) error {
	// A wrapper of several messages must fit into maxBytes even if they do not compress.
	const framing = 128
	if len(w.pending)+w.format.Size(&r) > min(invariants.Threshold(wrapperBytes, 64), w.maxBytes/4*3-framing) {
		if err := w.flush(); err != nil {
			return err
		}
	}
	if len(w.pending) == 0 {
		w.first, w.maxTimestamp = r.Offset, r.Timestamp
	}
	w.last, w.maxTimestamp = r.Offset, max(w.maxTimestamp, r.Timestamp)
	if w.format.Magic == 1 {
		r.Offset -= w.first
	}
	w.pending = w.format.Append(w.pending, &r)
	return nil
}

// flush writes the pending messages as a wrapper.
func (w *setWriter) flush() error {
	if len(w.pending) == 0 {
		return nil
	}
	out, err := w.format.AppendWrapper(w.out, w.pending, w.last, w.maxTimestamp, w.codec, w.lease.Compressor)
	if err != nil {
		return err
	}
	if !w.fits(len(out) - len(w.out)) {
		return errFull
	}
	w.out, w.pending = out, w.pending[:0]
	return nil
}
