package scan

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/system/retry"
)

const (
	// MinChunk and MaxChunk are the bounds of what is requested from one partition at a time, in bytes.
	MinChunk = 64 << 10
	MaxChunk = 1 << 20
	// maxFetch is the size of what one broker sends at a time, unless a single batch is larger.
	maxFetch = 8 << 20
	// firstWithStable and firstWithIDs are the versions of Fetch that brought the last stable offset, and ids in place of topics' names.
	firstWithStable = 4
	firstWithIDs    = 13
)

// PartitionRequest specifies what to fetch from one partition.
type PartitionRequest struct {
	Partition int32
	Offset    int64
	Bytes     int32
	epoch     *int32 // of the record just before Offset, for the leader to compare with its log; nil: not known
}

// Chunk is the result of one PartitionRequest.
type Chunk struct {
	Partition int32
	// the leader had to return a batch if there is one: the partition was first in its request, and did not wait for object storage
	First    bool
	Batches  []byte // the last one may be torn
	Gone     int64  // the log start offset if the requested offset is out of range; otherwise -1
	End      int64  // the end of what the reader may see
	aborted  []aborted
	diverged bool  // the leader's log does not have the record before the offset with the epoch of the PartitionRequest
	version  int16 // of the request
}

// Fetch asks for each partition once, and again where its leader has moved. A broker that throttles the client leaves partitions out.
func (t *Topic) Fetch(ctx context.Context, requests []PartitionRequest) ([]Chunk, error) {
	return t.fetch(ctx, requests, maxFetch)
}

// fetch is Fetch with a limit on the bytes of each broker.
func (t *Topic) fetch(ctx context.Context, requests []PartitionRequest, maxBytes int32) (chunks []Chunk, err error) {
	err = t.retry(ctx, func() (err error) {
		chunks, err = t.fetchOnce(ctx, requests, maxBytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(chunks, func(a, b Chunk) int { return cmp.Compare(a.Partition, b.Partition) })
	var gone []int32
	for _, c := range chunks {
		if c.Gone >= 0 {
			gone = append(gone, c.Partition)
		}
	}
	var starts map[int32]int64
	if len(gone) > 0 {
		if starts, err = t.Offsets(ctx, gone, Earliest); err != nil {
			return nil, err
		}
	}
	for i := range chunks {
		if c := &chunks[i]; c.Gone >= 0 {
			c.Gone = starts[c.Partition]
		} else if c.First && len(c.Batches) == 0 {
			requested := requests[slices.IndexFunc(requests, func(a PartitionRequest) bool { return a.Partition == c.Partition })].Offset
			if requested >= c.End {
				continue
			}
			tiered, err := t.Tiered(ctx, c.Partition, requested)
			if c.First = !tiered; tiered {
				err = retry.Sleep(ctx, idlePause) // with a quota on the store, the leader answers at once
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return chunks, nil
}

func (t *Topic) fetchOnce(ctx context.Context, wanted []PartitionRequest, maxBytes int32) ([]Chunk, error) {
	requests := make(map[int32]*kmsg.FetchRequest)
	for _, a := range wanted {
		leader := t.Detail.Partitions[a.Partition].Leader
		if leader < 0 {
			return nil, t.failed(a.Partition, kafkaerr.Explain(kerr.LeaderNotAvailable))
		}
		if requests[leader] == nil {
			requests[leader] = t.fetchRequest(maxBytes)
		}
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = a.Partition, a.Offset, a.Bytes
		if a.epoch != nil {
			partition.LastFetchedEpoch = *a.epoch
		}
		topic := &requests[leader].Topics[0]
		topic.Partitions = append(topic.Partitions, partition)
	}
	var (
		mu      sync.Mutex
		all     []Chunk
		failure error
		wg      sync.WaitGroup
	)
	for leader, request := range requests {
		wg.Go(func() {
			chunks, err := t.sendFetch(ctx, leader, request)
			mu.Lock()
			defer mu.Unlock()
			all, failure = append(all, chunks...), cmp.Or(failure, err)
		})
	}
	wg.Wait()
	return all, failure
}

func (t *Topic) fetchRequest(maxBytes int32) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.MaxWaitMillis, request.MinBytes, request.MaxBytes = 0, 0, maxBytes
	if t.maxWait > 0 {
		request.MaxWaitMillis, request.MinBytes = int32(t.maxWait.Milliseconds()), 1
	}
	if t.Committed {
		request.IsolationLevel = 1
	}
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = t.Detail.Topic, t.Detail.ID
	request.Topics = append(request.Topics, topic)
	return request
}

// byName is a request for a topic without an id. Brokers with an inter.broker.protocol.version before 2.8 offer versions that need one.
type byName struct{ *kmsg.FetchRequest }

func (byName) MaxVersion() int16 { return firstWithIDs - 1 }

func (t *Topic) sendFetch(ctx context.Context, leader int32, request *kmsg.FetchRequest) ([]Chunk, error) {
	first := request.Topics[0].Partitions[0].Partition
	var sent kmsg.Request = request
	if t.Detail.ID == (kadm.TopicID{}) {
		sent = byName{request}
	}
	reply, err := t.Client.Broker(int(leader)).Request(ctx, sent)
	if err != nil {
		return nil, t.failed(first, err)
	}
	response := reply.(*kmsg.FetchResponse)
	if err := kafkaerr.Code(response.ErrorCode, nil); err != nil {
		return nil, t.failed(first, err)
	}
	var chunks []Chunk
	for _, topic := range response.Topics {
		for i := range topic.Partitions {
			p := &topic.Partitions[i]
			one := Chunk{Partition: p.Partition, First: p.Partition == first, Batches: p.RecordBatches, Gone: -1, End: p.HighWatermark}
			one.diverged, one.version = p.DivergingEpoch.EndOffset >= 0, response.Version
			if t.Committed && response.Version >= firstWithStable {
				one.End = p.LastStableOffset
			}
			if len(one.Batches) == 0 && response.ThrottleMillis > 0 {
				one.First = false
			}
			if p.ErrorCode == kerr.OffsetOutOfRange.Code {
				one.Gone = 0 // Fetch asks for the start
			} else if err := kafkaerr.Code(p.ErrorCode, nil); err != nil {
				return nil, t.failed(p.Partition, err)
			}
			for _, a := range p.AbortedTransactions {
				one.aborted = append(one.aborted, aborted{a.ProducerID, a.FirstOffset})
			}
			chunks = append(chunks, one)
		}
	}
	return chunks, nil
}
