package worker_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// onePoll is a source whose first poll returns all its records.
type onePoll struct{ records []connect.SourceRecord }

func (s *onePoll) Poll(context.Context) (records []connect.SourceRecord, err error) {
	records, s.records = s.records, nil
	return records, io.EOF
}

// The first record fits the limit only when it is compressed. Those behind it do not compress, and must still go in small
// batches.
func TestTheLimitOfAnExactSourceIsForCompressedBytes(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1, "max.message.bytes", "10000")
	values := [][]byte{make([]byte, 100_000)}
	for range 100 {
		value := make([]byte, 1000)
		rand.Read(value)
		values = append(values, value)
	}
	n := start(t, c, shared("exactly.once.source.support", "enabled", "producer.compression.type", "gzip"), connect.Source{
		Class: "com.example.Large", Version: "1", ExactlyOnce: func(connect.Config) bool { return true },
		Open: func(context.Context, connect.Config, *connect.SourceContext) (connect.SourceTask, error) {
			s := &onePoll{}
			for _, value := range values {
				s.records = append(s.records, connect.SourceRecord{Record: connect.Record{Topic: "t", Value: connect.Bytes(value)}})
			}
			return s, nil
		},
	})
	n.put("large", map[string]string{"connector.class": "Large", "errors.restart": "none",
		"value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter"})
	reader := c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	var got []*kgo.Record
	for len(got) < len(values) {
		if got = append(got, reader.PollFetches(ctx).Records()...); ctx.Err() != nil {
			testrun.TimedOut(t, "%d of %d records have arrived", len(got), len(values))
		}
	}
	for i, value := range values {
		if !bytes.Equal(got[i].Value, value) {
			t.Fatalf("record %d has another value", i)
		}
	}
}
