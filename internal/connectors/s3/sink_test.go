package s3

import (
	"compress/gzip"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/dev/testrun/s3mock"
)

func settings(f *s3mock.Bucket, more ...string) map[string]string {
	props := map[string]string{"s3.bucket.name": "events", "store.url": f.URL, "aws.access.key.id": "me", "aws.secret.access.key": "secret", "flush.size": "3"}
	for i := 0; i < len(more); i += 2 {
		props[more[i]] = more[i+1]
	}
	return props
}

func words(from, to int) (out []string) {
	for i := from; i < to; i++ {
		out = append(out, fmt.Sprint("w", i))
	}
	return out
}

func TestFilesByCount(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f))
	k.Put(connecttest.Records("orders", words(0, 8)...)...)
	names, content := f.List()
	if got := strings.Join(names, " "); got != "topics/orders/partition=0/orders+0+0000000000.json topics/orders/partition=0/orders+0+0000000003.json" {
		t.Error(got)
	}
	if content != "\"w0\"\n\"w1\"\n\"w2\"\n\"w3\"\n\"w4\"\n\"w5\"\n" {
		t.Errorf("%q", content)
	}
	if k.Commit(); k.Committed(connect.TopicPartition{Topic: "orders"}) != 6 {
		t.Errorf("committed: %d", k.Committed(connect.TopicPartition{Topic: "orders"}))
	}
}

// Whatever is stored, committed or lost when the task ends, and whatever the store refuses: each record is in one file.
func TestCrashes(t *testing.T) {
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		f := s3mock.New(t)
		f.Fail = func(*http.Request) (int, string) {
			if r.IntN(12) == 0 {
				return http.StatusServiceUnavailable, "SlowDown"
			}
			return 0, ""
		}
		more := [][]string{nil, {"flush.bytes", "11"}, {"rotate.interval.ms", "2", "flush.size", "100"}}[seed%3]
		k := connecttest.NewSink(t, Sink, settings(f, more...))
		want := ""
		for at := 0; at < 30; {
			to := min(at+1+r.IntN(7), 30)
			k.Put(connecttest.Records("orders", words(at, to)...)...)
			at = to
			if r.IntN(2) == 0 {
				k.Commit()
			}
			if r.IntN(3) == 0 {
				k.Crash()
			}
		}
		for i := range 30 {
			want += fmt.Sprintf("\"w%d\"\n", i)
		}
		k.Put()
		_, content := f.List()
		if k.Commit(); !strings.HasPrefix(want, content) || strings.Count(content, "\n") != int(k.Committed(connect.TopicPartition{Topic: "orders"})) || len(content) < len(want)/2 {
			t.Fatalf("seed %d: %q, committed %d", seed, content, k.Committed(connect.TopicPartition{Topic: "orders"}))
		}
	}
}

func TestLargeFilesGoInParts(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "s3.part.size", "5242880", "format.class", formats+"bytearray.ByteArrayFormat"))
	long := strings.Repeat("x", 6<<20)
	k.Put(connecttest.Records("orders", long)...)
	k.Crash() // drops the part
	k.Put(connecttest.Records("orders", long, "end")...)
	names, content := f.List()
	if len(names) != 1 || !strings.HasSuffix(names[0], "orders+0+0000000000.bin") || content != long+"\n"+long+"\nend\n" {
		t.Errorf("%v with %d bytes", names, len(content))
	}
	if f.Aborted != 1 || len(f.Uploads) != 0 {
		t.Errorf("%d uploads were dropped, %d are open", f.Aborted, len(f.Uploads))
	}
}

// A store that drops the parts of a file, as the rules of a bucket may say, gets the file anew.
func TestAForgottenUpload(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "s3.part.size", "5242880", "format.class", formats+"bytearray.ByteArrayFormat"))
	long := strings.Repeat("x", 6<<20)
	k.Put(connecttest.Records("orders", long)...)
	f.Lock()
	clear(f.Uploads)
	f.Unlock()
	k.Put(connecttest.Records("orders", "middle", "end", "next")...) // the third fills the file
	k.Put()
	k.Put()
	names, content := f.List()
	if len(names) != 1 || !strings.HasSuffix(names[0], "orders+0+0000000000.bin") || content != long+"\nmiddle\nend\n" {
		t.Errorf("%v with %d bytes", names, len(content))
	}
}

func TestDirectoriesOfTimesAndGzip(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "partitioner.class", partitioners+"HourlyPartitioner", "timezone", "Europe/Berlin", "s3.compression.type", "gzip", "behavior.on.null.values", "ignore"))
	at := time.Date(2024, 1, 1, 22, 59, 0, 0, time.UTC)
	records := connecttest.Records("a", words(0, 5)...)
	for i := range records {
		records[i].Time = at.Add(time.Duration(i) * 30 * time.Second)
	}
	records[1].Value = connect.Datum{}
	k.Put(records...)
	names, content := f.List()
	if got := strings.Join(names, " "); got != "topics/a/year=2024/month=01/day=01/hour=23/a+0+0000000000.json.gz topics/a/year=2024/month=01/day=02/hour=00/a+0+0000000002.json.gz" {
		t.Error(got)
	}
	z, err := gzip.NewReader(strings.NewReader(content))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(z); err != nil || string(text) != "\"w0\"\n\"w2\"\n\"w3\"\n\"w4\"\n" {
		t.Errorf("%q %v", text, err)
	}
}

func TestRefusals(t *testing.T) {
	f := s3mock.New(t)
	k := connecttest.NewSink(t, Sink, settings(f, "aws.access.key.id", "you"))
	if err := k.Err(connecttest.Records("a", words(0, 3)...)...); !strings.Contains(err.Error(), "storing topics/a/partition=0/a+0+0000000000.json: ") {
		t.Error(err)
	}
	k = connecttest.NewSink(t, Sink, settings(f))
	k.Put(connect.SinkRecord{Record: connect.Record{Topic: "a"}})
	if all := k.Rejected(); len(all) != 1 || !strings.Contains(all[0].Err.Error(), "behavior.on.null.values") {
		t.Errorf("%v", all)
	}
}
