package iceberg

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/catalog"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
)

// target is a table that a task writes.
type target struct {
	name   string
	stream table.Stream
	table  *table.Table // nil: it does not exist
	// offsets are those by which records are left out, and on which the next commit depends. They must not be read again while the task
	// has rows for the table: 1. a former owner commits the same records, 2. the task reads its offsets, 3. the task commits them again.
	offsets   table.Offsets
	committed time.Time

	shape *shape // nil before the first record
	// evolvedFor has the schemas of records for which the table has been changed; nil stands for plain JSON.
	evolvedFor map[*connect.Schema]bool

	// The current record as a row.
	entry []byte
	tuple partition.Tuple
}

// shape is how records become the rows of one schema and one partition spec of a table.
type shape struct {
	mapper     *rows.Mapper
	kind       *fileKind
	partitions *partition.Bound
	sources    []rows.Source
	values     [][]byte // the buffer for the values of sources
}

// NeedsSchemas implements task.SchemaNeeder, so that the casts of the transform Sql give new columns their types.
func (*sink) NeedsSchemas() bool { return true }

// load reads the table's offsets. It is no error if the table does not exist.
func (t *target) load(ctx context.Context, c catalog.Catalog) (err error) {
	if t.table == nil {
		if t.table, err = table.Load(ctx, c, t.name); errors.Is(err, catalog.ErrNotFound) {
			return nil
		} else if err != nil {
			return t.failure(err)
		}
	}
	t.offsets, err = t.table.Offsets(ctx, t.stream)
	t.committed = time.Now()
	return t.failure(err)
}

func (t *target) failure(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the table %s: %w", t.name, err)
}

// next returns the offset of the first record of a partition that the table lacks, or table.NoOffset.
func (t *target) next(tp connect.TopicPartition) int64 {
	if next, has := t.offsets[tp.Topic].Next[tp.Partition]; has {
		return next
	}
	return table.NoOffset
}

// advance notes a commit.
func (t *target) advance(ranges []table.Range) {
	if t.offsets == nil {
		t.offsets = table.Offsets{}
	}
	for _, r := range ranges {
		if t.offsets[r.Topic].Next == nil {
			t.offsets[r.Topic] = table.TopicOffsets{ID: r.TopicID, Next: map[int32]int64{}}
		}
		t.offsets[r.Topic].Next[r.Partition] = r.To
	}
	t.committed = time.Now()
}

// reshape follows the table's current schema and partition spec. The files of the former shape stay valid.
func (t *target) reshape(options rows.Options, writeProps map[string]string) (err error) {
	metadata := t.table.Metadata()
	current, spec := metadata.Schema(), metadata.Spec()
	if t.shape != nil && t.shape.kind.schemaID == current.ID && t.shape.partitions.Spec.ID == spec.ID {
		return nil
	}
	s := &shape{}
	if s.mapper, err = rows.NewMapper(current, options); err != nil {
		return err
	}
	if s.kind, err = newFileKind(t.table, current, s.mapper.Layout, writeProps); err != nil {
		return err
	}
	if s.partitions, err = spec.Bind(current); err != nil {
		return err
	}
	for _, field := range s.partitions.Sources {
		source, _ := s.mapper.Source(field.ID)
		s.sources = append(s.sources, source)
	}
	s.values = make([][]byte, len(s.sources))
	t.shape = s
	return nil
}

// encode sets entry and tuple. An error is that of the record.
func (t *target) encode(r *connect.SinkRecord, reserve func(bytes int) error) error {
	s := t.shape
	row, err := s.mapper.Row(r)
	if err != nil {
		return err
	}
	if t.entry, err = s.mapper.Layout.AppendWithin(t.entry[:0], row, reserve); err != nil || len(s.sources) == 0 {
		t.tuple = nil
		return err
	}
	for i, source := range s.sources {
		s.values[i] = source.Value(row)
	}
	t.tuple, err = s.partitions.Apply(s.values)
	return err
}
