package faults_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/millrace-io/millrace/conformance/apart"
)

// TestNoConsumerIsSentBack stops each of three nodes for 5 s in turn, ABSENCE_ROUNDS times, while producers write and three groups read and
// commit, with clients of three ages. No consumer gets a record again that it has committed, no group's offset falls, and the node that
// resumes reports nothing as missing that was acknowledged meanwhile.
func TestNoConsumerIsSentBack(t *testing.T) {
	p := millrace(t) // before there is no way to the modules
	if !apart.Run(t) {
		return
	}
	c := p.start(t, "offsets.topic.num.partitions=3", "group.initial.rebalance.delay.ms=0")
	c.create(nodes, map[string]*string{})
	w := c.write(100, 100*time.Millisecond)
	// Each of these names has another partition of __consumer_offsets, so that every node is a coordinator.
	groups := []*readers{c.read("a", kversion.V0_11_0()), c.read("b", kversion.V2_0_0()), c.read("c", kversion.Stable())}
	progress := func() {
		for _, g := range groups {
			before := g.commits.Load()
			await(t, "group "+g.name+" commits", func() bool { return g.commits.Load() > before || t.Failed() })
		}
	}
	// A client of Kafka 2.0 names no leader epoch. It keeps its connections to a stopped node, so that its requests wait there.
	stale := c.client(kgo.MaxVersions(kversion.V2_0_0()), kgo.RequestTimeoutOverhead(30*time.Second),
		kgo.MetadataMaxAge(time.Hour)) // new metadata would lack the node that is stopped
	defer stale.Close()
	stops := nodes * number("ABSENCE_ROUNDS", 1)
	for stop := 0; stop < stops && !t.Failed(); stop++ {
		id := 1 + stop%nodes
		c.settle()
		progress()
		question(t, stale.Broker(id), w, groups)
		c.proc[id].Signal(syscall.SIGSTOP)
		time.Sleep(4800 * time.Millisecond) // it is what the test is about
		resume := time.AfterFunc(200*time.Millisecond, func() { c.proc[id].Signal(syscall.SIGCONT) })
		for begun := time.Now(); time.Since(begun) < 500*time.Millisecond && !t.Failed(); {
			question(t, stale.Broker(id), w, groups)
		}
		if resume.Stop() {
			c.proc[id].Signal(syscall.SIGCONT)
		}
	}
	progress()
	if w.stop(); w.err != nil {
		t.Error(w.err)
	}
	t.Logf("%d stops, %d records, %d, %d and %d commits", stops, w.written(), groups[0].commits.Load(), groups[1].commits.Load(), groups[2].commits.Load())
}

// readers is a group of one member, which commits what it has read after each poll.
type readers struct {
	name      string
	commits   atomic.Int64
	committed [wide]atomic.Int64 // as acknowledged
}

func (c *trio) read(name string, versions *kversion.Versions) *readers {
	g := &readers{name: name}
	client := c.client(kgo.MaxVersions(versions), kgo.ConsumerGroup(name), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()),
		kgo.FetchMaxWait(500*time.Millisecond), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			records := client.PollFetches(ctx).Records()
			for _, r := range records {
				if committed := g.committed[r.Partition].Load(); r.Offset < committed {
					c.t.Errorf("group %s is sent back to offset %d of partition %d, after it has committed %d", name, r.Offset, r.Partition, committed)
					return
				}
			}
			if len(records) > 0 && client.CommitRecords(ctx, records...) == nil {
				for _, r := range records {
					g.committed[r.Partition].Store(r.Offset + 1)
				}
				g.commits.Add(1)
			}
		}
	})
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
		client.Close()
	})
	return g
}

// question asks a node, whether or not it leads, for the ends of all partitions and for the offsets of the groups. It may refuse, but must
// not report less than was acknowledged before it was asked.
func question(t *testing.T, node *kgo.Broker, w *writers, groups []*readers) {
	w.mu.Lock()
	ends := w.next
	w.mu.Unlock()
	fetch, list := kmsg.NewPtrFetchRequest(), kmsg.NewPtrListOffsetsRequest()
	fetch.Topics, list.Topics = []kmsg.FetchRequestTopic{{Topic: topic}}, []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	var all []int32
	for p := range int32(wide) {
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: p, FetchOffset: ends[p], LogStartOffset: -1, PartitionMaxBytes: 1000})
		list.Topics[0].Partitions = append(list.Topics[0].Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, Timestamp: -1})
		all = append(all, p)
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ask := func(request kmsg.Request, check func(kmsg.Response) error) {
		asking.Go(func() {
			response, err := node.Request(t.Context(), request)
			if err == nil {
				err = check(response)
			}
			if err != nil {
				t.Errorf("%s: %v", kmsg.NameForKey(request.Key()), err)
			}
		})
	}
	ask(fetch, func(r kmsg.Response) error {
		for _, p := range r.(*kmsg.FetchResponse).Topics[0].Partitions {
			if p.ErrorCode == kerr.OffsetOutOfRange.Code || p.HighWatermark >= 0 && p.HighWatermark < ends[p.Partition] {
				return fmt.Errorf("partition %d has %d acknowledged records; the node answers %v with the watermark %d", p.Partition, ends[p.Partition], kerr.ErrorForCode(p.ErrorCode), p.HighWatermark)
			}
		}
		return nil
	})
	ask(list, func(r kmsg.Response) error {
		for _, p := range r.(*kmsg.ListOffsetsResponse).Topics[0].Partitions {
			if p.ErrorCode == 0 && p.Offset < ends[p.Partition] {
				return fmt.Errorf("partition %d has %d acknowledged records; the node says that it ends at %d", p.Partition, ends[p.Partition], p.Offset)
			}
		}
		return nil
	})
	for _, g := range groups {
		var committed [wide]int64
		for p := range committed {
			committed[p] = g.committed[p].Load()
		}
		ask(&kmsg.OffsetFetchRequest{Group: g.name, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: all}}}, func(r kmsg.Response) error {
			for _, t := range r.(*kmsg.OffsetFetchResponse).Topics {
				for _, p := range t.Partitions {
					if p.ErrorCode == 0 && max(p.Offset, 0) < committed[p.Partition] {
						return fmt.Errorf("group %s has committed %d in partition %d; the node says %d", g.name, committed[p.Partition], p.Partition, p.Offset)
					}
				}
			}
			return nil
		})
	}
}
