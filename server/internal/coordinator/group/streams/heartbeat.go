package streams

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams/topology"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/tasks"
)

// The statuses of a heartbeat besides those about topics.
const (
	staleTopology       int8 = 0
	shutdownApplication int8 = 4
	assignmentDelayed   int8 = 5
	missingClientTags   int8 = 6
)

// Step is the result of handling a heartbeat.
type Step struct {
	coordinator.Result
	// Response is sent when the records are committed.
	Response *wire.StreamsGroupHeartbeatResponse
	// Missing are internal topics to be created after that.
	Missing []wire.CreateTopicsRequestTopics
}

// Heartbeat handles a heartbeat, and moves the member one step towards its target assignment.
func (g *Group) Heartbeat(h *Heartbeat, now time.Time) (*Step, error) {
	if h.MemberEpoch < 0 {
		return g.leave(h, now)
	}
	old, replaced, err := g.admit(h)
	if err != nil {
		return nil, err
	}
	c := &change{g: g, now: now, old: old, replaced: replaced, m: h.update(old, replaced), epoch: g.Epoch, response: wire.NewStreamsGroupHeartbeatResponse()}
	c.response.Status = []wire.StreamsGroupHeartbeatResponseStatus{}
	topology, err := g.topologyOf(h)
	if err != nil {
		return nil, err
	}
	configured, err := g.configure(topology)
	if err != nil {
		return nil, err
	}
	owned, err := h.owned(configured.configured)
	if err != nil {
		return nil, err
	}
	reported, err := h.reported(g.reported(h.MemberID))
	if err != nil {
		return nil, err
	}
	c.identify()
	if topology != g.topology {
		c.records = append(c.records, g.topologyRecord(topology))
	} else if c.m.TopologyEpoch < topology.Value.Epoch {
		c.addStatus(staleTopology, "The member's topology epoch %d is behind the group's topology epoch %d.", c.m.TopologyEpoch, topology.Value.Epoch)
	}
	settings := g.env.Settings(g.ID)
	c.advance(configured, settings)

	soft := g.soft()
	if h.TaskOffsets != nil || h.TaskEndOffsets != nil {
		soft.offsets[c.m.ID] = reported
	}
	target := c.aim(configured, settings)
	next, err := g.reconcile(c.m, replaced, target, c.targetEpoch, owned)
	if err != nil {
		return nil, err
	}
	moved := c.from == nil || !next.sameTasks(c.from)
	if moved {
		c.records = append(c.records, g.currentRecord(next))
		c.noteReconciled(next)
	}
	g.watch(next, moved, now)
	if h.ShutdownApplication && soft.shutdown == "" {
		soft.shutdown = next.ID
	}
	c.fillResponse(h, next, owned, configured, settings)
	return &Step{coordinator.Result{Records: c.records}, c.response, slices.Clone(configured.configured.Missing)}, nil
}

// change is what follows from the heartbeat of a member that stays.
type change struct {
	g   *Group
	now time.Time
	// old is the member before the heartbeat, nil for a new one. replaced is set when a static member returns, perhaps with another
	// id; from is then its old state under its new id. Otherwise from is old.
	old, replaced, from, m *Member
	records                []coordinator.Record
	response               *wire.StreamsGroupHeartbeatResponse
	// changed says that the member has changed so that the group must be assigned again.
	changed bool
	// epoch is that of the group, targetEpoch that of the newest target, which was made at targetAt.
	epoch, targetEpoch int32
	targetAt           time.Time
	// due is when the first assignment of a new group is made; zero when none is awaited.
	due time.Time
}

func (c *change) addStatus(status int8, format string, args ...any) {
	c.response.Status = append(c.response.Status, wire.StreamsGroupHeartbeatResponseStatus{StatusCode: status, StatusDetail: fmt.Sprintf(format, args...)})
}

