package group

import (
	"context"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/grouplag"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/consumer"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/embedded"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams"
)

// Reader is a group with its positions, for the rules of package grouplag.
type Reader struct {
	grouplag.Group
	Share bool
	// Partitions are those that a member has, or in which the group has an offset. Only those of a share group have the
	// ends of the logs.
	Partitions map[kafka.TopicPartition]*grouplag.Lag
}

// Readers is the result of one scan of all groups.
type Readers struct {
	Groups []*Reader
	// Silent counts the partitions of Topic and the share groups that have not answered, and Omitted the groups beyond the limit.
	Silent, Omitted int
}

// Readers returns the groups that have members, or that have committed since a time. A share group has no commits, so hadMembers
// says when the caller last saw a member of it. Readers stops adding groups at a number of partitions. It waits until ctx ends for a
// coordinator whose disk hangs.
func (c *Coordinator) Readers(ctx context.Context, since time.Time, hadMembers map[string]time.Time, limit int) Readers {
	return c.selectReaders(ctx, since, limit, func(r *Reader) bool {
		return !r.Share || len(r.Members) > 0 || !hadMembers[r.Name].Before(since)
	})
}

// EmptyShareGroups is Readers for all share groups without members.
func (c *Coordinator) EmptyShareGroups(ctx context.Context, now time.Time, limit int) Readers {
	return c.selectReaders(ctx, now, limit, func(r *Reader) bool { return r.Share && len(r.Members) == 0 })
}

func (c *Coordinator) selectReaders(ctx context.Context, since time.Time, limit int, wanted func(*Reader) bool) (all Readers) {
	unserved := c.runtime.Unserved()
	for _, p := range c.runtime.Partitions() {
		if slices.ContainsFunc(unserved, func(u coordinator.Unserved) bool { return u.Partition == p }) {
			continue
		}
		some := c.readersOf(ctx, p, since, limit)
		for _, r := range some.Groups {
			if !wanted(r) {
				continue
			}
			if r.Share && !c.addShareOffsets(ctx, r) {
				all.Silent++
				continue
			}
			all.Groups = append(all.Groups, r)
			limit -= len(r.Partitions)
		}
		all.Silent += some.Silent
		all.Omitted += some.Omitted
	}
	return all
}

// Unserved is coordinator.Runtime.Unserved.
func (c *Coordinator) Unserved() []coordinator.Unserved { return c.runtime.Unserved() }

// readerTimeout is how long Readers waits for one answer.
const readerTimeout = 2 * time.Second

func (c *Coordinator) readersOf(ctx context.Context, partition int32, since time.Time, limit int) Readers {
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	response := make(chan Readers, 2) // a panic of the machine is a refusal after the answer
	runtimeOf(c).Query(ctx, partition, func(s *Shard, now time.Time) coordinator.Result {
		response <- s.readers(since, now, limit)
		return coordinator.Result{}
	}, func(error) { response <- Readers{} }) // it has moved to another node
	select {
	case some := <-response:
		return some
	case <-ctx.Done():
		return Readers{Silent: 1}
	}
}

func (s *Shard) readers(since, now time.Time, limit int) (all Readers) {
	for id, g := range s.groups.All() {
		last := s.lastCommit(id)
		if _, queue := g.(*share.Group); g.Empty() && !queue && last.Before(since) {
			continue
		}
		if limit <= 0 {
			all.Omitted++
			continue
		}
		r := &Reader{Group: grouplag.Group{Name: id, State: g.State(now), LastCommit: last}, Partitions: map[kafka.TopicPartition]*grouplag.Lag{}}
		r.addMembers(g, now)
		s.addOffsets(r)
		all.Groups = append(all.Groups, r)
		limit -= len(r.Partitions)
	}
	return all
}

