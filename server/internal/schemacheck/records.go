package schemacheck

import (
	"errors"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/codecs"
)

// walk passes over the records of a batch once, although reading may begin again with more memory.
type walk struct {
	batch   record.Batch
	visited int32
}

// errEnough ends a walk early.
var errEnough = errors.New("the verdict on the batch is settled")

// resume calls visit for each record that it has not yet accepted, and returns visit's first error. If that or the reading fails with
// record.ErrHeld, the caller resumes with a larger lease. A malformed record ends the walk without an error, since the log refuses it.
func (w *walk) resume(lease codecs.Lease, visit func(index int32, r record.Record) error) error {
	skip := w.visited
	for r, err := range w.batch.Records(lease.Decompressor) {
		switch {
		case errors.Is(err, record.ErrHeld):
			return err
		case err != nil:
			return nil
		case skip > 0:
			skip--
			continue
		}
		if err := visit(w.visited, r); err != nil {
			return err
		}
		w.visited++
	}
	return nil
}

// lastHeader returns the value of a record's last header with a name, or nil.
func lastHeader(headers []record.RecordHeader, name string) (value []byte) {
	for _, h := range headers {
		if string(h.Key) == name {
			value = h.Value
		}
	}
	return value
}
