package consumer

import (
	"errors"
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
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Upgrade makes a consumer group of the members of a classic one, and returns its records. The generation becomes the epoch of the
// group and of the members, and their assignments become the target. An error means that a member's metadata has something that the
// group could not keep.
//
// A cooperative member may not know yet that it has lost partitions, or may be about to give them up. It must first revoke those that
// it reported as owned at its last join and that no other member has been given since. Kafka treats them as free, and two members can
// then work on them for a while.
//
// The members' assignments may have gaps in three cases: the group is rebalancing because a member has left or joined; its leader has not
// seen new partitions yet; or a static member has returned and no longer subscribes to a topic that it is assigned. A new member causes a
// new assignment anyway. One that replaces a static member with the same subscription causes one only if there are gaps, which Kafka leaves
// open.
func Upgrade(env *Env, id string, generation int32, members []embedded.Member, rebalancing bool) (*Group, []coordinator.Record, error) {
	g := New(env, id)
	var converted []*Member
	claims, taken := map[*Member]assign.Partitions{}, map[partition]bool{}
	for _, e := range members {
		m, owned, err := g.convert(e, generation)
		if err != nil {
			return nil, nil, err
		}
		converted = append(converted, m)
		claims[m] = owned
		for _, t := range m.assigned {
			for _, p := range t.Partitions {
				if taken[partition{t.Topic, p}] {
					return nil, nil, ErrCustom
				}
				taken[partition{t.Topic, p}] = true
			}
		}
	}
	slices.SortFunc(converted, func(a, b *Member) int { return strings.Compare(a.ID, b.ID) })
	topics := g.topicsOf(converted)
	gaps := rebalancing || !covered(topics, taken)
	for _, m := range converted {
		gaps = gaps || g.readable(m, m.assigned).Len() < m.assigned.Len()
		m.claim(claims[m], taken, generation)
	}
	var records []coordinator.Record
	for _, m := range converted {
		records = append(records, g.memberRecord(m))
	}
	records = append(records, g.epochRecord(generation, rebalance.HashOf(env.Image(), topics)))
	for _, m := range converted {
		records = append(records, g.targetRecord(m.ID, m.assigned))
	}
	records = append(records, g.targetEpochRecord(generation, 0))
	for _, m := range converted {
		records = append(records, g.currentRecord(m))
	}
	for _, r := range records {
		if err := g.Replay(r); err != nil {
			return nil, nil, err
		}
	}
	g.gaps = gaps
	return g, records, nil
}

// covered reports whether every partition of some topics is taken.
func covered(topics []*metadata.Topic, taken map[partition]bool) bool {
	for _, t := range topics {
		for p := range t.Partitions {
			if !taken[partition{t.ID, int32(p)}] {
				return false
			}
		}
	}
	return true
}

// Adopted begins the sessions of the members of a group that was upgraded.
func (g *Group) Adopted(now time.Time) {
	for _, m := range g.sortedMembers() {
		if m.Classic != nil {
			g.heard(m, now)
			// They may be left from when the group was of this kind before.
			g.env.Timers.Cancel(g.Timer(timerJoin, m.ID))
			g.env.Timers.Cancel(g.Timer(timerSync, m.ID))
		}
	}
}

// Resume sets the timers that the group must have and has not: it was to be another, whose records could not be stored.
func (g *Group) Resume(now time.Time) {
	timing := g.env.Timing(g.ID)
	for _, m := range g.sortedMembers() {
		if _, set := g.env.Timers.At(g.Timer(rebalance.TimerSession, m.ID)); !set {
			g.watch(m, timing, false, now)
		}
	}
	if g.Epoch > g.TargetEpoch {
		g.Plan(now)
	}
}

// ErrCustom says that the members have been assigned by an assignor of their own in a way that a consumer group does not
// know: there is user data in the assignments, which would be lost, or two members have the same partition.
var ErrCustom = errors.New("the assignment is one of a custom assignor")

// convert reads a classic member, and the partitions that it reported as owned.
func (g *Group) convert(e embedded.Member, generation int32) (m *Member, owned assign.Partitions, err error) {
	given, err := embedded.ReadAssignment(e.Assignment)
	if err != nil {
		return nil, nil, err
	}
	if len(given.UserData) > 0 {
		return nil, nil, ErrCustom
	}
	subscription, err := embedded.ReadSubscription(e.Subscription)
	if err != nil {
		return nil, nil, err
	}
	m = &Member{
		ID: e.ID, Instance: e.Instance, Rack: subscription.RackID, ClientID: e.ClientID, Host: e.Host,
		RebalanceTimeoutMs: int32(e.RebalanceTimeout.Milliseconds()), epoch: generation, before: generation, state: stable,
		Classic: &Classic{SessionTimeout: e.SessionTimeout, Protocols: e.Protocols},
	}
	m.Topics = slices.Clone(subscription.Topics)
	slices.Sort(m.Topics)
	m.Topics = slices.Compact(m.Topics)
	set := assign.Set{}
	for _, t := range given.AssignedPartitions {
		if topic := g.env.Image().Topic(t.Topic); topic != nil {
			for _, p := range t.Partitions {
				set.Add(topic.ID, p)
			}
		}
	}
	m.assigned = set.Partitions()
	m.since = dated(m.assigned, nil, nil, generation)
	return m, g.partitionsOf(subscription), nil
}

// claim makes a member revoke the partitions that it owns beyond its assignment, unless another member has them.
func (m *Member) claim(owned assign.Partitions, taken map[partition]bool, generation int32) {
	m.revoking = owned.Filter(func(t kafka.TopicID, p int32) bool {
		free := !taken[partition{t, p}]
		taken[partition{t, p}] = true
		return free
	})
	if m.revoking.Len() > 0 {
		m.state, m.revokingSince = unrevoked, dated(m.revoking, nil, nil, generation)
	}
}

// classicWithout reports whether there are members without those, and all of them speak the classic protocol.
func (g *Group) classicWithout(gone []*Member) bool {
	for _, m := range g.members.All() {
		if m.Classic == nil && !slices.Contains(gone, m) {
			return false
		}
	}
	return g.members.Len() > len(gone)
}

// embed converts members to those of a classic group. Their assignment is the target or, if they are asked to join again, their
// current partitions: they work on those until they join, whatever happens to the group meanwhile. Kafka gives them the target.
func (g *Group) embed(members []*Member, rebalance bool) []embedded.Member {
	list := make([]embedded.Member, len(members))
	for i, m := range members {
		has, _ := g.Target.Get(m.ID)
		if rebalance {
			has = m.assigned.Union(m.revoking)
		}
		list[i] = g.embedOne(m, has)
	}
	return list
}

func (g *Group) embedOne(m *Member, has assign.Partitions) embedded.Member {
	return embedded.Member{
		ID: m.ID, Instance: m.Instance, ClientID: m.ClientID, Host: m.Host, SessionTimeout: m.Classic.SessionTimeout,
		RebalanceTimeout: m.rebalanceTimeout(), Protocols: m.Classic.Protocols, Topics: g.embedTopics(has),
	}
}

// embedTopics gives partitions the names of their topics; topics that are gone are left out.
func (g *Group) embedTopics(p assign.Partitions) []wire.ConsumerProtocolAssignmentAssignedPartitions {
	var list []wire.ConsumerProtocolAssignmentAssignedPartitions
	for _, t := range p {
		if topic := g.env.Image().TopicByID(t.Topic); topic != nil {
			list = append(list, wire.ConsumerProtocolAssignmentAssignedPartitions{Topic: topic.Name, Partitions: t.Partitions})
		}
	}
	return list
}

// joinBack converts the group back to the classic protocol when a classic member replaces the last member of the consumer protocol. It
// returns false if that is not allowed. The members continue unchanged if they have reached their targets; otherwise they are asked to
// join again. Kafka asks them only when their subscription has no target yet, so one member may keep working on partitions that are
// assigned to another.
func (g *Group) joinBack(c *change, owned assign.Partitions) (res coordinator.Result, next *Member, ok bool) {
	if !g.classicWithout([]*Member{c.old}) && g.members.Len() > 1 {
		return coordinator.Result{}, nil, false
	}
	others := slices.DeleteFunc(g.sortedMembers(), func(m *Member) bool { return m == c.old })
	rebalance := c.epoch > g.TargetEpoch || slices.ContainsFunc(others, func(m *Member) bool { return !m.settled(g.TargetEpoch) })
	target, _ := g.Target.Get(c.old.ID)
	next = c.m
	if c.epoch == g.TargetEpoch {
		next = g.reconcile(c.m, target, g.TargetEpoch, &owned, c.readsOther())
		rebalance = rebalance || next.state != stable
	}
	if rebalance {
		target = owned
	}
	// The decision for the consumer group is discarded: its members are deleted, with all their records.
	cause := history.Event{Kind: history.Returned, Member: c.m.noted()}
	res, ok = g.env.Downgrade(g.ID, c.epoch, append(g.embed(others, rebalance), g.embedOne(c.m, target)), g.Tombstones(), rebalance, cause, c.now)
	return res, next, ok
}
