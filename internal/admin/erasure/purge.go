package erasure

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/admin/replicas"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
)

// purgeTimeout is how long a broker may take for a purge.
const purgeTimeout = time.Minute

var errOffline = errors.New("it is offline")

// Broker is the state of a topic on one broker. It has Purged or Err.
type Broker struct {
	ID int32
	// Assigned are the partitions of which it should have a replica, in order.
	Assigned []int32
	*verifyproto.Purged
	Err error
}

// Brokers are those that are running or have a replica, in the order of their ids.
type Brokers []Broker

// Purge sends a purge to all brokers. One without a replica may have had one before.
func Purge(ctx context.Context, tail *scan.Tail, request verifyproto.PurgeRequest) (Brokers, error) {
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	running, assignment, err := moves.Current(ctx, tail.Client, tail.Topic)
	if err != nil {
		return nil, err
	}
	if len(assignment) == 0 {
		return nil, &scan.Missing{Topic: tail.Topic, Deleted: true}
	}
	assigned := map[int32][]int32{}
	for id := range running {
		assigned[id] = nil
	}
	for tp, ids := range assignment {
		for _, id := range ids {
			assigned[id] = append(assigned[id], tp.Partition)
		}
	}
	all := make(Brokers, len(assigned))
	var wg sync.WaitGroup
	for i, id := range slices.Sorted(maps.Keys(assigned)) {
		all[i] = Broker{ID: id, Assigned: slices.Sorted(slices.Values(assigned[id])), Err: errOffline}
		if _, up := running[id]; up {
			wg.Go(func() {
				all[i].Purged, all[i].Err = replicas.Purge(ctx, tail.Client, id, kafka.TopicID(tail.ID), request)
			})
		}
	}
	wg.Wait()
	return all, nil
}

// Refusal returns an error if no broker can purge the topic.
func (all Brokers) Refusal() (err error) {
	for _, b := range all {
		if b.Err == nil {
			return nil
		}
		if err == nil || b.Err != errOffline {
			err = fmt.Errorf("broker %d: %w", b.ID, b.Err)
		}
	}
	return err
}

// Unreached names the places on the brokers that may have records, and that compaction does not reach.
func (all Brokers) Unreached() (texts []string) {
	for _, b := range all {
		if b.Err != nil {
			texts = append(texts, fmt.Sprintf("broker %d may keep the values: %v", b.ID, b.Err))
			continue
		}
		if list := b.partitions(func(p int32) bool { return !b.online(p) }); list != "" {
			texts = append(texts, fmt.Sprintf("broker %d has offline replicas (partition %s)", b.ID, list))
		}
		for _, dir := range b.Offline {
			texts = append(texts, fmt.Sprintf("the log directory %s of broker %d is offline", dir, b.ID))
		}
		for _, path := range b.Leftovers {
			texts = append(texts, fmt.Sprintf("broker %d has %s, %s", b.ID, path, describeLeftover(path)))
		}
	}
	return texts
}

func describeLeftover(path string) string {
	switch {
	case strings.HasSuffix(path, "-delete"):
		return "which it deletes after file.delete.delay.ms"
	case strings.HasSuffix(path, "-future"):
		return "a copy for a move between log directories that has not finished"
	}
	return "with records that were set aside; delete it if you do not need them"
}

// Behind names the online replicas that are not compacted up to the Ends of a Result.
func (all Brokers) Behind(ends map[int32]int64) (texts []string) {
	for _, b := range all {
		if list := b.partitions(func(p int32) bool { return b.online(p) && b.Compacted[p] < ends[p] }); list != "" {
			texts = append(texts, fmt.Sprintf("broker %d has not compacted up to the tombstones (partition %s)", b.ID, list))
		}
	}
	return texts
}

func (b Broker) online(partition int32) bool {
	if b.Err != nil {
		return false
	}
	_, online := b.Compacted[partition]
	return online
}

// partitions lists the assigned partitions that meet a condition.
func (b Broker) partitions(meets func(int32) bool) string {
	var numbers []string
	for _, p := range b.Assigned {
		if meets(p) {
			numbers = append(numbers, strconv.Itoa(int(p)))
		}
	}
	return kafka.SomeOf(numbers)
}
