package manifest

import (
	"bytes"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/avro/ocf"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/partition"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func double(f float64) []byte { return schema.IntegerValue(int64(math.Float64bits(f)), 8) }

// example returns a manifest whose partitions have a long, a double, a decimal and a string.
func example() ([]Entry, []byte, File) {
	var fields []schema.Field
	names := []string{"1 long", "double", "decimal", "string"}
	for i, typeName := range []string{"long", "double", "decimal(20,2)", "string"} {
		fields = append(fields, schema.Field{Name: names[i], Type: must(schema.ParseType(typeName))})
	}
	columns := must(schema.New(fields))
	entries := []Entry{
		{Status: Added, SnapshotID: 77, SequenceNumber: 7, FileSequenceNumber: 7, File: DataFile{
			Path: "a", Partition: partition.Tuple{schema.IntegerValue(-1, 8), double(math.NaN()), {0xff}, {}}, Records: 1, Bytes: 2, SplitOffsets: []int64{4},
			Columns: []Column{{ID: 2, Bytes: 3, Values: 4, Nulls: 1, NaNs: new(int64(2))}, {ID: 4, Values: 1, Lower: []byte{}, Upper: []byte("z")}},
		}},
		{Status: Existing, SnapshotID: 33, SequenceNumber: 3, FileSequenceNumber: 4, File: DataFile{
			Path: "b", Partition: partition.Tuple{schema.IntegerValue(256, 8), double(1), {0, 0x80}, nil}, Records: 10,
		}},
		{Status: Deleted, SnapshotID: 77, SequenceNumber: 1, FileSequenceNumber: 1,
			File: DataFile{Path: "c", Partition: make(partition.Tuple, 4), Records: 100}},
	}
	content, described, err := Write(Header{2, columns, must(must(partition.Parse(names, columns)).Bind(columns)), 77, 7}, entries)
	described.Path = "manifest"
	return entries, must(content, err), described
}

func TestManifestsAndTheirListAreReadAsWritten(t *testing.T) {
	entries, content, described := example()
	var read []Entry
	err := Read(content, described, func(e Entry) error {
		e.File.Partition[2] = schema.TrimDecimal(e.File.Partition[2])
		read = append(read, e)
		return nil
	})
	if err != nil || !reflect.DeepEqual(read, entries) {
		t.Errorf("the entries are\n%+v, %v; want\n%+v", read, err, entries)
	}
	bounds := func(hasNaN bool, lower, upper []byte) Summary { return Summary{true, &hasNaN, &lower, &upper} }
	want := File{
		Path: "manifest", Bytes: int64(len(content)), SequenceNumber: 7, MinSequenceNumber: 3, SnapshotID: 77,
		AddedFiles: 1, ExistingFiles: 1, DeletedFiles: 1, AddedRows: 1, ExistingRows: 10, DeletedRows: 100, Partitions: &[]Summary{
			bounds(false, schema.IntegerValue(-1, 8), schema.IntegerValue(256, 8)), bounds(true, double(1), double(1)),
			bounds(false, []byte{0xff}, []byte{0, 0x80}), bounds(false, []byte{}, []byte{}),
		},
	}
	foreign := File{Path: "other", Content: 1, KeyMetadata: &[]byte{1}, FirstRowID: new(int64(5))}
	list := must(WriteList(3, &metadata.Snapshot{FirstRowID: new(int64(0))}, []File{described, foreign}))
	if got, err := ReadList(list); err != nil || !reflect.DeepEqual(got, []File{want, foreign}) {
		t.Errorf("the list is\n%+v, %v; want\n%+v", got, err, want)
	}
}

func TestPartitionsFromBeforeAWideningEqualLaterOnes(t *testing.T) {
	types := []schema.Type{{Kind: schema.Long}, {Kind: schema.Double}, {Kind: schema.Decimal}}
	old := partition.Tuple{schema.IntegerValue(-2, 4), schema.IntegerValue(int64(math.Float32bits(0.5)), 4), {0, 0, 1}}
	if got, want := Widen(old, types), (partition.Tuple{schema.IntegerValue(-2, 8), double(0.5), {1}}); got.Key() != want.Key() {
		t.Errorf("got %x, want %x", got, want)
	}
}

// Iceberg's library before 1.5 has other names for the counts, which are optional in format version 1.
func TestAListOfFormatVersion1IsReadByItsFieldIDs(t *testing.T) {
	fields := []string{required(500, avroString), optionalNamed(504, "added_data_files_count", avroInt), optionalNamed(9999, "later", avroInt)}
	values := map[string]any{"manifest_path": "old", "added_data_files_count": 3, "later": 1}
	for _, id := range []int{505, 506, 512, 513, 514} {
		fields, values[names[id]] = append(fields, optional(id, avroInt)), 0
	}
	read := func() ([]File, error) {
		return ReadList(must(writeAll(record("manifest_file", fields...), nil, []map[string]any{values})))
	}
	if got, err := read(); err != nil || !reflect.DeepEqual(got, []File{{Path: "old", AddedFiles: 3}}) {
		t.Errorf("got %+v, %v", got, err)
	}
	values["added_data_files_count"] = nil
	if _, err := read(); err == nil || !strings.Contains(err.Error(), "no counts") {
		t.Errorf("without a count: %v", err)
	}
}

// uncompressed returns a container file in which a fuzzer can change the records.
func uncompressed(content []byte) []byte {
	var out bytes.Buffer
	r := must(ocf.NewReader(bytes.NewReader(content)))
	w := must(ocf.NewWriter(&out, r.Schema()))
	for {
		var record any
		if err := r.Decode(&record); err == io.EOF {
			return must(&out, w.Close()).Bytes()
		}
		must(0, w.Encode(record))
	}
}

func FuzzRead(f *testing.F) {
	_, content, described := example()
	f.Add(uncompressed(content))
	f.Add(uncompressed(must(WriteList(2, new(metadata.Snapshot), []File{described}))))
	f.Fuzz(func(t *testing.T, content []byte) {
		Read(content, described, func(e Entry) error {
			Widen(e.File.Partition, slices.Repeat([]schema.Type{{Kind: schema.Decimal}, {Kind: schema.Double}}, 2))
			return nil
		})
		if manifests, err := ReadList(content); err == nil {
			WriteList(2, new(metadata.Snapshot), manifests)
		}
	})
}
