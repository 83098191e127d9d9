package task

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// A sink that keeps copies of captured tables stores the gaps in what it reads. Their source then sends the rows again, or has the sink
// pause the topic: see capture.Copy.

// noteLateStarts stores the partitions whose first records are deleted, and for which the group has no offset. It cannot wait for a
// record, because retention may have left none.
func (r *sink) noteLateStarts(ctx context.Context, partitions []cursor.Partition) error {
	if r.Gap == nil {
		return nil
	}
	all := make([]kafka.TopicPartition, len(partitions))
	for i, p := range partitions {
		all[i] = kafka.TopicPartition(p)
	}
	// A partition whose leader does not answer is left to checkStart, so that it does not hold up the others.
	starts, _ := offsets.Leaders{Client: r.consumer.Client(), Timeout: backlogTimeout}.List(ctx, all, kafka.TimestampEarliest)
	if all = slices.DeleteFunc(all, func(tp kafka.TopicPartition) bool { return starts[tp] <= 0 }); len(all) == 0 {
		return nil
	}
	committed, err := kadm.NewClient(r.consumer.Client()).FetchOffsets(ctx, r.Group)
	for _, tp := range all {
		if at, has := committed.Lookup(tp.Topic, tp.Partition); err == nil && (!has || at.Err == nil && at.At < 0) {
			err = r.Gap(ctx, connect.TopicPartition(tp), starts[tp], false)
		}
	}
	return err
}

// noteUnread stores that records were deleted before the sink had read them. It precedes the next records, whose commit would hide that.
func (r *sink) noteUnread(tp connect.TopicPartition, start int64) {
	if r.Gap != nil {
		_ = r.retryForever(r.stop, "storing a gap", func() error { // it fails only when the task stops
			if err := r.Gap(r.stop, tp, start, true); err != nil {
				return connect.Retry(err)
			}
			return nil
		})
	}
}

// pauseInterval is how often a task looks for the findings that pause topics.
const pauseInterval = 500 * time.Millisecond

func (r *sink) followPauses(ctx context.Context) {
	for r.PausedTopics != nil && retry.Sleep(ctx, pauseInterval) == nil {
		r.applyPauses()
	}
}

// applyPauses pauses the partitions that a finding or the task itself has paused, and resumes the others.
func (r *sink) applyPauses() {
	if r.PausedTopics == nil {
		return
	}
	topics := r.PausedTopics()
	r.mu.Lock()
	defer r.mu.Unlock()
	for tp, p := range r.parts {
		if paused := slices.Contains(topics, tp.Topic); paused != p.pausedByFinding {
			p.pausedByFinding = paused
			r.consumer.Pause(cursor.Partition(tp), p.pausedByFinding || p.pausedByTask)
		}
	}
}
