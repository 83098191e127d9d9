package transport_test

import (
	"crypto/rand"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

// stretch is a part of a backlog. With random below size, its records are compressed by about the ratio of the two.
type stretch struct{ records, size, random int }

// fill spreads a backlog over the partitions of a new topic, in batches of about 100 KB before compression.
func (s *scene) fill(topic string, partitions int32, backlog ...stretch) (records int) {
	_, err := s.admin.CreateTopic(s.Context(), partitions, 1, nil, topic)
	s.must(err)
	for _, part := range backlog {
		codec := kgo.NoCompression()
		if part.random < part.size {
			codec = kgo.ZstdCompression()
		}
		producer := s.cluster.Client(kgo.ProducerBatchCompression(codec), kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchMaxBytes(100_000))
		all := make([]*kgo.Record, part.records)
		for i := range all {
			all[i] = &kgo.Record{Topic: topic, Partition: int32(i) % partitions, Value: make([]byte, part.size)}
			rand.Read(all[i].Value[:part.random])
		}
		s.must(producer.ProduceSync(s.Context(), all...).FirstErr())
		records += part.records
	}
	return records
}

func TestReadAheadIsBoundedAfterDecompression(t *testing.T) {
	const budget = 4 << 20
	drawn := testrun.Sample(t, 3)
	plain, compressed := stretch{1500, 10_000, 10_000}, stretch{6000, 10_000, 300}
	for name, test := range map[string]struct {
		backlog   []stretch
		decoder   []kgo.Opt
		maxMemory int64
		maxWaste  float64 // the share of the fetched bytes that is fetched again
	}{
		"uncompressed":              {[]stretch{plain}, []kgo.Opt{unpack.Option(1 << 20)}, 2 * budget, 0.05},
		"small records":             {[]stretch{{150_000, 10, 10}}, nil, 2 * budget, 0.05},
		"compressed":                {[]stretch{compressed}, []kgo.Opt{unpack.Option(1 << 20)}, 3 * budget, 0.2},
		"compressed later":          {[]stretch{plain, compressed}, []kgo.Opt{unpack.Option(1 << 20)}, 3 * budget, 0.3},
		"compressed later, by kgo":  {[]stretch{plain, compressed}, nil, 3 * budget, 0.3},
		"compressed by 1000 to one": {[]stretch{{6000, 10_000, 0}}, nil, 3 * budget, 0.9},
	} {
		if !drawn() {
			continue
		}
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(s *scene) {
				left := s.fill("backlog", 6, test.backlog...)
				var traffic fetchTraffic
				c, err := transport.NewClient(slices.Concat(s.cluster.KafkaOpts(), test.decoder, []kgo.Opt{kgo.ConsumeTopics("backlog"),
					kgo.FetchMaxBytes(budget), kgo.FetchMaxPartitionBytes(budget), kgo.WithHooks(&traffic)})...)
				s.must(err)
				defer c.Close()
				next, deadline := map[int32]int64{}, s.within(10*time.Minute)
				for left > 0 {
					time.Sleep(time.Second) // all brokers respond
					if memory := c.BufferedFetchBytes() + 160*c.BufferedFetchRecords(); memory > test.maxMemory {
						s.Fatalf("the client has read %d bytes ahead", memory)
					}
					fetches := c.PollFetches(deadline)
					s.must(fetches.Err())
					for _, r := range fetches.Records() {
						if r.Offset != next[r.Partition] {
							s.Fatalf("partition %d has offset %d in place of %d", r.Partition, r.Offset, next[r.Partition])
						}
						next[r.Partition]++
						left--
					}
				}
				if waste := 1 - float64(traffic.decoded.Load())/float64(traffic.fetched.Load()); waste > test.maxWaste {
					s.Errorf("%.2f of the fetched bytes were discarded", waste)
				}
			})
		})
	}
}

type fetchTraffic struct{ fetched, decoded atomic.Int64 }

func (f *fetchTraffic) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	if key == kmsg.Fetch.Int16() {
		f.fetched.Add(int64(e.BytesRead))
	}
}

