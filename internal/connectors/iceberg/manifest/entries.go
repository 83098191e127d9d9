package manifest

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// storedEntry is a record of a manifest.
type storedEntry struct {
	Status             Status     `avro:"status"`
	SnapshotID         *int64     `avro:"snapshot_id"`
	SequenceNumber     *int64     `avro:"sequence_number"`
	FileSequenceNumber *int64     `avro:"file_sequence_number"`
	File               storedFile `avro:"data_file"`
}

type storedFile struct {
	Content        Content         `avro:"content"`
	Path           string          `avro:"file_path"`
	Format         string          `avro:"file_format"`
	Partition      map[string]any  `avro:"partition"`
	Records        int64           `avro:"record_count"`
	Bytes          int64           `avro:"file_size_in_bytes"`
	Sizes          *[]pair[int64]  `avro:"column_sizes"`
	Values         *[]pair[int64]  `avro:"value_counts"`
	Nulls          *[]pair[int64]  `avro:"null_value_counts"`
	NaNs           *[]pair[int64]  `avro:"nan_value_counts"`
	Lower          *[]pair[[]byte] `avro:"lower_bounds"`
	Upper          *[]pair[[]byte] `avro:"upper_bounds"`
	SplitOffsets   *[]int64        `avro:"split_offsets"`
	FirstRowID     *int64          `avro:"first_row_id"`
	ReferencedFile *string         `avro:"referenced_data_file"`
}

type pair[V any] struct {
	ID    int `avro:"key"`
	Value V   `avro:"value"`
}

// Header says for which table and snapshot a manifest is written.
type Header struct {
	FormatVersion              int
	Schema                     *schema.Schema
	Spec                       *partition.Bound // bound to Schema
	SnapshotID, SequenceNumber int64
}

// Write returns a manifest of data files, and its description for the manifest list, which lacks only the path.
func Write(h Header, entries []Entry) ([]byte, File, error) {
	columns, err := json.Marshal(h.Schema)
	if err != nil {
		return nil, File{}, err
	}
	spec, err := json.Marshal(h.Spec.Spec.Fields)
	if err != nil {
		return nil, File{}, err
	}
	header := map[string]string{
		"format-version": strconv.Itoa(h.FormatVersion), "content": "data", "schema": string(columns), "schema-id": strconv.Itoa(h.Schema.ID),
		"partition-spec": string(spec), "partition-spec-id": strconv.Itoa(h.Spec.Spec.ID),
	}
	tuples := newTupleFormat(h.Spec)
	described := File{SpecID: h.Spec.Spec.ID, SnapshotID: h.SnapshotID, SequenceNumber: h.SequenceNumber, MinSequenceNumber: h.SequenceNumber}
	records := make([]storedEntry, len(entries))
	for i, e := range entries {
		records[i] = store(e, h.SnapshotID)
		if records[i].File.Partition, err = tuples.add(e.File.Partition); err != nil {
			return nil, File{}, fmt.Errorf("the partition of %s: %w", e.File.Path, err)
		}
		described.count(e)
	}
	content, err := writeAll(entrySchema(h.FormatVersion, tuples.avroType), header, records)
	if err != nil {
		return nil, File{}, fmt.Errorf("cannot write a manifest: %w", err)
	}
	described.Bytes, described.Partitions = int64(len(content)), &tuples.summaries
	return content, described, nil
}

func entrySchema(formatVersion int, partitionType string) string {
	file := []string{
		required(134, avroInt), required(100, avroString), required(101, avroString), required(partitionID, partitionType),
		required(103, avroLong), required(104, avroLong), optional(108, mapByID(117, avroLong)), optional(109, mapByID(119, avroLong)),
		optional(110, mapByID(121, avroLong)), optional(137, mapByID(138, avroLong)), optional(125, mapByID(126, avroBytes)),
		optional(128, mapByID(129, avroBytes)), optional(132, array(133, avroLong)), optional(143, avroString),
	}
	if formatVersion >= 3 {
		file = append(file, optional(142, avroLong))
	}
	return record("manifest_entry",
		required(0, avroInt), optional(1, avroLong), optional(3, avroLong), optional(4, avroLong), required(2, record("r2", file...)))
}

func (f *File) count(e Entry) {
	switch e.Status {
	case Added:
		f.AddedFiles++
		f.AddedRows += e.File.Records
	case Existing:
		f.ExistingFiles++
		f.ExistingRows += e.File.Records
		f.MinSequenceNumber = min(f.MinSequenceNumber, e.SequenceNumber)
	case Deleted:
		f.DeletedFiles++
		f.DeletedRows += e.File.Records
	}
}

