package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/verifyproto"
	"github.com/millrace-io/millrace/server/internal/compare"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/scrub"
)

// Each log directory has a scrubber, which reads its logs in the background to verify their checksums. When a scrubber reaches a
// replicated partition, it first asks the leader to compare the replicas (verify.go). That comparison reads, and so scrubs, every
// replica. The other brokers' scrubbers then skip the partition, and no byte is read twice. If the comparison is not due or fails, a
// scrubber reads its own log.

// maxScrubWait is how long a scrubber waits for a leader's comparison while that comparison reads nothing from the scrubber's
// directory.
const maxScrubWait = time.Hour

// scrubPass is one pass of a directory's scrubber over its logs. It implements scrub.ReplicaComparisons, and counts the partitions that
// were compared and those that were left out.
type scrubPass struct {
	dir               *logDir
	allowance         compare.Allowance
	compared, leftOut int
}

// beginScrub starts a pass of the scrubber, and sorts its logs by priority: first the replicas that differed from the others, then
// those that the last pass could not compare, then the most recently created ones.
func (d *logDir) beginScrub(logs []*logdir.Log) scrub.ReplicaComparisons {
	type rank struct {
		urgency   int
		createdAt int32
	}
	ranks, bytes := make(map[*logdir.Log]rank, len(logs)), int64(0)
	for _, l := range logs {
		p, owned := l.Owner().(*Partition)
		if !owned || !l.Online() {
			continue
		}
		bytes += p.log.Size()
		r := rank{createdAt: max(p.createdAt, d.startedAt)} // all replicas that were found at startup count as equally old
		switch {
		case d.manager.differs(p.key()):
			r.urgency = 2
		case d.incompleteComparisons.has(p.key()):
			r.urgency = 1
		}
		ranks[l] = r
	}
	d.scrubBytes.Store(bytes)
	slices.SortStableFunc(logs, func(a, b *logdir.Log) int {
		return cmp.Or(cmp.Compare(ranks[b].urgency, ranks[a].urgency), cmp.Compare(ranks[b].createdAt, ranks[a].createdAt))
	})
	return &scrubPass{dir: d, allowance: compare.AllowanceFor(bytes)}
}

func (s *scrubPass) Counts() (compared, leftOut int) { return s.compared, s.leftOut }

// Covers implements scrub.ReplicaComparisons. It requests a comparison of the log's replicas unless there has been one within the scrub
// interval, and reports whether the scrubber can skip the log.
func (s *scrubPass) Covers(l *logdir.Log) bool {
	p, owned := l.Owner().(*Partition)
	if !owned {
		return false
	}
	if p.scrubbed.Swap(false) {
		return true
	}
	m, r := s.dir.manager, p.currentRole()
	// There is nothing to compare for a sole replica. An out-of-sync one is reported by the scrubbers of the in-sync replicas.
	if len(r.replicas) < 2 || !slices.Contains(r.isr, m.nodeID) {
		s.dir.incompleteComparisons.set(p.key(), "")
		return false
	}
	result, err := s.compare(p, r)
	switch {
	case !s.dir.Active() || m.ctx.Err() != nil:
		return true
	case err != nil:
		s.leaveOut(p, err.Error())
	case len(result.LeftOut) > 0 && result.LeftOut[0].Node == kafka.NoNode:
		s.leaveOut(p, result.LeftOut[0].Text)
	case len(result.LeftOut) > 0:
		s.leaveOut(p, fmt.Sprintf("node %d: %s", result.LeftOut[0].Node, result.LeftOut[0].Text))
	case result.Outcome != verifyproto.NotDue:
		s.compared++
	}
	return p.scrubbed.Swap(false)
}

func (s *scrubPass) leaveOut(p *Partition, why string) {
	s.leftOut++
	s.dir.incompleteComparisons.set(p.key(), why)
}

func (s *scrubPass) compare(p *Partition, r *role) (*verifyproto.Result, error) {
	m := s.dir.manager
	if r.leader == kafka.NoNode {
		return nil, errors.New("the partition has no leader")
	}
	if !p.state(nil).Due {
		return &verifyproto.Result{Outcome: verifyproto.NotDue}, nil
	}
	// The allowance bounds the work of one pass. Exchange pays for comparing the batches, and Table for a table of the log's keys.
	if !s.allowance.Exchange() {
		return nil, errors.New("the scrubber has spent its allowance on other partitions")
	}
	// Compare keys even if the topic is no longer compacted: a follower may be the only replica that has not compacted yet.
	hasTable := p.LogConfig().Compact || p.wasCompacted()
	query := verifyproto.CompareRequest{Background: true, SkipTable: !hasTable || !s.allowance.Table(p.log.Size())}
	ctx, cancel := context.WithCancel(m.ctx)
	defer cancel()
	defer context.AfterFunc(s.dir.Context(), cancel)()
	if r.leading {
		return p.compare(ctx, query, new(atomic.Int64))
	}
	checked, moved := s.dir.scrubber.CheckedBytes(), m.now()
	response, err := m.queryNode(ctx, r.leader, verifyproto.Request{Topic: p.topic.id, Partition: p.index, Compare: &query}, func() error {
		if now := p.currentRole(); now.removed || now.leader != r.leader {
			return errors.New("it no longer leads")
		}
		if now := s.dir.scrubber.CheckedBytes(); now != checked {
			checked, moved = now, m.now()
		}
		if m.now()-moved > maxScrubWait {
			return errors.New("its comparison has kept this scrubber waiting for an hour")
		}
		return nil
	})
	if err == nil && response.Result == nil {
		err = verifyproto.ErrUnsupported
	}
	if err != nil {
		return nil, fmt.Errorf("node %d: %w", r.leader, err)
	}
	return response.Result, nil
}

// omissions has the partitions for which a directory's scrubber failed to get a complete comparison of the replicas, each with the
// reason. An entry stays until a complete comparison succeeds.
type omissions struct {
	mu  sync.Mutex
	why map[kafka.TopicIDPartition]string
}

func (o *omissions) has(key kafka.TopicIDPartition) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.why[key] != ""
}

// set records why a partition was left out. An empty reason removes the entry.
func (o *omissions) set(key kafka.TopicIDPartition, why string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if why == "" {
		delete(o.why, key)
		return
	}
	if o.why == nil {
		o.why = map[kafka.TopicIDPartition]string{}
	}
	o.why[key] = why
}

// Uncompared is a topic with partitions whose replicas this node's scrubbers could not compare. Count is the number of those
// partitions.
type Uncompared struct {
	Topic string
	Count int
	// First is the lowest of those partitions, and Why is the reason why it was left out.
	First int32
	Why   string
}

// UncomparedTopics lists the topics with partitions whose replicas the scrubbers could not compare, in no particular order. It reads memory
// only.
func (m *Manager) UncomparedTopics() []Uncompared {
	image, topics := m.image.Load(), map[kafka.TopicID]Uncompared{}
	for _, d := range m.dirs {
		d.incompleteComparisons.mu.Lock()
		for key, why := range d.incompleteComparisons.why {
			if !m.hostsReplica(image, key) {
				delete(d.incompleteComparisons.why, key)
				continue
			}
			u := topics[key.TopicID]
			if u.Count == 0 || key.Partition < u.First {
				u.Topic, u.First, u.Why = image.TopicByID(key.TopicID).Name, key.Partition, why
			}
			u.Count++
			topics[key.TopicID] = u
		}
		d.incompleteComparisons.mu.Unlock()
	}
	return slices.Collect(maps.Values(topics))
}
