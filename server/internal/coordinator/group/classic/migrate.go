package classic

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/embedded"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
)

// Generation is the last generation of the group.
func (g *Group) Generation() int32 { return g.generation }

// Rebalancing reports whether the members are asked to join again, or have joined and wait for their leader's assignment.
func (g *Group) Rebalancing() bool {
	return g.state == PreparingRebalance || g.state == CompletingRebalance
}

// Members returns the members in the form in which a consumer group takes them over. Before the first generation, their metadata is
// that of the protocol that they would have chosen.
func (g *Group) Members() []embedded.Member {
	if len(g.members) == 0 {
		return nil
	}
	protocol := g.protocol
	if protocol == "" {
		protocol = g.choose()
	}
	list := make([]embedded.Member, len(g.members))
	for i, m := range g.members {
		list[i] = embedded.Member{
			ID: m.id, Instance: m.instance, ClientID: m.clientID, Host: m.host, SessionTimeout: m.sessionTimeout, RebalanceTimeout: m.rebalanceTimeout,
			Protocols: m.protocols, Subscription: m.metadata(protocol), Assignment: m.assignment,
		}
	}
	return list
}

// Upgraded returns the answers for all waiting requests: their members now belong to a consumer group, and must join that one. If its
// records cannot be stored, this group continues without waiting requests.
func (g *Group) Upgraded(now time.Time) []func(error) {
	d := &decision{g: g, now: now}
	for _, m := range g.members {
		if m.join == nil && m.sync == nil {
			continue
		}
		why := kafka.RebalanceInProgress.Errorf("the group %q goes to the consumer protocol", g.id)
		response := wire.NewJoinGroupResponse()
		response.MemberID = m.id
		d.respondToJoin(m, response, why)
		d.respondToSync(m, nil, why)
		d.heard(m)
	}
	return d.then
}

// Downgrade makes a classic group of the members of a consumer group whose last member of the consumer protocol has left. Its records
// follow the tombstones of the consumer group. It returns an error if no protocol is supported by all members, or if a member's
// metadata cannot be read.
//
// No member knows that it is the leader until all have joined again, and a member that joins meanwhile gets no leader id. The members
// are asked to join at once if a rebalance is needed, and otherwise when their topics change, which no leader watches (layout.go). The
// record names no leader either, so a coordinator that loads it starts a rebalance. Without that, the partitions of the member that
// left, and any new ones, would have no owner until something else changes. Kafka names a leader and has these gaps; it reads such a
// record like its own.
func Downgrade(env *Env, id string, generation int32, members []embedded.Member, tombstones []coordinator.Record, rebalance bool, cause history.Event, now time.Time) (*Group, coordinator.Result, error) {
	g := New(env, id, now)
	g.generation, g.state, g.before = generation, Stable, Stable
	for _, e := range members {
		m := &member{
			id: e.ID, instance: e.Instance, clientID: e.ClientID, host: e.Host, sessionTimeout: e.SessionTimeout, rebalanceTimeout: e.RebalanceTimeout,
			protocols: e.Protocols,
		}
		g.add(m, embedded.ProtocolType)
	}
	if g.protocol = g.choose(); g.protocol == "" {
		return nil, coordinator.Result{}, errors.New("there is no protocol that all members support")
	}
	for i, m := range g.members {
		version, err := embedded.Version(m.metadata(g.protocol))
		if err != nil {
			return nil, coordinator.Result{}, err
		}
		m.assignment = embedded.WriteAssignment(members[i].Topics, version)
	}
	g.readTopics()
	g.converted, g.shared = true, g.layoutIn(env.Image())
	d := &decision{g: g, now: now, cause: cause, records: tombstones}
	d.store()
	g.env.Note(g.id, history.Event{Kind: history.Downgraded, At: now, Epoch: generation, Members: int32(len(members))})
	for _, m := range g.members {
		d.heard(m)
	}
	if rebalance {
		d.rebalance()
	}
	return g, d.result(), nil
}

// Resume sets the timers that the group must have and has not: it was to be another, whose records could not be stored.
func (g *Group) Resume(now time.Time) {
	set := func(t coordinator.Timer, in time.Duration) {
		if _, is := g.env.Timers.At(t); !is {
			g.env.Timers.Set(t, now.Add(in))
		}
	}
	for _, m := range g.members {
		set(g.session(m.id), m.sessionTimeout)
	}
	for _, id := range slices.Sorted(maps.Keys(g.pending)) {
		set(g.session(id), g.env.Config.MinSessionTimeout)
	}
	switch g.state {
	case PreparingRebalance:
		set(g.timer(timerJoin), g.rebalanceTimeout())
	case CompletingRebalance:
		set(g.timer(timerSync), g.rebalanceTimeout())
	}
}