// admit finds the member of a request, nil for a new one. A static member that comes back, under another id or its own, replaces the one
// that left.
func (g *Group) admit(h *Heartbeat) (m, replaced *Member, err error) {
	m, known := g.members.Get(h.MemberID)
	owner, err := g.static.Admit(h.InstanceID, h.MemberID, known, h.MemberEpoch, g.released)
	if err != nil {
		return nil, nil, err
	}
	if owner != "" {
		replaced, _ = g.members.Get(owner)
		return m, replaced, nil
	}
	const rejoin = "The member must abandon all its partitions and rejoin."
	switch {
	case h.MemberEpoch == 0:
		if !known && g.members.Len() >= g.env.Config.MaxSize {
			return nil, nil, kafka.GroupMaxSizeReached.Errorf("The streams group has reached its maximum capacity of %d members.", g.env.Config.MaxSize)
		}
	case !known:
		return nil, nil, g.unknown(h.MemberID)
	case h.MemberEpoch > m.epoch:
		return nil, nil, kafka.FencedMemberEpoch.Errorf("The streams group member has a greater member epoch (%d) than the one known by the group coordinator (%d). %s", h.MemberEpoch, m.epoch, rejoin)
	case h.MemberEpoch < m.epoch && !(h.MemberEpoch == m.before && h.ActiveTasks != nil && h.has().Within(m.assigned)): // unless it has missed the response that brought it here
		return nil, nil, kafka.FencedMemberEpoch.Errorf("The streams group member has a smaller member epoch (%d) than the one known by the group coordinator (%d). %s", h.MemberEpoch, m.epoch, rejoin)
	}
	return m, nil, nil
}

// released reports whether another member may take over the instance id of a static member.
func (g *Group) released(id string) bool {
	m, _ := g.members.Get(id)
	return m.epoch == leftForNow
}

// has returns the tasks that the member reports.
func (h *Heartbeat) has() tasks.Assignment {
	return tasks.Assignment{Active: tasks.Read(h.ActiveTasks), Standby: tasks.Read(h.StandbyTasks), Warmup: tasks.Read(h.WarmupTasks)}
}

// owned is has, but nil if the member reports nothing. A joining member has no tasks. The error says that a reported task does not
// exist.
func (h *Heartbeat) owned(c *topology.Configured) (*tasks.Assignment, error) {
	if h.ActiveTasks == nil && h.MemberEpoch != 0 {
		return nil, nil
	}
	has := h.has()
	if c.Problem != nil {
		return &has, nil
	}
	for _, t := range slices.Concat(has.Active, has.Standby, has.Warmup) {
		switch s := c.Subtopology(t.Subtopology); {
		case s == nil:
			return nil, kafka.InvalidRequest.Errorf("Subtopology %s does not exist in the topology.", t.Subtopology)
		case t.Partition < 0 || t.Partition >= s.Tasks:
			return nil, kafka.InvalidRequest.Errorf("Task %d for subtopology %s is invalid. Number of tasks for this subtopology: %d", t.Partition, t.Subtopology, s.Tasks)
		}
	}
	return &has, nil
}

// update returns the member with the fields of the request; absent fields keep their values.
func (h *Heartbeat) update(old, replaced *Member) *Member {
	m := &Member{RebalanceTimeoutMs: -1, TopologyEpoch: topology.None, state: stable}
	if old != nil {
		*m = *old
	}
	if replaced != nil { // it begins again with the tasks that it had
		*m = *replaced
		m.epoch, m.before = 0, 0
	}
	m.ID, m.ClientID, m.Host = h.MemberID, h.ClientID, h.Host
	if h.InstanceID != nil {
		m.Instance = h.InstanceID
	}
	if h.RackID != nil {
		m.Rack = h.RackID
	}
	if h.RebalanceTimeoutMs != -1 {
		m.RebalanceTimeoutMs = h.RebalanceTimeoutMs
	}
	if h.Topology != nil {
		m.TopologyEpoch = h.Topology.Epoch
	}
	if h.ProcessID != nil {
		m.Process = *h.ProcessID
	}
	if h.ClientTags != nil {
		m.Tags = make(map[string]string, len(h.ClientTags))
		for _, t := range h.ClientTags {
			m.Tags[t.Key] = t.Value
		}
	}
	if h.UserEndpoint != nil {
		m.Endpoint = &endpoint{h.UserEndpoint.Host, h.UserEndpoint.Port}
	} else if h.MemberEpoch == 0 {
		m.Endpoint = nil
	}
	return m
}

// topologyOf is the topology of the group, or the one that its first member brings.
func (g *Group) topologyOf(h *Heartbeat) (*topology.Topology, error) {
	if h.topology == nil {
		if g.topology == nil {
			return nil, kafka.StreamsInvalidTopology.Errorf("The group %s has no topology.", g.ID)
		}
		return g.topology, nil
	}
	switch {
	case g.topology == nil:
		return h.topology, nil
	case g.topology.Value.Epoch <= h.topology.Value.Epoch && !g.topology.Equal(h.topology):
		return nil, kafka.InvalidRequest.Errorf("Topology updates are not supported yet.")
	}
	return g.topology, nil
}

