package consumer

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
)

// Heartbeat is one ConsumerGroupHeartbeat request.
type Heartbeat struct {
	*wire.ConsumerGroupHeartbeatRequest
	ClientID, Host string
}

// Check validates a request without regard to the group's state. From version 1 on, members choose their own ids.
func (c *Config) Check(r *wire.ConsumerGroupHeartbeatRequest, version int16) error {
	invalid := func(what string) error { return kafka.InvalidRequest.Errorf("%s", what) }
	empty := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	switch {
	case strings.TrimSpace(r.MemberID) == "" && (version >= 1 || r.MemberEpoch > 0 || r.MemberEpoch == leaveEpoch):
		return invalid("MemberId can't be empty.")
	case strings.TrimSpace(r.GroupID) == "":
		return invalid("GroupId can't be empty.")
	case empty(r.InstanceID):
		return invalid("InstanceId can't be empty.")
	case empty(r.RackID):
		return invalid("RackId can't be empty.")
	}
	switch {
	case r.MemberEpoch > 0 || r.MemberEpoch == leaveEpoch:
	case r.MemberEpoch == 0:
		switch {
		case r.RebalanceTimeoutMs == -1:
			return invalid("RebalanceTimeoutMs must be provided in first request.")
		case r.TopicPartitions == nil || len(r.TopicPartitions) > 0:
			return invalid("TopicPartitions must be empty when (re-)joining.")
		case r.SubscribedTopicNames == nil && r.SubscribedTopicRegex == nil:
			return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
		}
	case r.MemberEpoch == leftForNow:
		if r.InstanceID == nil {
			return invalid("InstanceId can't be null.")
		}
	default:
		return invalid("MemberEpoch is invalid.")
	}
	if r.ServerAssignor != nil && !slices.ContainsFunc(c.Assignors, func(a assign.Assignor) bool { return a.Name() == *r.ServerAssignor }) {
		var names []string
		for _, a := range c.Assignors {
			names = append(names, a.Name())
		}
		return kafka.UnsupportedAssignor.Errorf("ServerAssignor %s is not supported. Supported assignors: %s.", *r.ServerAssignor, strings.Join(names, ", "))
	}
	return nil
}

// Step is the result of handling a heartbeat.
type Step struct {
	coordinator.Result
	// Response is sent when the records are committed.
	Response *wire.ConsumerGroupHeartbeatResponse
	// Resolve are regular expressions to resolve after that. The result goes to the group by Resolved, and to Env by EndResolve.
	Resolve []string
}

// Heartbeat handles a heartbeat, and moves the member one step towards its target assignment.
func (g *Group) Heartbeat(h *Heartbeat, now time.Time) (*Step, error) {
	if h.MemberEpoch < 0 {
		return g.leave(h, now)
	}
	old, takenOver, err := g.admit(h)
	if err != nil {
		return nil, err
	}
	m := h.update(old)
	if takenOver != nil {
		g.note(history.Returned, m, 0, now)
	}
	c, err := g.change(old, takenOver, m, now)
	if err != nil {
		return nil, err
	}
	var owned *assign.Partitions
	if h.TopicPartitions != nil {
		set := assign.Set{}
		for _, t := range h.TopicPartitions {
			for _, p := range t.Partitions {
				set.Add(t.TopicID, p)
			}
		}
		p := set.Partitions()
		owned = &p
	}
	next := c.step(owned)
	timing := g.env.Timing(g.ID)
	g.watch(next, timing, c.moved, now)

	response := wire.NewConsumerGroupHeartbeatResponse()
	response.MemberID, response.MemberEpoch, response.HeartbeatIntervalMs = &next.ID, next.epoch, int32(timing.Pace(c.epoch > c.targetEpoch, c.targetAt, now).Milliseconds())
	full := h.RebalanceTimeoutMs != -1 && (h.SubscribedTopicNames != nil || h.SubscribedTopicRegex != nil) && h.TopicPartitions != nil
	sendsAssignment := h.MemberEpoch == 0 || full || old == nil || !next.assigned.Equal(old.assigned)
	if g.unheard(next, owned, sendsAssignment, now) || sendsAssignment {
		response.Assignment = &wire.ConsumerGroupHeartbeatResponseAssignment{}
		for _, t := range next.assigned {
			response.Assignment.TopicPartitions = append(response.Assignment.TopicPartitions, wire.ConsumerGroupHeartbeatResponseTopicPartitions{TopicID: t.Topic, Partitions: t.Partitions})
		}
	}
	return &Step{coordinator.Result{Records: c.records}, response, c.resolve}, nil
}

