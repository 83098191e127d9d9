package controller

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// A broker is elected leader only as a last resort in three cases: an operator has demoted it (balance.broker=demote), an operator
// is draining it (balance.broker=drain), or it has given up its leaderships because its followers could not reach it, and they still
// cannot (replica/resign.go). This status removes the broker from no ISR and leaves the replica order unchanged, so a preferred
// leader election later restores its leaderships.
//
// A handover is a planned leader change in which the leader first lets its followers catch up (handover.go).

// resortRank orders the candidates of an election. The lowest rank wins.
type resortRank uint8

const (
	notLastResort resortRank = iota
	// drainingResort is the rank of a broker that is being drained. That includes one that was demoted before its drain, because
	// both states share the setting balance.broker.
	drainingResort
	// impairedResort is the rank of a demoted or unreachable broker. A draining broker ranks better, because it is usually healthy.
	impairedResort
)

// lastResortRank reports whether, and why, a broker is elected only if no other in-sync replica can lead.
func (v *view) lastResortRank(id int32) resortRank {
	switch {
	case v.sessions.unreachable(id) || IsDemoted(v.image, id):
		return impairedResort
	case IsDraining(v.image, id):
		return drainingResort
	}
	return notLastResort
}

func (s sessions) unreachable(id int32) bool { return s[id] != nil && s[id].unreachable }

// toProbe returns the sorted ids of the brokers that report themselves as unreachable. Heartbeat responses list them, so that the
// other brokers probe them.
func (s sessions) toProbe() (ids []int32) {
	for id, e := range s {
		if e.unreachable {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// demoteInterval is the minimum time between two checks for partitions that demoted brokers still lead.
const demoteInterval = time.Second

// demotionState is what Controller.demote remembers from its last check. brokers are those that were demoted at that time.
type demotionState struct {
	nextCheck time.Time
	brokers   []int32
	// idleOffset is the offset of the last image in which no leadership had to move. The check is skipped until the image changes.
	idleOffset int64
}

// demote moves the leaderships off demoted brokers, and schedules a preferred leader election when a demotion ends. The caller
// holds c.mu.
func (c *Controller) demote(l *activeState, now time.Time) {
	d := &l.demotions
	if now.Before(d.nextCheck) || d.idleOffset == l.image.Offset() {
		return
	}
	d.nextCheck = now.Add(demoteInterval)
	v, before := c.view(now), d.brokers
	d.brokers = nil
	var records []record
	moving := 0
	for b := range v.image.Brokers() {
		switch is, was := IsDemoted(v.image, b.ID), slices.Contains(before, b.ID); {
		case is:
			if !was {
				c.log.Info("moving the partition leaderships off a broker that an operator has demoted", "broker", b.ID)
			}
			d.brokers = append(d.brokers, b.ID)
			elected, requested := v.moveLeadersOff(b.ID)
			records = append(records, elected...)
			moving += len(elected) + requested
		case was && c.autoLeaderRebalance:
			l.preferredElectionAt = now
		}
	}
	if moving == 0 {
		d.idleOffset = v.image.Offset()
	}
	if err := c.propose("the leader is demoted", records, nil); err != nil {
		// Verdict: harmless.
		c.log.Warn("the leaderships of a demoted broker could not be moved; retrying", logged.DemotionFailed, "err", err)
	}
}

// moveLeadersOff requests a handover for each partition that a broker leads and that another suitable replica can lead, up to
// maxElectionsPerStep. In a handover, the leader lets its followers catch up before it is replaced. If the broker does not support
// handovers, it returns the records that elect the successors at once.
func (v *view) moveLeadersOff(leader int32) (records []record, requested int) {
	compat := v.compatChecker()
	for at := range v.index.partitions(leader) {
		p := v.image.Partition(at.TopicID, at.Partition)
		if p.Leader != leader {
			continue
		}
		c := v.newPartitionChange(at, p)
		i := slices.IndexFunc(p.Replicas, func(id int32) bool {
			suits := v.lastResortRank(id) == notLastResort && compat.incompatibility(at.TopicID, leader, id) == ""
			return suits && slices.Contains(p.ISR, id) && c.mayLead(id)
		})
		if i < 0 {
			continue
		}
		c.election, c.successor = electSuccessor, p.Replicas[i]
		if v.requestHandoverFor(2*demoteInterval, at, p, c.successor) {
			requested++
		} else if r, changed := c.record(); changed {
			records = append(records, r)
		}
		if len(records)+requested == maxElectionsPerStep {
			break
		}
	}
	return records, requested
}

// firstChoice returns the first replica that is a candidate and is not a last resort. If all candidates are last resorts, it returns
// the first one with the best rank. It returns NoNode if there is no candidate.
func firstChoice(replicas []int32, candidate func(int32) bool, lastResort func(int32) resortRank) int32 {
	choice := kafka.NoNode
	for _, id := range replicas {
		switch {
		case !candidate(id):
		case lastResort(id) == notLastResort:
			return id
		case choice == kafka.NoNode || lastResort(id) < lastResort(choice):
			choice = id
		}
	}
	return choice
}