func (f *fetchTraffic) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, batch kgo.FetchBatchMetrics) {
	if batch.NumRecords > 0 {
		f.decoded.Add(int64(61 + batch.CompressedBytes))
	}
}

func TestOnePartitionGetsTheBudgetThatOtherBrokersLeave(t *testing.T) {
	play(t, 3, func(s *scene) {
		s.fill("idle", 6)
		left, largest := s.fill("hot", 1, stretch{1500, 10_000, 10_000}), 0
		c := s.open(client.Properties{"fetch.max.bytes": "4200000", "max.partition.fetch.bytes": "4200000"}, kgo.ConsumeTopics("hot", "idle"))
		for deadline := s.within(time.Minute); left > 0; {
			fetches := c.PollFetches(deadline)
			s.must(fetches.Err())
			left -= fetches.NumRecords()
			largest = max(largest, fetches.NumRecords())
		}
		if largest < 390 {
			s.Errorf("the largest response had %d records of 10 KB", largest)
		}
	})
}

func TestATailDeliversACompressedBacklogInPortions(t *testing.T) {
	play(t, 1, func(s *scene) {
		total, next := s.fill("backlog", 1, stretch{6000, 10_000, 0}), 0
		tail := scan.Tail{Client: s.open(nil), Topic: "backlog"}
		s.must(tail.Read(s.within(time.Minute), []scan.Range{{To: int64(total)}}, func(p scan.Part) error {
			if len(p.Records) > 1700 || p.Records[0].Offset != int64(next) {
				s.Errorf("after %d records come %d from offset %d", next, len(p.Records), p.Records[0].Offset)
			}
			next += len(p.Records)
			return nil
		}))
		if next != total {
			s.Errorf("the tail has read %d of %d records", next, total)
		}
	})
}

// The first member cannot decompress the second batch of its response.
func TestAShareGroupKeepsTheRecordsThatAMemberCannotDecompress(t *testing.T) {
	play(t, 1, func(s *scene) {
		request := kmsg.NewPtrIncrementalAlterConfigsRequest()
		request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}
		_, err := request.RequestWith(s.Context(), s.cluster.Client())
		s.must(err)
		s.fill("jobs", 1, stretch{1, 1000, 0}, stretch{1, 50_000, 0})
		member := func(limit string) *kgo.Client {
			return s.open(client.Properties{unpack.Key: limit}, kgo.ShareGroup("g"), kgo.ConsumeTopics("jobs"),
				kgo.MaxConcurrentFetches(0)) // fetches in the background would use up the record's delivery attempts
		}
		first := member("2000")
		got := first.PollFetches(s.within(time.Minute))
		if got.NumRecords() != 1 || got.Err() == nil || unpack.OversizedOf("jobs", 0, unpack.Cause(first, got.Err())) == nil {
			s.Errorf("the first member has got %d records and the error %v", got.NumRecords(), got.Err())
		}
		first.Close()
		second := member("100000")
		for deadline := s.within(time.Minute); deadline.Err() == nil; {
			if slices.ContainsFunc(second.PollFetches(deadline).Records(), func(r *kgo.Record) bool { return r.Offset == 1 }) {
				return
			}
		}
		s.Error("no member has got the second record")
	}, kafkatest.Property("offsets.topic.num.partitions", "1"), kafkatest.Property("share.coordinator.state.topic.num.partitions", "1"))
}

func TestBatchesLargerThanTheBudgetAreRead(t *testing.T) {
	play(t, 3, func(s *scene) {
		const records, size = 6, 13 << 20
		_, err := s.admin.CreateTopic(s.Context(), 3, 1, nil, "large")
		s.must(err)
		producer := s.cluster.Client(kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(2*size),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))
		value := make([]byte, size)
		for i := range int32(records) {
			s.must(producer.ProduceSync(s.Context(), &kgo.Record{Topic: "large", Partition: i % 3, Value: value}).FirstErr())
		}
		c := s.open(client.Properties{"fetch.max.bytes": "1000000"}, kgo.ConsumeTopics("large"))
		for left, deadline := records, s.within(time.Minute); left > 0; {
			fetches := c.PollFetches(deadline)
			s.must(fetches.Err())
			left -= fetches.NumRecords()
		}
	})
}
