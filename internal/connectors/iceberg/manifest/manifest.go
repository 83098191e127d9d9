// Package manifest reads and writes the Avro files that list the files of an Iceberg snapshot.
//
//	snapshot ──► manifest list ──► manifests ──► data files and delete files
//	             a File for each   an Entry for each
//
// Iceberg identifies the fields of these files by id, and writers differ in their names.
package manifest

import (
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
)

// Status says what the snapshot that wrote a manifest did with a file.
type Status int32

// The statuses of an entry.
const (
	Existing Status = iota
	Added
	Deleted
)

// Content says what a file holds.
type Content int32

// The contents of a file.
const (
	Data Content = iota
	PositionDeletes
	EqualityDeletes
)

// Entry is a file in a manifest.
type Entry struct {
	Status     Status
	SnapshotID int64 // of the snapshot that added or deleted the file
	// SequenceNumber decides which deletes apply to the file. An added entry is written without both numbers, and inherits them when read.
	SequenceNumber, FileSequenceNumber int64
	File                               DataFile
}

// IsLive reports whether the file belongs to the snapshots that list the manifest.
func (e *Entry) IsLive() bool { return e.Status != Deleted }

// DataFile describes a file with rows or with deletes. [Write] takes Parquet files with rows only.
type DataFile struct {
	Path           string
	SpecID         int
	Partition      partition.Tuple
	Records, Bytes int64
	Columns        []Column
	SplitOffsets   []int64

	Content        Content
	ReferencedFile string // the only data file that position deletes apply to, if the writer has named one
	FirstRowID     *int64 // since format version 3; nil in a new file, which inherits it
}

// Column has the statistics of a primitive field in a file.
type Column struct {
	ID                   int
	Bytes, Values, Nulls int64  // Values includes the nulls and the NaNs
	NaNs                 *int64 // of a float or a double
	Lower, Upper         []byte // nil if unknown; they leave out NaN
}

// File is a manifest, as a manifest list describes it.
type File struct {
	Path              string     `avro:"manifest_path"`
	Bytes             int64      `avro:"manifest_length"`
	SpecID            int        `avro:"partition_spec_id"`
	Content           int32      `avro:"content"` // 0 for data, 1 for deletes
	SequenceNumber    int64      `avro:"sequence_number"`
	MinSequenceNumber int64      `avro:"min_sequence_number"` // of the live entries
	SnapshotID        int64      `avro:"added_snapshot_id"`
	AddedFiles        int32      `avro:"added_files_count"`
	ExistingFiles     int32      `avro:"existing_files_count"`
	DeletedFiles      int32      `avro:"deleted_files_count"`
	AddedRows         int64      `avro:"added_rows_count"`
	ExistingRows      int64      `avro:"existing_rows_count"`
	DeletedRows       int64      `avro:"deleted_rows_count"`
	Partitions        *[]Summary `avro:"partitions"`
	KeyMetadata       *[]byte    `avro:"key_metadata"`
	FirstRowID        *int64     `avro:"first_row_id"`
}

// HasDeletes reports whether the manifest lists delete files instead of data files.
func (f *File) HasDeletes() bool { return f.Content != 0 }

// LiveFiles returns the number of files that belong to the snapshot.
func (f *File) LiveFiles() int { return int(f.AddedFiles) + int(f.ExistingFiles) }

// Summary has the range of a partition field in a manifest.
type Summary struct {
	HasNull bool    `avro:"contains_null"`
	HasNaN  *bool   `avro:"contains_nan"`
	Lower   *[]byte `avro:"lower_bound"`
	Upper   *[]byte `avro:"upper_bound"`
}
