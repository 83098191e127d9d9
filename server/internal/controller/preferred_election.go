package controller

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// maxElectionsPerStep is the maximum number of partitions that change their leader in one step, so that the clients of a large
// cluster do not all have to move at the same moment.
const maxElectionsPerStep = 1000

// electPreferredLeaders runs the periodic preferred leader election (auto.leader.rebalance.enable) if it is due. If it reaches
// maxElectionsPerStep, it runs again after a second. The caller holds c.mu.
func (c *Controller) electPreferredLeaders(l *activeState, now time.Time) {
	if l.preferredElectionAt.IsZero() || now.Before(l.preferredElectionAt) {
		return
	}
	l.preferredElectionAt = now.Add(c.leaderRebalanceInterval)
	records, requested := c.view(now).preferredLeaders(maxElectionsPerStep)
	if len(records)+requested == maxElectionsPerStep {
		l.preferredElectionAt = now.Add(time.Second)
	}
	if requested > 0 {
		c.log.Info("preferred leader election: asked the current leaders to transfer their partitions to the preferred replicas",
			"partitions", requested)
	}
	if len(records) == 0 {
		return
	}
	if err := c.propose("automatic preferred election", records, nil); err != nil {
		// Verdict: harmless.
		c.log.Warn("the preferred leader election failed; will retry", logged.PreferredElectionFailed, "err", err)
		return
	}
	c.log.Info("moved leaders to the preferred replicas of their partitions", "partitions", len(records))
}

// preferredLeaders finds up to maxElections partitions whose preferred (first) replica could lead but does not. It requests a
// handover from their current leaders, which first let their followers catch up (handover.go), and counts these partitions in
// requested. For leaders that do not support handovers, it returns the records that elect the preferred replica at once.
func (v *view) preferredLeaders(maxElections int) (records []record, requested int) {
	elr, version, compat := v.elrEnabled(), v.partitionVersion(), v.compatChecker()
	skipped, reason := 0, ""
	defer func() {
		if skipped > 0 {
			// Verdict: harmless.
			v.log.Warn("preferred elections are skipped for some partitions, because the preferred replica's broker is configured "+
				"differently from the current leader. Make the broker settings match, or move the leaders with kafka-leader-election",
				logged.PreferredElectionSkipped, "partitions", skipped, "example", reason)
		}
	}()
	for t := range v.image.Topics() {
		for i, p := range t.Partitions {
			first := preferred(p)
			if p.Leader == first || p.Leader == kafka.NoNode || !slices.Contains(p.ISR, first) {
				continue
			}
			c := partitionChange{Partition: p, topic: t.ID, partition: int32(i), minISR: v.electionRules(t.Name).minISR, elrEnabled: elr, version: version,
				recovery: -1, election: electPreferred, mayLead: v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode), lastResort: v.lastResortRank, witness: v.requiredWitness}
			if !c.mayLead(first) || v.lastResortRank(first) != notLastResort {
				continue
			}
			if why := compat.incompatibility(t.ID, p.Leader, first); why != "" {
				skipped, reason = skipped+1, why
				continue
			}
			if v.requestHandover(kafka.TopicIDPartition{TopicID: t.ID, Partition: int32(i)}, p, first) {
				requested++
			} else if r, changed := c.record(); changed {
				records = append(records, r)
			}
			if len(records)+requested == maxElections {
				return records, requested
			}
		}
	}
	return records, requested
}
