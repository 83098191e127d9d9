package manifest

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
)

// WriteList returns the manifest list of a snapshot.
func WriteList(formatVersion int, s *metadata.Snapshot, manifests []File) ([]byte, error) {
	summary := record("r508", required(509, avroBoolean), optional(518, avroBoolean), optional(510, avroBytes), optional(511, avroBytes))
	fields := []string{
		required(500, avroString), required(501, avroLong), required(502, avroInt), required(517, avroInt), required(515, avroLong),
		required(516, avroLong), required(503, avroLong), required(504, avroInt), required(505, avroInt), required(506, avroInt),
		required(512, avroLong), required(513, avroLong), required(514, avroLong), optional(507, array(508, summary)), optional(519, avroBytes),
	}
	header := map[string]string{
		"format-version": strconv.Itoa(formatVersion), "snapshot-id": strconv.FormatInt(s.ID, 10), "parent-snapshot-id": "null",
		"sequence-number": strconv.FormatInt(s.SequenceNumber, 10),
	}
	if s.ParentID != nil {
		header["parent-snapshot-id"] = strconv.FormatInt(*s.ParentID, 10)
	}
	if s.FirstRowID != nil {
		fields = append(fields, optional(520, avroLong))
		header["first-row-id"] = strconv.FormatInt(*s.FirstRowID, 10)
	}
	content, err := writeAll(record("manifest_file", fields...), header, manifests)
	if err != nil {
		return nil, fmt.Errorf("cannot write a manifest list: %w", err)
	}
	return content, nil
}

// listed is a record of a manifest list of any format version. In version 1, the counts are optional.
type listed struct {
	File
	AddedFiles    *int32 `avro:"added_files_count"`
	ExistingFiles *int32 `avro:"existing_files_count"`
	DeletedFiles  *int32 `avro:"deleted_files_count"`
	AddedRows     *int64 `avro:"added_rows_count"`
	ExistingRows  *int64 `avro:"existing_rows_count"`
	DeletedRows   *int64 `avro:"deleted_rows_count"`
}

// ReadList returns the manifests of a manifest list.
func ReadList(content []byte) (manifests []File, err error) {
	err = readAll(content, func(l *listed) error {
		if l.Path == "" {
			return errors.New("a manifest has no path")
		}
		// Readers skip a manifest whose counts are 0, so an unknown count must not become one.
		if l.AddedFiles == nil || l.ExistingFiles == nil || l.DeletedFiles == nil || l.AddedRows == nil || l.ExistingRows == nil || l.DeletedRows == nil {
			return errors.New("a manifest has no counts of its files and rows; rewrite the table's manifests, as Spark's rewrite_manifests does")
		}
		f := l.File
		f.AddedFiles, f.ExistingFiles, f.DeletedFiles = *l.AddedFiles, *l.ExistingFiles, *l.DeletedFiles
		f.AddedRows, f.ExistingRows, f.DeletedRows = *l.AddedRows, *l.ExistingRows, *l.DeletedRows
		manifests = append(manifests, f)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("cannot read the manifest list: %w", err)
	}
	return manifests, nil
}