// identify makes the records that describe the member.
func (c *change) identify() {
	g := c.g
	c.from = c.old
	if c.replaced != nil {
		again := *c.replaced
		again.ID, again.epoch, again.before = c.m.ID, 0, 0
		c.from = &again
		target, _ := g.Target.Get(c.replaced.ID)
		c.records = append(g.memberTombstones(c.replaced.ID), g.memberRecord(&again), g.targetRecord(c.m.ID, target), g.currentRecord(&again))
	}
	if c.from == nil || !c.m.sameMetadata(c.from) {
		c.records = append(c.records, g.memberRecord(c.m))
		c.changed = c.from == nil || c.m.Instance == nil || !c.m.sameConfig(c.from)
	}
}

// advance raises the group epoch if the members, topics or settings have changed.
func (c *change) advance(l *configuredTopology, s Settings) {
	g := c.g
	if !c.changed && g.current(l, s) {
		if c.replaced != nil {
			g.Note(history.Event{Kind: history.Returned, At: c.now, Member: c.m.noted()})
		}
		return
	}
	c.epoch++
	cause := history.Event{Kind: history.Rejoined, At: c.now, Member: c.m.noted()}
	switch {
	case c.replaced != nil:
		cause.Kind = history.Returned
	case c.old == nil:
		cause.Kind = history.Joined
	case !c.changed:
		cause.Kind, cause.Member = g.reason(l), nil
	}
	g.NoteBegan(g.Note(cause), c.epoch, c.now)
	c.records = append(c.records, g.epochRecord(c.epoch, l.hash, g.detailsOf(l, s)))
}

// aim returns the target of the member, which is made again when it is time.
func (c *change) aim(l *configuredTopology, s Settings) tasks.Assignment {
	g := c.g
	delay := g.Timer(timerDelay, "")
	if _, set := g.env.Timers.At(delay); !set && g.Empty() && s.InitialDelay > 0 {
		g.env.Timers.Set(delay, c.now.Add(s.InitialDelay))
	}
	c.targetEpoch, c.targetAt = g.TargetEpoch, time.UnixMilli(g.TargetMs)
	if due, set := g.env.Timers.At(delay); set {
		c.due = due
		c.addStatus(assignmentDelayed, "Assignment delayed due to the configured initial rebalance delay.")
		return tasks.Assignment{}
	}
	id := c.m.ID
	if c.replaced != nil {
		id = c.replaced.ID
	}
	target, _ := g.Target.Get(id)
	switch {
	case c.epoch <= c.targetEpoch:
	case g.details.validated != topology.None && g.Plan(c.now): // without its topics the group has no assignment that could be followed too soon
		c.addStatus(assignmentDelayed, "Assignment delayed due to the configured assignment interval.")
	default:
		made, all := g.retarget(c.m, c.replaced, l, s, c.epoch, c.now)
		c.records, target = append(c.records, made...), all[c.m.ID]
		c.targetEpoch, c.targetAt = c.epoch, c.now
	}
	return target
}

