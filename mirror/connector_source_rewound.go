package mirror

import (
	"bytes"
	"context"
	"fmt"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror/internal/offsetmap"
)

// This file keeps a source task from copying records twice after the source has lost its latest records, as after a restore from a disk
// snapshot. The topics keep their ids, but the logs end before the task's positions, so the consumer resets to the start. The task then
// compares the source's records with their copies, which it finds through the offset index (the stored mapping from source to target
// offsets). It continues after the last equal record, and copies again what it cannot compare.

// rewind is a partition for which the consumer has returned offsets that were already copied.
type rewind struct {
	*sourcePartition
	first  int64 // the first fetched offset
	resume int64 // the offset at which the task continues
	err    error // why the comparison has failed
}

// skipCopied removes the records of rewound partitions from fetches, unless they are all new, and seeks past the records that the target
// already has. It returns the new positions. After an error the consumer fetches the records again.
func (task *sourceTask) skipCopied(ctx context.Context, fetches kgo.Fetches) (positions []connect.SourceRecord, err error) {
	rewinds := task.rewinds(fetches)
	if len(rewinds) == 0 {
		return nil, nil
	}
	// The worker cancels the context of Poll whenever the target acknowledges records, which must not end the comparison.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	index, readErr := task.flow.readIndex(ctx)
	parallel.Do(len(rewinds), parallel.Requests, func(i int) {
		r := rewinds[i]
		r.err = readErr
		if readErr == nil {
			r.resume, r.err = task.flow.endOfEqualRecords(ctx, index, r)
		}
	})
	seek := map[string]map[int32]kgo.EpochOffset{}
	for _, r := range rewinds {
		switch {
		case r.err != nil && !isRefusal(r.err):
			err = fmt.Errorf("comparing %s of %s with its copy: %w", r.at, task.flow.Source, r.err)
		case r.resume == r.first:
			continue
		default:
			task.logResumed(r.sourcePartition, "a partition has lost records", r.resume, r.next.Swap(r.resume))
			positions = append(positions, connect.SourceRecord{From: r.from, At: r.position(r.resume - 1)})
		}
		if seek[r.at.Topic] == nil {
			seek[r.at.Topic] = map[int32]kgo.EpochOffset{}
		}
		seek[r.at.Topic][r.at.Partition] = kgo.EpochOffset{Epoch: -1, Offset: r.resume}
	}
	for _, fetch := range fetches {
		for _, t := range fetch.Topics {
			for i, part := range t.Partitions {
				if _, moved := seek[t.Topic][part.Partition]; moved {
					t.Partitions[i].Records = nil
				}
			}
		}
	}
	task.consumer.Client().SetOffsets(seek)
	return positions, err
}

// rewinds returns the partitions whose fetched records begin before the task's position. It ignores a source without topic ids, where a
// recreated topic would look the same.
func (task *sourceTask) rewinds(fetches kgo.Fetches) (all []*rewind) {
	if task.indexProducer == nil {
		return nil
	}
	for _, fetch := range fetches {
		for _, t := range fetch.Topics {
			for _, part := range t.Partitions {
				partition := task.partitions[connect.TopicPartition{Topic: t.Topic, Partition: part.Partition}]
				if partition == nil || len(part.Records) == 0 {
					continue
				}
				if first := part.Records[0].Offset; first < partition.next.Load() && partition.sourceTopicID != "" &&
					partition.sourceTopicID == offsetmap.IDText(t.TopicID) {
					all = append(all, &rewind{sourcePartition: partition, first: first, resume: first})
				}
			}
		}
	}
	return all
}

// endOfEqualRecords returns the offset after the last record of a rewound partition that is equal to its copy. With an error it returns
// r.first.
func (s *session) endOfEqualRecords(ctx context.Context, index offsetmap.Index, r *rewind) (_ int64, err error) {
	tp := kafka.TopicPartition(*r.at)
	ends, failed := offsets.Leaders{Client: s.source.client}.List(ctx, []kafka.TopicPartition{tp}, kafka.TimestampLatest)
	if err = failed[tp]; err != nil {
		return r.first, err
	}
	end := max(r.first, min(ends[tp], r.next.Load()))
	differs := func(i int) bool {
		var equal bool
		if err == nil {
			equal, err = s.equalsCopy(ctx, index, r.sourcePartition, scan.Range{Partition: tp.Partition, From: r.first + int64(i), To: end})
		}
		return !equal
	}
	shared := int(end - r.first)
	if shared > 0 && differs(shared-1) { // the last one first, because the copies of older records may have expired
		shared = sort.Search(shared-1, differs)
	}
	if err != nil {
		return r.first, err
	}
	return r.first + int64(shared), nil
}

// equalsCopy reports whether the first record in a range of the source is equal to the target record that the offset index maps it to.
func (s *session) equalsCopy(ctx context.Context, index offsetmap.Index, partition *sourcePartition, in scan.Range) (bool, error) {
	source, target := clusterMetadata{clusterClients: s.source}, clusterMetadata{clusterClients: s.target}
	original, err := source.sample(ctx, partition.at.Topic, in, scan.Uncommitted)
	if err != nil || original == nil {
		return false, err
	}
	at, known := index.ResumeInTarget(partition.block.Key, original.Offset)
	if after, _ := index.ResumeInTarget(partition.block.Key, original.Offset+1); !known || after == at {
		return false, nil
	}
	duplicate, err := target.sample(ctx, partition.remote, scan.Range{Partition: in.Partition, From: at, To: at + 1}, scan.Uncommitted)
	if err != nil || duplicate == nil {
		return false, err
	}
	return original.Timestamp.Equal(duplicate.Timestamp) && bytes.Equal(original.Key, duplicate.Key) &&
		bytes.Equal(original.Value, duplicate.Value), nil
}
