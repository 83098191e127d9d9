package consumer

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/embedded"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/rebalance"
)

// Classic is the additional state of a member of the classic protocol. The member sees its epoch as the generation, and is asked to
// join again whenever it can take a step towards its target. There is no leader.
type Classic struct {
	SessionTimeout time.Duration
	Protocols      []embedded.Protocol
}

func (c *Classic) equal(o *Classic) bool {
	if c == nil || o == nil {
		return c == o
	}
	return c.SessionTimeout == o.SessionTimeout && slices.EqualFunc(c.Protocols, o.Protocols, func(a, b embedded.Protocol) bool {
		return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
	})
}

// value is the stored form, nil for a member of the consumer protocol.
func (c *Classic) value() *wire.ConsumerGroupMemberMetadataValueClassicMemberMetadata {
	if c == nil {
		return nil
	}
	v := &wire.ConsumerGroupMemberMetadataValueClassicMemberMetadata{SessionTimeoutMs: int32(c.SessionTimeout.Milliseconds())}
	for _, p := range c.Protocols {
		v.SupportedProtocols = append(v.SupportedProtocols, wire.ConsumerGroupMemberMetadataValueSupportedProtocols(p))
	}
	return v
}

func classicOf(v *wire.ConsumerGroupMemberMetadataValueClassicMemberMetadata) *Classic {
	if v == nil {
		return nil
	}
	c := &Classic{SessionTimeout: time.Duration(v.SessionTimeoutMs) * time.Millisecond}
	for _, p := range v.SupportedProtocols {
		c.Protocols = append(c.Protocols, embedded.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	return c
}

// sessionTimeout is how long the member may be silent. A member of the classic protocol sets it itself.
func (m *Member) sessionTimeout(timing rebalance.Timing) time.Duration {
	if m.Classic != nil {
		return m.Classic.SessionTimeout
	}
	return timing.SessionTimeout
}

func (m *Member) rebalanceTimeout() time.Duration {
	return time.Duration(m.RebalanceTimeoutMs) * time.Millisecond
}

// Join is one JoinGroup request.
type Join struct {
	*wire.JoinGroupRequest
	Version        int16
	ClientID, Host string
	// NewID is the member id for a request that has none.
	NewID string
	Done  func(*wire.JoinGroupResponse, error)
}

// joinNeedsMemberID is the version of JoinGroup from which a new member is given its id before it joins (KIP-394).
const joinNeedsMemberID = 4

// ClassicJoin handles a member of the classic protocol that joins or rejoins, and moves it one step towards its target. It does not
// wait for the other members.
func (g *Group) ClassicJoin(j *Join, now time.Time) coordinator.Result {
	refuse := func(id string, err error) coordinator.Result {
		response := wire.NewJoinGroupResponse()
		response.MemberID = id
		return coordinator.Reply(func(failed error) {
			if failed != nil {
				err = failed
			}
			j.Done(response, err)
		})
	}
	id := j.MemberID
	if id == "" {
		id = j.NewID
	}
	if err := g.checkCapacity(id, j.GroupInstanceID); err != nil {
		return refuse("", err)
	}
	if !g.supports(j.ProtocolType, j.Protocols) {
		return refuse("", kafka.InconsistentGroupProtocol.Errorf("the group %q knows no protocol of the member's that all of its classic members support", g.ID))
	}
	if j.MemberID == "" && j.GroupInstanceID == nil && j.Version >= joinNeedsMemberID {
		return refuse(id, kafka.MemberIDRequired.Errorf("join again with the member id %s", id))
	}
	old, takenOver, err := g.admitClassic(j, id)
	if err != nil {
		return refuse("", err)
	}
	subscription, err := embedded.ReadSubscription(j.Protocols[0].Metadata)
	if err != nil {
		return refuse("", kafka.InconsistentGroupProtocol.Errorf("the member's metadata cannot be read: %v", err))
	}
	m := j.update(old, id, subscription)
	if takenOver != nil {
		g.note(history.Returned, m, 0, now)
	}
	c, err := g.change(old, takenOver, m, now)
	if err != nil {
		return refuse("", err)
	}
	if len(c.resolve) > 0 {
		g.env.EndResolve(g.ID) // the resolution does not start here, but with the next heartbeat of a member that has a regular expression
	}
	var res coordinator.Result
	var next *Member
	owned, back := g.partitionsOf(subscription), false
	if old != nil && old.Classic == nil && old.Instance != nil {
		res, next, back = g.joinBack(c, owned)
	}
	if !back {
		next = c.step(&owned)
		res.Records = c.records
		g.watch(next, g.env.Timing(g.ID), c.moved, now)
		g.env.Timers.Cancel(g.Timer(timerJoin, id))
		g.env.Timers.Set(g.Timer(timerSync, id), now.Add(next.rebalanceTimeout()))
	}
	response := wire.NewJoinGroupResponse()
	protocolType, protocol := embedded.ProtocolType, j.Protocols[0].Name
	response.MemberID, response.GenerationID, response.ProtocolType, response.ProtocolName = id, next.epoch, &protocolType, &protocol
	res.Then = append(res.Then, func(err error) {
		if err != nil {
			response = wire.NewJoinGroupResponse()
		}
		j.Done(response, err)
	})
	return res
}

// supports reports whether a classic member that joins with these protocols can be together with the other classic ones,
// should the group go back to their protocol.
func (g *Group) supports(protocolType string, protocols []wire.JoinGroupRequestProtocols) bool {
	common := make([]embedded.Protocol, len(protocols))
	for i, p := range protocols {
		common[i] = embedded.Protocol(p)
	}
	for _, m := range g.members.All() {
		if m.Classic != nil {
			common = embedded.Common(common, m.Classic.Protocols)
		}
	}
	return protocolType == embedded.ProtocolType && len(common) > 0
}

// admitClassic finds the member of a request, nil for a new one. A static member takes over from one of its instance id,
// whichever protocol that one speaks: the process has been started again, and need not have said good-bye.
func (g *Group) admitClassic(j *Join, id string) (m, takenOver *Member, err error) {
	m, _ = g.members.Get(id)
	if j.GroupInstanceID == nil {
		return m, nil, nil
	}
	holder, known := g.static.Member(j.GroupInstanceID)
	switch {
	case j.MemberID == "" && known:
		m, _ = g.members.Get(holder)
		return m, m, nil
	case j.MemberID == "":
		return nil, nil, nil
	}
	return m, nil, g.static.Check(j.GroupInstanceID, id)
}

// update returns the member as the request has it. The memory of the request is the request's.
func (j *Join) update(old *Member, id string, subscription *wire.ConsumerProtocolSubscription) *Member {
	m := &Member{}
	if old != nil {
		*m = *old
	}
	if m.ID != "" && m.ID != id {
		m.epoch, m.before = 0, 0
	}
	m.ID, m.ClientID, m.Host = id, j.ClientID, j.Host
	if j.GroupInstanceID != nil {
		m.Instance = j.GroupInstanceID
	}
	if subscription.RackID != nil {
		m.Rack = subscription.RackID
	}
	m.RebalanceTimeoutMs = j.RebalanceTimeoutMs
	if j.RebalanceTimeoutMs < 0 { // version 0 has one time for both
		m.RebalanceTimeoutMs = j.SessionTimeoutMs
	}
	m.Topics = slices.Clone(subscription.Topics)
	slices.Sort(m.Topics)
	m.Topics, m.Regex = slices.Compact(m.Topics), ""
	m.Classic = &Classic{SessionTimeout: time.Duration(j.SessionTimeoutMs) * time.Millisecond}
	for _, p := range j.Protocols {
		m.Classic.Protocols = append(m.Classic.Protocols, embedded.Protocol{Name: p.Name, Metadata: bytes.Clone(p.Metadata)})
	}
	return m
}

// partitionsOf returns the partitions that a member reports as owned. A member that reports none, or cannot, revokes everything before
// it joins.
func (g *Group) partitionsOf(subscription *wire.ConsumerProtocolSubscription) assign.Partitions {
	set := assign.Set{}
	for _, t := range subscription.OwnedPartitions {
		if topic := g.env.Image().Topic(t.Topic); topic != nil {
			for _, p := range t.Partitions {
				set.Add(topic.ID, p)
			}
		}
	}
	return set.Partitions()
}

// ClassicSync answers a member of the classic protocol with its assignment.
func (g *Group) ClassicSync(r *wire.SyncGroupRequest, now time.Time, done func(*wire.SyncGroupResponse, error)) coordinator.Result {
	m, err := g.classicMember(r.MemberID, r.GroupInstanceID, r.GenerationID)
	if err == nil {
		err = g.checkSync(m, r, now)
	}
	if err != nil {
		return coordinator.Reply(func(failed error) {
			if failed != nil {
				err = failed
			}
			done(nil, err)
		})
	}
	g.env.Timers.Cancel(g.Timer(timerSync, m.ID))
	g.heard(m, now)
	response := wire.NewSyncGroupResponse()
	response.ProtocolType, response.ProtocolName = r.ProtocolType, r.ProtocolName
	version, _ := embedded.Version(m.Classic.Protocols[0].Metadata) // a member that joined with the classic protocol has one
	response.Assignment = embedded.WriteAssignment(g.embedTopics(m.assigned), version)
	return coordinator.Reply(func(err error) { done(response, err) })
}

func (g *Group) checkSync(m *Member, r *wire.SyncGroupRequest, now time.Time) error {
	differs := func(given *string, is string) bool { return given != nil && *given != is }
	switch {
	case differs(r.ProtocolType, embedded.ProtocolType), differs(r.ProtocolName, m.Classic.Protocols[0].Name):
		return kafka.InconsistentGroupProtocol.Errorf("the member %q was told to use the protocol %q", m.ID, m.Classic.Protocols[0].Name)
	case g.TargetEpoch > m.epoch && m.state != unrevoked: // a member must give up its revoked partitions first
		g.call(m, now)
		return kafka.RebalanceInProgress.Errorf("the group %q has another assignment; the member %q must join again", g.ID, m.ID)
	}
	return nil
}

// ClassicHeartbeat keeps a member of the classic protocol alive. REBALANCE_IN_PROGRESS asks it to join again: there is a new target,
// it must revoke partitions, all partitions that it waits for are free, or only a join can start the next rebalance.
func (g *Group) ClassicHeartbeat(r *wire.HeartbeatRequest, now time.Time) error {
	m, err := g.classicMember(r.MemberID, r.GroupInstanceID, r.GenerationID)
	if err != nil {
		return err
	}
	g.heard(m, now)
	if m.epoch < g.TargetEpoch || m.state == unrevoked || m.state == unreleased && g.allFree(m) || g.needsJoin() {
		g.call(m, now)
		return kafka.RebalanceInProgress.Errorf("the member %q of the group %q must join again", m.ID, g.ID)
	}
	return nil
}

// needsJoin reports whether the group's topics have changed or a new target is due, and only a join can act on that. A member of the
// consumer protocol does it with a heartbeat, but a group that may not be downgraded can be left without one.
func (g *Group) needsJoin() bool {
	_, planned := g.env.Timers.At(g.Timer(rebalance.TimerAssign, ""))
	return (g.Epoch > g.TargetEpoch && !planned || g.hashWith(nil, nil) != g.Hash) && g.classicWithout(nil)
}

// allFree reports whether all partitions that a member waits for are without an owner.
func (g *Group) allFree(m *Member) bool {
	target, _ := g.Target.Get(m.ID)
	for _, t := range target.Minus(m.assigned) {
		for _, p := range t.Partitions {
			if _, held := g.holder.Get(partition{t.Topic, p}); held {
				return false
			}
		}
	}
	return true
}

// call starts the time within which a member must join again. Asking the member a second time does not restart it.
func (g *Group) call(m *Member, now time.Time) {
	if _, called := g.env.Timers.At(g.Timer(timerJoin, m.ID)); !called {
		g.env.Timers.Set(g.Timer(timerJoin, m.ID), now.Add(m.rebalanceTimeout()))
	}
}

// heard puts the end of a classic member's session off.
func (g *Group) heard(m *Member, now time.Time) {
	g.env.Timers.Set(g.Timer(rebalance.TimerSession, m.ID), now.Add(m.Classic.SessionTimeout))
}

// classicMember finds the member of the classic protocol that a request comes from.
func (g *Group) classicMember(id string, instance *string, generation int32) (*Member, error) {
	if err := g.static.Check(instance, id); err != nil {
		return nil, err
	}
	m, _ := g.members.Get(id)
	switch {
	case m == nil || m.Classic == nil:
		return nil, kafka.UnknownMemberID.Errorf("the group %q has no member %q of the classic protocol", g.ID, id)
	case generation != m.epoch:
		return nil, kafka.IllegalGeneration.Errorf("the member %q of the group %q is in generation %d, not %d", id, g.ID, m.epoch, generation)
	}
	return m, nil
}

// ClassicLeave removes members of either protocol. An administrator names static ones by their instance id alone.
func (g *Group) ClassicLeave(r *wire.LeaveGroupRequest, now time.Time, done func(*wire.LeaveGroupResponse, error)) coordinator.Result {
	response := wire.NewLeaveGroupResponse()
	var gone []*Member
	var cause history.Event
	for _, who := range r.Members {
		m, err := g.leaver(who)
		response.Members = append(response.Members, wire.LeaveGroupResponseMembers{MemberID: who.MemberID, GroupInstanceID: who.GroupInstanceID, ErrorCode: kafka.CodeOf(err)})
		if err == nil && !slices.Contains(gone, m) {
			gone = append(gone, m)
			if e := g.Note(history.Event{Kind: history.Left, At: now, Member: m.noted(), Reason: history.Reason(who.Reason)}); len(gone) == 1 {
				cause = e
			}
		}
	}
	res := coordinator.Result{}
	if len(gone) > 0 {
		slices.SortFunc(gone, func(a, b *Member) int { return strings.Compare(a.ID, b.ID) })
		res = g.dismiss(gone, cause, now)
	}
	res.Then = append(res.Then, func(err error) { done(response, err) })
	return res
}

func (g *Group) leaver(who wire.LeaveGroupRequestMembers) (*Member, error) {
	id := who.MemberID
	if id == "" {
		id, _ = g.static.Member(who.GroupInstanceID)
	}
	if err := g.static.Check(who.GroupInstanceID, id); err != nil {
		return nil, err
	}
	if m, ok := g.members.Get(id); ok {
		return m, nil
	}
	return nil, kafka.UnknownMemberID.Errorf("the group %q has no member %q", g.ID, id)
}
