package manifest

import (
	"bytes"
	"compress/flate"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"
)

// names has the specification's name for the id of each field that this package reads or writes.
var names = map[int]string{
	0: "status", 1: "snapshot_id", 2: "data_file", 3: "sequence_number", 4: "file_sequence_number",

	100: "file_path", 101: "file_format", 102: "partition", 103: "record_count", 104: "file_size_in_bytes", 108: "column_sizes",
	109: "value_counts", 110: "null_value_counts", 125: "lower_bounds", 128: "upper_bounds", 132: "split_offsets", 134: "content",
	137: "nan_value_counts", 142: "first_row_id", 143: "referenced_data_file",

	500: "manifest_path", 501: "manifest_length", 502: "partition_spec_id", 503: "added_snapshot_id", 504: "added_files_count",
	505: "existing_files_count", 506: "deleted_files_count", 507: "partitions", 509: "contains_null", 510: "lower_bound", 511: "upper_bound",
	512: "added_rows_count", 513: "existing_rows_count", 514: "deleted_rows_count", 515: "sequence_number", 516: "min_sequence_number",
	517: "content", 518: "contains_nan", 519: "key_metadata", 520: "first_row_id",
}

const partitionID = 102

// The functions below return parts of an Avro schema.

func required(id int, avroType string) string {
	return fmt.Sprintf(`{"name":%q,"type":%s,"field-id":%d}`, names[id], avroType, id)
}

func optional(id int, avroType string) string { return optionalNamed(id, names[id], avroType) }

func optionalNamed(id int, name, avroType string) string {
	return fmt.Sprintf(`{"name":%q,"type":["null",%s],"default":null,"field-id":%d}`, name, avroType, id)
}

func record(name string, fields ...string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

func array(elementID int, items string) string {
	return fmt.Sprintf(`{"type":"array","items":%s,"element-id":%d}`, items, elementID)
}

// mapByID is a map whose keys are field ids. Avro's own maps have only strings as keys.
func mapByID(keyID int, values string) string {
	pair := record(fmt.Sprintf("k%d_v%d", keyID, keyID+1),
		fmt.Sprintf(`{"name":"key","type":"int","field-id":%d}`, keyID), fmt.Sprintf(`{"name":"value","type":%s,"field-id":%d}`, values, keyID+1))
	return `{"type":"array","logicalType":"map","items":` + pair + `}`
}

const avroInt, avroLong, avroBytes, avroString, avroBoolean = `"int"`, `"long"`, `"bytes"`, `"string"`, `"boolean"`

// writeAll returns an Avro container file. Every reader has its codec, which is also Iceberg's default.
func writeAll[T any](schemaText string, header map[string]string, records []T) ([]byte, error) {
	parsed, err := avro.Parse(schemaText)
	if err != nil {
		return nil, err
	}
	metadata := map[string][]byte{}
	for key, value := range header {
		metadata[key] = []byte(value)
	}
	var out bytes.Buffer
	w, err := ocf.NewWriter(&out, parsed, ocf.WithMetadata(metadata), ocf.WithCodec(ocf.DeflateCodec(flate.BestSpeed)))
	if err != nil {
		return nil, err
	}
	for i := range records {
		if err := w.Encode(&records[i]); err != nil {
			return nil, err
		}
	}
	err = w.Close()
	return out.Bytes(), err
}

// maxRecords bounds the work for one file, whose blocks can count records that have no bytes.
const maxRecords = 1 << 22

// readAll calls use for each record of an Avro container file.
func readAll[T any](content []byte, use func(*T) error) error {
	renamed, err := withOurNames(content)
	if err != nil {
		return err
	}
	r, err := ocf.NewReader(renamed, ocf.WithDecodeOpts(avro.SkipUnknown()))
	if err != nil {
		return err
	}
	defer r.Close()
	for range maxRecords {
		next := new(T)
		if err := r.Decode(next); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := use(next); err != nil {
			return err
		}
	}
	return errors.New("it has too many records")
}

// containerHeader is how an Avro container file begins.
var containerHeader = sync.OnceValue(func() *avro.Schema {
	return avro.MustParse(record("header", `{"name":"magic","type":{"type":"fixed","name":"magic","size":4}}`,
		`{"name":"meta","type":{"type":"map","values":"bytes"}}`))
})

// withOurNames returns a container file whose schema gives the fields the names of the specification. A partition field is named by
// its position, and logical types are left out, so that values arrive as numbers and bytes.
func withOurNames(content []byte) (io.Reader, error) {
	var header struct {
		Magic [4]byte           `avro:"magic"`
		Meta  map[string][]byte `avro:"meta"`
	}
	rest, err := containerHeader().Decode(content, &header)
	if err != nil {
		return nil, err
	}
	var tree any
	if err := json.Unmarshal(header.Meta["avro.schema"], &tree); err != nil {
		return nil, err
	}
	rename(tree, false)
	if header.Meta["avro.schema"], err = json.Marshal(tree); err != nil {
		return nil, err
	}
	renamed, err := containerHeader().Encode(&header)
	return io.MultiReader(bytes.NewReader(renamed), bytes.NewReader(rest)), err
}

func rename(node any, isPartition bool) {
	switch node := node.(type) {
	case []any:
		for _, branch := range node {
			rename(branch, isPartition)
		}
	case map[string]any:
		delete(node, "logicalType")
		rename(node["items"], false)
		fields, _ := node["fields"].([]any)
		for position, f := range fields {
			field, _ := f.(map[string]any)
			id, hasID := field["field-id"].(float64)
			if isPartition && field != nil {
				field["name"] = positionName(position)
			} else if name, known := names[int(id)]; known && hasID {
				field["name"] = name
			}
			rename(field["type"], hasID && id == partitionID)
		}
	}
}

func positionName(position int) string { return "p" + strconv.Itoa(position) }
