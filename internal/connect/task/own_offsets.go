package task

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// This file has what a sink needs that stores offsets with its data.

func (h sinkHost) Logs(ctx context.Context, partitions []connect.TopicPartition) (map[connect.TopicPartition]connect.PartitionLog, error) {
	var names []string
	var all []kafka.TopicPartition
	for _, tp := range partitions {
		names, all = append(names, tp.Topic), append(all, kafka.TopicPartition(tp))
	}
	slices.Sort(names)
	topics, err := live.Describe(ctx, h.consumer.Client(), slices.Compact(names)...)
	if err != nil {
		return nil, connect.Retry(fmt.Errorf("asking for the ids of the topics: %w", err))
	}
	leaders := offsets.Leaders{Client: h.consumer.Client(), Timeout: backlogTimeout}
	list := func(timestamp int64) func(kafka.TopicPartition) int64 {
		found, _ := leaders.List(ctx, all, timestamp) // a partition without a leader must not hold up the others
		return func(tp kafka.TopicPartition) int64 {
			if offset, listed := found[tp]; listed {
				return offset
			}
			return -1
		}
	}
	start, end := list(kafka.TimestampEarliest), list(kafka.TimestampLatest)
	logs := map[connect.TopicPartition]connect.PartitionLog{}
	for _, tp := range all {
		logs[connect.TopicPartition(tp)] = connect.PartitionLog{TopicID: idText(topics[tp.Topic].ID), Start: start(tp), End: end(tp)}
	}
	return logs, nil
}

func (h sinkHost) AwaitRejections(ctx context.Context) error {
	type rejection struct {
		part   *sinkPartition
		offset int64
	}
	var waiting []rejection // later ones do not count, because they may never end
	h.mu.Lock()
	for _, p := range h.parts {
		for offset := range p.rejected {
			waiting = append(waiting, rejection{p, offset})
		}
	}
	h.mu.Unlock()
	for backoff := retry.Between(time.Millisecond, 100*time.Millisecond); len(waiting) > 0; {
		if err := backoff.Wait(ctx); err != nil {
			return connect.Retry(fmt.Errorf("waiting for the dead-letter queue: %w", err))
		}
		h.mu.Lock()
		waiting = slices.DeleteFunc(waiting, func(r rejection) bool { return !r.part.rejected[r.offset] || h.parts[r.part.from] != r.part })
		h.mu.Unlock()
	}
	_, err := h.Losses.Flush(ctx)
	return connect.Retry(err)
}
