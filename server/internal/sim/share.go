package sim

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// shareMember is a member of a share group (KIP-932).
type shareMember struct {
	client
	id    string
	epoch int32
	has   []owned
	// whole says that the next heartbeat includes the subscription, so that the answer includes the assignment.
	whole bool
}

func (m *shareMember) owns() []string {
	var list []string
	for _, o := range m.has {
		list = append(list, fmt.Sprintf("%s/%d", m.w.nameOf(o.topic), o.index))
	}
	return list
}

func (m *shareMember) resubscribe() {
	m.topics, m.whole = m.in.topics[:1+m.w.rng.IntN(len(m.in.topics))], true
	m.w.logf("%s: reads %v from now on", m.name, m.topics)
}

func (m *shareMember) settled() bool { return m.epoch > 0 }

func (m *shareMember) soon() {
	m.whole = true
	m.later(m.w.between(50*time.Millisecond, 500*time.Millisecond), m.step)
}

func (m *shareMember) request(epoch int32) *wire.ShareGroupHeartbeatRequest {
	r := wire.NewShareGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch = m.in.name, m.id, epoch
	return r
}

func (m *shareMember) step() {
	request := m.request(m.epoch)
	if m.epoch == 0 || m.whole || m.repeated {
		request.SubscribedTopicNames = m.topics
	}
	m.whole, m.repeated = false, false
	m.send(fmt.Sprintf("heartbeat in epoch %d with %v", m.epoch, m.owns()), 0, sessionTimeout, func(respond responder) {
		again := *request
		m.w.c.ShareGroupHeartbeat(&again, m.w.caller(m.name, 1), func(r *wire.ShareGroupHeartbeatResponse, err error) {
			if err == nil {
				m.w.reached(m.in, *r.MemberID, r.MemberEpoch)
				m.w.states.checkGiven(m.in.name, r)
			}
			respond(func() { m.heard(r, err) })
		})
	}, m.soon)
}

func (m *shareMember) heard(r *wire.ShareGroupHeartbeatResponse, err error) {
	switch kafka.CodeOf(err) {
	case kafka.None:
	case kafka.UnknownMemberID, kafka.FencedMemberEpoch, kafka.GroupIDNotFound:
		m.w.logf("%s: is fenced: %v", m.name, kafka.CodeOf(err))
		m.has, m.epoch = nil, 0
		m.soon()
		return
	default:
		m.checkError("heartbeat", err)
		m.soon()
		return
	}
	m.epoch = r.MemberEpoch
	if r.Assignment != nil {
		m.has = nil
		for _, t := range r.Assignment.TopicPartitions {
			for _, p := range t.Partitions {
				m.has = append(m.has, owned{t.TopicID, p})
			}
		}
		m.w.logf("%s: has %v in epoch %d", m.name, m.owns(), m.epoch)
	}
	m.later(time.Duration(r.HeartbeatIntervalMs)*time.Millisecond, m.step)
}

func (m *shareMember) leave() {
	request := m.request(leaveEpoch)
	m.has = nil
	m.send("leave", 0, writeTimeout, func(respond responder) {
		again := *request
		m.w.c.ShareGroupHeartbeat(&again, m.w.caller(m.name, 1), func(*wire.ShareGroupHeartbeatResponse, error) { respond(func() {}) })
	}, func() {})
	m.dead = true
}

// shareStates are the share coordinators. They are on other nodes, take requests in order, answer late, and refuse some.
type shareStates struct {
	w       *world
	arrival time.Duration // when the last request arrives
	// at has the start offsets of groups in the partitions that have a state, set those that were acknowledged to an administrator.
	at, set   map[string]map[owned]int64
	deletions map[string]int // of states of a group
	// pending counts the deletions of a group or its offsets that the node is working on.
	pending map[string]int
	// incarnations has the incarnation of the topic in which each state was initialized.
	incarnations map[string]map[owned]byte
}