// store returns the record of an entry, without its partition.
func store(e Entry, snapshotID int64) storedEntry {
	var sizes, values, nulls, nans []pair[int64]
	var lower, upper []pair[[]byte]
	for _, c := range e.File.Columns {
		sizes = append(sizes, pair[int64]{c.ID, c.Bytes})
		values = append(values, pair[int64]{c.ID, c.Values})
		nulls = append(nulls, pair[int64]{c.ID, c.Nulls})
		if c.NaNs != nil {
			nans = append(nans, pair[int64]{c.ID, *c.NaNs})
		}
		if c.Lower != nil {
			lower = append(lower, pair[[]byte]{c.ID, c.Lower})
		}
		if c.Upper != nil {
			upper = append(upper, pair[[]byte]{c.ID, c.Upper})
		}
	}
	stored := storedEntry{Status: e.Status, SnapshotID: &snapshotID, File: storedFile{
		Content: e.File.Content, Path: e.File.Path, Format: "PARQUET", Records: e.File.Records, Bytes: e.File.Bytes, FirstRowID: e.File.FirstRowID,
		Sizes: &sizes, Values: &values, Nulls: &nulls, NaNs: &nans, Lower: &lower, Upper: &upper,
	}}
	if len(e.File.SplitOffsets) > 0 {
		stored.File.SplitOffsets = &e.File.SplitOffsets
	}
	if e.File.ReferencedFile != "" {
		stored.File.ReferencedFile = &e.File.ReferencedFile
	}
	if e.Status == Existing {
		stored.SnapshotID = &e.SnapshotID
	}
	if e.Status != Added {
		stored.SequenceNumber, stored.FileSequenceNumber = &e.SequenceNumber, &e.FileSequenceNumber
	}
	return stored
}

// Read calls use for each entry of a manifest, with what the entry inherits from its description. A partition has the types that
// it was written with; see [Widen].
func Read(content []byte, described File, use func(Entry) error) error {
	nextRowID := described.FirstRowID
	err := readAll(content, func(stored *storedEntry) (err error) {
		f := &stored.File
		if f.Path == "" {
			return errors.New("an entry has no path")
		}
		e := Entry{
			Status: stored.Status, SnapshotID: valueOr(stored.SnapshotID, described.SnapshotID),
			SequenceNumber:     valueOr(stored.SequenceNumber, described.SequenceNumber),
			FileSequenceNumber: valueOr(stored.FileSequenceNumber, described.SequenceNumber),
			File: DataFile{
				Path: f.Path, SpecID: described.SpecID, Records: f.Records, Bytes: f.Bytes, Columns: f.columns(), Content: f.Content,
				SplitOffsets: valueOr(f.SplitOffsets, nil), ReferencedFile: valueOr(f.ReferencedFile, ""), FirstRowID: f.FirstRowID,
			},
		}
		if f.FirstRowID == nil && nextRowID != nil && e.IsLive() {
			e.File.FirstRowID, nextRowID = nextRowID, new(*nextRowID+f.Records)
		}
		if e.File.Partition, err = tupleOf(f.Partition); err != nil {
			return err
		}
		return use(e)
	})
	if err != nil {
		return fmt.Errorf("cannot read the manifest %s: %w", described.Path, err)
	}
	return nil
}

func valueOr[T any](p *T, otherwise T) T {
	if p == nil {
		return otherwise
	}
	return *p
}

func (f *storedFile) columns() (all []Column) {
	positions := map[int]int{}
	column := func(id int) *Column {
		if _, found := positions[id]; !found {
			positions[id] = len(all)
			all = append(all, Column{ID: id})
		}
		return &all[positions[id]]
	}
	for _, p := range valueOr(f.Sizes, nil) {
		column(p.ID).Bytes = p.Value
	}
	for _, p := range valueOr(f.Values, nil) {
		column(p.ID).Values = p.Value
	}
	for _, p := range valueOr(f.Nulls, nil) {
		column(p.ID).Nulls = p.Value
	}
	for _, p := range valueOr(f.NaNs, nil) {
		column(p.ID).NaNs = &p.Value
	}
	for _, p := range valueOr(f.Lower, nil) {
		column(p.ID).Lower = append([]byte{}, p.Value...)
	}
	for _, p := range valueOr(f.Upper, nil) {
		column(p.ID).Upper = append([]byte{}, p.Value...)
	}
	return all
}