// change is the outcome of a request in which a member of either protocol states its identity and subscription.
type change struct {
	g *Group
	// old is the member as it was, nil for a new one; takenOver is set when it comes back, perhaps by another id.
	old, takenOver, m *Member
	// from is the member's starting point: old or, for a static member that returns, a new member with the partitions of the old one.
	from    *Member
	now     time.Time
	records []coordinator.Record
	resolve []string
	epoch   int32 // of the group
	// targetEpoch is that of the newest target, which was made at targetAt, once step has been taken.
	targetEpoch int32
	targetAt    time.Time
	// moved: the member has taken a step.
	moved bool
}

// readsOther reports whether the member says that it reads something else than before.
func (c *change) readsOther() bool { return c.from == nil || !c.m.sameSubscription(c.from) }

// change applies a member's request, and raises the group epoch if the request affects the other members.
func (g *Group) change(old, takenOver, m *Member, now time.Time) (*change, error) {
	c := &change{g: g, old: old, takenOver: takenOver, m: m, from: old, now: now}
	if takenOver != nil {
		again := *takenOver
		again.ID, again.epoch, again.before = m.ID, m.epoch, m.before
		c.from = &again
		target, _ := g.Target.Get(takenOver.ID)
		c.records = append(g.memberTombstones(takenOver.ID), g.memberRecord(&again), g.targetRecord(m.ID, target), g.currentRecord(&again))
	}
	if c.from == nil || !m.sameMetadata(c.from) {
		c.records = append(c.records, g.memberRecord(m))
	}
	forgotten, resolve, err := g.reregex(old, m, now)
	if err != nil {
		return nil, err
	}
	c.records, c.resolve = append(c.records, forgotten...), resolve
	c.epoch = g.Epoch
	hash, changed := g.Hash, g.readsOther(old, m) || g.changesAssignor(old, takenOver, m)
	if changed || !g.KnowsHash() {
		hash = g.hashWith(old, m)
	}
	if changed || g.gaps || hash != g.Hash {
		c.epoch++
		g.NoteBegan(g.noteHeard(m, old, changed, now), c.epoch, now)
		c.records = append(c.records, g.epochRecord(c.epoch, hash))
	} else if old == nil {
		g.note(history.Joined, m, 0, now) // what it reads brings a rebalance when it is resolved
	}
	return c, nil
}

// step moves the member towards its target, and computes a new target if one is due. owned are the partitions that the member reports,
// nil if it reports nothing.
func (c *change) step(owned *assign.Partitions) *Member {
	g := c.g
	target, _ := g.Target.Get(c.m.ID)
	if c.takenOver != nil {
		target, _ = g.Target.Get(c.takenOver.ID)
	}
	c.targetEpoch, c.targetAt = g.TargetEpoch, time.UnixMilli(g.TargetMs)
	if c.epoch > c.targetEpoch && !g.Plan(c.now) {
		made, all := g.retarget(g.with(c.m, c.takenOver), g.topics(c.old, c.m, g.matches), c.epoch, c.now)
		c.records, target = append(c.records, made...), all[c.m.ID]
		c.targetEpoch, c.targetAt = c.epoch, c.now
	}
	next := g.reconcile(c.m, target, c.targetEpoch, owned, c.readsOther())
	if c.moved = c.from == nil || !next.equalState(c.from); c.moved {
		c.records = append(c.records, g.currentRecord(next))
		g.noteReconciled(next, c.takenOver, c.epoch, c.targetEpoch, c.now)
	}
	return next
}