func newShareStates(w *world) *shareStates {
	return &shareStates{
		w: w, at: map[string]map[owned]int64{}, set: map[string]map[owned]int64{}, deletions: map[string]int{},
		pending: map[string]int{}, incarnations: map[string]map[owned]byte{},
	}
}

// topicCreated forgets what administrators have set in an earlier topic with the same id.
func (s *shareStates) topicCreated(id kafka.TopicID) {
	for _, set := range s.set {
		maps.DeleteFunc(set, func(o owned, _ int64) bool { return o.topic == id })
	}
}

// current reports whether a group's state in a partition was initialized in the incarnation that the topic has now.
func (s *shareStates) current(group string, o owned) bool {
	incarnation, exists := s.w.incarnations[s.w.nameOf(o.topic)]
	return exists && s.incarnations[group][o] == incarnation
}

// stateless names a partition that a member has, although the group has not initialized it since its topic was created.
func (s *shareStates) stateless(g *theGroup) string {
	for _, m := range s.w.living(g) {
		for _, o := range m.(*shareMember).has {
			if name := s.w.nameOf(o.topic); s.w.partitionsOf(name) > 0 && !s.current(g.name, o) {
				return fmt.Sprintf("%s has no state in this life of %s/%d", g.name, name, o.index)
			}
		}
	}
	return ""
}

// longestWay is how long a request to a share coordinator is on its way and back at the longest.
const longestWay = 24 * time.Second

// take lets a request arrive. serve returns what the answer does when it is back.
func (s *shareStates) take(what, group string, serve func(refusal kafka.ErrorCode) (respond func())) {
	w, incarnation := s.w, s.w.incarnation
	s.arrival = max(s.arrival, w.now+w.delay())
	w.at(s.arrival, func() {
		refusal := kafka.None
		if w.faultChance(0.1) {
			refusal = kafka.CoordinatorNotAvailable
		}
		w.logf("share coordinator: %s of %s: %v", what, group, refusal)
		respond := serve(refusal)
		w.after(w.delay(), func() {
			w.whenAwake(func() {
				if w.incarnation == incarnation && w.up {
					respond()
					w.turn()
				}
			})
		})
	})
}

// Initialize implements group.ShareState.
func (s *shareStates) Initialize(r *wire.InitializeShareGroupStateRequest, done func(*wire.InitializeShareGroupStateResponse)) {
	s.take("initialize", r.GroupID, func(refusal kafka.ErrorCode) func() {
		response := wire.NewInitializeShareGroupStateResponse()
		for _, t := range r.Topics {
			topic := wire.InitializeShareGroupStateResponseResults{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				refusal := refusal
				if s.w.image.TopicByID(t.TopicID).CreatedAfter(p.TopicStamp) {
					refusal = kafka.UnknownTopicOrPartition
				}
				if refusal == kafka.None && s.w.bug != LosesStates {
					s.begin(r.GroupID, owned{t.TopicID, p.Partition}, p.StartOffset)
				}
				topic.Partitions = append(topic.Partitions, wire.InitializeShareGroupStateResponsePartitions{Partition: p.Partition, ErrorCode: refusal})
			}
			response.Results = append(response.Results, topic)
		}
		return func() { done(response) }
	})
}

func (s *shareStates) begin(group string, o owned, at int64) {
	if set, notified := s.set[group][o]; notified && isInitial(at) {
		s.w.fail("an acknowledged offset is never lost", "%s was set to %d in %s/%d, and is to begin anew", group, set, s.w.nameOf(o.topic), o.index)
	}
	name := s.w.nameOf(o.topic)
	if !isInitial(at) && s.w.partitionsOf(name) > 0 && s.w.outlived(name, at) {
		s.w.fail(ownOffsets, "%s begins %s/%d at %d, which is of the life %d", group, name, o.index, at, s.w.incarnationOf[at])
	}
	if s.at[group] == nil {
		s.at[group], s.set[group], s.incarnations[group] = map[owned]int64{}, map[owned]int64{}, map[owned]byte{}
	}
	s.at[group][o], s.incarnations[group][o] = at, s.w.incarnations[name]
}

