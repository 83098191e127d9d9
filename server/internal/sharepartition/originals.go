package sharepartition

import (
	"bytes"
	"errors"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/codecs"
)

// original is the copy of a record from which its dead-letter record is built. size is the size of key and value, which are left out if they are
// too large for a dead-letter record.
type original struct {
	offset     int64
	key, value []byte
	size       int
}

// readOriginals copies the records with the offsets from next up to limit, or about maxBytes of them. The caller can then write to the
// dead-letter topic without holding a codec. The next call continues at end; offsets below it that have no original get no copy.
func readOriginals(memory *budget.Budget, from wire.Range, next, limit int64, maxBytes int) (originals []original, end int64, err error) {
	if memory != nil {
		memory.Charge(int64(from.Len()))
		defer memory.Release(int64(from.Len()))
	}
	batches := make([]byte, from.Len())
	if _, err := from.ReadAt(batches, 0); err != nil {
		return nil, next, err
	}
	copied := 0
	for len(batches) > 0 && next < limit && copied < maxBytes {
		h, rest, err := record.SplitChecked(batches)
		if err != nil {
			return originals, limit, nil
		}
		err = codecs.WithinOrAlone(memory, 0, func(lease codecs.Lease) error {
			for r, err := range record.RecordsOf(batches[:h.Length], lease.Decompressor) {
				if err != nil || r.Offset >= limit {
					return err
				}
				if r.Offset < next {
					continue
				}
				o := original{offset: r.Offset, size: len(r.Key) + len(r.Value)}
				if o.size <= maxBytes {
					o.key, o.value = bytes.Clone(r.Key), bytes.Clone(r.Value)
					copied += o.size
				}
				originals = append(originals, o)
				next = r.Offset + 1
				if next == limit || copied >= maxBytes {
					break
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, kafka.MessageTooLarge) {
			return nil, next, err
		}
		batches = rest
	}
	if copied >= maxBytes {
		return originals, next, nil
	}
	return originals, limit, nil
}
