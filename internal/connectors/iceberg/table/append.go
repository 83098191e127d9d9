package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
)

// NoOffset is the next offset of a partition of which the table has nothing.
const NoOffset = -1

var (
	// ErrMoved says that the table's offsets are neither where a batch begins nor where it ends. The writer must rewind to them.
	ErrMoved = errors.New("another task has written to the table from the same partitions")
	// ErrTopicChanged says that the table's offsets belong to an earlier topic with the same name.
	ErrTopicChanged = errors.New("the topic was deleted and created again")

	errWritten = errors.New("the table has the records already")
)

// Range is the records of one partition that a batch covers.
type Range struct {
	Topic, TopicID string
	Partition      int32
	From           int64 // the table's next offset before the batch, or NoOffset
	To             int64 // its next offset afterwards
}

// Batch is the files with the rows of some ranges. It may have no files, and then only moves the offsets. It must not change after
// the first call of [Table.Append].
type Batch struct {
	Stream Stream
	Ranges []Range
	Files  []manifest.DataFile

	proposal Proposal
}

// Append commits a batch. If it returns nil, the table has the batch's ranges exactly once. After a temporary error the caller appends the
// same batch again, or discards it and rewinds.
func (t *Table) Append(ctx context.Context, b *Batch) error {
	if !slices.ContainsFunc(b.Ranges, func(r Range) bool { return r.To != r.From }) && len(b.Files) > 0 {
		return errors.New("a batch with files must move an offset, or a repeated commit could not be told from a new one")
	}
	b.proposal.Branch, b.proposal.Operation = b.Stream.branch(), "append"
	err := t.Commit(ctx, &b.proposal, func(d *Draft) error {
		offsets, err := offsetsOf(d.Base, b.Stream)
		if err == nil {
			err = advance(offsets, b.Ranges)
		}
		if err == nil {
			err = d.record(b.Stream, offsets)
		}
		if err != nil || d.Prepared() {
			return err
		}
		return d.Write(ctx, AddedEntries(b.Files))
	})
	if errors.Is(err, errWritten) || errors.Is(err, ErrMoved) {
		t.Discard(ctx, b)
	}
	if errors.Is(err, errWritten) {
		return nil
	}
	return err
}

// Discard deletes the files of a batch, unless a commit that names them has landed or may land.
func (t *Table) Discard(ctx context.Context, b *Batch) {
	var locations []string
	for _, f := range b.Files {
		locations = append(locations, f.Path)
	}
	t.Abandon(ctx, &b.proposal, locations)
}

// advance moves offsets from the beginning of ranges to their end.
func advance(offsets Offsets, ranges []Range) error {
	atBeginning, atEnd := true, true
	for _, r := range ranges {
		topic := offsets[r.Topic]
		if topic.ID != "" && r.TopicID != "" && topic.ID != r.TopicID {
			return fmt.Errorf("%w: the table has the offsets of %s with the id %s, and its id is now %s", ErrTopicChanged, r.Topic, topic.ID, r.TopicID)
		}
		if r.To < r.From {
			return fmt.Errorf("the range of %s-%d ends at %d, before its beginning at %d", r.Topic, r.Partition, r.To, r.From)
		}
		next, known := topic.Next[r.Partition]
		if !known {
			next = NoOffset
		}
		atBeginning, atEnd = atBeginning && next == r.From, atEnd && next == r.To
		if r.To == NoOffset {
			continue
		}
		if topic.Next == nil {
			topic.Next = map[int32]int64{}
		}
		topic.ID, topic.Next[r.Partition] = cmp.Or(topic.ID, r.TopicID), r.To
		offsets[r.Topic] = topic
	}
	switch {
	case atEnd:
		return errWritten
	case !atBeginning:
		return ErrMoved
	}
	return nil
}

// AddedEntries returns the entries of new files.
func AddedEntries(files []manifest.DataFile) (entries []manifest.Entry) {
	for _, f := range files {
		entries = append(entries, manifest.Entry{Status: manifest.Added, File: f})
	}
	return entries
}
