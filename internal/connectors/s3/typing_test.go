package s3

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

// typeAfter has a new sink write a timestamp of Avro to a topic, and returns the type of its column.
func typeAfter(t *testing.T, bucket *s3mock.Bucket, topic string, partition int32, more ...string) string {
	t.Helper()
	micros := connect.Datum{Schema: connect.Int64Schema.WithLogicalType("timestamp-micros"), Value: connect.Int64Value(1)}
	s := connecttest.NewSink(t, Sink, settings(bucket, append(more, "flush.size", "1", "format.class", "ParquetFormat")...))
	s.Put(connect.SinkRecord{Record: connect.Record{Topic: topic, Partition: &partition, Value: rowWith(micros)}})
	content := bucket.Files[fmt.Sprintf("topics/%s/partition=%d/%[1]s+%[2]d+0000000000.snappy.parquet", topic, partition)]
	file, err := parquet.OpenFile(strings.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	kind, _, _ := strings.Cut(file.Schema().Fields()[0].Type().String(), "(")
	return kind
}

func TestADataSetKeepsItsTypes(t *testing.T) {
	bucket := s3mock.New(t)
	bucket.Files["topics/new/_SUCCESS"], bucket.Files["topics/new/empty.parquet"] = "", ""
	got := []string{
		typeAfter(t, bucket, "new-but-older", 0, "parquet.logical.types", "false"), typeAfter(t, bucket, "new-but-older", 1),
		typeAfter(t, bucket, "new", 0), typeAfter(t, bucket, "new", 1),
	}
	bucket.Fail = func(r *http.Request) (int, string) {
		if r.Method == http.MethodGet {
			return http.StatusForbidden, "AccessDenied"
		}
		return 0, ""
	}
	got = append(got, typeAfter(t, bucket, "unknown", 0), typeAfter(t, bucket, "declared", 0, "parquet.logical.types", "true"))
	if fmt.Sprint(got) != "[INT INT TIMESTAMP TIMESTAMP INT TIMESTAMP]" {
		t.Error(got)
	}
}

func TestClassesNeedNoPackage(t *testing.T) {
	bucket := s3mock.New(t)
	props := settings(bucket, "flush.size", "1", "partitioner.class", "DailyPartitioner", "format.class", "ByteArrayFormat",
		"store.kafka.keys", "true", "keys.format.class", "ByteArrayFormat", "storage.class", "S3Storage")
	if found := definition.Review(props); found != nil {
		t.Error(found)
	}
	connecttest.NewSink(t, Sink, props).Put(connecttest.Records("t", "a")...)
	if names, _ := bucket.List(); len(names) != 2 || !strings.HasSuffix(names[1], "/day=14/t+0+0000000000.keys.bin") {
		t.Error(names)
	}
	if found := definition.Review(settings(bucket, "partitioner.class", "FieldPartitioner")); len(found) != 1 {
		t.Errorf("a FieldPartitioner without fields gives %v", found)
	}
}
