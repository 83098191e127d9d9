package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/cursor"
	"github.com/millrace-io/millrace/internal/client/live"
)

// Reset returns the options of a sink's client for auto.offset.reset.
func Reset(at kgo.Offset) []kgo.Opt { return []kgo.Opt{kgo.ConsumeResetOffset(at)} }

// prepare tells the consumer which partitions were created after the group first read their topic. The consumer reads those from offset 0, even if
// auto.offset.reset is latest or a duration.
func (r *sink) prepare(ctx context.Context, partitions []cursor.Partition) live.Prepared {
	numbers := map[string][]int32{}
	for _, p := range partitions {
		numbers[p.Topic] = append(numbers[p.Topic], p.Partition)
	}
	r.rememberIDs(ctx, slices.Collect(maps.Keys(numbers)))
	if !r.consumer.Policy().Reset.SkipsAhead() {
		if err := r.noteLateStarts(ctx, partitions); err != nil {
			return live.Prepared{Err: fmt.Errorf("finding where the sink begins: %v", err)} // without Kafka's code, it does not fail the task
		}
		return live.Prepared{}
	}
	late, err := r.Starts.later(ctx, r.consumer.Client(), r.Group, numbers)
	if err != nil {
		r.startNotStored(ctx, err)
		// The error wraps no Kafka error code, so it does not fail the task.
		return live.Prepared{Err: fmt.Errorf("finding where the sink begins: %v", err)}
	}
	newPartitions := map[cursor.Partition]bool{}
	for p, is := range late {
		newPartitions[p] = is.unread
	}
	return live.Prepared{Young: newPartitions, Begun: func(ctx context.Context, stored []cursor.Partition) {
		r.startNotStored(ctx, r.Starts.begun(ctx, late, stored))
	}}
}

func (r *sink) startNotStored(ctx context.Context, err error) {
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		const what = "cannot commit the initial offsets of some partitions; auto.offset.reset may apply again until a record of them " +
			"is committed"
		r.Events.Add(what, "error", err)
		// Verdict: harmless.
		r.Log.Warn(what, "err", err)
	}
}

// Starts stores the id and the partition count that each topic had when a sink's group first read it. The committed offsets cannot show that: they
// are deleted with their topic, and tasks that start together see only some of them. There are two kinds of entries:
//
//	{"cluster":"Mk…","group":"connect-s","topic":"orders"}                 {"id":"5f0c…","partitions":3}
//	{"cluster":"Mk…","group":"connect-s","topic":"orders","partition":3}   {"id":"5f0c…"}
//
// The first kind never changes, so all tasks agree on which partitions were created later. The second kind says that the group has committed an
// offset for such a partition; only the task that owns the partition writes it. If that offset is missing afterwards, it was deleted or has
// expired, and auto.offset.reset applies again. An id is empty in a cluster without topic ids.
type Starts struct {
	Offsets Offsets
	// Sync catches up with what other workers have stored.
	Sync func(context.Context) error
}

// latePart is a partition that did not exist when the group first began in a topic of its name.
type latePart struct {
	unread     bool           // the group has never had an offset for it
	key, entry connect.Fields // to store once the group has an offset; nil if there is nothing to store
}

type lateParts = map[cursor.Partition]latePart

// later returns those of the assigned partitions that came later, and stores the topics that the group meets for the first time.
func (s *Starts) later(ctx context.Context, cluster *kgo.Client, group string, at map[string][]int32) (lateParts, error) {
	if s == nil {
		return nil, nil
	}
	name, err := clusterID(ctx, kadm.NewClient(cluster))
	if err != nil {
		return nil, err
	}
	topics, err := live.Describe(ctx, cluster, slices.Collect(maps.Keys(at))...)
	if err == nil {
		err = s.Sync(ctx)
	}
	if err != nil {
		return nil, err
	}
	late, met := lateParts{}, map[*connect.Partition]connect.Fields{}
	for topic, now := range topics {
		key := connect.Fields{"cluster": name, "group": group, "topic": topic}
		first, id := s.Offsets.Load(key), idText(now.ID)
		switch {
		case now.Err != nil:
		case first == nil:
			met[connect.NewPartition(key, nil)] = connect.Fields{"id": id, "partitions": int64(now.Partitions)}
		case first.Text("id") == "" && id != "": // the brokers were upgraded
			met[connect.NewPartition(key, nil)] = connect.Fields{"id": id, "partitions": first.Int("partitions")}
		}
		if first == nil {
			continue
		}
		sameTopic := func(entry connect.Fields) bool { return !cursor.Differ(parseID(entry.Text("id")), now.ID) }
		for _, n := range at[topic] {
			tp := cursor.Partition{Topic: topic, Partition: n}
			if now.Err != nil { // a broker may know of the deletion, and not yet of the next topic
				late[tp] = latePart{unread: errors.Is(now.Err, kerr.UnknownTopicOrPartition)}
			} else if !sameTopic(first) || int64(n) >= first.Int("partitions") {
				own := maps.Clone(key)
				own["partition"] = int64(n)
				if had := s.Offsets.Load(own); had == nil || had.Text("id") != id {
					late[tp] = latePart{unread: had == nil || !sameTopic(had), key: own, entry: connect.Fields{"id": id}}
				}
			}
		}
	}
	return late, s.store(ctx, met)
}

// begun stores that the group has offsets for partitions that came later.
func (s *Starts) begun(ctx context.Context, late lateParts, stored []cursor.Partition) error {
	entries := map[*connect.Partition]connect.Fields{}
	for _, tp := range stored {
		if p := late[tp]; p.key != nil {
			entries[connect.NewPartition(p.key, nil)] = p.entry
		}
	}
	return s.store(ctx, entries)
}

// Forget removes the entries of a group, so that auto.offset.reset acts in all its partitions.
func (s *Starts) Forget(ctx context.Context, cluster *kadm.Client, group string) error {
	name, err := clusterID(ctx, cluster)
	if err == nil {
		err = s.Sync(ctx)
	}
	if err != nil {
		return err
	}
	entries := map[*connect.Partition]connect.Fields{}
	for _, key := range s.Offsets.Partitions() {
		if key.Text("cluster") == name && key.Text("group") == group {
			entries[connect.NewPartition(key, nil)] = nil
		}
	}
	return s.store(ctx, entries)
}

func (s *Starts) store(ctx context.Context, entries map[*connect.Partition]connect.Fields) error {
	if len(entries) == 0 {
		return nil
	}
	return s.Offsets.Store(ctx, entries)
}

// clusterID keeps a sink that is moved to another cluster from taking the topics there for ones that were created again.
func clusterID(ctx context.Context, cluster *kadm.Client) (string, error) {
	m, err := cluster.BrokerMetadata(kadm.WithAuthorizedOps(ctx)) // with this option kadm asks a broker, past the client's cache
	return m.Cluster, err
}