// readsOther reports whether a member's subscription changes so that the group needs a new assignment. An unresolved regular
// expression counts once it is resolved. A new rack affects the next assignment but does not cause one, as in Kafka.
func (g *Group) readsOther(old, m *Member) bool {
	if old == nil {
		old = &Member{}
	}
	if !slices.Equal(old.Topics, m.Topics) {
		return true
	}
	_, known := g.regexes.Get(m.Regex)
	return old.Regex != m.Regex && (m.Regex == "" || known)
}

// changesAssignor reports whether the group is to be assigned by another assignor, now that a member asks for one.
func (g *Group) changesAssignor(old, takenOver, m *Member) bool {
	if old == nil {
		old = &Member{}
	}
	return !equalText(old.Assignor, m.Assignor) && g.assignor(g.sortedMembers()) != g.assignor(g.with(m, takenOver))
}

// admit finds the member of a request, nil for a new one. A static member that comes back, under another id or its own,
// takes over from the one that went.
func (g *Group) admit(h *Heartbeat) (m, takenOver *Member, err error) {
	if err := g.checkCapacity(h.MemberID, h.InstanceID); err != nil {
		return nil, nil, err
	}
	m, known := g.members.Get(h.MemberID)
	owner, err := g.static.Admit(h.InstanceID, h.MemberID, known, h.MemberEpoch, g.released)
	if err != nil {
		return nil, nil, err
	}
	if owner != "" {
		m, _ = g.members.Get(owner)
		return m, m, nil
	}
	switch {
	case m == nil && h.MemberEpoch != 0:
		return nil, nil, kafka.UnknownMemberID.Errorf("the group %q has no member %q", g.ID, h.MemberID)
	case m == nil || h.MemberEpoch == 0 || h.MemberEpoch == m.epoch:
		return m, nil, nil
	case h.MemberEpoch < m.epoch && h.MemberEpoch == m.before && h.subsetOf(m):
		return m, nil, nil // it has missed the answer that brought it here; one that has left was not brought anywhere
	}
	return nil, nil, kafka.FencedMemberEpoch.Errorf("the member %q of the group %q is in epoch %d, not %d; it must abandon its partitions and join again", m.ID, g.ID, m.epoch, h.MemberEpoch)
}

// released reports whether another member may take over the instance id of a static member. One of the classic protocol need not leave first.
func (g *Group) released(id string) bool {
	m, _ := g.members.Get(id)
	return m.epoch == leftForNow || m.Classic != nil
}

// checkCapacity returns an error if the group is full, unless the member is already in it or returns as a static member.
func (g *Group) checkCapacity(id string, instance *string) error {
	if _, there := g.members.Get(id); there || g.members.Len() < g.env.Config.MaxSize {
		return nil
	}
	if _, known := g.static.Member(instance); known {
		return nil
	}
	return kafka.GroupMaxSizeReached.Errorf("the group %q has its %d members (group.consumer.max.size)", g.ID, g.env.Config.MaxSize)
}

// subsetOf reports whether a request reports only partitions that the member is assigned.
func (h *Heartbeat) subsetOf(m *Member) bool {
	if h.TopicPartitions == nil {
		return false
	}
	for _, t := range h.TopicPartitions {
		for _, p := range t.Partitions {
			if !m.assigned.Has(t.TopicID, p) {
				return false
			}
		}
	}
	return true
}

