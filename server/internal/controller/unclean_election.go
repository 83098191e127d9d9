package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// noteConfigChanges records which topics have new configs, so that the next Tick calls electUnclean for them. A
// leaderless partition may now be allowed an unclean election. Kafka instead scans for such partitions every five
// minutes. The caller holds c.mu.
func (c *Controller) noteConfigChanges(l *activeState, delta *metadata.Delta) {
	for changed := range delta.ChangedConfigs() {
		name := changed.Name
		switch changed.Type {
		case kafka.ResourceTopic:
		case kafka.ResourceBroker:
			name = "" // a broker config may be the default of all topics
		default:
			continue
		}
		if l.reconfigured == nil {
			l.reconfigured = make(map[string]bool)
		}
		l.reconfigured[name] = true
		c.wakeTick()
	}
}

// electUnclean runs unclean elections for the leaderless partitions of topics whose configs have changed and allow
// it. The caller holds c.mu.
func (c *Controller) electUnclean(l *activeState, now time.Time) {
	if len(l.reconfigured) == 0 {
		return
	}
	v := c.view(now)
	var records []record
	if l.reconfigured[""] {
		for t := range v.image.Topics() {
			records = append(records, v.uncleanLeaders(t)...)
		}
	} else {
		for _, name := range slices.Sorted(maps.Keys(l.reconfigured)) {
			records = append(records, v.uncleanLeaders(v.image.Topic(name))...)
		}
	}
	if len(records) > 0 {
		if err := c.propose("unclean election", records, nil); err != nil {
			// Verdict: harmless.
			c.log.Warn("an unclean leader election failed; will retry", "err", err)
			return
		}
		// Verdict: setting unclean.leader.election.enable: By default, a partition without an in-sync or eligible replica waits.
		c.log.Warn("elected leaders uncleanly, from outside the ISR, because unclean.leader.election.enable was set to true; "+
			"acknowledged records may be lost", "partitions", len(records))
	}
	l.reconfigured = nil
}

// uncleanLeaders returns the records that elect leaders for a topic's leaderless partitions, if the topic allows unclean elections.
func (v *view) uncleanLeaders(t *metadata.Topic) []record {
	if t == nil || !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader == kafka.NoNode }) {
		return nil
	}
	rules := v.electionRules(t.Name)
	if !rules.unclean {
		return nil
	}
	var records []record
	for i, p := range t.Partitions {
		if p.Leader != kafka.NoNode {
			continue
		}
		c := partitionChange{Partition: p, topic: t.ID, partition: int32(i), minISR: rules.minISR, elrEnabled: v.elrEnabled(), version: v.partitionVersion(),
			recovery: -1, election: electUnclean, mayLead: v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode), lastResort: v.lastResortRank, witness: v.requiredWitness}
		if r, changed := c.record(); changed {
			records = append(records, r)
		}
	}
	return records
}
