package state

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
)

// Read returns the image of a partition. It waits for the transactions that are open there. reserve gets the bytes that the image has grown to.
func Read(ctx context.Context, client *kgo.Client, topic string, partition int32, reserve func(bytes int64) error) (*Image, error) {
	tail := scan.Tail{Client: client, Topic: topic, Isolation: scan.Settled}
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return nil, err
	}
	if int(partition) >= len(ranges) {
		return nil, fmt.Errorf("the topic %s has no partition %d", topic, partition)
	}
	im := NewImage()
	return im, tail.Read(ctx, ranges[partition:partition+1], func(part scan.Part) error {
		for _, r := range part.Records {
			if err := im.Add(Record{r.Key, r.Value}); err != nil {
				return fmt.Errorf("the record at offset %d of partition %d of %s: %w", r.Offset, partition, topic, err)
			}
		}
		return reserve(im.Bytes())
	})
}

// Checkpoints returns the last committed checkpoint of each partition, which is nil if it has none. It reads only the ends of the partitions.
func Checkpoints(ctx context.Context, client *kgo.Client, topic string) ([]*Checkpoint, error) {
	tail := scan.Tail{Client: client, Topic: topic}
	ranges, err := tail.Ranges(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]*Checkpoint, len(ranges))
	for i, left := range ranges {
		for window := int64(4); all[i] == nil && left.To > left.From; window *= 16 {
			last := scan.Range{Partition: left.Partition, From: max(left.From, left.To-window), To: left.To}
			left.To = last.From
			err := tail.Read(ctx, []scan.Range{last}, func(part scan.Part) error {
				for _, r := range part.Records {
					p, err := parse(Record{r.Key, r.Value})
					if err != nil {
						return fmt.Errorf("the record at offset %d of partition %d of %s: %w", r.Offset, r.Partition, topic, err)
					}
					if p.checkpoint != nil {
						all[i] = p.checkpoint
					}
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}
