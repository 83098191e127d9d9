package differential

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	rec "github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// TestWaits compares for how long fetches wait. The two sides have the same log, of several segments, and each answers a fetch
// at once or when its time is over.
func TestWaits(t *testing.T) {
	testrun.Needs(t, "all APIs", chosen(wire.KeyFetch))
	first := drawn(t)
	t.Logf("seed %d: go test ./kafka/differential -run TestWaits -seed %d", first, first)
	const partitions, fetches, wait = 3, 100, 500 * time.Millisecond
	r, _ := begin(t, settings)
	sides := []*Side{r.Kafka, r.Millrace}
	var ends [partitions]int64
	for _, s := range sides {
		if _, err := s.call(createTopic("segments", partitions, map[string]string{"segment.bytes": "1048576"}), wire.KeyCreateTopics, 5); err != nil {
			giveUp(t, err)
		}
		if err := settle(s, &Step{What: "await the topic", Settle: served("segments", partitions)}); err != nil {
			giveUp(t, err)
		}
		dice := rand.New(rand.NewPCG(first, 1))
		for p := range int32(partitions) {
			ends[p] = 0
			for size := 0; size < 3<<20; ends[p]++ {
				b := rec.NewBuilder(rec.NewBuilderOptions())
				b.Append(rec.Record{Timestamp: baseTime, Value: make([]byte, []int{200, 5_000, 16 << 10, 60 << 10, 300 << 10}[dice.IntN(5)])})
				size += b.Len()
				w := wire.NewProduceRequest()
				w.Acks, w.TimeoutMs = -1, 5000
				w.TopicData = []wire.ProduceRequestTopicData{{Name: "segments", PartitionData: []wire.ProduceRequestPartitionData{{Index: p, Records: b.Build(nil)}}}}
				answer, err := s.call(w, wire.KeyProduce, 8)
				if err != nil {
					giveUp(t, err)
				}
				if code := answer.(*wire.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode; code != kafka.None {
					t.Fatal(code)
				}
			}
		}
	}

	dice := rand.New(rand.NewPCG(first, 2))
	pick := func(values ...int32) int32 { return values[dice.IntN(len(values))] }
	waits := func(s *Side, f *wire.FetchRequest) bool {
		begun := time.Now()
		if _, err := s.call(f, wire.KeyFetch, 11); err != nil {
			t.Errorf("%s: %v", s.Name, err)
		}
		return time.Since(begun) > wait*3/4
	}
	var waited int
	for i := range fetches {
		f := fetchRequest()
		f.MaxWaitMs, f.MinBytes, f.MaxBytes = int32(wait/time.Millisecond), pick(1, 1000, 100_000, 1<<20, 3<<20), pick(1000, 1<<20, 50<<20)
		topic := wire.FetchRequestTopics{Topic: "segments"}
		for p := range int32(partitions) {
			if dice.IntN(2) == 0 {
				continue
			}
			one := wire.NewFetchRequestPartitions()
			one.Partition, one.PartitionMaxBytes = p, pick(1, 10_000, 100_000, 1<<20, 4<<20)
			one.FetchOffset = ends[p] - dice.Int64N(min(ends[p], int64(pick(2, 6, 100)))+1)
			topic.Partitions = append(topic.Partitions, one)
		}
		f.Topics = []wire.FetchRequestTopics{topic}
		var got [2]bool
		for try := 0; try < 3 && (try == 0 || got[0] != got[1]); try++ { // a machine may be slow
			var both sync.WaitGroup
			for j, s := range sides {
				both.Go(func() { got[j] = waits(s, f) })
			}
			both.Wait()
		}
		if got[0] != got[1] {
			t.Errorf("fetch %d of at least %d and at most %d bytes, %s: Apache Kafka waits %v, Millrace %v", i, f.MinBytes, f.MaxBytes, asked(topic.Partitions, ends[:]), got[0], got[1])
		}
		if got[0] {
			waited++
		}
	}
	if waited == 0 || waited == fetches {
		t.Errorf("%d fetches waited", waited)
	}
}

// asked is what a fetch asks of each partition, in words.
func asked(partitions []wire.FetchRequestPartitions, ends []int64) string {
	words := make([]string, len(partitions))
	for i, p := range partitions {
		words[i] = fmt.Sprintf("%d bytes of partition %d from %d to %d", p.PartitionMaxBytes, p.Partition, p.FetchOffset, ends[p.Partition])
	}
	return strings.Join(words, ", ")
}
