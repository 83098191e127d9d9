package console

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// commitCheck marks the records of a search whose transactions are aborted or open. Brokers list aborted transactions only for
// read_committed, so it reads the results a second time, in the partitions where the search has seen a transaction.
type commitCheck struct {
	topic         *scan.Topic
	transactional map[int32]bool
}

// fetch calls Topic.Fetch, and notes which partitions have transactional batches.
func (c commitCheck) fetch(ctx context.Context, requests []scan.PartitionRequest) ([]scan.Chunk, error) {
	chunks, err := c.topic.Fetch(ctx, requests)
	for _, chunk := range chunks {
		for rest := chunk.Batches; !c.topic.Committed && !c.transactional[chunk.Partition]; {
			batch, after, err := record.Next(rest)
			if batch == nil || err != nil {
				break
			}
			c.transactional[chunk.Partition] = batch.Transactional()
			rest = after
		}
	}
	return chunks, err
}

// mark sets Uncommitted in the lines that a read_committed consumer does not get. After an error it has set none.
func (c commitCheck) mark(ctx context.Context, lines []*recordLine) (err error) {
	committed := *c.topic
	committed.Committed = true
	s := transfer.Selection{Topic: &committed}
	unseen := map[transfer.Position]*recordLine{}
	var partitions []int32
	for _, line := range lines {
		if c.transactional[line.Partition] {
			position := transfer.Position{Partition: line.Partition, Offset: line.Offset}
			unseen[position] = line
			s.Chosen = append(s.Chosen, position)
			partitions = append(partitions, line.Partition)
		}
	}
	if len(unseen) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	slices.Sort(partitions)
	if s.Ranges, err = committed.Ranges(ctx, slices.Compact(partitions)); err != nil {
		return err
	}
	_, err = s.Run(ctx, transfer.Each(func(r *scan.Record) error {
		delete(unseen, transfer.Position{Partition: r.Partition, Offset: r.Offset})
		return nil
	}), nil)
	for _, line := range unseen {
		line.Uncommitted = err == nil
	}
	return err
}
