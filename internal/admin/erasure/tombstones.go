package erasure

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
)

// tombstonesAtOnce bounds the records that await their acknowledgement.
const tombstonesAtOnce = 4096

// Tombstones returns how many records WriteTombstones writes. A repeated erasure needs none.
func (r *Result) Tombstones() (n int) {
	for range r.needed {
		n++
	}
	return n
}

// Live reports whether the last record of a key in some partition is not a plain tombstone.
func (r *Result) Live() bool { return len(r.pending) > 0 }

// needed yields the tombstones to write. A trimmed partition needs one for each key, because compaction then also removes its values
// below the log start offset. A key that was found nowhere gets none: consumers might be unable to decode it.
func (r *Result) needed(yield func(storedKey, []kgo.RecordHeader) bool) {
	for k, headers := range r.pending {
		if !yield(k, headers) {
			return
		}
	}
	for k, headers := range r.unmarked {
		if !yield(k, headers) {
			return
		}
	}
	for _, partition := range r.Trimmed {
		for key, headers := range r.encodings {
			if k := (storedKey{partition, key}); !r.seen[k] && !yield(k, headers) {
				return
			}
		}
	}
}

// WriteTombstones writes a marked tombstone for each key to each partition that needs one, and raises Ends. The writer must leave a record in
// the partition that it names, use acks=all, and not compress.
func (r *Result) WriteTombstones(ctx context.Context, w *live.Writer, topic string) error {
	var records []*kgo.Record
	for k, headers := range r.needed {
		records = append(records, &kgo.Record{Topic: topic, Partition: k.partition, Key: []byte(k.key), Headers: append(slices.Clip(headers), r.mark)})
		if len(records) == tombstonesAtOnce {
			if err := r.write(ctx, w, records); err != nil {
				return err
			}
			records = nil
		}
	}
	return r.write(ctx, w, records)
}

func (r *Result) write(ctx context.Context, w *live.Writer, records []*kgo.Record) error {
	if err := w.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("a tombstone was not written to %s: %w", records[0].Topic, kafkaerr.Explain(err))
	}
	for _, written := range records {
		if _, onlyMarks := r.unmarked[storedKey{written.Partition, string(written.Key)}]; !onlyMarks {
			r.Ends[written.Partition] = max(r.Ends[written.Partition], written.Offset+1)
		}
	}
	return nil
}
