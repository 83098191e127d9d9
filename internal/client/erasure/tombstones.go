package erasure

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/faults"
	"github.com/millrace-io/millrace/internal/client/live"
)

// tombstonesAtOnce bounds the records that await their acknowledgement.
const tombstonesAtOnce = 4096

// Tombstones returns how many records WriteTombstones writes. A repeated erasure needs none.
func (r *Result) Tombstones() int { return len(r.pending) }

// WriteTombstones writes a tombstone for each key to each partition that needs one, and raises Ends. The writer must leave a record in
// the partition that it names, and use acks=all.
func (r *Result) WriteTombstones(ctx context.Context, w *live.Writer, topic string) error {
	for keys := range slices.Chunk(slices.Collect(maps.Keys(r.pending)), tombstonesAtOnce) {
		records := make([]*kgo.Record, len(keys))
		for i, k := range keys {
			records[i] = &kgo.Record{Topic: topic, Partition: k.partition, Key: []byte(k.key), Headers: r.pending[k]}
		}
		if err := w.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("a tombstone was not written to %s: %w", topic, faults.Explain(err))
		}
		for _, written := range records {
			r.Ends[written.Partition] = max(r.Ends[written.Partition], written.Offset+1)
		}
	}
	return nil
}