// Delete implements group.ShareState.
func (s *shareStates) Delete(r *wire.DeleteShareGroupStateRequest, done func(*wire.DeleteShareGroupStateResponse)) {
	s.take("delete", r.GroupID, func(refusal kafka.ErrorCode) func() {
		response := &wire.DeleteShareGroupStateResponse{}
		s.deletions[r.GroupID]++
		for _, t := range r.Topics {
			topic := wire.DeleteShareGroupStateResponseResults{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				if refusal == kafka.None {
					delete(s.at[r.GroupID], owned{t.TopicID, p.Partition})
				}
				delete(s.set[r.GroupID], owned{t.TopicID, p.Partition}) // the group begins again there, whatever the answer
				topic.Partitions = append(topic.Partitions, wire.DeleteShareGroupStateResponsePartitions{Partition: p.Partition, ErrorCode: refusal})
			}
			response.Results = append(response.Results, topic)
		}
		return func() { done(response) }
	})
}

// Summary implements group.ShareState. No client of the simulator describes offsets.
func (s *shareStates) Summary(*wire.ReadShareGroupStateSummaryRequest, func(*wire.ReadShareGroupStateSummaryResponse)) {
	panic("sim: a summary of share states was requested")
}

// checkGiven: members get only partitions whose state the share coordinator knows.
func (s *shareStates) checkGiven(group string, r *wire.ShareGroupHeartbeatResponse) {
	if r.Assignment == nil {
		return
	}
	for _, t := range r.Assignment.TopicPartitions {
		for _, p := range t.Partitions {
			if _, known := s.at[group][owned{t.TopicID, p}]; !known {
				s.w.fail("a partition is assigned when it has a state", "%s got %s/%d of %s", *r.MemberID, s.w.nameOf(t.TopicID), p, group)
			}
		}
	}
}

// mayBeGone takes the answer to a deletion of offsets. A deletion that failed may have begun: then the group begins again.
func (s *shareStates) mayBeGone(group string, err error) {
	s.pending[group]--
	if code := kafka.CodeOf(err); code != kafka.None && code != kafka.NonEmptyGroup && code != kafka.GroupIDNotFound {
		s.deletions[group]++
		clear(s.set[group])
	}
}

// crashed treats the deletions that a crash has left without an answer like those that failed.
func (s *shareStates) crashed() {
	for group, count := range s.pending {
		if count > 0 {
			s.mayBeGone(group, kafka.CoordinatorNotAvailable)
		}
	}
	clear(s.pending)
}

// checkDeleted: when the deletion of a group is answered, the share coordinators have deleted its states.
func (s *shareStates) checkDeleted(group string) {
	for o := range s.at[group] {
		if name := s.w.nameOf(o.topic); s.current(group, o) { // they delete those of deleted topics by themselves
			s.w.fail("a deleted group has no states", "%s still has one of %s/%d", group, name, o.index)
		}
	}
}