// update returns the member with the fields of the request; absent fields keep their values. A join states the whole subscription:
// clients leave out the names or the regular expression that they do not have.
func (h *Heartbeat) update(old *Member) *Member {
	m := &Member{RebalanceTimeoutMs: -1, before: 0}
	if old != nil {
		*m = *old
	}
	m.ID, m.ClientID, m.Host, m.Classic = h.MemberID, h.ClientID, h.Host, nil
	if old != nil && (old.ID != m.ID || old.epoch == leftForNow) {
		m.epoch, m.before = 0, 0 // it begins again with what it had
	}
	if h.InstanceID != nil {
		m.Instance = h.InstanceID
	}
	if h.RackID != nil {
		m.Rack = h.RackID
	}
	if h.RebalanceTimeoutMs != -1 {
		m.RebalanceTimeoutMs = h.RebalanceTimeoutMs
	}
	if h.ServerAssignor != nil {
		m.Assignor = h.ServerAssignor
	}
	if h.MemberEpoch == 0 {
		m.Topics, m.Regex = nil, ""
	}
	if h.SubscribedTopicNames != nil {
		m.Topics = slices.Clone(h.SubscribedTopicNames)
		slices.Sort(m.Topics)
		m.Topics = slices.Compact(m.Topics)
	}
	if h.SubscribedTopicRegex != nil {
		m.Regex = *h.SubscribedTopicRegex
	}
	return m
}

// with lists the members as they will be, by id.
func (g *Group) with(m, without *Member) []*Member {
	list := g.sortedMembers()
	list = slices.DeleteFunc(list, func(o *Member) bool { return o.ID == m.ID || without != nil && o.ID == without.ID })
	at, _ := slices.BinarySearchFunc(list, m.ID, func(o *Member, id string) int { return strings.Compare(o.ID, id) })
	return slices.Insert(list, at, m)
}

// leave removes a member. A static member may leave temporarily: it then keeps its partitions until its session ends.
func (g *Group) leave(h *Heartbeat, now time.Time) (*Step, error) {
	id := h.MemberID
	if err := g.static.Check(h.InstanceID, id); err != nil {
		return nil, err
	}
	m, ok := g.members.Get(id)
	if !ok {
		return nil, kafka.UnknownMemberID.Errorf("the group %q has no member %q", g.ID, id)
	}
	response := wire.NewConsumerGroupHeartbeatResponse()
	response.MemberID, response.MemberEpoch = &m.ID, h.MemberEpoch
	if h.MemberEpoch == leftForNow {
		g.note(history.LeftForNow, m, 0, now)
		gone := *m
		gone.epoch, gone.revoking = leftForNow, nil
		// The member that returns under another id may commit for these partitions in any epoch; the one that left may not.
		gone.since, gone.revokingSince = make([]int32, m.assigned.Len()), nil
		return &Step{Result: coordinator.Result{Records: []coordinator.Record{g.currentRecord(&gone)}}, Response: response}, nil
	}
	return &Step{Result: g.dismiss([]*Member{m}, g.note(history.Left, m, 0, now), now), Response: response}, nil
}

// dismiss removes members, for a cause. If all remaining members use the classic protocol, the group is downgraded. The timers stay:
// if the records cannot be stored the members are still there, and otherwise the timers find no member.
func (g *Group) dismiss(members []*Member, cause history.Event, now time.Time) coordinator.Result {
	if g.classicWithout(members) {
		stay := slices.DeleteFunc(g.sortedMembers(), func(o *Member) bool { return slices.Contains(members, o) })
		if res, ok := g.env.Downgrade(g.ID, g.Epoch, g.embed(stay, true), g.Tombstones(), true, cause, now); ok {
			return res
		}
	}
	var records []coordinator.Record
	leaving := map[string]int{}
	for _, m := range members {
		records = append(records, g.memberTombstones(m.ID)...)
		leaving[m.Regex]++
	}
	for _, regex := range slices.Sorted(maps.Keys(leaving)) {
		records = append(records, g.forgetRegex(regex, leaving[regex])...)
	}
	epoch := g.Epoch + 1
	records = append(records, g.epochRecord(epoch, g.hashWithout(members)))
	if g.members.Len() > len(members) {
		g.Plan(now)
		g.NoteBegan(cause, epoch, now)
		return coordinator.Result{Records: records}
	}
	g.NoteEmptied(epoch, now)
	// There is nothing to assign, so the next member need not wait for the assignment interval.
	return coordinator.Result{Records: append(records, g.targetEpochRecord(epoch, 0))}
}
