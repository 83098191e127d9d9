package files

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connectors/s3"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

func python(t *testing.T, args ...string) string {
	t.Helper()
	out, said, err := process.Run(5*time.Minute, Python(t), args...)
	if err != nil {
		t.Fatalf("%v\n%s%.4000s", err, out, said)
	}
	return out
}

// sink.py makes records of every type, and compares the files of each codec with the values that it began with.
func TestTheFilesOfTheS3Sink(t *testing.T) {
	dir := t.TempDir()
	python(t, "testdata/sink.py", "make", dir)
	text, err := os.ReadFile(filepath.Join(dir, "records.json"))
	if err != nil {
		t.Fatal(err)
	}
	json, err := convert.JSON.New(connect.Config{}.With("replace.null.with.default", "false"), connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	var records []connect.SinkRecord
	for line := range strings.Lines(string(text)) {
		value, err := json.Decode("", nil, []byte(line))
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, connect.SinkRecord{Record: connect.Record{Topic: "all", Value: value}})
	}
	for class, codecs := range map[string]string{
		"parquet.ParquetFormat": "none snappy gzip zstd lz4 brotli", "avro.AvroFormat": "null deflate snappy zstandard",
	} {
		format, _, _ := strings.Cut(class, ".")
		for codec := range strings.FieldsSeq(codecs) {
			bucket := s3mock.New(t)
			k := connecttest.NewSink(t, s3.Sink, map[string]string{
				"s3.bucket.name": "events", "store.url": bucket.URL, "aws.access.key.id": "me", "aws.secret.access.key": "secret",
				"format.class": "io.confluent.connect.s3.format." + class, format + ".codec": codec,
				"flush.size": strconv.Itoa(len(records)), "s3.part.size": "5242880",
			})
			if k.Put(records...); len(k.Rejected()) > 0 {
				t.Fatal(k.Rejected()[0].Err)
			}
			_, content := bucket.List()
			if err := os.WriteFile(filepath.Join(dir, codec+"."+format), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	python(t, "testdata/sink.py", "check", dir)
	t.Run("Spark", func(t *testing.T) {
		testrun.NeedsLong(t)
		if err := os.Remove(filepath.Join(dir, "brotli.parquet")); err != nil { // Spark has no such codec
			t.Fatal(err)
		}
		ReadWithSpark(t, dir)
	})
}

func TestTheFilesOfSQL(t *testing.T) {
	python(t, "testdata/sql.py", node.Binary(t), node.Start(t, nil).Addr, t.TempDir())
}
