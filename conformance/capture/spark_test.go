package capture

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/files"
	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connectors/s3"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

// The scripts have each type in each mode. The S3 sink writes their records, and Spark reads the files.
func TestSparkReadsEveryTypeThatCaptureWrites(t *testing.T) {
	testrun.NeedsLong(t)
	server, ours := connect.StartPostgres(t), startSide(t, "millrace", nil)
	names, err := filepath.Glob("testdata/scripts/*.sql")
	check(t, err)
	var scripts []*script
	for _, name := range names {
		scripts = append(scripts, readScript(t, name, withSchemas, server))
	}
	runScripts(scripts, ours)
	json, err := convert.JSON.New(sdk.Config{}, sdk.ForValue)
	check(t, err)
	dir := t.TempDir()
	for _, s := range scripts {
		bySchema := map[string][]sdk.SinkRecord{}
		for _, r := range ours.cluster.records(s.name) {
			value, err := json.Decode(r.Topic, nil, r.Value)
			check(t, err)
			if !value.IsNull() && !strings.HasSuffix(r.Topic, "marks") {
				schema := string(value.Schema.JSON())
				bySchema[schema] = append(bySchema[schema], sdk.SinkRecord{Record: sdk.Record{Topic: "all", Value: value}})
			}
		}
		for _, records := range bySchema {
			file, err := os.CreateTemp(dir, s.name+"-*.parquet")
			check(t, err)
			_, err = file.WriteString(parquetOf(t, records))
			check(t, errors.Join(err, file.Close()))
		}
	}
	files.ReadWithSpark(t, dir)
}

// parquetOf returns the file that the S3 sink makes of records with one schema.
func parquetOf(t *testing.T, records []sdk.SinkRecord) string {
	bucket := s3mock.New(t)
	k := connecttest.NewSink(t, s3.Sink, map[string]string{
		"s3.bucket.name": "events", "store.url": bucket.URL, "aws.access.key.id": "me", "aws.secret.access.key": "secret",
		"format.class": "io.confluent.connect.s3.format.parquet.ParquetFormat", "flush.size": strconv.Itoa(len(records)),
	})
	k.Put(records...)
	names, content := bucket.List()
	if len(names) != 1 {
		t.Errorf("%s has the files %v; refused: %v", records[0].Value.Schema.Name(), names, k.Rejected())
	}
	return content
}
