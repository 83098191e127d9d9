package task

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/kafka"
)

// startTimeout bounds a request for the start of partitions. A partition without a leader must not hold back the others.
const startTimeout = 10 * time.Second

// begin gives a position to the assigned partitions that have none, if auto.offset.reset is latest or a duration. The setting acts
// where a group first begins in a topic; a later partition is read from offset 0. begin commits these positions before the first record
// is read, so that the next owner does not skip ahead again. After an error the client asks for the offsets again.
func (r *sink) begin(ctx context.Context, at live.Offsets, setting kgo.Offset) error {
	if len(at) == 0 || !skipsAhead(setting) {
		return nil
	}
	open := r.unplaced(at, setting)
	later, err := r.Starts.later(ctx, r.reader.Client(), r.Group, at)
	if err != nil && len(open) > 0 {
		return fmt.Errorf("finding where the sink begins: %w", err)
	}
	starts := map[string]map[int32]kgo.EpochOffset{}
	place := func(tp connect.TopicPartition, start kgo.EpochOffset) {
		if starts[tp.Topic] == nil {
			starts[tp.Topic] = map[int32]kgo.EpochOffset{}
		}
		starts[tp.Topic][tp.Partition] = start
		at[tp.Topic][tp.Partition] = kgo.NewOffset().At(start.Offset).WithEpoch(start.Epoch)
	}
	first := map[kafka.TopicPartition]live.Known{}
	for _, tp := range open {
		if later[tp].unread || at[tp.Topic][tp.Partition] != setting { // the reader has seen the topic replaced
			place(tp, kgo.EpochOffset{Epoch: -1})
		} else {
			first[kafka.TopicPartition(tp)] = live.Known{At: live.NoOffset}
		}
	}
	var missing error
	for tp, to := range live.Place(ctx, r.reader.Client(), setting, first) {
		if to.Err != nil {
			missing = fmt.Errorf("the offsets of %s: %w", connect.TopicPartition(tp), to.Err)
			continue
		}
		place(connect.TopicPartition(tp), to.At)
	}
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	failed := commitOffsets(limited, r.reader.Client(), starts)
	if failed == nil {
		failed = r.Starts.begun(limited, later)
	}
	if err = errors.Join(err, missing, failed); err != nil && ctx.Err() == nil {
		const what = "the start of some partitions was not stored; auto.offset.reset may act again until a record of them is committed"
		r.Events.Add(what, "error", err)
		r.Log.Warn(what, "err", err)
	}
	return ctx.Err()
}

// unplaced returns the partitions for which neither the group nor the task has an offset.
func (r *sink) unplaced(at live.Offsets, setting kgo.Offset) (open []connect.TopicPartition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for tp, p := range r.parts {
		if from, added := at[tp.Topic][tp.Partition]; added && !p.seeking && (from == setting || from == kgo.NewOffset().AtStart()) {
			open = append(open, tp)
		}
	}
	return open
}

// Starts remembers what each topic was like when a group first began in it. The group's offsets cannot say that: they go with a
// deleted topic, and tasks that start together see only some of them. There are two kinds of entries:
//
//	{"cluster":"Mk…","group":"connect-s","topic":"orders"}                 {"id":"5f0c…","partitions":3}
//	{"cluster":"Mk…","group":"connect-s","topic":"orders","partition":3}   {"id":"5f0c…"}
//
// The first kind stays as it is, so all tasks agree on which partitions came later. The second kind says that the group has had an
// offset for such a partition; only its owner writes it. If that offset is missing afterwards, it was removed or has expired, and
// auto.offset.reset acts again. An id is empty in a cluster without topic ids.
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

type lateParts = map[connect.TopicPartition]latePart

// later returns those of the assigned partitions that came later, and stores the topics that the group meets for the first time.
func (s *Starts) later(ctx context.Context, cluster *kgo.Client, group string, at live.Offsets) (lateParts, error) {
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
		sameTopic := func(entry connect.Fields) bool { return entry.Text("id") == id || entry.Text("id") == "" || id == "" }
		for n := range at[topic] {
			tp := connect.TopicPartition{Topic: topic, Partition: n}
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
func (s *Starts) begun(ctx context.Context, late lateParts) error {
	entries := map[*connect.Partition]connect.Fields{}
	for _, p := range late {
		if p.key != nil {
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
