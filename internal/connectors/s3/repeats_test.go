package s3

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

// sinkOfTopic returns the sink for records whose topic has this id; 0 is none.
func sinkOfTopic(id byte) connect.Sink {
	class := Sink
	class.Open = func(ctx context.Context, config connect.Config, t *connect.SinkContext) (connect.SinkTask, error) {
		task, err := open(ctx, config, t)
		if err != nil {
			return nil, err
		}
		return identified{task.(*sink), [16]byte{id}}, nil
	}
	return class
}

// Avro's sync markers are random and Parquet has a footer, so the metadata must decide without a look at the content.
func TestAReplayReplacesAFileWithASchema(t *testing.T) {
	eachSchemaFormat(t, func(t *testing.T, class, ending string) {
		f := s3mock.New(t)
		var records []connect.SinkRecord
		for id := range 2 {
			records = append(records, order(oldOrder, id))
			props := settings(f, "format.class", class, "flush.size", fmt.Sprint(len(records)))
			connecttest.NewSink(t, sinkOfTopic(1), props).Put(records...)
		}
		if got := rowsOf(t, f); got != "a+0+0000000000"+ending+" [id:0] [id:1]\n" {
			t.Error(got)
		}
	})
}

func TestAFileWithoutAnIDIsReplacedOnlyByItsOwnRecords(t *testing.T) {
	testrun.NeedsWhole(t)
	long := strings.Repeat("x", 5<<20+1)
	zipped := []string{"s3.compression.type", "gzip"}
	keys := []string{"store.kafka.keys", "true", "keys.format.class", formats + "json.JsonFormat"}
	for _, c := range []struct {
		name     string
		old, new []string
		settings []string
		refusal  int // the status of the first download
		replaced bool
	}{
		{name: "the same records", old: []string{"a", "b"}, new: []string{"a", "b"}, replaced: true},
		{name: "more records", old: []string{"a"}, new: []string{"a", "b"}, replaced: true},
		{name: "fewer records", old: []string{"a", "b"}, new: []string{"a"}},
		{name: "another second record", old: []string{"a", "b"}, new: []string{"a", "c"}},
		{name: "more records in gzip", old: []string{"a"}, new: []string{"a", "b"}, settings: zipped, replaced: true},
		{name: "other records in gzip", old: []string{"a"}, new: []string{"b"}, settings: zipped},
		{name: "the same records in parts", old: []string{long, "b"}, new: []string{long, "b"}, replaced: true},
		{name: "other records in parts", old: []string{"a"}, new: []string{long, "b"}},
		{name: "other records with the same keys", old: []string{"a"}, new: []string{"b"}, settings: keys},
		{name: "the store is busy", old: []string{"a"}, new: []string{"a"}, refusal: http.StatusServiceUnavailable, replaced: true},
		{name: "the file cannot be read", old: []string{"a"}, new: []string{"a"}, refusal: http.StatusForbidden},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := s3mock.New(t)
			f.Fail = func(r *http.Request) (status int, code string) {
				if r.Method == http.MethodGet {
					status, c.refusal = c.refusal, 0
				}
				return status, "Refused"
			}
			write := func(id byte, values []string) (names []string, content string) {
				props := settings(f, append([]string{"flush.size", fmt.Sprint(len(values)), "s3.part.size", "5242880"}, c.settings...)...)
				connecttest.NewSink(t, sinkOfTopic(id), props).Put(connecttest.Records("t", values...)...)
				return f.List()
			}
			oldNames, oldContent := write(0, c.old)
			clear(f.Headers)
			names, content := write(1, c.new)
			switch {
			case c.replaced && len(names) != len(oldNames):
				t.Errorf("records are stored twice: %q", names)
			case !c.replaced && (len(names) != 2*len(oldNames) || !strings.HasPrefix(content, oldContent)):
				t.Errorf("the earlier files are not kept beside the new ones: %q", names)
			}
		})
	}
}
