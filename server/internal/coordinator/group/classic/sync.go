package classic

import (
	"bytes"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/coordinator"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/history"
)

// Sync handles a SyncGroup request. It answers with the member's assignment once the leader's own SyncGroup has brought it.
func (g *Group) Sync(request *wire.SyncGroupRequest, now time.Time, done func(*wire.SyncGroupResponse, error)) coordinator.Result {
	d := &decision{g: g, now: now}
	if err := g.checkSync(request); err != nil {
		d.replySync(done, nil, err)
		return d.result()
	}
	m := g.find(request.MemberID)
	switch g.state {
	case Stable:
		d.synced(m)
		d.replySync(done, g.assigned(m), nil)
	case CompletingRebalance:
		d.respondToSync(m, nil, kafka.UnknownMemberID.Errorf("the member %q has asked again", m.id)) // an earlier request
		m.sync = done
		d.synced(m)
		if m.id == g.leader {
			d.assign(m, request.Assignments)
		}
	}
	return d.result()
}

func (g *Group) checkSync(request *wire.SyncGroupRequest) error {
	if err := g.checkMember(request.MemberID, request.GroupInstanceID); err != nil {
		return err
	}
	differs := func(given *string, is string) bool { return given != nil && *given != is }
	switch {
	case request.GenerationID != g.generation:
		return kafka.IllegalGeneration.Errorf("the group %q is in generation %d, not %d", g.id, g.generation, request.GenerationID)
	case differs(request.ProtocolType, g.protocolType), differs(request.ProtocolName, g.protocol):
		return kafka.InconsistentGroupProtocol.Errorf("the group %q has chosen the protocol %q of type %q", g.id, g.protocol, g.protocolType)
	case g.state == Empty:
		return kafka.UnknownMemberID.Errorf("the group %q has begun anew", g.id)
	case g.state == PreparingRebalance:
		return kafka.RebalanceInProgress.Errorf("the group %q is rebalancing", g.id)
	}
	return nil
}

// synced notes that a member has asked for its assignment.
func (d *decision) synced(m *member) {
	g := d.g
	delete(g.awaitingSync, m.id)
	if len(g.awaitingSync) == 0 {
		g.env.Timers.Cancel(g.timer(timerSync))
	}
}

// assign takes the leader's assignments; a member that is not listed gets an empty one. The members get theirs once they are stored.
func (d *decision) assign(leader *member, assignments []wire.SyncGroupRequestAssignments) {
	g := d.g
	before, calledOff, had := g.before, g.calledOff, make(map[*member][]byte, len(g.members))
	named := make(map[string][]byte, len(assignments))
	for _, a := range assignments {
		named[a.MemberID] = a.Assignment
	}
	waiting := make(map[*member]func(*wire.SyncGroupResponse, error))
	for _, m := range g.members {
		had[m] = m.assignment
		m.assignment = bytes.Clone(named[m.id])
		if m.sync != nil {
			waiting[m] = m.sync
			d.respondToSync(m, g.assigned(m), nil)
			d.heard(m)
		}
	}
	g.calledOff = false
	d.noteAssigned(leader, g.since)
	g.move(Stable, d.now)
	d.store()
	generation := g.generation
	d.undo = func() { // the waiting members, the leader among them, got an error and will retry
		for _, m := range g.members {
			m.assignment = had[m]
		}
		if g.state != Stable || g.generation != generation {
			g.calledOff = true // another rebalance has begun since, and waits for them
			return
		}
		g.state, g.before, g.calledOff = CompletingRebalance, before, calledOff
		for _, m := range g.members {
			if waiting[m] != nil {
				g.awaitingSync[m.id] = true
			}
		}
		g.env.Timers.Set(g.timer(timerSync), d.now.Add(g.rebalanceTimeout()))
	}
}

// assigned is the answer to a member of a stable group.
func (g *Group) assigned(m *member) *wire.SyncGroupResponse {
	response := wire.NewSyncGroupResponse()
	protocolType, protocol := g.protocolType, g.protocol
	response.ProtocolType, response.ProtocolName, response.Assignment = &protocolType, &protocol, m.assignment
	return response
}

// spreadError fails all requests that wait for an assignment that will not come. As far as these members know, they still own their
// previous partitions (migrate.go).
func (d *decision) spreadError(err error) {
	for _, m := range d.g.members {
		if m.sync != nil {
			d.respondToSync(m, nil, err)
			d.heard(m)
		}
	}
}

// syncPhaseOver removes the members that have not asked for their assignment.
func (d *decision) syncPhaseOver() {
	g := d.g
	if g.state != CompletingRebalance && g.state != Stable || len(g.awaitingSync) == 0 {
		return
	}
	for _, m := range append([]*member(nil), g.members...) {
		if g.awaitingSync[m.id] {
			d.note(history.LateToSync, m, g.rebalanceTimeout())
			g.remove(m)
		}
	}
	d.rebalance()
}