// fillResponse fills in the response.
func (c *change) fillResponse(h *Heartbeat, next *Member, owned *tasks.Assignment, l *configuredTopology, s Settings) {
	g, r, timing, soft := c.g, c.response, c.g.env.Timing(c.g.ID), c.g.soft()
	pace := timing.Pace(c.epoch > c.targetEpoch, c.targetAt, c.now)
	if !c.due.IsZero() {
		pace = timing.Within(c.due.Sub(c.now))
	}
	r.MemberID, r.MemberEpoch, r.HeartbeatIntervalMs = next.ID, next.epoch, int32(pace.Milliseconds())
	r.TaskOffsetIntervalMs, r.AcceptableRecoveryLag = int32(s.OffsetInterval.Milliseconds()), s.RecoveryLag

	changed := c.from == nil && next.assigned.Len() > 0 || c.from != nil && !next.assigned.Equal(c.from.assigned)
	differs := owned != nil && !owned.Equal(next.assigned)
	send := h.MemberEpoch == 0 || changed || differs && h.MemberEpoch != c.old.epoch // an old epoch shows that a response was lost
	if send || owned != nil && !differs {
		delete(soft.differs, next.ID)
	}
	if send || soft.resend(next.ID, differs, c.now) {
		r.ActiveTasks = tasks.List[wire.StreamsGroupHeartbeatResponseActiveTasks](next.assigned.Active)
		r.StandbyTasks = tasks.List[wire.StreamsGroupHeartbeatResponseStandbyTasks](next.assigned.Standby)
		r.WarmupTasks = tasks.List[wire.StreamsGroupHeartbeatResponseWarmupTasks](next.assigned.Warmup)
	}
	var before *endpoint
	if c.from != nil {
		before = c.from.Endpoint
	}
	if !equal(before, next.Endpoint) || changed && next.Endpoint != nil {
		soft.endpoints++
	}
	if r.EndpointInformationEpoch = soft.endpoints; h.EndpointInformationEpoch != soft.endpoints {
		r.PartitionsByUserEndpoint = g.endpoints(g.with(next, c.replaced), l)
	}

	if problem := l.configured.Problem; problem != nil {
		c.addStatus(problem.Status, "%s", problem.Detail)
	}
	if soft.shutdown != "" {
		c.addStatus(shutdownApplication, "Streams group member %s encountered a fatal error and requested a shutdown for the entire application.", soft.shutdown)
	}
	var missing []string
	for _, tag := range s.Tags {
		if _, has := next.Tags[tag]; !has {
			missing = append(missing, tag)
		}
	}
	if missing != nil && h.Version >= 1 {
		c.addStatus(missingClientTags, "Missing required client tags for rack-aware standby assignment: %v. Configure them via 'client.tag.<tagKey>' in your Streams config.", missing)
	}
}

// noteReconciled notes the end of a rebalance, once next was the last member that had something to do.
func (c *change) noteReconciled(next *Member) {
	g := c.g
	if c.epoch != c.targetEpoch || !next.settled(c.targetEpoch) || !c.due.IsZero() {
		return
	}
	members := g.with(next, c.replaced)
	g.NoteReconciled(history.Event{At: c.now, Epoch: c.epoch, Members: int32(len(members)), Member: next.noted()}, func(yield func(string) bool) {
		for _, m := range members {
			if !yield(m.ID) {
				return
			}
		}
	}, func(id string) bool {
		m, there := g.members.Get(id)
		return there && id != next.ID && !m.settled(c.targetEpoch)
	})
}

// leave removes a member. A static member may leave temporarily: it then keeps its tasks until its session ends.
func (g *Group) leave(h *Heartbeat, now time.Time) (*Step, error) {
	if err := g.static.Check(h.InstanceID, h.MemberID); err != nil {
		return nil, err
	}
	m, ok := g.members.Get(h.MemberID)
	if !ok {
		return nil, g.unknown(h.MemberID)
	}
	if h.ShutdownApplication && g.soft().shutdown == "" { // Kafka also takes that from a member that it does not know
		g.soft().shutdown = m.ID
	}
	response := wire.NewStreamsGroupHeartbeatResponse()
	response.MemberID, response.MemberEpoch, response.Status = m.ID, h.MemberEpoch, []wire.StreamsGroupHeartbeatResponseStatus{}
	if h.MemberEpoch == leftForNow {
		g.Note(history.Event{Kind: history.LeftForNow, At: now, Member: m.noted()})
		gone := *m
		gone.epoch, gone.revoking, gone.since = leftForNow, tasks.Assignment{}, map[tasks.ID]int32{}
		for _, t := range m.assigned.Active {
			gone.since[t] = 0 // the member that comes back under another id may commit for them in any epoch
		}
		return &Step{Result: coordinator.Result{Records: []coordinator.Record{g.currentRecord(&gone)}}, Response: response}, nil
	}
	return &Step{Result: g.dismiss(m, g.Note(history.Event{Kind: history.Left, At: now, Member: m.noted()}), now), Response: response}, nil
}

// dismiss takes a member out, for a cause. Its timers stay: if the records cannot be stored the member is still there, and else they find
// none.
func (g *Group) dismiss(m *Member, cause history.Event, now time.Time) coordinator.Result {
	epoch := g.Epoch + 1
	records := append(g.memberTombstones(m.ID), g.epochRecord(epoch, g.Hash, g.details))
	if g.members.Len() > 1 {
		g.Plan(now)
		g.NoteBegan(cause, epoch, now)
		return coordinator.Result{Records: records}
	}
	g.NoteEmptied(epoch, now)
	// There is nothing to assign, and the next member need not wait for another assignment.
	return coordinator.Result{Records: append(records, g.targetEpochRecord(epoch, 0))}
}
