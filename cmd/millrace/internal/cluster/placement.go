package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

// placement is the replica assignment of a Kafka cluster, in the types of the package balance.
type placement struct {
	balance.Cluster
	Names []kafka.TopicPartition // of the partitions
	index map[kafka.TopicPartition]int
}

// allMetadata asks for the metadata of all topics, bypassing the client's cache, and sorts it.
func allMetadata(ctx context.Context, cl *command.Cluster) (*kmsg.MetadataResponse, error) {
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl.Client)
	if err != nil {
		return nil, err
	}
	for _, t := range meta.Topics {
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
	}
	slices.SortFunc(meta.Topics, func(a, b kmsg.MetadataResponseTopic) int { return cmp.Compare(*a.Topic, *b.Topic) })
	return meta, nil
}

func ReadPlacement(ctx context.Context, cl *command.Cluster) (*placement, error) {
	status, err := moves.Read(ctx, cl.Client)
	if err != nil {
		return nil, err
	}
	meta, err := allMetadata(ctx, cl)
	if err != nil {
		return nil, err
	}
	dirs, err := moves.Loads(ctx, cl.Client)
	if err != nil {
		return nil, err
	}
	l := &placement{Cluster: balance.Cluster{Mode: balance.Even}, index: make(map[kafka.TopicPartition]int)}
	for _, b := range meta.Brokers {
		l.Brokers = append(l.Brokers, balance.Broker{ID: b.NodeID, Rack: *cmp.Or(b.Rack, new(string))})
	}
	for _, t := range meta.Topics {
		l.addTopic(t)
	}
	slices.SortFunc(l.Brokers, func(a, b balance.Broker) int { return cmp.Compare(a.ID, b.ID) })
	for _, d := range dirs {
		l.addDir(d)
	}
	l.addStatus(status)
	return l, nil
}

func (l *placement) broker(id int32) *balance.Broker {
	if i := slices.IndexFunc(l.Brokers, func(b balance.Broker) bool { return b.ID == id }); i >= 0 {
		return &l.Brokers[i]
	}
	return nil
}

// replica returns a partition and its replica on a broker, or nil twice.
func (l *placement) replica(topic string, partition, broker int32) (*balance.Partition, *balance.Replica) {
	if i, known := l.index[kafka.TopicPartition{Topic: topic, Partition: partition}]; known {
		p := &l.Partitions[i]
		if j := slices.IndexFunc(p.Replicas, func(r balance.Replica) bool { return r.Broker == broker }); j >= 0 {
			return p, &p.Replicas[j]
		}
	}
	return nil, nil
}

func (l *placement) addTopic(t kmsg.MetadataResponseTopic) {
	for _, p := range t.Partitions {
		one := balance.Partition{Leader: p.Leader, Internal: t.IsInternal}
		one.At = kafka.TopicIDPartition{TopicID: t.TopicID, Partition: p.Partition}
		for _, id := range p.Replicas {
			one.Replicas = append(one.Replicas, balance.Replica{Broker: id, Dir: balance.NoDir, Behind: !slices.Contains(p.ISR, id)})
			if l.broker(id) == nil {
				l.Brokers = append(l.Brokers, balance.Broker{ID: id, Presence: balance.Gone})
			}
		}
		tp := kafka.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
		l.index[tp] = len(l.Names)
		l.Names, l.Partitions = append(l.Names, tp), append(l.Partitions, one)
	}
}

func (l *placement) addDir(d moves.Dir) {
	b := l.broker(d.Broker)
	if b == nil { // it has just started
		return
	}
	dir := balance.Dir{Cordoned: d.Cordoned || d.Err != nil}
	if d.Total > 0 && d.Free >= 0 {
		dir.Total, dir.Free = d.Total, d.Free
	}
	for _, log := range d.Replicas {
		if p, r := l.replica(log.Topic, log.Partition, d.Broker); r != nil && !log.Future {
			r.Dir, r.Size, dir.Logs = int16(len(b.Dirs)), log.Size, dir.Logs+log.Size
			p.Served += max(log.Written-p.Written, 0) + log.Read
			p.Size, p.Written = max(p.Size, log.Size), max(p.Written, log.Written)
		}
	}
	b.Dirs = append(b.Dirs, dir)
}

// addStatus adds the reassignments under way, and the settings of Millrace's brokers.
func (l *placement) addStatus(s *moves.Status) {
	for _, m := range s.Moving {
		if _, r := l.replica(m.Topic, m.Partition, m.To); r != nil {
			r.Adding = true
		}
		if _, r := l.replica(m.Topic, m.Partition, m.From); r != nil {
			r.Removing = true
		}
	}
	for _, status := range s.Brokers {
		if b := l.broker(status.ID); b != nil {
			b.State, _ = balance.ParseState(status.Setting)
		}
	}
}

// leaveOut has the plan empty these brokers.
func (l *placement) leaveOut(ids []int32) error {
	for _, id := range ids {
		b := l.broker(id)
		if b == nil {
			return fmt.Errorf("--without names broker %d, which is neither up nor has a replica", id)
		}
		if err := balance.CheckDrain(l.Cluster, id); err != nil {
			return err
		}
		b.State = balance.Drain
	}
	return nil
}

// AddingReplicas are the replicas that reassignments add. Until they have caught up they are not in sync, and that is no fault.
type AddingReplicas map[kafka.TopicPartition][]int32

func ReadArrivals(ctx context.Context, cl *command.Cluster) (AddingReplicas, error) {
	ctx, cancel := context.WithTimeout(ctx, health.DefaultTimeout)
	defer cancel()
	status, err := moves.Read(ctx, cl.Client)
	if err != nil {
		return nil, err
	}
	all := make(AddingReplicas)
	for _, m := range status.Moving {
		tp := kafka.TopicPartition{Topic: m.Topic, Partition: m.Partition}
		all[tp] = append(all[tp], m.To)
	}
	return all, nil
}

// Settled returns the replicas of a partition without those that are still copying.
func (a AddingReplicas) Settled(topic string, partition int32, replicas, inSync []int32) []int32 {
	adding := a[kafka.TopicPartition{Topic: topic, Partition: partition}]
	return slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return slices.Contains(adding, id) && !slices.Contains(inSync, id) })
}
