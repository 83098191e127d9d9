package transfer

import (
	"context"
	"fmt"

	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Withheld returns a note if an open transaction ends a range before the end of its partition. Call it before Run.
func (s Selection) Withheld(ctx context.Context) []string {
	if !s.Topic.Committed || s.Chosen != nil || len(s.Ranges) == 0 {
		return nil
	}
	partitions := make([]kafka.TopicPartition, len(s.Ranges))
	for i, r := range s.Ranges {
		partitions[i] = kafka.TopicPartition{Topic: s.Topic.Detail.Topic, Partition: r.Partition}
	}
	// The high watermarks come first, so that records which arrive in between do not count. Run reports a leader that does not answer.
	high, _ := offsets.Leaders{Client: s.Topic.Client}.Spans(ctx, partitions)
	stable, _ := offsets.Leaders{Client: s.Topic.Client, Committed: true}.Spans(ctx, partitions)
	var withheld int64
	for i, tp := range partitions {
		if span, known := stable[tp]; known && span.End == s.Ranges[i].To {
			withheld += max(high[tp].End-span.End, 0)
		}
	}
	if withheld == 0 {
		return nil
	}
	return []string{fmt.Sprintf("An open transaction holds back up to %s at the end of %s; only committed records were read.",
		amount.Of(withheld, "record"), s.Topic.Detail.Topic)}
}
