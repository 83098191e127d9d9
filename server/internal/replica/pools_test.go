package replica

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func clusterDefaults(image *metadata.Image) (BrokerConfig, error) {
	return ParseBrokerConfig(func(key string) string { return image.Config(kafka.ResourceBroker, "")[key] })
}

func fetchersRecord(value string) wire.Message {
	return &wire.ConfigRecord{ResourceType: int8(kafka.ResourceBroker), Name: "num.replica.fetchers", Value: &value}
}

// numbersSeen collects the numbers of the fetchers that send requests.
type numbersSeen struct {
	mu  sync.Mutex
	all map[int]bool
}

func (s *numbersSeen) note(number int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all != nil {
		s.all[number] = true
	}
}

// next lets a change settle, and returns the numbers of the following seconds.
func (s *numbersSeen) next() []int {
	time.Sleep(2 * time.Second)
	s.mu.Lock()
	s.all = map[int]bool{}
	s.mu.Unlock()
	time.Sleep(2 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.all))
}

type numberedPeers struct {
	Peers
	seen *numbersSeen
}

func (p numberedPeers) Fetch(ctx context.Context, to int32, number, lane int, r *wire.FetchRequest) (*wire.FetchResponse, func(), error) {
	p.seen.note(number)
	time.Sleep(3 * time.Millisecond)
	return p.Peers.Fetch(ctx, to, number, lane, r)
}

// Half of the partitions receive records all the time. The others are idle, so the leader relies on their sessions.
func TestChangingTheNumberOfFetchersLosesNothingAndShrinksNoISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 8
		var seen numbersSeen
		c := cliqueOf(t, 3, func(o *Options) {
			o.Peers = numberedPeers{o.Peers, &seen}
			o.DynamicBroker = clusterDefaults
		})
		defer time.Sleep(time.Second) // for abandoned fetches
		defer c.close()
		c.apply(topicRecords("t", idT, 0, "min.insync.replicas", "3")...)
		for i := range int32(partitions) {
			c.apply(partitionRecord(idT, i, 0, 1, 2, 3))
		}
		var stop atomic.Bool
		var producers sync.WaitGroup
		var written [partitions][]string
		for i := range int32(partitions / 2) {
			producers.Go(func() {
				for !stop.Load() {
					value, start := strconv.Itoa(len(written[i])), time.Now()
					err := c.nodes[1].append("t", i, -1, value).Err
					if took := time.Since(start); err != nil || took > 100*time.Millisecond {
						t.Errorf("a write to partition %d took %v: %v", i, took, err)
					}
					written[i] = append(written[i], value)
					time.Sleep(40 * time.Millisecond)
				}
			})
		}
		for _, step := range []struct {
			value string
			want  []int
		}{
			{"2", []int{0, 1}}, {"8", []int{0, 1, 2, 3, 4, 5, 6, 7}}, {"3", []int{0, 1, 2}}, {"invalid", []int{0, 1, 2}}, {"1", []int{0}},
		} {
			c.apply(fetchersRecord(step.value))
			check(t, "the fetchers with "+step.value, seen.next(), step.want)
		}
		stop.Store(true)
		producers.Wait()
		time.Sleep(3 * c.nodes[1].m.broker.ReplicaLagMax)
		c.mu.Lock()
		defer c.mu.Unlock()
		for i := range int32(partitions) {
			check(t, fmt.Sprint("changes of the ISR of partition ", i), c.nodes[1].image.Topic("t").Partition(i).PartitionEpoch, int32(0))
			for id, n := range c.nodes {
				check(t, fmt.Sprintf("partition %d on node %d", i, id), n.stored("t", i), written[i])
			}
		}
	})
}

type numberedSources struct {
	Sources
	seen *numbersSeen
}

func (s numberedSources) Borrow(ctx context.Context, link string, node int32, lane int, r wire.Message) (wire.Message, func(), error) {
	s.seen.note((lane - lookupLane - 1) / 2)
	return s.Sources.Borrow(ctx, link, node, lane, r)
}

func TestLinksAdoptTheNumberOfFetchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, s := sourceSite(t), siteOf(t, 1)
		var seen numbersSeen
		m := s.nodes[1].m
		m.dynamicBroker = clusterDefaults
		m.links.sources = numberedSources{s.from, &seen}
		s.from.node = source.nodes[1]
		s.apply(fetchersRecord("1000")) // before the link exists
		r := partitionRecord(idT, 0, 0, 1)
		r.Link = int8(metadata.LinkCopying)
		s.apply(append(topicRecords("t", idT, 0, kafka.TopicLink, "eu"), r)...)
		source.write("a")
		if numbers := seen.next(); len(numbers) != 1 || numbers[0] == 0 {
			t.Errorf("with 1000 fetchers, the partition uses %v", numbers)
		}
		s.apply(fetchersRecord("1"))
		source.write("b")
		check(t, "the fetchers", seen.next(), []int{0})
		source.write("c")
		s.awaitCopyOf(source)
	})
}
