package iceberg

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
)

const (
	// MaxInferredColumns keeps plain JSON whose names are data from adding columns without end.
	MaxInferredColumns = 1000
	// maxEvolvedFor bounds target.evolvedFor.
	maxEvolvedFor = 64
	// keptEntry is the largest buffer that a target keeps for its next record.
	keptEntry = 1 << 20
)

// errNoRow says that a table does not take a tombstone.
var errNoRow = errors.New("a tombstone has no row")

// convert encodes the first of the records for a table, which it creates or changes if necessary. The other records are the sample for
// new columns. An error of the record is a badRecord.
func (s *sink) convert(ctx context.Context, t *target, records []connect.SinkRecord) error {
	r := &records[0]
	if r.Value.IsNull() { // the schema of a tombstone must not count as one that the table has got
		r.Value.Schema = nil
	}
	if t.table == nil {
		if err := s.create(ctx, t, records); err != nil {
			return err
		}
		if r.Mark.Offset() < t.next(r.Mark.TopicPartition()) { // another task has created it, and has committed
			return errMoved
		}
	}
	if !t.evolvedFor[r.Value.Schema] {
		if err := s.evolve(ctx, t, records[:0], r.Value); err != nil {
			return err
		}
	}
	if r.Value.IsNull() && !t.shape.mapper.TakesTombstones() {
		return errNoRow
	}
	err := t.encode(r, s.reserveRecord)
	// Later records can make a guess useless for this one, so the last sample is the record alone.
	for _, sample := range [...][]connect.SinkRecord{records, records[:1]} {
		if !errors.Is(err, rows.ErrNoColumn) {
			break
		}
		if err := s.evolve(ctx, t, sample, r.Value); errors.Is(err, schema.ErrName) && r.Value.Schema == nil {
			if len(sample) == 1 {
				return badRecord{err}
			}
		} else if err != nil {
			return err
		}
		err = t.encode(r, s.reserveRecord)
	}
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return err
	case !errors.Is(err, rows.ErrNoColumn):
		return badRecord{fmt.Errorf("in the table %s, %w", t.name, err)}
	case s.mayEvolve(t):
		return badRecord{fmt.Errorf("%s: %w, and plain JSON adds at most %d columns; nest the fields whose names vary, and declare that "+
			"column as json in %s", t.name, err, MaxInferredColumns, Columns.Info().Name)}
	}
	// All later records may have the field too, so errors.tolerance must not apply.
	return fmt.Errorf("the record %s does not fit %s: %w. Set %s to true to add columns, or to false to leave such fields out",
		r.Mark, t.name, err, evolve.Info().Name)
}

// reserveRecord raises the task's reservation for a large record, or refuses it.
func (s *sink) reserveRecord(bytes int) error {
	return s.files.memory.Reserve(s.files.ctx, bytes-s.files.memory.Bytes())
}

func (s *sink) mayEvolve(t *target) bool {
	return evolve.Get(s.config) || !evolve.IsSet(s.config) && t.table.CreatedByUs()
}

// wanted returns the columns for a value, and for those of the records that go to the table and are plain JSON too.
func (s *sink) wanted(t *target, records []connect.SinkRecord, value connect.Datum) []schema.Field {
	sample := rows.Sample{Optional: forceOptional.Get(s.config)}
	if value.Schema != nil {
		sample.Add(value)
		records = nil
	}
	for i := range records {
		d := records[i].Value
		if tables, _ := s.lookahead.route(d.Value); (d.Schema == nil || value.IsNull()) && slices.Contains(tables, t.name) {
			sample.Add(d)
		}
	}
	fields := rows.Merge(s.declared, sample.Fields(), foldCase.Get(s.config))
	if KafkaColumns.Get(s.config) || !KafkaColumns.IsSet(s.config) && t.table == nil && rows.IsChange(fields) {
		return rows.WithKafka(fields)
	}
	return fields
}