// lastCommit returns when a client last committed for a group. Offsets that a link has copied do not count.
func (s *Shard) lastCommit(group string) time.Time {
	var ms int64
	if t, ok := s.offsets.groups.Get(group); ok {
		for _, partitions := range t.All() {
			for _, k := range partitions.All() {
				if !k.linked {
					ms = max(ms, k.CommitMs)
				}
			}
		}
	}
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func (s *Shard) addOffsets(r *Reader) {
	t, ok := s.offsets.groups.Get(r.Name)
	if !ok {
		return
	}
	for topic, partitions := range t.All() {
		present := s.c.image.Load().Topic(topic)
		for partition, k := range partitions.All() {
			if o := k.offset(); present != nil && o.Offset >= 0 && !s.superseded(o, present) {
				r.partition(topic, partition).At = new(o.Offset)
			}
		}
	}
}

// addShareOffsets asks the share coordinators, and reports whether they have answered.
func (c *Coordinator) addShareOffsets(ctx context.Context, r *Reader) bool {
	ctx, cancel := context.WithTimeout(ctx, readerTimeout)
	defer cancel()
	response := make(chan wire.DescribeShareGroupOffsetsResponseGroups, 1)
	request := &wire.DescribeShareGroupOffsetsRequestGroups{GroupID: r.Name}
	// The group's progress is an end minus the lag. With any later end, a topic that grows would look like progress.
	ends := map[kafka.TopicPartition]int64{}
	noteEnds := func(partitions []kafka.TopicPartition, done func([]int64, []error)) {
		c.o.EndOffsets(partitions, func(offsets []int64, errs []error) {
			for i, tp := range partitions {
				ends[tp] = offsets[i]
			}
			done(offsets, errs)
		})
	}
	c.describeShareOffsets(request, noteEnds, func(g wire.DescribeShareGroupOffsetsResponseGroups, _ error) { response <- g })
	select {
	case g := <-response:
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == kafka.None && p.StartOffset >= 0 && p.Lag >= 0 {
					l := r.partition(t.TopicName, p.PartitionIndex)
					l.At, l.Unfinished, l.Waiting = new(p.StartOffset), new(p.Lag), int64(p.Waiting)
					l.End = new(ends[l.TopicPartition])
				}
			}
		}
		return true
	case <-ctx.Done():
		return false
	}
}

func (r *Reader) partition(topic string, partition int32) *grouplag.Lag {
	tp := kafka.TopicPartition{Topic: topic, Partition: partition}
	if r.Partitions[tp] == nil {
		r.Partitions[tp] = &grouplag.Lag{TopicPartition: tp}
	}
	return r.Partitions[tp]
}

// member adds a member, and returns the function that gives it partitions.
func (r *Reader) member(id, client, host string) (assign func(topic string, partitions []int32)) {
	m := grouplag.Member{ID: id, Client: client, Host: host}
	r.Members = append(r.Members, m)
	return func(topic string, partitions []int32) {
		for _, p := range partitions {
			l := r.partition(topic, p)
			l.Members = append(l.Members, m)
		}
	}
}

func (r *Reader) addMembers(g Group, now time.Time) {
	switch g := g.(type) {
	case *classic.Group:
		r.addClassicMembers(g.Describe())
	case *consumer.Group:
		for _, m := range g.Describe(now).Members {
			assign := r.member(m.MemberID, m.ClientID, m.ClientHost)
			for _, t := range m.Assignment.TopicPartitions {
				assign(t.TopicName, t.Partitions)
			}
		}
	case *share.Group:
		r.Share = true
		for _, m := range g.Describe(now).Members {
			assign := r.member(m.MemberID, m.ClientID, m.ClientHost)
			for _, t := range m.Assignment.TopicPartitions {
				assign(t.TopicName, t.Partitions)
			}
		}
	case *streams.Group:
		r.Streams = true
		r.addStreamsMembers(g.Describe(now))
	}
}

func (r *Reader) addClassicMembers(d wire.DescribeGroupsResponseGroups) {
	r.Streams = d.ProtocolData == grouplag.StreamsAssignor
	r.Standalone = d.ProtocolType == ""
	for _, m := range d.Members {
		assign := r.member(m.MemberID, m.ClientID, m.ClientHost)
		if d.ProtocolType != embedded.ProtocolType {
			continue
		}
		if assignment, err := embedded.ReadAssignment(m.MemberAssignment); err == nil {
			for _, t := range assignment.AssignedPartitions {
				assign(t.Topic, t.Partitions)
			}
		}
	}
}

func (r *Reader) addStreamsMembers(d wire.StreamsGroupDescribeResponseGroups) {
	inputs := map[string][]string{} // by subtopology
	if d.Topology != nil {
		for _, s := range d.Topology.Subtopologies {
			inputs[s.SubtopologyID] = s.SourceTopics
			for _, t := range s.RepartitionSourceTopics {
				inputs[s.SubtopologyID] = append(inputs[s.SubtopologyID], t.Name)
			}
		}
	}
	for _, m := range d.Members {
		assign := r.member(m.MemberID, m.ClientID, m.ClientHost)
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range inputs[tasks.SubtopologyID] {
				assign(topic, tasks.Partitions)
			}
		}
	}
}
