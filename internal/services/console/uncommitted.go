package console

import (
	"context"

	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
)

// commitCheck marks the records of a search whose transactions are aborted or open. It reads the results a second time, but only
// in the partitions where the search has seen a transaction.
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
func (c commitCheck) mark(ctx context.Context, lines []*recordLine) error {
	var positions []transfer.Position
	for _, line := range lines {
		if c.transactional[line.Partition] {
			positions = append(positions, transfer.Position{Partition: line.Partition, Offset: line.Offset})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	uncommitted, err := transfer.Uncommitted(ctx, c.topic, positions)
	for _, line := range lines {
		line.Uncommitted = uncommitted[transfer.Position{Partition: line.Partition, Offset: line.Offset}]
	}
	return err
}
