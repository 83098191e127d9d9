//go:build linux

package mirror

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
)

const (
	loadPartitions = 10  // of each of the 100 topics
	loadRecords    = 200 // of each partition; the groups read one in each commitInterval
	commitInterval = 2 * time.Second
)

func loadTopics() (topics []string) {
	for i := range 100 {
		topics = append(topics, fmt.Sprint("t", i))
	}
	return topics
}

// groups are two consumer groups for each of loadTopics, which keep committing in A.
type groups struct {
	r      *regions
	topics map[string]string // by group
	names  []string
	stop   func()
	// copies has the offsets in B of the records of each topic's first partition. Transaction markers make them differ from those in A.
	copies map[string][]int64

	mu        sync.Mutex
	committed []time.Time // when the commits of each offset began
}

func startGroups(r *regions) *groups {
	g := &groups{r: r, topics: map[string]string{}}
	for _, topic := range loadTopics() {
		for _, name := range []string{topic + "-first", topic + "-second"} {
			g.topics[name] = topic
			g.names = append(g.names, name)
		}
	}
	node.Await(r, "the first commits", g.commit)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(commitInterval); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
			if err := g.commit(); err != nil {
				r.Errorf("commit: %v", err)
			}
		}
	})
	g.stop = func() {
		cancel()
		running.Wait()
	}
	r.Cleanup(g.stop)
	return g
}

// commit advances all groups by one record.
func (g *groups) commit() error {
	g.mu.Lock()
	offset := len(g.committed)
	g.committed = append(g.committed, time.Now())
	g.mu.Unlock()
	if offset >= loadRecords {
		return fmt.Errorf("the groups have read all %d records", loadRecords)
	}
	for name, topic := range g.topics {
		var offsets kadm.Offsets
		for partition := range int32(loadPartitions) {
			offsets.AddOffset(topic, partition, int64(offset), -1)
		}
		if err := g.r.a.admin.CommitAllOffsets(context.Background(), name, offsets); err != nil {
			return err
		}
	}
	return nil
}

// readCopies fills g.copies, once B has the records.
func (g *groups) readCopies() {
	first := map[string]map[int32]kgo.Offset{}
	for _, topic := range loadTopics() {
		first[topic] = map[int32]kgo.Offset{0: kgo.NewOffset().AtStart()}
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(g.r.b.addr), kgo.ConsumePartitions(first), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	g.r.must(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(g.r.Context(), time.Minute)
	defer cancel()
	g.copies = map[string][]int64{}
	for topic := range first {
		for len(g.copies[topic]) < loadRecords {
			client.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
				g.copies[record.Topic] = append(g.copies[record.Topic], record.Offset)
			})
			g.r.must(ctx.Err())
		}
	}
}

// lowest returns the lowest offset that a group has in B, as an offset of A. It returns -1 while a group has none.
func (g *groups) lowest() int {
	if g.copies == nil {
		g.readCopies()
	}
	lowest := loadRecords
	fetched := g.r.b.admin.FetchManyOffsets(g.r.Context(), g.names...)
	for name, topic := range g.topics {
		offset, found := fetched[name].Fetched.Lookup(topic, 0)
		if !found || offset.At < 0 {
			return -1
		}
		position, _ := slices.BinarySearch(g.copies[topic], offset.At)
		lowest = min(lowest, position)
	}
	return lowest
}

// age returns the age of the oldest commit that B lacks, and whether it lacks one.
func (g *groups) age() (age time.Duration, behind bool) {
	missing := g.lowest() + 1
	g.mu.Lock()
	defer g.mu.Unlock()
	if missing >= len(g.committed) {
		return 0, false
	}
	return time.Since(g.committed[missing]), true
}
