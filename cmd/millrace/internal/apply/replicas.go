package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
)

// ReplicationFactor begins the reassignments that give an existing topic a replication factor. It reports whether any were needed.
func ReplicationFactor(ctx context.Context, cl *command.Cluster, topic string, factor int, dryRun bool) (changed bool, err error) {
	r := &run{Applier: &Applier{DryRun: dryRun}, Targets: Targets{Kafka: cl.Client}, away: new(table[error])}
	r.Placement = func(ctx context.Context) (balance.Cluster, []kafka.TopicPartition, error) { return placed(ctx, cl) }
	t := &manifest.Topic{Header: manifest.Header{Kind: manifest.KindTopic, Name: topic}, Replicas: factor}
	j := job{Header: t.Header, run: r, plan: func(ctx context.Context, v *view) (plan, error) {
		p, err := r.topic(ctx, v, t)
		if p.creates {
			return plan{}, kerr.UnknownTopicOrPartition
		}
		return p, err
	}}
	var result Result
	err = r.reconcile(ctx, j, newView(cl.Client, "", []job{j}), &result, inOrder)
	return len(result.Changes) > 0, err
}

// otherFactor returns the number of replicas of a partition that does not have the wanted number, or 0. A partition that is being
// reassigned counts with the replicas that it will have.
func (r *run) otherFactor(ctx context.Context, t *manifest.Topic, have partitions) (from int, err error) {
	var other []int32
	for _, p := range have {
		if t.Replicas > 0 && len(p.Replicas) != t.Replicas {
			other = append(other, p.Partition)
		}
	}
	if len(other) == 0 {
		return 0, nil
	}
	moving, err := moves.Reassignments(ctx, r.Kafka, offsets.Partitions(t.Name, other...))
	if err != nil {
		return 0, err
	}
	for _, p := range have {
		m, underWay := moving[kafka.TopicPartition{Topic: t.Name, Partition: p.Partition}]
		switch {
		case underWay && len(m.Replicas)-len(m.Removing) != t.Replicas:
			return 0, fmt.Errorf("partition %d is being reassigned to another number of replicas; try again when that has ended", p.Partition)
		case !underWay && len(p.Replicas) != t.Replicas:
			from = len(p.Replicas)
		}
	}
	return from, nil
}

// reassign returns the step that begins the reassignments for another replication factor. The cluster copies the records afterwards.
func (r *run) reassign(t *manifest.Topic, from int) step {
	choose := func(ctx context.Context, minISR int) (moves.Replicas, error) {
		cluster, names, err := r.Placement(ctx)
		if err != nil {
			return nil, err
		}
		if minISR > 0 && !slices.Contains(names, kafka.TopicPartition{Topic: t.Name, Partition: int32(minISR - 1)}) {
			return nil, retriableError{errors.New("the broker does not show the new partitions yet")}
		}
		return assignments(cluster, names, t.Name, t.Replicas)
	}
	return step{
		changes: differs("replicas", from, t.Replicas),
		check:   func(ctx context.Context) error { _, err := choose(ctx, 0); return err },
		do: func(ctx context.Context) error {
			request, err := choose(ctx, t.Partitions)
			if err != nil || len(request) == 0 {
				return err
			}
			refused, err := moves.Assign(ctx, r.Kafka, request, true)
			return cmp.Or(err, refused.Err())
		},
	}
}

// assignments chooses the replicas of the partitions of a topic that have another number than factor and do not move. The balancer
// chooses new replicas, by racks, free space and load. It changes c.
func assignments(c balance.Cluster, names []kafka.TopicPartition, topic string, factor int) (moves.Replicas, error) {
	request, lacking := moves.Replicas{}, make(map[int]bool)
	surplus := newSurplus(c)
	for i := range c.Partitions {
		switch p := &c.Partitions[i]; {
		case names[i].Topic != topic || slices.ContainsFunc(p.Replicas, func(r balance.Replica) bool { return r.Adding || r.Removing }):
		case len(p.Replicas) > factor:
			request[names[i]] = surplus.drop(p, factor)
		case len(p.Replicas) < factor:
			p.Factor, lacking[i] = factor, true
		}
	}
	if len(lacking) == 0 {
		return request, nil
	}
	c.Mode, c.KeepLeaders = balance.Needed, true
	for i := range c.Brokers { // the plan is to add replicas, and to move none
		switch b := &c.Brokers[i]; b.State {
		case balance.Fill:
			b.State = balance.Open
		case balance.Drain:
			b.State = balance.Hold
		}
	}
	proposal := balance.Plan(c)
	for _, m := range proposal.Moves {
		if lacking[m.Index] && len(m.Replicas) == factor {
			request[names[m.Index]] = m.Replicas
			delete(lacking, m.Index)
		}
	}
	for _, w := range proposal.Waits {
		if lacking[w.Index] {
			return nil, fmt.Errorf("partition %d cannot get %d replicas now: %s", names[w.Index].Partition, factor, w.Why)
		}
	}
	if len(lacking) > 0 {
		return nil, fmt.Errorf("the replication factor is %d, but the cluster has too few brokers that can take a replica", factor)
	}
	return request, nil
}

// replicaRemover chooses which replicas to remove when the replication factor decreases.
type replicaRemover struct {
	racks  map[int32]string
	load   map[int32]int // replicas of each broker
	racked bool          // the cluster has racks
}

func newSurplus(c balance.Cluster) replicaRemover {
	s := replicaRemover{make(map[int32]string), make(map[int32]int), balance.HasRacks(c.Brokers)}
	for _, b := range c.Brokers {
		s.racks[b.ID] = b.Rack
	}
	for _, p := range c.Partitions {
		for _, r := range p.Replicas {
			s.load[r.Broker]++
		}
	}
	return s
}

// drop returns the replicas that a partition keeps, in their order. The leader stays. Replicas that are behind go first, then those that
// share a rack or have none, then those of the broker with the most replicas.
func (s replicaRemover) drop(p *balance.Partition, factor int) (kept []int32) {
	left := slices.Clone(p.Replicas)
	rank := func(r balance.Replica) int {
		switch {
		case r.Broker == p.Leader:
			return 0
		case r.Behind:
			return 3
		case s.racked && s.racks[r.Broker] == "":
			return 2
		case slices.ContainsFunc(left, func(o balance.Replica) bool { return o.Broker != r.Broker && s.racks[o.Broker] == s.racks[r.Broker] }):
			return 2
		}
		return 1
	}
	for len(left) > factor {
		worst := slices.MaxFunc(left, func(a, b balance.Replica) int {
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(s.load[a.Broker], s.load[b.Broker]))
		})
		s.load[worst.Broker]--
		left = slices.DeleteFunc(left, func(r balance.Replica) bool { return r.Broker == worst.Broker })
	}
	for _, r := range left {
		kept = append(kept, r.Broker)
	}
	return kept
}
