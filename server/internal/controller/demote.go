package controller

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
)

// A broker leads only as a last resort if an operator has demoted it or drains it, or if it has resigned and its followers still cannot
// reach it (replica/resign.go). It stays in the ISRs, and the assignments keep their order, so a preferred election undoes everything.

// resortRank orders the candidates of an election. The lowest rank wins.
type resortRank uint8

const (
	notLastResort resortRank = iota
	// drainingResort also covers a broker that was demoted before its drain, because both states share the setting balance.broker.
	drainingResort
	// impairedResort is a broker that is demoted or unreachable. A draining broker is preferred to it, since that is usually healthy.
	impairedResort
)

// lastResort reports whether, and why, a broker is elected only if no other in-sync replica can lead.
func (v *view) lastResort(id int32) resortRank {
	switch {
	case v.sessions.unreachable(id) || Demoted(v.image, id):
		return impairedResort
	case Drains(v.image, id):
		return drainingResort
	}
	return notLastResort
}

func (s sessions) unreachable(id int32) bool { return s[id] != nil && s[id].unreachable }

// toProbe returns the unreachable brokers.
func (s sessions) toProbe() (ids []int32) {
	for id, e := range s {
		if e.unreachable {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// demoteInterval is the time between two looks at the demoted brokers.
const demoteInterval = time.Second

// demotionState is the state of the last look.
type demotionState struct {
	nextCheck time.Time
	brokers   []int32
	// idleOffset is the offset of the last image in which they had nothing to hand over.
	idleOffset int64
}

// demote takes the leaderships from demoted brokers, and makes a preferred election due when a demotion ends. The lock is held.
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
		switch is, was := Demoted(v.image, b.ID), slices.Contains(before, b.ID); {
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
		c.log.Warn("the leaderships of a demoted broker could not be moved; retrying", "err", err)
	}
}

// moveLeadersOff asks a broker to hand over the partitions that another can lead, or makes the records if it cannot be asked.
func (v *view) moveLeadersOff(leader int32) (records []record, requested int) {
	compat := v.compatChecker()
	for at := range v.index.partitions(leader) {
		p := v.image.Partition(at.TopicID, at.Partition)
		if p.Leader != leader {
			continue
		}
		c := v.newPartitionChange(at, p)
		i := slices.IndexFunc(p.Replicas, func(id int32) bool {
			suits := v.lastResort(id) == notLastResort && compat.incompatibility(at.TopicID, leader, id) == ""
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

// firstChoice returns the first candidate, and passes over those that lead only as a last resort if it can. It returns NoNode for none.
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
