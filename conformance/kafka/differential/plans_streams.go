package differential

import (
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// words is the topology of an application that counts words: it reads t, and writes and reads a repartition topic, whose counts have a
// changelog. Both are made by the coordinator, and taken away with the topics of the sequence.
func (w *world) words(group string, t *topic) *wire.StreamsGroupHeartbeatRequestTopology {
	repartition, changelog := group+"-words-repartition", group+"-words-changelog"
	w.seq.Topics = append(w.seq.Topics, repartition, changelog)
	return &wire.StreamsGroupHeartbeatRequestTopology{Subtopologies: []wire.StreamsGroupHeartbeatRequestSubtopologies{
		{SubtopologyID: "0", SourceTopics: []string{t.name}, RepartitionSinkTopics: []string{repartition}},
		{SubtopologyID: "1", RepartitionSourceTopics: []wire.StreamsGroupHeartbeatRequestRepartitionSourceTopics{{Name: repartition}},
			StateChangelogTopics: []wire.StreamsGroupHeartbeatRequestStateChangelogTopics{{Name: changelog, TopicConfigs: []wire.StreamsGroupHeartbeatRequestStateChangelogTopicsTopicConfigs{{Key: "cleanup.policy", Value: "compact"}}}}},
	}}
}

// copies is the topology of an application that has no state.
func copies(t *topic) *wire.StreamsGroupHeartbeatRequestTopology {
	return &wire.StreamsGroupHeartbeatRequestTopology{Subtopologies: []wire.StreamsGroupHeartbeatRequestSubtopologies{{SubtopologyID: "0", SourceTopics: []string{t.name}}}}
}

// work is a heartbeat of a member of a streams group: what it runs when it joins, and nothing but its epoch afterwards.
func (w *world) work(m *member, topology *wire.StreamsGroupHeartbeatRequestTopology, change func(s *Side, r *wire.StreamsGroupHeartbeatRequest)) {
	version := w.at(wire.KeyStreamsGroupHeartbeat)
	step := w.request(m, "heartbeat", wire.KeyStreamsGroupHeartbeat, version, func(s *Side) wire.Message {
		r := s.working(m, topology)
		if change != nil {
			change(s, r)
		}
		return r
	})
	step.After = func(s *Side, answer wire.Message) { s.told(m, answer.(*wire.StreamsGroupHeartbeatResponse)) }
}

func (s *Side) working(m *member, topology *wire.StreamsGroupHeartbeatRequestTopology) *wire.StreamsGroupHeartbeatRequest {
	s.members[m.name] = m.id
	r := wire.NewStreamsGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch, r.InstanceID = m.group, m.id, s.generations[m.name], m.instance
	if r.MemberEpoch == 0 {
		r.RebalanceTimeoutMs, r.Topology, r.ProcessID, r.ClientTags = 60000, topology, ptr("process of "+m.id), []wire.StreamsGroupHeartbeatRequestClientTags{}
		r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []wire.StreamsGroupHeartbeatRequestActiveTasks{}, []wire.StreamsGroupHeartbeatRequestStandbyTasks{}, []wire.StreamsGroupHeartbeatRequestWarmupTasks{}
	}
	return r
}

// told notes what a member was told.
func (s *Side) told(m *member, r *wire.StreamsGroupHeartbeatResponse) {
	if r.ErrorCode != kafka.None {
		return
	}
	s.generations[m.name] = max(r.MemberEpoch, 0)
	if r.ActiveTasks != nil {
		s.tasks[m.name] = []wire.StreamsGroupHeartbeatRequestActiveTasks{}
		for _, task := range r.ActiveTasks {
			s.tasks[m.name] = append(s.tasks[m.name], wire.StreamsGroupHeartbeatRequestActiveTasks(task))
		}
	}
}

// runs is the heartbeat of a member that says what it runs: what it was told to run.
func (w *world) runs(m *member) {
	w.work(m, nil, func(s *Side, r *wire.StreamsGroupHeartbeatRequest) { s.running(m, r) })
}

func (s *Side) running(m *member, r *wire.StreamsGroupHeartbeatRequest) {
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = s.tasks[m.name], []wire.StreamsGroupHeartbeatRequestStandbyTasks{}, []wire.StreamsGroupHeartbeatRequestWarmupTasks{}
}

// rests is the last heartbeat of a member: for good (-1) or, a static one, for now (-2).
func (w *world) rests(m *member, epoch int32) {
	w.work(m, nil, func(s *Side, r *wire.StreamsGroupHeartbeatRequest) {
		*r = *wire.NewStreamsGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch, r.InstanceID = m.group, m.id, epoch, m.instance
	})
}

// given beats, outside of what is compared, until a member has so many active tasks: internal topics come in their own time.
func (w *world) given(m *member, topology *wire.StreamsGroupHeartbeatRequestTopology, tasks int) {
	w.add(Step{What: "await the tasks of " + m.name, Settle: func(s *Side) (bool, error) {
		r := s.working(m, topology)
		if r.MemberEpoch > 0 {
			s.running(m, r)
		}
		answer, err := s.call(r, wire.KeyStreamsGroupHeartbeat, 0)
		if err != nil {
			return false, err
		}
		s.told(m, answer.(*wire.StreamsGroupHeartbeatResponse))
		n := 0
		for _, task := range s.tasks[m.name] {
			n += len(task.Partitions)
		}
		return n == tasks, nil
	}})
}

func (w *world) describeStreams(groups ...string) {
	version := w.at(wire.KeyStreamsGroupDescribe)
	w.add(Step{What: "describe streams groups", Key: wire.KeyStreamsGroupDescribe, Version: version, Make: func(s *Side) wire.Message {
		r := wire.NewStreamsGroupDescribeRequest()
		r.GroupIDs, r.IncludeAuthorizedOperations, r.IncludeTopologyDescription = groups, len(groups)%2 == 0, version > 0 && len(groups) == 1
		return r
	}})
}

// lookAtStreams asks for everything that there is to know of a streams group.
func (w *world) lookAtStreams(group string, t *topic) {
	w.describeStreams(group)
	w.listGroups(nil, []string{"streams"})
	w.fetchOffsets(group, t, nil, 0)
}

func (w *world) streamsMember(group, id string, t *topic) *member {
	return &member{group: group, name: w.name(), id: id, topic: t.name}
}

var streamsValid = []move{
	func(w *world) { // one member, from its join to the group's end
		t := w.makeRead(3)
		m := w.streamsMember(w.group(), "a", t)
		w.given(m, copies(t), 3)
		w.runs(m)
		w.work(m, nil, nil)
		w.commitIn(m, t, nil)
		w.lookAtStreams(m.group, t)
		w.describeGroups(m.group)
		w.describeConsumers(m.group)
		w.deleteOffsets(m.group, t.name, 0)
		w.deleteGroups(m.group)
		w.rests(m, -1)
		w.lookAtStreams(m.group, t)
		w.deleteOffsets(m.group, t.name, 0)
		w.deleteGroups(m.group)
		w.lookAtStreams(m.group, t)
	},
	func(w *world) { // internal topics, which the coordinator makes
		t := w.makeRead(2)
		m := w.streamsMember(w.group(), "a", t)
		w.given(m, w.words(m.group, t), 4)
		w.runs(m)
		w.lookAtStreams(m.group, t)
		w.rests(m, -1)
	},
	func(w *world) { // a second member takes tasks over when the first has given them up
		t := w.makeRead(4)
		a := w.streamsMember(w.group(), "a", t)
		b := w.streamsMember(a.group, "b", t)
		w.given(a, copies(t), 4)
		w.runs(a)
		w.work(b, copies(t), nil)
		w.describeStreams(a.group)
		w.work(a, nil, nil)
		w.runs(a)
		w.runs(b)
		w.runs(b)
		w.describeStreams(a.group)
		w.rests(a, -1)
		w.runs(b)
		w.runs(b)
		w.describeStreams(a.group)
		w.rests(b, -1)
	},
	func(w *world) { // a static member leaves for a while
		t := w.makeRead(2)
		m := w.streamsMember(w.group(), "a", t)
		m.instance = ptr("instance of " + m.name)
		w.given(m, copies(t), 2)
		w.runs(m)
		w.rests(m, -2)
		w.describeStreams(m.group)
		again := &member{group: m.group, name: w.name(), id: "b", instance: m.instance, topic: t.name}
		w.work(again, copies(t), nil)
		w.describeStreams(m.group)
		w.rests(again, -1)
	},
	func(w *world) { // topics that are not there
		t := w.topic()
		m := w.streamsMember(w.group(), "a", t)
		w.work(m, copies(&topic{name: "nothing"}), nil)
		w.work(m, nil, nil)
		w.describeStreams(m.group)
		w.rests(m, -1)
	},
}

var streamsBad = []move{
	func(w *world) { // wrong epochs, and members that there are not
		t := w.makeRead(1)
		m := w.streamsMember(w.group(), "a", t)
		w.given(m, copies(t), 1)
		w.runs(m)
		for _, epoch := range []int32{1, 99, -3} {
			w.work(m, nil, func(s *Side, r *wire.StreamsGroupHeartbeatRequest) { r.MemberEpoch = epoch })
			w.commitIn(m, t, func(s *Side, r *wire.OffsetCommitRequest) { r.GenerationIDOrMemberEpoch = epoch })
		}
		for _, id := range []string{"", " ", "nobody", strings.Repeat("n", 40)} {
			w.work(m, nil, func(s *Side, r *wire.StreamsGroupHeartbeatRequest) { r.MemberID = id })
			w.work(m, nil, func(s *Side, r *wire.StreamsGroupHeartbeatRequest) { r.MemberID, r.MemberEpoch = id, -1 })
		}
		w.commitAs(m.group, nil, t, nil, 0)
		w.describeStreams(m.group)
		w.rests(m, -1)
	},
	func(w *world) { // no group, and one of another type
		t := w.makeRead(1)
		for _, g := range []string{"", " ", "no such group"} {
			m := w.streamsMember(g, "a", t)
			w.work(m, nil, func(s *Side, r *wire.StreamsGroupHeartbeatRequest) { r.MemberEpoch = 1 })
			w.rests(m, -1)
			w.describeStreams(g)
			w.describeStreams(g, g)
		}
		c := w.consumerOf(w.group(), "a", t)
		w.consume(c, nil)
		w.work(w.streamsMember(c.group, "b", t), copies(t), nil)
		w.describeStreams(c.group)
		w.goes(c, -1)
	},
	func(w *world) { // what a member may not say when it joins
		t := w.makeRead(1)
		m := w.streamsMember(w.group(), "a", t)
		for _, spoil := range []func(r *wire.StreamsGroupHeartbeatRequest){
			func(r *wire.StreamsGroupHeartbeatRequest) { r.RebalanceTimeoutMs = -1 },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.Topology = nil },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.ActiveTasks = nil },
			func(r *wire.StreamsGroupHeartbeatRequest) {
				r.ActiveTasks = []wire.StreamsGroupHeartbeatRequestActiveTasks{{SubtopologyID: "0", Partitions: []int32{0}}}
			},
			func(r *wire.StreamsGroupHeartbeatRequest) { r.StandbyTasks = nil },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.WarmupTasks = nil },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.ProcessID = nil },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.ProcessID = ptr("") },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.ClientTags = nil },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.InstanceID = ptr("") },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.RackID = ptr(" ") },
			func(r *wire.StreamsGroupHeartbeatRequest) { r.Topology.Epoch = -1 },
		} {
			w.work(m, copies(t), func(s *Side, r *wire.StreamsGroupHeartbeatRequest) {
				r.Topology = copies(t)
				spoil(r)
			})
			w.rests(m, -1)
		}
	},
	func(w *world) { // another topology than the group's
		t := w.makeRead(1)
		m := w.streamsMember(w.group(), "a", t)
		w.given(m, copies(t), 1)
		w.runs(m)
		other := copies(&topic{name: "other"})
		w.work(w.streamsMember(m.group, "b", t), other, nil)
		w.rests(m, -1)
		w.work(w.streamsMember(m.group, "c", t), other, nil)
		w.describeStreams(m.group)
	},
}
