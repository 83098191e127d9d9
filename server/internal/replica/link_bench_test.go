//go:build unix

package replica

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// feed is a leader that costs next to nothing: it has the same batches at every offset, up to an end. It serves a follower as Peers, and a
// linked leader as Sources.
type feed struct {
	*bridge // for all but fetches
	records []byte
	end     int64
}

func (f *feed) Call(ctx context.Context, link string, node int32, lane int, request wire.Message) (wire.Message, error) {
	if r, ok := request.(*wire.FetchRequest); ok {
		return f.answer(ctx, r), nil
	}
	return f.bridge.Call(ctx, link, node, lane, request)
}

func (f *feed) Borrow(ctx context.Context, _ string, _ int32, _ int, request wire.Message) (wire.Message, func(), error) {
	return f.answer(ctx, request.(*wire.FetchRequest)), func() {}, nil
}

func (f *feed) Fetch(ctx context.Context, _ int32, _, _ int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	return f.answer(ctx, r), func() {}, nil
}

func (f *feed) answer(ctx context.Context, r *wire.FetchRequest) *wire.FetchResponse {
	response := wire.NewFetchResponse()
	response.SessionID = 1
	if len(r.Topics) == 0 || r.Topics[0].Partitions[0].FetchOffset >= f.end {
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(r.MaxWaitMs) * time.Millisecond):
		}
		return response
	}
	next := r.Topics[0].Partitions[0].FetchOffset
	for rest := f.records; len(rest) > 0; {
		var b record.Batch
		b, rest, _ = record.Next(rest)
		b.SetBaseOffset(next)
		next = b.NextOffset()
	}
	a := wire.NewFetchResponsePartitions()
	a.HighWatermark, a.LogStartOffset, a.Records = next, 0, f.records
	response.Responses = []wire.FetchResponseResponses{{TopicID: idT, Partitions: []wire.FetchResponsePartitions{a}}}
	return response
}

// fedNode has a real disk, and copies from a feed.
func fedNode(b *testing.B, f *feed, partitions int) *node {
	source := newNode(b, vfs.NewMem(), nil).load()
	source.apply(topicRecords("t", idT, partitions)...)
	f.bridge = &bridge{node: source}
	n := newNode(b, vfs.OS, func(o *Options) { o.Peers, o.Sources = f, f }, Dir{Path: b.TempDir(), ID: dir1.ID}).load()
	b.Cleanup(func() {
		n.close()
		source.close()
	})
	return n
}

// BenchmarkCopying compares the CPU time of a follower and of a linked leader, from the response to the disk. An operation is 1 MiB.
func BenchmarkCopying(b *testing.B) {
	for _, size := range []struct {
		name  string
		bytes int
	}{{"1KiB", 1 << 10}, {"16KiB", 16 << 10}} {
		for _, role := range []string{"follower", "linked"} {
			b.Run(size.name+"/"+role, func(b *testing.B) {
				batches := 1 << 20 / size.bytes
				f := &feed{end: int64(b.N * batches)}
				for range batches {
					f.records = append(f.records, batchOf(strings.Repeat("x", size.bytes-70))...)
				}
				n, begun := fedNode(b, f, 1), testrun.CPU()
				if role == "linked" {
					n.apply(linkedTopic(1)...)
				} else {
					n.apply(append(topicRecords("t", idT, 0), partitionRecord(idT, 0, 0, 2, 1))...)
				}
				for p := n.replica(); p.log.Flushed() < f.end; {
					time.Sleep(20 * time.Millisecond)
				}
				b.ReportMetric((testrun.CPU()-begun).Seconds()*1e9/float64(b.N*len(f.records)), "CPU-s/GB")
			})
		}
	}
}

// BenchmarkIdleLinkedPartitions measures a node that leads 10,000 of them. An operation is a second.
func BenchmarkIdleLinkedPartitions(b *testing.B) {
	const partitions = 10000
	n := fedNode(b, &feed{}, partitions)
	n.apply(linkedTopic(partitions)...)
	for i := range int32(partitions) {
		p, _ := n.m.find("t", kafka.TopicID{}, i)
		until(b, "a copy that runs", func() bool { return p.linkStatus().Cause == linklead.Running })
	}
	time.Sleep(2 * time.Second)
	begun := testrun.CPU()
	for b.Loop() {
		time.Sleep(time.Second)
	}
	b.ReportMetric(100*(testrun.CPU()-begun).Seconds()/b.Elapsed().Seconds(), "%core")
}
