package replica

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestConsumersReadInTheirRack: the leader sends a consumer to a replica in sync that stands in its rack and has the offset.
func TestConsumersReadInTheirRack(t *testing.T) {
	lease := new(leasedCluster)
	n := newNode(t, vfs.NewMem(), func(o *Options) {
		o.Broker.FromFollowers, lease.Cluster, o.Cluster = true, o.Cluster, lease
	}, dir1).load()
	racks := map[int32]string{1: "a", 2: "b", 3: "b", 4: "c"}
	var records []wire.Message
	for id, rack := range racks {
		records = append(records, &wire.RegisterBrokerRecord{BrokerID: id, Rack: &rack, LogDirs: []kafka.DirectoryID{{15: byte(id), 1: 9}}})
	}
	records = append(records, &wire.TopicRecord{Name: "t", TopicID: idT})
	partition := partitionRecord(idT, 0, 0, 1, 2, 3, 4)
	partition.Isr = []int32{1, 2, 3}
	n.apply(append(records, partition)...)
	for range 5 {
		n.append("t", 0, 1, "x")
	}
	for follower, offset := range map[int32]int64{2: 3, 3: 5, 4: 5} {
		r := fetchOf("t", offset)
		r.ReplicaID, r.ReplicaEpoch, r.Partitions[0].FlushedOffset = follower, -1, offset
		if got := n.fetch(r).Responses[0]; got.Err != nil || got.Nearest != kafka.NoNode {
			t.Fatalf("follower %d: %v, to %d", follower, got.Err, got.Nearest)
		}
	}
	for _, test := range []struct {
		what   string
		rack   string
		offset int64
		change func(*FetchRequest)
		want   int32
	}{
		{"the one with most", "b", 0, nil, 3},
		{"the only one that has the offset", "b", 4, nil, 3},
		{"none has the offset", "b", 6, nil, -1},
		{"the leader's own rack", "a", 0, nil, -1},
		{"not in sync", "c", 0, nil, -1},
		{"an unknown rack", "d", 0, nil, -1},
		{"no rack", "", 0, nil, -1},
		{"an old client", "b", 0, func(r *FetchRequest) { r.Version = 10 }, -1},
		{"no lease", "b", 0, func(*FetchRequest) { lease.expired.Store(true) }, -1},
	} {
		r := fetchOf("t", test.offset)
		r.Rack = test.rack
		if test.change != nil {
			test.change(r)
		}
		if got := n.fetch(r).Responses[0]; got.Nearest != test.want || got.Nearest >= 0 && (got.Slice.Range != nil || got.Err != nil) {
			t.Errorf("%s: sent to %d, %v; want %d", test.what, got.Nearest, got.Err, test.want)
		} else if got.Slice.Range != nil {
			got.Slice.Range.Release()
		}
	}
	n.close()
}

// peersFunc is Peers as a function.
type peersFunc func(ctx context.Context, node int32, request *wire.FetchRequest) (*wire.FetchResponse, error)

func (f peersFunc) Fetch(ctx context.Context, node int32, _, _ int, request *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	response, err := f(ctx, node, request)
	return response, wipe(response), err
}

// TestALeaderThatDoesNotAnswerIsUnreachable, until it answers, or until nothing is fetched from it any more.
func TestALeaderThatDoesNotAnswerIsUnreachable(t *testing.T) {
	var fetched atomic.Bool
	n := newNode(t, vfs.NewMem(), func(o *Options) {
		o.Peers = peersFunc(func(ctx context.Context, node int32, request *wire.FetchRequest) (*wire.FetchResponse, error) {
			if node == 2 && !fetched.Load() {
				return nil, kafka.NetworkException
			}
			select {
			case <-time.After(5 * time.Millisecond):
			case <-ctx.Done():
			}
			return wire.NewFetchResponse(), ctx.Err()
		})
	}, dir1).load()
	await := func(what string, want bool) {
		t.Helper()
		until(t, what, func() bool { return n.m.Unreachable(2) == want })
	}
	n.apply(&wire.TopicRecord{Name: "t", TopicID: idT}, partitionRecord(idT, 0, 0, 2, 1, 3))
	await("no answer", true)
	fetched.Store(true)
	await("an answer", false)
	fetched.Store(false)
	await("no answer again", true)
	n.apply(partitionRecord(idT, 0, 1, 3, 1, 2))
	await("another leads", false)
	n.close()
}
