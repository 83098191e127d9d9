package share

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/rebalance"
)

// Heartbeat is one ShareGroupHeartbeat request.
type Heartbeat struct {
	*wire.ShareGroupHeartbeatRequest
	ClientID, Host string
}

// Check validates a request without regard to the group's state.
func Check(r *wire.ShareGroupHeartbeatRequest) error {
	blank := func(s string) bool { return strings.TrimSpace(s) == "" }
	switch {
	case blank(r.MemberID):
		return kafka.InvalidRequest.Errorf("MemberId can't be empty.")
	case blank(r.GroupID):
		return kafka.InvalidRequest.Errorf("GroupId can't be empty.")
	case r.RackID != nil && blank(*r.RackID):
		return kafka.InvalidRequest.Errorf("RackId can't be empty.")
	case r.MemberEpoch == 0 && len(r.SubscribedTopicNames) == 0:
		return kafka.InvalidRequest.Errorf("SubscribedTopicNames must be set in first request.")
	case r.MemberEpoch < leaveEpoch:
		return kafka.InvalidRequest.Errorf("MemberEpoch is invalid.")
	}
	return nil
}

// Step is the result of handling a heartbeat.
type Step struct {
	coordinator.Result
	// Response is sent when the records are committed.
	Response *wire.ShareGroupHeartbeatResponse
	// Initialize, unless nil, is sent to the share coordinator after that; the group gets the answer by Initialized.
	Initialize *Initialization
	// ForgetConfigured says that the notes of the group's first configuration can then be deleted from the metadata.
	ForgetConfigured bool
}

// Heartbeat keeps a member alive, updates its subscription, and gives it its assignment.
func (g *Group) Heartbeat(h *Heartbeat, now time.Time) (*Step, error) {
	if h.MemberEpoch == leaveEpoch {
		return g.leave(h, now)
	}
	old, err := g.admit(h)
	if err != nil {
		return nil, err
	}
	m := h.update(old)
	var records []coordinator.Record
	if old == nil || !m.sameMetadata(old) {
		records = append(records, g.memberRecord(m))
	}
	var before []string
	if old != nil {
		before = old.Topics
	}
	same := slices.Equal(before, m.Topics)
	epoch, hash, ready := g.Epoch, g.Hash, g.unassigned()
	if !same || ready || !g.KnowsHash() {
		hash = g.hashWith(before, m.Topics)
	}
	if !same || ready || hash != g.Hash {
		epoch++
		g.NoteBegan(g.noteHeard(m, old == nil, same, ready, now), epoch, now)
		records = append(records, g.epochRecord(epoch, hash))
	}

	target, _ := g.Target.Get(m.ID)
	targetEpoch, targetAt := g.TargetEpoch, time.UnixMilli(g.TargetMs)
	if epoch > targetEpoch && (g.firstPartitions() || !g.Plan(now)) {
		made, all := g.retarget(g.with(m), epoch, now)
		records, target = append(records, made...), all[m.ID]
		targetEpoch, targetAt = epoch, now
	}
	next := g.reconcile(m, target, targetEpoch, same)
	if old == nil || next.epoch != old.epoch || next.before != old.before || !next.assigned.Equal(old.assigned) {
		records = append(records, g.currentRecord(next))
		g.noteReconciled(next, epoch, targetEpoch, now)
	}
	step := &Step{Response: wire.NewShareGroupHeartbeatResponse(), ForgetConfigured: g.hasUsedEnds()}
	first := g.firstSubscription(m.Topics, now)
	if missing := g.missing(before, m.Topics, now); missing != nil {
		next := cmp.Or(first, g.states()).withInitializing(missing)
		records = append(records, g.statesRecord(next))
		step.Initialize = g.initialize(missing, next.starts, epoch, now)
	} else if first != nil { // its topics do not exist yet
		records = append(records, g.statesRecord(first))
	}
	step.Records = records
	requested := g.env.pending[g.ID]
	if len(records) == 0 && epoch == targetEpoch && requested == nil {
		g.complete = g.basis()
	}

	timing := g.env.Timing(g.ID)
	g.env.Timers.Set(g.Timer(rebalance.TimerSession, m.ID), now.Add(timing.SessionTimeout))
	pace := timing.Pace(epoch > targetEpoch, targetAt, now)
	if requested != nil && !requested.failed {
		pace = min(pace, timing.Pace(false, requested.at, now)) // there will soon be something to assign
	}
	response := step.Response
	response.MemberID, response.MemberEpoch, response.HeartbeatIntervalMs = &next.ID, next.epoch, int32(pace.Milliseconds())
	if h.MemberEpoch == 0 || h.SubscribedTopicNames != nil || old == nil || !next.assigned.Equal(old.assigned) {
		response.Assignment = &wire.ShareGroupHeartbeatResponseAssignment{}
		for _, t := range next.assigned {
			response.Assignment.TopicPartitions = append(response.Assignment.TopicPartitions, wire.ShareGroupHeartbeatResponseTopicPartitions{TopicID: t.Topic, Partitions: t.Partitions})
		}
	}
	return step, nil
}

