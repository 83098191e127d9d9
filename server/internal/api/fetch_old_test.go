package api

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/replica"
)

func (g *gate) store(partition int32, batch []byte) {
	done := make(chan error, 1)
	g.o.Replicas.Append(&replica.AppendRequest{
		Acks: -1, Timeout: time.Minute, Origin: commitlog.Coordinator, Done: func(r *replica.AppendRequest) { done <- r.Entries[0].Err },
		Entries: []replica.AppendEntry{{Topic: "t", Partition: partition, Records: batch}},
	})
	if err := <-done; err != nil {
		g.t.Error(err)
	}
}

func batchOfSizes(codec record.Codec, sizes ...int) []byte {
	o := record.NewBuilderOptions()
	o.Codec = codec
	b := record.NewBuilder(o)
	for _, size := range sizes {
		b.Append(record.Record{Timestamp: -1, Value: make([]byte, size)})
	}
	return b.Build(nil)
}

func aMarker() []byte {
	o := record.NewBuilderOptions()
	o.ProducerID, o.ProducerEpoch, o.Transactional, o.Control = 5, 0, true, true
	b := record.NewBuilder(o)
	b.Append(record.Record{Timestamp: -1, Key: make([]byte, 4), Value: make([]byte, 6)})
	return b.Build(nil)
}

// oldFetcher returns a function that fetches the partitions of t from some offsets, and describes their messages.
func (g *gate) oldFetcher() func(version int16, maxBytes int32, offsets ...int64) string {
	ask := g.serve(New(g.o))
	return func(version int16, maxBytes int32, offsets ...int64) (got string) {
		request, response := wire.NewFetchRequest(), wire.NewFetchResponse()
		request.MinBytes, request.MaxWaitMs = 1, 500
		topic := wire.FetchRequestTopics{Topic: "t"}
		for p, offset := range offsets {
			one := wire.FetchRequestPartitions{Partition: int32(p), FetchOffset: offset, PartitionMaxBytes: maxBytes}
			topic.Partitions = append(topic.Partitions, one)
		}
		request.Topics = append(request.Topics, topic)
		if err := ask(request, response, version); err != nil {
			return err.Error()
		}
		for _, p := range response.Responses[0].Partitions {
			var parts []any
			if p.ErrorCode != kafka.None {
				parts = append(parts, p.ErrorCode.String())
			}
			for set := p.Records; len(set) > 0; {
				m, rest, err := record.NextMessage(set)
				if err != nil {
					parts = append(parts, "torn")
					break
				}
				parts, set = append(parts, m.Offset()), rest
			}
			got += fmt.Sprint(parts)
		}
		return got
	}
}

func TestOldFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(t)
		g.replicas(append(aTopic("t", 1, 2), aBroker(1, "one", false))...)
		for _, batch := range [][]byte{aMarker(), aMarker(), aMarker(), batchOfSizes(0, 10, 10, 500), aMarker()} {
			g.store(0, batch)
		}
		g.store(1, batchOfSizes(0, 1))
		g.store(1, batchOfSizes(record.CodecZstd, 1))
		fetch := g.oldFetcher()
		expect := func(what, got, want string) {
			t.Helper()
			if got != want {
				t.Errorf("%s: got %s, want %s", what, got, want)
			}
		}
		expect("markers beyond the limit, beside a busy partition", fetch(2, 100, 0, 0), "[3 4][0]")
		expect("from inside a batch", fetch(0, 1000, 4), "[4 5]")
		expect("a large message in version 2", fetch(2, 100, 5), "[torn]")
		expect("a large message in version 3", fetch(3, 100, 5), "[5]")
		expect("errors", fetch(1, 100, 99, 1, 0), "[OFFSET_OUT_OF_RANGE][UNSUPPORTED_COMPRESSION_TYPE][UNKNOWN_TOPIC_OR_PARTITION]")
		began := time.Now()
		expect("the last marker", fetch(3, 100, 6), "[]")
		expect("the wait behind it", time.Since(began).String(), "500ms")
		time.AfterFunc(100*time.Millisecond, func() { g.store(0, batchOfSizes(0, 1)) })
		expect("a record behind it", fetch(3, 100, 6), "[7]")
		g.o.Authorizer = acls{}
		expect("without permission", g.oldFetcher()(0, 100, 3), "[TOPIC_AUTHORIZATION_FAILED]")
	})
}

func TestOldFetchStarvesNoPartition(t *testing.T) {
	g := newGate(t)
	g.replicas(append(aTopic("t", 1, 3), aBroker(1, "one", false))...)
	for p := range int32(3) {
		g.store(p, batchOfSizes(0, 600<<10))
	}
	fetch, seen := g.oldFetcher(), map[string]bool{}
	for i := 0; i < 200 && len(seen) < 3; i++ {
		seen[fetch(2, 1<<20, 0, 0, 0)] = true
	}
	if !seen["[0][][]"] || !seen["[][0][]"] || !seen["[][][0]"] {
		t.Errorf("the responses are %v", seen)
	}
}
