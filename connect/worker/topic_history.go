package worker

import (
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// Reading the history of a topic stops at either limit, because the task's other topics wait meanwhile.
const (
	historyRecords = 2_000_000
	historyTimeout = 5 * time.Minute
)

// topicHistory implements jdbc.History with the sink's own credentials. It leaves out the records that the sink cannot convert.
func (r *run) topicHistory(props map[string]string) jdbc.History {
	return func(ctx context.Context, before connect.Mark) iter.Seq2[*connect.SinkRecord, error] {
		return func(yield func(*connect.SinkRecord, error) bool) {
			ctx, cancel := context.WithTimeout(ctx, historyTimeout)
			defer cancel()
			err := r.readHistory(ctx, props, before, func(record *connect.SinkRecord) bool { return yield(record, nil) })
			if err != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				yield(nil, err)
			}
		}
	}
}

func (r *run) readHistory(ctx context.Context, props map[string]string, before connect.Mark, yield func(*connect.SinkRecord) bool) error {
	spec := task.Spec{Stats: &task.Stats{}, Health: &task.Health{}}
	defaults, err := r.w.defaultsFor(ctx, r.unit.Connector, props, false)
	if err != nil {
		return err
	}
	steps, err := buildChain(&spec, r.w.plugins, props, defaults) // the task's own chain belongs to another goroutine
	if err != nil {
		return err
	}
	leaveKeysToSink(spec.Steps)
	defer plugin.CloseChain(steps)
	client, err := (&api{r.w}).scanClient(props, "connect-history-"+r.unit.Connector)
	if err != nil {
		return err
	}
	defer client.Close()
	left := scan.Range{Partition: before.TopicPartition().Partition, To: before.Offset()}
	tail := scan.Tail{Client: client, Topic: before.TopicPartition().Topic, Isolation: scan.Settled}
	tail.Deleted = func(gone scan.Range) { left.From = gone.To }
	for count := 0; left.From < left.To && count < historyRecords; {
		records, from, err := readEnd(ctx, &tail, left)
		if err != nil || before.OfOtherTopic(tail.ID) {
			return err
		}
		left.To = from
		count += len(records)
		for _, raw := range slices.Backward(records) {
			var record connect.SinkRecord
			keep, err := spec.Decode(ctx, raw, &record)
			if errors.Is(err, connect.ErrRetriable) || keep && !yield(&record) {
				return err
			}
		}
	}
	return nil
}

// readEnd returns the last records of a range, and the offset from which they are complete.
func readEnd(ctx context.Context, tail *scan.Tail, r scan.Range) (records []*kgo.Record, from int64, err error) {
	const maxOffsets, maxBytes = 4000, 32 << 20
	r.From = max(r.From, r.To-maxOffsets)
	size := 0
	err = tail.Read(ctx, []scan.Range{r}, func(p scan.Part) error {
		for _, record := range p.Records {
			for size > maxBytes {
				size -= len(records[0].Key) + len(records[0].Value)
				r.From = records[0].Offset + 1
				records[0] = nil
				records = records[1:]
			}
			size += len(record.Key) + len(record.Value)
			records = append(records, record)
		}
		return nil
	})
	return records, r.From, err
}
