package transfer

import (
	"bytes"
	"context"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/internal/client/scan"
)

// Uncommitted returns the positions that a read_committed consumer does not get, because their transactions are aborted or open. Brokers
// list aborted transactions only for read_committed, so it reads these records a second time.
func Uncommitted(ctx context.Context, topic *scan.Topic, positions []Position) (_ map[Position]bool, err error) {
	if len(positions) == 0 {
		return nil, nil
	}
	committed := *topic
	committed.Committed = true
	s, unseen := Selection{Topic: &committed, Chosen: positions}, make(map[Position]bool, len(positions))
	var partitions []int32
	for _, p := range positions {
		unseen[p] = true
		partitions = append(partitions, p.Partition)
	}
	slices.Sort(partitions)
	if s.Ranges, err = committed.Ranges(ctx, slices.Compact(partitions)); err != nil {
		return nil, err
	}
	seen := Each(func(r *scan.Record) error {
		delete(unseen, positionOf(r))
		return nil
	})
	if _, err := s.Run(ctx, seen, nil); err != nil {
		return nil, err
	}
	return unseen, nil
}

// MarkUncommitted adds the column committed to a new CSV file, if the topic is read with read_uncommitted.
func (f *File) MarkUncommitted(topic *scan.Topic) {
	if topic.Committed {
		return
	}
	f.buffer.Truncate(f.buffer.Len() - 1)
	f.buffer.WriteString(",committed\n")
	f.commits = &commitColumn{topic: topic}
}

// commitColumn has the buffered lines of a CSV file that still lack their last cell.
type commitColumn struct {
	topic     *scan.Topic
	positions []Position
	lineEnds  []int // of the same records, in the buffer
}

func (c *commitColumn) add(p Position, lineEnd int) {
	c.positions = append(c.positions, p)
	c.lineEnds = append(c.lineEnds, lineEnd)
}

// fill completes the lines in the buffer.
func (c *commitColumn) fill(ctx context.Context, buffer *bytes.Buffer) error {
	uncommitted, err := Uncommitted(ctx, c.topic, c.positions)
	if err != nil {
		return err
	}
	lines, start := bytes.Clone(buffer.Bytes()), 0
	buffer.Reset()
	for i, end := range c.lineEnds {
		buffer.Write(lines[start:end])
		buffer.WriteString("," + strconv.FormatBool(!uncommitted[c.positions[i]]))
		start = end
	}
	buffer.Write(lines[start:])
	c.positions, c.lineEnds = nil, nil
	return nil
}
