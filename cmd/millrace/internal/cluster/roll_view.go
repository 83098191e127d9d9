package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/roll"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/kafka"
)

// rollView reads the cluster state on which a rolling restart decides. It uses no cached metadata: that could show a stopped broker as in sync.
type rollView struct {
	*command.Cluster
	last *roll.Cluster
}

// DescribeTimeout bounds one description of the cluster, so that a request to a node that has just stopped is not retried for long.
const DescribeTimeout = 20 * time.Second

func (v *rollView) describe(ctx context.Context) (*roll.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, DescribeTimeout)
	defer cancel()
	nodes, err := moves.Nodes(ctx, v.Client)
	if err != nil {
		return nil, err
	}
	c := &roll.Cluster{Leader: -1}
	var quorum QuorumState
	if slices.ContainsFunc(nodes, func(n moves.Node) bool { return n.Voter }) {
		if quorum, err = DescribeQuorum(ctx, v.Cluster); err != nil {
			return nil, err
		}
		c.Leader = quorum.LeaderID
	}
	for _, n := range nodes {
		heard, caughtUp := Following(quorum, n.ID)
		c.Nodes = append(c.Nodes, roll.Node{ID: n.ID, Host: n.Host, Broker: n.Broker, Voter: n.Voter, CaughtUp: caughtUp,
			Up: n.Broker && !n.Fenced || !n.Broker && heard, Epoch: n.Epoch, Version: n.Version, Started: n.Started})
	}
	if c.Partitions, err = v.partitions(ctx); err != nil {
		return nil, err
	}
	v.last = c
	return c, nil
}

// describeBrokers is a cheaper form of describe. It takes the nodes of the previous description, and only updates which brokers are up.
func (v *rollView) describeBrokers(ctx context.Context) (*roll.Cluster, error) {
	up, _, err := moves.Current(ctx, v.Client)
	if err != nil {
		return nil, err
	}
	c := &roll.Cluster{Nodes: slices.Clone(v.last.Nodes)}
	for i, n := range c.Nodes {
		_, listed := up[n.ID]
		c.Nodes[i].Up = !n.Broker || listed
	}
	return c, nil
}

// Following reports whether a voter has recently fetched from the quorum leader, and whether it is caught up or recently was.
func Following(q QuorumState, id int32) (heard, caughtUp bool) {
	var leader, voter *VoterState
	for i := range q.CurrentVoters {
		v := &q.CurrentVoters[i]
		if v.ReplicaID == q.LeaderID {
			leader = v
		}
		if v.ReplicaID == id {
			voter = v
		}
	}
	if leader == nil || voter == nil {
		return false, false
	}
	recent := func(at int64) bool { return leader.LastFetchTimestamp-at <= silence.Milliseconds() }
	heard = recent(voter.LastFetchTimestamp)
	return heard, heard && (voter.LogEndOffset >= q.HighWatermark || recent(voter.LastCaughtUpTimestamp))
}

func (v *rollView) partitions(ctx context.Context) (all []roll.Partition, err error) {
	arriving, err := ReadArrivals(ctx, v.Cluster)
	if err != nil {
		return nil, err
	}
	meta, err := allMetadata(ctx, v.Cluster)
	if err != nil {
		return nil, err
	}
	minISR, err := v.minInSync(ctx, meta.Topics)
	if err != nil {
		return nil, err
	}
	for _, t := range meta.Topics {
		for _, p := range t.Partitions {
			tp := kafka.TopicPartition{Topic: *t.Topic, Partition: p.Partition}
			replicas := arriving.Settled(tp.Topic, p.Partition, p.Replicas, p.ISR)
			all = append(all, roll.Partition{Name: tp.String(), Replicas: replicas, InSync: p.ISR, MinInSync: minISR[tp.Topic], Leaderless: p.Leader < 0})
		}
	}
	return all, nil
}

// minInSync returns min.insync.replicas by topic.
func (v *rollView) minInSync(ctx context.Context, topics []kmsg.MetadataResponseTopic) (map[string]int, error) {
	const key = "min.insync.replicas"
	var names []string
	for _, t := range topics {
		names = append(names, *t.Topic)
	}
	described, err := configs.Query{Kind: configs.Topic, Keys: []string{key}}.Describe(ctx, v.Client, names...)
	minISR := make(map[string]int)
	for _, name := range names {
		if err := described[name].Err; err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("the settings of topic %s: %w", name, err)
		}
		if value := described[name].Value(key); value != nil {
			minISR[name], _ = strconv.Atoi(*value)
		}
	}
	return minISR, err
}
