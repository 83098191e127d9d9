package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator/group"
)

// streamsMember is a member of a streams group (KIP-1071): a thread of an application that reads all topics of the group in one
// subtopology, and keeps a state with a changelog.
type streamsMember struct {
	client
	id, process string
	epoch       int32
	runs        []int32 // the numbers of its active tasks
	copies      []int32 // those of its standby tasks
	// whole says that the next heartbeat includes the tasks. Otherwise it does when they have changed.
	whole bool
	busy  bool // closing tasks
}

// subtopology is the only one of the application.
const subtopology = "0"

// changelog is the internal topic of a group.
func (g *theGroup) changelog() string { return g.name + "-changelog" }

// task is a task as checkOwners and the ledger know it, which know partitions of topics.
func task(index int32) owned { return owned{index: index} }

func (m *streamsMember) owns() []string {
	var list []string
	for _, p := range m.runs {
		for _, topic := range m.topics {
			if p < m.w.partitionsOf(topic) {
				list = append(list, fmt.Sprintf("%s/%d", topic, p))
			}
		}
	}
	return list
}

func (m *streamsMember) settled() bool { return m.epoch > 0 && !m.busy }

// resubscribe does not change what the member reads, since an application cannot change its topology. The member reports its tasks again.
func (m *streamsMember) resubscribe() { m.whole = true }

func (m *streamsMember) soon() {
	m.whole = true
	m.later(m.w.between(50*time.Millisecond, 500*time.Millisecond), m.step)
}

func (m *streamsMember) step() {
	if owned := m.owns(); m.epoch > 0 && len(owned) > 0 && m.w.chance(0.3) {
		m.commit(m.id, m.epoch, pick(m.w, owned), m.committed, m.soon)
		return
	}
	m.heartbeat()
}

func (m *streamsMember) committed(err error) {
	m.w.logf("%s: commit: %v", m.name, kafka.CodeOf(err))
	switch kafka.CodeOf(err) {
	case kafka.None:
	case kafka.UnknownMemberID, kafka.GroupIDNotFound:
		m.fenced()
		return
	default:
		m.checkError("commit", err, kafka.StaleMemberEpoch, kafka.UnknownTopicOrPartition)
	}
	m.later(m.w.between(heartbeatInterval/8, heartbeatInterval/2), m.step)
}

// fenced gives everything up and joins again.
func (m *streamsMember) fenced() {
	m.runs, m.copies, m.epoch, m.busy = nil, nil, 0, false
	m.soon()
}

func (m *streamsMember) request(epoch int32) *wire.StreamsGroupHeartbeatRequest {
	r := wire.NewStreamsGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch, r.InstanceID = m.in.name, m.id, epoch, m.instance
	return r
}

func (m *streamsMember) heartbeat() {
	request := m.request(m.epoch)
	if m.epoch == 0 {
		request.RebalanceTimeoutMs, request.ProcessID = int32(rebalanceTimeout.Milliseconds()), &m.process
		request.Topology = &wire.StreamsGroupHeartbeatRequestTopology{Subtopologies: []wire.StreamsGroupHeartbeatRequestSubtopologies{{
			SubtopologyID: subtopology, SourceTopics: m.topics, StateChangelogTopics: []wire.StreamsGroupHeartbeatRequestStateChangelogTopics{{Name: m.in.changelog()}},
		}}}
	}
	if m.epoch == 0 || m.whole || m.repeated {
		runs, copies := m.runs, m.copies
		if m.w.bug == StopsEarly {
			runs, copies = nil, nil
		}
		request.ActiveTasks, request.StandbyTasks, request.WarmupTasks = []wire.StreamsGroupHeartbeatRequestActiveTasks{}, []wire.StreamsGroupHeartbeatRequestStandbyTasks{}, []wire.StreamsGroupHeartbeatRequestWarmupTasks{}
		if len(runs) > 0 {
			request.ActiveTasks = append(request.ActiveTasks, wire.StreamsGroupHeartbeatRequestActiveTasks{SubtopologyID: subtopology, Partitions: runs})
		}
		if len(copies) > 0 {
			request.StandbyTasks = append(request.StandbyTasks, wire.StreamsGroupHeartbeatRequestStandbyTasks{SubtopologyID: subtopology, Partitions: copies})
		}
	}
	m.whole, m.repeated = false, false
	m.send(fmt.Sprintf("heartbeat in epoch %d with %v and copies of %v", m.epoch, m.runs, m.copies), 0, sessionTimeout, func(respond responder) {
		again := *request
		m.w.c.StreamsGroupHeartbeat(&again, m.w.caller(m.name, 1), func(r *wire.StreamsGroupHeartbeatResponse, missing []wire.CreateTopicsRequestTopics, err error) {
			if err == nil {
				m.w.reached(m.in, r.MemberID, r.MemberEpoch)
			}
			for _, t := range missing {
				m.w.makeInternal(t.Name, t.NumPartitions)
			}
			respond(func() { m.heard(r, err) })
		})
	}, m.soon)
}

// makeInternal has the controller create a topic.
func (w *world) makeInternal(name string, partitions int32) {
	w.after(w.delay(), func() {
		w.whenAwake(func() {
			if _, there := w.topics[name]; !there && w.up {
				w.createTopic(name, int(partitions))
			}
		})
	})
}

