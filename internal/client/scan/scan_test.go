package scan_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/kafkatest"
)

// The walk through batches is tested with the console's search, and budgets with internal/sql/query.

const records = 40

// open writes records that are so large that a scan needs several fetches.
func open(t *testing.T, c *kafkatest.Cluster) (*scan.Topic, *scan.Scan) {
	c.CreateTopic("t", 1)
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	for range records {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: make([]byte, 20_000)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	detail, err := scan.Describe(t.Context(), client, "t")
	if err != nil {
		t.Fatal(err)
	}
	topic := &scan.Topic{Client: client, Detail: detail, Committed: true, Timeout: time.Minute}
	ranges, err := topic.Ranges(t.Context(), []int32{0})
	if err != nil {
		t.Fatal(err)
	}
	return topic, topic.Scan(ranges, new(scan.Meter))
}

// run calls meanwhile at the first record, and returns the offsets that were read.
func run(t *testing.T, s *scan.Scan, meanwhile func()) (offsets []int64, err error) {
	err = s.Run(t.Context(), func(r *scan.Record) error {
		if offsets = append(offsets, r.Offset); r.Offset == 0 {
			meanwhile()
		}
		return nil
	})
	return offsets, err
}

func TestAScanGoesOnWithTheNextLeader(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "3"))
	topic, s := open(t, c)
	offsets, err := run(t, s, func() {
		if err := topic.Client.ProduceSync(t.Context(), &kgo.Record{Value: []byte("beyond the range")}).FirstErr(); err != nil {
			t.Error(err)
		}
		c.StopNode(int(topic.Detail.Partitions[0].Leader))
	})
	if err != nil || len(s.Problems) > 0 || len(slices.Compact(offsets)) != records || s.Meter.Read != records {
		t.Errorf("%v, %q after the offsets %v", err, s.Problems, offsets)
	}
}

func TestRecordsThatAreDeletedMeanwhileAreMentioned(t *testing.T) {
	t.Parallel()
	topic, s := open(t, kafkatest.Start(t))
	offsets, err := run(t, s, func() {
		if _, err := kadm.NewClient(topic.Client).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 30}}}); err != nil {
			t.Error(err)
		}
	})
	if err != nil || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "to 29 of partition 0 were deleted") || offsets[len(offsets)-10] != 30 {
		t.Errorf("%v, %q after the offsets %v", err, s.Problems, offsets)
	}
}

func TestATopicThatIsMadeAgainIsAnother(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	topic, s := open(t, c)
	_, err := run(t, s, func() {
		if _, err := kadm.NewClient(topic.Client).DeleteTopic(t.Context(), "t"); err != nil {
			t.Error(err)
		}
		c.CreateTopic("t", 1)
	})
	if missing, is := errors.AsType[*scan.Missing](err); !is || !missing.Deleted {
		t.Errorf("the error is %v", err)
	}
}

func TestAScanKeepsToTheFetchSizeOfItsClient(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	topic, s := open(t, c)
	topic.Client = c.Client(kgo.FetchMaxBytes(50_000))
	rounds := 0
	s.Fetched = func() error {
		rounds++
		return nil
	}
	if offsets, err := run(t, s, func() {}); err != nil || len(offsets) != records || rounds != records/2 {
		t.Errorf("%v after %d records in %d fetches, want two in each", err, len(offsets), rounds)
	}
}