func (s *sink) create(ctx context.Context, t *target, records []connect.SinkRecord) (err error) {
	value := records[0].Value
	if value.IsNull() && !KafkaColumns.Get(s.config) {
		return errNoRow
	}
	if AutoCreate.Get(s.config) {
		fields := s.wanted(t, records, value)
		if value.Schema == nil && (rows.Count(fields) > MaxInferredColumns || checkNames(fields) != nil) {
			fields = s.wanted(t, records[:1], value)
			if err := checkNames(fields); err != nil && checkNames(s.declared) == nil {
				return badRecord{fmt.Errorf("creating the table %s: %w", t.name, err)}
			}
		}
		if count := rows.Count(fields); count == 0 || value.Schema == nil && count > MaxInferredColumns {
			return badRecord{fmt.Errorf("the record would give the new table %s %d columns; declare its columns in %s", t.name, count,
				Columns.Info().Name)}
		}
		t.table, err = table.Create(ctx, s.catalog, t.name, table.Definition{
			Fields: fields, Properties: s.config.Under(createPrefix),
			PartitionBy: partition.SplitTerms(ofTable(s.config, t.name, "partition-by", PartitionBy.Get(s.config))),
		})
		if err != nil {
			return fmt.Errorf("creating the table %s: %w", t.name, err)
		}
		s.t.Event("the table exists now", "table", t.name, "location", t.table.Metadata().Location)
	}
	if err := s.loadLate(ctx, t); err != nil || t.table != nil {
		return err
	}
	return fmt.Errorf("the table %s does not exist; create it, or set %s=true", t.name, AutoCreate.Info().Name)
}

// checkNames returns only an error of the class schema.ErrName.
func checkNames(fields []schema.Field) error {
	if _, err := schema.New(fields); errors.Is(err, schema.ErrName) {
		return err
	}
	return nil
}

// evolve gives the table the columns for a value and a sample, if it may be changed. Otherwise someone else may have added them.
func (s *sink) evolve(ctx context.Context, t *target, sample []connect.SinkRecord, value connect.Datum) (err error) {
	before := t.table.Metadata().Schema()
	if s.mayEvolve(t) {
		want := s.wanted(t, sample, value)
		if value.Schema == nil { // plain JSON says nothing about the columns that exist
			want = rows.Merge(before.Fields, want, foldCase.Get(s.config))
		}
		if value.Schema != nil || rows.Count(want) <= max(MaxInferredColumns, rows.Count(before.Fields)) {
			_, err = t.table.Evolve(ctx, want, foldCase.Get(s.config))
		}
	} else if len(sample) > 0 {
		_, err = t.table.Refresh(ctx)
	}
	if err != nil {
		return fmt.Errorf("changing the schema of the table %s: %w", t.name, err)
	}
	if after := t.table.Metadata().Schema(); after.ID != before.ID {
		s.t.Event("the schema of the table has changed", "table", t.name, "from", rows.FormatColumns(before.Fields), "to", rows.FormatColumns(after.Fields))
	}
	if t.evolvedFor == nil || len(t.evolvedFor) >= maxEvolvedFor {
		t.evolvedFor = map[*connect.Schema]bool{}
	}
	if err := s.reshape(t); err != nil {
		return err
	}
	t.evolvedFor[value.Schema] = true
	return nil
}

func (s *sink) reshape(t *target) error {
	options := rows.Options{FoldCase: foldCase.Get(s.config), Cut: func(path string) {
		s.note(t, "digits "+path, "has times that are finer than the column "+path+", which lacks their last digits. To keep all digits in "+
			"a new table, declare the column as a string in "+Columns.Info().Name)
	}}
	if evolve.IsSet(s.config) && !evolve.Get(s.config) {
		options.Dropped = func(string) { // the names in plain JSON can be data, and without number
			s.note(t, "no column", "has fields without a column, which are left out because iceberg.tables.evolve-schema-enabled is false")
		}
	}
	return t.failure(t.reshape(options, s.config.Under(writePrefix)))
}

// noted identifies a note.
type noted struct{ topic, table, cause string }

// note reports, once between two commits, what the user's choice of columns leaves out of the current record.
func (s *sink) note(t *target, cause, text string) {
	if key := (noted{s.topic, t.name, cause}); !s.noted[key] {
		s.noted[key] = true
		// Verdict: exception: A value that is finer than the column, the type or the unit which the user has chosen is cut, with a finding.
		s.t.ReportLoss(connect.Loss{Subject: s.topic, Cause: cause + " in " + t.name, Expected: true,
			Text: fmt.Sprintf("For the table %s, the topic %s %s.", t.name, s.topic, text)})
	}
}
