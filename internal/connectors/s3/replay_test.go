package s3

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

var replayFormats = map[string][]string{
	"json": nil, "gzip": {"s3.compression.type", "gzip", "s3.compression.level", "0"},
	"avro": {"format.class", avroFormat}, "parquet": {"format.class", parquetFormat, "parquet.codec", "none"},
}

// archive has a new task write one file from offset 0, with a record for each word. "-" is an offset that compaction has removed.
func archive(t *testing.T, bucket *s3mock.Bucket, words string, more ...string) {
	t.Helper()
	records := connecttest.Records("t", strings.Split(words, " ")...)
	count := len(records)
	for i := range records {
		if records[i].Value.Str() == "-" {
			records[i].Value = connect.Datum{}
			count--
		}
	}
	more = slices.Concat(more, []string{"flush.size", fmt.Sprint(count), "s3.part.size", "5242880", "behavior.on.null.values", "ignore"})
	k := connecttest.NewSink(t, sinkOfTopic(1), settings(bucket, more...))
	k.Put(records...)
	k.Flush()
}

// requireKept requires that a replay adds this many objects, and changes none.
func requireKept(t *testing.T, bucket *s3mock.Bucket, added int, replay func()) {
	t.Helper()
	before := maps.Clone(bucket.Files)
	replay()
	if names, _ := bucket.List(); len(names) != len(before)+added {
		t.Errorf("the bucket had %d objects, and has %q", len(before), names)
	}
	for name, content := range before {
		if bucket.Files[name] != content {
			t.Errorf("%s was replaced", name)
		}
	}
}

func TestAReplayLosesNoArchivedRecord(t *testing.T) {
	for name, format := range replayFormats {
		t.Run(name, func(t *testing.T) {
			f := s3mock.New(t)
			archive(t, f, "a b", format...)
			archive(t, f, "a b c", format...)
			replays := []string{"a - c d", "a - - d e", "a b", "A B C", "a - b c"}
			for _, words := range replays {
				requireKept(t, f, 1, func() { archive(t, f, words, format...) })
				archive(t, f, words, format...) // as after a crash
			}
			if names, _ := f.List(); len(names) != 1+len(replays) {
				t.Errorf("a file was stored twice: %q", names)
			}
		})
	}
}

// The metadata of a multipart upload has no checksum, as that of earlier releases.
func TestAReplayIsComparedBeyondTheFirstPart(t *testing.T) {
	testrun.NeedsWhole(t)
	long := strings.Repeat("x", 5<<20)
	for name, format := range replayFormats {
		t.Run(name, func(t *testing.T) {
			f := s3mock.New(t)
			archive(t, f, long+" b", format...)
			requireKept(t, f, 1, func() { archive(t, f, long+" - c", format...) })
			archive(t, f, long+" b", format...)
			if names, _ := f.List(); len(names) != 2 || f.IDs != 3 {
				t.Errorf("%d multipart uploads have stored %q", f.IDs, names)
			}
		})
	}
}

func TestAReplayWithoutPermissionToReadLosesNothing(t *testing.T) {
	for _, first := range []string{"a", strings.Repeat("x", 5<<20)} {
		f := s3mock.New(t)
		f.Fail = func(r *http.Request) (int, string) {
			if r.Method == http.MethodHead || r.Method == http.MethodGet {
				return http.StatusForbidden, "AccessDenied"
			}
			return 0, ""
		}
		archive(t, f, first+" b")
		requireKept(t, f, 1, func() { archive(t, f, first+" - c") })
	}
}

func TestOtherKeysKeepTheValuesBesideThem(t *testing.T) {
	f := s3mock.New(t)
	props := settings(f, "flush.size", "1", "store.kafka.keys", "true", "keys.format.class", jsonFormat)
	for _, key := range []string{"k1", "k2", "k3"} {
		records := connecttest.Records("t", "a")
		records[0].Key = connect.String(key)
		requireKept(t, f, 2, func() { connecttest.NewSink(t, Sink, props).Put(records...) })
	}
	for name := range f.Files {
		if f.Files[strings.Replace(name, ".keys", "", 1)] == "" {
			t.Errorf("%s has no file of values", name)
		}
	}
}