// admit finds the member of a request, nil for a new one.
func (g *Group) admit(h *Heartbeat) (*Member, error) {
	m, known := g.members.Get(h.MemberID)
	switch {
	case !known && g.members.Len() >= g.env.Config.MaxSize:
		return nil, kafka.GroupMaxSizeReached.Errorf("The share group has reached its maximum capacity of %d members.", g.env.Config.MaxSize)
	case !known && h.MemberEpoch != 0:
		return nil, g.unknown(h.MemberID)
	// A member may have missed the response that brought it to its epoch.
	case !known, h.MemberEpoch == 0, h.MemberEpoch == m.epoch, h.MemberEpoch < m.epoch && h.MemberEpoch == m.before:
		return m, nil
	}
	return nil, kafka.FencedMemberEpoch.Errorf("the member %q of the group %q is in epoch %d, not %d; it must abandon its partitions and join again", m.ID, g.ID, m.epoch, h.MemberEpoch)
}

func (g *Group) unknown(member string) error {
	return kafka.UnknownMemberID.Errorf("Member %s is not a member of group %s.", member, g.ID)
}

// update returns the member with the fields of the request; absent fields keep their values.
func (h *Heartbeat) update(old *Member) *Member {
	m := &Member{before: -1}
	if old != nil {
		*m = *old
	}
	m.ID, m.ClientID, m.Host = h.MemberID, h.ClientID, h.Host
	if h.RackID != nil {
		m.Rack = h.RackID
	}
	if h.SubscribedTopicNames != nil {
		m.Topics = sorted(h.SubscribedTopicNames)
	}
	return m
}

func sorted(names []string) []string {
	names = slices.Clone(names)
	slices.Sort(names)
	return slices.Compact(names)
}

// leave removes a member.
func (g *Group) leave(h *Heartbeat, now time.Time) (*Step, error) {
	m, ok := g.members.Get(h.MemberID)
	if !ok {
		return nil, g.unknown(h.MemberID)
	}
	response := wire.NewShareGroupHeartbeatResponse()
	response.MemberID, response.MemberEpoch = &m.ID, h.MemberEpoch
	cause := g.Note(history.Event{Kind: history.Left, At: now, Member: m.noted()})
	return &Step{Result: g.dismiss(m, cause, now), Response: response}, nil
}

// dismiss takes a member out, for a cause. Its timer stays: if the records cannot be stored the member is still there, and
// else the timer finds none.
func (g *Group) dismiss(m *Member, cause history.Event, now time.Time) coordinator.Result {
	epoch := g.Epoch + 1
	records := append(g.memberTombstones(m.ID), g.epochRecord(epoch, g.hashWith(m.Topics, nil)))
	if g.members.Len() > 1 {
		g.Plan(now)
		g.NoteBegan(cause, epoch, now)
		return coordinator.Result{Records: records}
	}
	g.NoteEmptied(epoch, now)
	// There is nothing to assign, and the next member need not wait for another assignment.
	return coordinator.Result{Records: append(records, g.targetEpochRecord(epoch, 0))}
}

// Expire takes out a member that was silent, or makes the assignment that waited.
func (g *Group) Expire(t coordinator.Timer, now time.Time) coordinator.Result {
	if t == g.Timer(rebalance.TimerAssign, "") {
		if g.Epoch <= g.TargetEpoch || g.Empty() {
			return coordinator.Result{}
		}
		records, _ := g.retarget(g.with(nil), g.Epoch, now)
		return coordinator.Result{Records: records}
	}
	m, ok := g.members.Get(t.Member)
	if !ok {
		return coordinator.Result{}
	}
	cause := g.Note(history.Event{Kind: history.Silent, At: now, Took: g.env.Timing(g.ID).SessionTimeout, Member: m.noted()})
	return g.dismiss(m, cause, now)
}

// Loaded begins the sessions of the members, and plans an assignment that is still to be made.
func (g *Group) Loaded(now time.Time) {
	timeout := g.env.Timing(g.ID).SessionTimeout
	for id := range g.members.Keys() {
		g.env.Timers.Set(g.Timer(rebalance.TimerSession, id), now.Add(timeout))
	}
	if g.Epoch > g.TargetEpoch {
		g.Plan(now)
	}
}

// noteHeard notes what a heartbeat changed: a new member, what it reads, the partitions that can be assigned, or the topics.
func (g *Group) noteHeard(m *Member, joined, same, ready bool, now time.Time) history.Event {
	e := history.Event{At: now, Member: m.noted()}
	switch {
	case joined:
		e.Kind = history.Joined
	case !same:
		e.Kind = history.Resubscribed
	case ready:
		e.Kind, e.Member = history.Initialized, nil
	default:
		e.Kind, e.Member = history.TopicsChanged, nil
	}
	return g.Note(e)
}

// noteReconciled notes the end of a rebalance, once next was the last member to get its assignment.
func (g *Group) noteReconciled(next *Member, epoch, targetEpoch int32, now time.Time) {
	if epoch != targetEpoch {
		return
	}
	n := g.members.Len()
	if _, known := g.members.Get(next.ID); !known {
		n++
	}
	g.NoteReconciled(history.Event{At: now, Epoch: epoch, Members: int32(n), Member: next.noted()}, g.members.Keys(), func(id string) bool {
		m, there := g.members.Get(id)
		return there && id != next.ID && m.epoch != targetEpoch
	})
}
