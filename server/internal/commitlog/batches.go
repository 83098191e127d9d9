package commitlog

import (
	"errors"
	"io"

	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// batchScan visits the good batches of a segment whose last offsets are in [from, to), by the rule of segment.Batches.
type batchScan struct {
	from, to    int64
	offsetsOnly bool // see segment.Walk
	// onUnknown is called for an unknown range that has some of those offsets. The scan continues if it returns nil. If onUnknown is nil,
	// the range ends the scan as its error.
	onUnknown func(*segment.UnknownRange) error
}

// skipUnknown is the onUnknown of a scan whose result does not depend on unknown ranges. A read or a scrub reports them.
func skipUnknown(*segment.UnknownRange) error { return nil }

// each calls fn with each batch. fn can call bytes to get the whole batch, and an error from fn ends the scan.
func (s batchScan) each(seg *segment.Segment, fn func(b *segment.Batch, bytes func() ([]byte, error)) error) error {
	f, err := seg.Log.View()
	if err != nil {
		return err
	}
	defer f.Release()
	batches, err := seg.Batches(f, segment.Walk{From: s.from, OffsetsOnly: s.offsetsOnly})
	if err != nil {
		return err
	}
	defer batches.Close()
	for bytes, next := batches.Bytes, seg.Base; next < s.to; {
		b, err := batches.Next()
		switch {
		case err == io.EOF, err == nil && b.LastOffset() >= s.to:
			return nil
		case err == nil:
			next, err = b.NextOffset(), fn(b, bytes)
		case errors.Is(err, segment.ErrIndexCorrupt): // the next lookup of a record rebuilds the index
			continue
		}
		if u, ok := errors.AsType[*segment.UnknownRange](err); ok {
			switch next = u.To; {
			case !u.Overlaps(s.from, s.to):
				err = nil
			case s.onUnknown != nil:
				err = s.onUnknown(u)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// damageOf describes an unknown range as damage.
func (l *Log) damageOf(u *segment.UnknownRange) *Damage {
	d := &Damage{Partition: l.tp, From: u.From, To: u.To, File: u.File, Position: u.Position, Cause: u.Cause}
	if u.To == segment.UnknownEnd {
		d.To = -1
	}
	return d
}
