package worker

import (
	"cmp"
	"context"
	"fmt"
	"time"

	producing "github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connect/task"
)

// A key moves to another partition when its topic gets more partitions, or when a producer has another partitioner. A replay cannot order a
// dead letter before the records there, so it stops if one of them is not older. It reads only the partitions that the clients' default
// partitioners now give the keys, because reading all of them would take too long in a large topic.

// defaultPartitioners are those of Java, librdkafka and Sarama.
var defaultPartitioners = []string{"murmur2", "consistent", "fnv1a"}

// checkOtherPartitions takes dead letters of one topic. It returns unsafeLetters if the key of one has a later record in another partition.
func (r *replay) checkOtherPartitions(ctx context.Context, topic string, letters []letter) error {
	byKey, others, since := map[string][]letter{}, map[int32]bool{}, time.Now()
	for _, l := range letters {
		if l.back.Key == nil || l.back.Partition < 0 { // keyedReplay decides about those
			continue
		}
		byKey[string(l.back.Key)] = append(byKey[string(l.back.Key)], l)
		if l.back.Timestamp.Before(since) {
			since = l.back.Timestamp
		}
		for _, name := range defaultPartitioners {
			partitionOf, _ := producing.ParsePartitioner(name) // the names are valid
			if p := int32(partitionOf(l.back.Key, int(r.topics[topic].partitions))); p != l.back.Partition {
				others[p] = true
			}
		}
	}
	if len(others) == 0 {
		return nil
	}
	starts, errStarts := r.admin.ListOffsetsAfterMilli(ctx, max(since.UnixMilli(), 0), topic)
	ends, errEnds := r.admin.ListEndOffsets(ctx, topic)
	if err := cmp.Or(errStarts, errEnds, starts.Error(), ends.Error()); err != nil {
		return fmt.Errorf("the offsets of %s: %w", topic, err)
	}
	var ranges []scan.Range
	for p := range others {
		start, _ := starts.Lookup(topic, p)
		if end, _ := ends.Lookup(topic, p); start.Offset < end.Offset {
			ranges = append(ranges, scan.Range{Partition: p, From: start.Offset, To: end.Offset})
		}
	}
	if ranges == nil {
		return nil
	}
	reading, cancel := readingContext(ctx)
	defer cancel()
	tail := scan.Tail{Client: r.reader, Topic: topic, Isolation: scan.Settled}
	err := tail.Read(reading, ranges, func(p scan.Part) error {
		for _, record := range p.Records {
			for _, l := range byKey[string(record.Key)] {
				if l.back.Partition != p.Partition && !record.Timestamp.Before(l.back.Timestamp) && !task.IsReplayed(record) {
					return l.refusal(fmt.Sprintf("its original is in partition %d of %s, and its key has a later record at offset %d of partition %d",
						l.back.Partition, topic, record.Offset, p.Partition))
				}
			}
		}
		return nil
	})
	if err != nil && reading.Err() != nil && ctx.Err() == nil {
		return unsafeLetters{letters, readsTooLong}
	}
	return err
}