// changeOffsets sets or deletes a start offset of a share group. The group refuses that while it has members.
func (s *shareStates) changeOffsets(c *client) {
	w, topic := s.w, pick(s.w, c.in.topics)
	if w.chance(0.3) {
		c.send("deletion of the offsets of "+topic, longestWay, writeTimeout+longestWay, func(respond responder) {
			request := &wire.DeleteShareGroupOffsetsRequest{GroupID: c.in.name, Topics: []wire.DeleteShareGroupOffsetsRequestTopics{{TopicName: topic}}}
			s.pending[c.in.name]++
			w.c.DeleteShareGroupOffsets(request, func(_ *wire.DeleteShareGroupOffsetsResponse, err error) {
				s.mayBeGone(c.in.name, err)
				respond(func() {
					c.checkError("deletion of offsets", err, kafka.None, kafka.NonEmptyGroup, kafka.GroupIDNotFound)
				})
			})
		}, func() {})
		return
	}
	w.serial++
	offset, partition := w.serial, int32(w.rng.IntN(4))
	c.send(fmt.Sprintf("offset %d of %s/%d", offset, topic, partition), longestWay, writeTimeout+longestWay, func(respond responder) {
		if sent, again := w.incarnationOf[offset]; again && sent != w.incarnations[topic] { // incarnationOf has one incarnation for each offset
			respond(func() {})
			return
		}
		w.incarnationOf[offset] = w.incarnations[topic]
		o, deletions := owned{w.topics[topic], partition}, s.deletions[c.in.name]
		request := &wire.AlterShareGroupOffsetsRequest{GroupID: c.in.name, Topics: []wire.AlterShareGroupOffsetsRequestTopics{
			{TopicName: topic, Partitions: []wire.AlterShareGroupOffsetsRequestPartitions{{PartitionIndex: partition, StartOffset: offset}}}}}
		w.c.AlterShareGroupOffsets(request, func(r *wire.AlterShareGroupOffsetsResponse, err error) {
			kept := s.deletions[c.in.name] == deletions && !w.outlived(topic, offset)
			if err == nil && r.Responses[0].Partitions[0].ErrorCode == kafka.None && kept {
				w.report.Commits++
				if at, known := s.at[c.in.name][o]; !known || isInitial(at) { // it may be another one that came later
					w.fail("an acknowledged offset is never lost", "%s was set to %d in %s/%d, and begins anew", c.in.name, offset, topic, partition)
					return
				}
				s.set[c.in.name][o] = offset
			}
			respond(func() { c.checkError("change of an offset", err, kafka.None, kafka.NonEmptyGroup) })
		})
	}, func() {})
}

// describeShareGroup describes a share group.
func describeShareGroup(c *group.Coordinator, g *theGroup) (v view, ready bool) {
	c.ShareGroupDescribe(g.name, func(one wire.ShareGroupDescribeResponseGroups, err error) {
		ready = err == nil || kafka.CodeOf(err) == kafka.GroupIDNotFound
		if err == nil {
			v.kind, v.state, v.members = group.Share, one.GroupState, text(one)
		}
	})
	return v, ready
}

// uneven reports a share group whose partitions are not spread evenly: those of all topics together when the members read the same
// ones, otherwise those of each topic. It returns nothing when no member has more than one partition more than another.
func (w *world) uneven(g *theGroup) string {
	existing := func(m member) []string {
		return slices.DeleteFunc(slices.Clone(m.connection().topics), func(topic string) bool { return w.partitionsOf(topic) == 0 })
	}
	living := w.living(g)
	together := [][]string{existing(living[0])}
	if slices.ContainsFunc(living, func(m member) bool { return !slices.Equal(existing(m), together[0]) }) {
		together = nil
		for _, topic := range g.topics {
			together = append(together, []string{topic})
		}
	}
	for _, topics := range together {
		minimum, greatest := math.MaxInt, 0
		for _, m := range living {
			if len(topics) == 0 || !slices.Contains(existing(m), topics[0]) {
				continue
			}
			n := 0
			for _, of := range m.owns() {
				if topic, _ := parsePartition(of); slices.Contains(topics, topic) {
					n++
				}
			}
			minimum, greatest = min(minimum, n), max(greatest, n)
		}
		if greatest-1 > minimum {
			return fmt.Sprintf("members of %s have from %d to %d partitions of %v", g.name, minimum, greatest, topics)
		}
	}
	return ""
}

// isInitial reports whether the group has chosen a start offset itself: none in a new topic, or 0 in an added partition. The offsets
// of the simulator's administrators are positive.
func isInitial(offset int64) bool { return offset == kafka.NoOffset || offset == 0 }