func (m *streamsMember) heard(r *wire.StreamsGroupHeartbeatResponse, err error) {
	switch kafka.CodeOf(err) {
	case kafka.None:
	case kafka.UnknownMemberID, kafka.FencedMemberEpoch, kafka.GroupIDNotFound:
		m.w.logf("%s: is fenced: %v", m.name, kafka.CodeOf(err))
		m.fenced()
		return
	case kafka.FencedInstanceID:
		m.replaced()
		return
	case kafka.UnreleasedInstanceID:
		if slices.ContainsFunc(m.w.living(m.in), func(o member) bool {
			c := o.connection()
			return c != &m.client && c.instance != nil && *c.instance == *m.instance
		}) {
			m.replaced()
			return
		}
		m.soon()
		return
	case kafka.InvalidRequest: // a topic was made again with fewer partitions
		m.w.logf("%s: has tasks that do not exist: %v", m.name, err)
		m.fenced()
		return
	default:
		m.checkError("heartbeat", err)
		m.soon()
		return
	}
	m.epoch = r.MemberEpoch
	next := time.Duration(r.HeartbeatIntervalMs) * time.Millisecond
	if r.ActiveTasks == nil {
		m.later(next, m.step)
		return
	}
	var runs, copies []int32
	for _, t := range r.ActiveTasks {
		runs = append(runs, t.Partitions...)
	}
	for _, t := range r.StandbyTasks {
		copies = append(copies, t.Partitions...)
	}
	take := func() {
		m.whole = m.whole || !slices.Equal(m.runs, runs) || !slices.Equal(m.copies, copies)
		m.runs, m.copies, m.busy = runs, copies, false
		m.w.logf("%s: runs %v in epoch %d, and has copies of %v", m.name, m.runs, m.epoch, m.copies)
	}
	if !slices.ContainsFunc(m.runs, func(p int32) bool { return !slices.Contains(runs, p) }) && !slices.ContainsFunc(m.copies, func(p int32) bool { return !slices.Contains(copies, p) }) {
		take()
		m.later(next, m.step)
		return
	}
	// It closes the tasks that it loses, which takes a while.
	m.busy = true
	took := m.w.between(time.Millisecond, time.Second)
	if m.w.faultChance(0.1) {
		took = m.w.between(rebalanceTimeout/2, 2*rebalanceTimeout)
	}
	epoch := m.epoch
	m.later(took, func() {
		if m.busy && m.epoch == epoch {
			take()
			m.step()
		}
	})
}

func (m *streamsMember) leave() {
	request := m.request(leaveEpoch)
	if m.instance != nil && m.w.chance(0.7) {
		request.MemberEpoch = wentForNow
	}
	m.runs, m.copies = nil, nil
	m.send("leave", 0, writeTimeout, func(respond responder) {
		again := *request
		m.w.c.StreamsGroupHeartbeat(&again, m.w.caller(m.name, 1), func(*wire.StreamsGroupHeartbeatResponse, []wire.CreateTopicsRequestTopics, error) { respond(func() {}) })
	}, func() {})
	m.dead = true
}

// checkProcesses: of the members of a process, as far as the coordinator counts them, no two have a task. They would use the same
// directory for its state.
func (w *world) checkProcesses() {
	holders := map[string]string{}
	for _, m := range w.members {
		s, ok := m.(*streamsMember)
		if !ok || s.dead {
			continue
		}
		if _, counts := w.ledger.members[memberKey(s.in.name, s.id)]; !counts {
			continue // it is fenced, and does not know yet
		}
		for _, p := range slices.Concat(s.runs, s.copies) {
			key := fmt.Sprint(s.in.name, " ", s.process, " ", p)
			if other, taken := holders[key]; taken && other != s.name {
				w.fail("a process has a task once", "%s and %s of %s both have task %d", other, s.name, s.process, p)
			}
			holders[key] = s.name
		}
	}
}

// repair does what the operator of an application does: it creates topics that were deleted, and gives the changelog as many partitions as
// the application has tasks.
func (w *world) repair(g *theGroup) {
	if !w.up || w.now < w.asleepUntil {
		return
	}
	tasks := int32(0)
	for _, topic := range g.topics {
		if _, there := w.topics[topic]; !there {
			w.createTopic(topic, 1+w.rng.IntN(4))
		}
		tasks = max(tasks, w.partitionsOf(topic))
	}
	switch has := w.partitionsOf(g.changelog()); {
	case has > tasks:
		w.deleteTopic(g.changelog())
	case has > 0 && has < tasks:
		w.createTopic(g.changelog(), int(tasks-has))
	}
}

// describeStreamsGroup describes a streams group, without what members have reported and no record has.
func describeStreamsGroup(c *group.Coordinator, g *theGroup, v *view) (ready bool) {
	c.StreamsGroupDescribe(g.name, func(one wire.StreamsGroupDescribeResponseGroups, err error) {
		ready = err == nil || kafka.CodeOf(err) == kafka.GroupIDNotFound
		if err == nil {
			v.kind, v.state, v.members = group.Streams, one.GroupState, text(one)
		}
	})
	return ready
}
