package controller

import (
	"cmp"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The replica of a broker that has crashed (distrusted.go) leads only after its log has been compared with that of a second replica, the
// witness. A member of the ISR of a running leader needs none. The wait has no bound, but an operator's election ends it. Every election
// here is clean: the other replicas stay eligible, so they can still object to the leader's log.
//
// The default must not hurt a cluster in which no disk is restored, except that a lone survivor waits. So it takes any witness, waits for
// none that runs but cannot report, always has a winner, and leaves the ISR as an election without it would.

// witnessRule says what the election of an eligible replica needs.
type witnessRule int8

const (
	// noWitness is for a replica whose broker has not crashed, or whose partition compares no logs.
	noWitness witnessRule = iota
	// forgoneWitness is anyWitness if a running peer cannot report, or if an operator has ended the wait. The replica leads at once.
	forgoneWitness
	// anyWitness needs the report of any second replica.
	anyWitness
	// eligibleWitness needs a second eligible replica, since at most one disk is restored at a time, or else all replicas. It is for
	// unclean.shutdown.trust.enable=false.
	eligibleWitness
)

// requiredWitness returns the rule for a broker's replica of the partition that c changes.
func (v *view) requiredWitness(c *partitionChange, id int32) witnessRule {
	b := v.image.Broker(id)
	switch {
	case b == nil:
		return noWitness
	case b.Distrusted && len(c.Replicas) > 1:
		return eligibleWitness
	case !b.Crashed || id == c.Leader || !v.comparesByDefault(c.topic, c.Partition):
		return noWitness
	case !b.Fenced && v.hasRunningLeader(c.Partition) && (slices.Contains(c.ISR, id) || slices.Contains(c.isr, id)):
		return noWitness
	}
	cannotReport := func(peer int32) bool {
		if peer == id {
			return false
		}
		if c.mayLead(peer) { // a broker of 0.10.0 does not know the mark
			return v.image.Broker(peer).Features[metadata.MillraceFeature].Max < metadata.WitnessLevel
		}
		dir, placed := c.Directory(peer)
		return placed && v.isActiveBroker(peer) && !v.isDirOnline(peer, dir)
	}
	if slices.ContainsFunc(c.Replicas, cannotReport) {
		return forgoneWitness
	}
	return anyWitness
}

// hasRunningLeader reports whether a partition has a leader from which this controller has had a heartbeat. After a power failure, the
// metadata still names leaders that are dead, and that have checked no follower.
func (v *view) hasRunningLeader(p *metadata.Partition) bool {
	s := v.sessions[p.Leader]
	return s != nil && s.hadHeartbeat
}

// comparesByDefault reports whether the crashed replicas of a partition need a witness with unclean.shutdown.trust.enable=true. With two
// replicas, the wait would be one for a failed broker. Without ELR, a second replica is too rarely known to be complete. A topic with
// durability=cache or with unclean elections has chosen availability.
func (v *view) comparesByDefault(topic kafka.TopicID, p *metadata.Partition) bool {
	if len(p.Replicas)-len(p.Adding) < 3 || !v.elrEnabled() {
		return false
	}
	rules := v.electionRules(v.image.TopicByID(topic).Name)
	return !rules.unclean && !rules.acksBeforeFsync
}

// needsComparison reports whether an eligible replica may be elected only after its log has been compared with others.
func (c *partitionChange) needsComparison(id int32) bool { return c.witness(c, id) >= anyWitness }

// waitsInISR is needsComparison for a member of the ISR. A distrusted one leaves the ISR of a leader when it is unfenced, so if it is
// there again, that leader has checked it.
func (c *partitionChange) waitsInISR(id int32) bool {
	rule := c.witness(c, id)
	return rule == anyWitness || rule == eligibleWitness && c.Leader == kafka.NoNode
}

// isDistrusted reports whether a replica must leave the ISR before the partition gets a leader.
func (c *partitionChange) isDistrusted(id int32) bool { return c.witness(c, id) == eligibleWitness }

// trust lets this change elect a replica although its broker has crashed.
func (c *partitionChange) trust(trusted int32) {
	witness := c.witness
	c.witness = func(c *partitionChange, id int32) witnessRule {
		if id == trusted {
			return noWitness
		}
		return witness(c, id)
	}
}

// forgoAnyWitness ends the wait of the crashed replicas that are not distrusted. Their election stays clean.
func (c *partitionChange) forgoAnyWitness() {
	witness := c.witness
	c.witness = func(c *partitionChange, id int32) witnessRule {
		if rule := witness(c, id); rule != anyWitness {
			return rule
		}
		return forgoneWitness
	}
}

// crashedCandidate returns a running eligible replica that only the default rule keeps from leading, or NoNode. Another replica must
// not be elected past it, because it may have the only copy of records with acks=1. When a leader ends, that holds only for its ISR.
func (c *partitionChange) crashedCandidate(isr, elr []int32) int32 {
	for _, id := range slices.Concat(isr, elr) {
		if c.Leader != kafka.NoNode && !slices.Contains(c.ISR, id) {
			continue
		}
		if rule := c.witness(c, id); (rule == anyWitness || rule == forgoneWitness) && c.mayLead(id) {
			return id
		}
	}
	return kafka.NoNode
}

// storeWitnessLogs adds the page of log ends in a heartbeat to the earlier ones. A heartbeat without any discards the outdated ones.
func (v *view) storeWitnessLogs(r *wire.BrokerHeartbeatRequest) {
	e := v.sessions[r.BrokerID]
	if e == nil {
		return
	}
	if len(r.WitnessLogs) == 0 {
		maps.DeleteFunc(e.witnessLogs, func(at kafka.TopicIDPartition, end logEnd) bool {
			p := v.image.Partition(at.TopicID, at.Partition)
			return p == nil || p.LeaderEpoch != end.leaderEpoch
		})
		if len(e.witnessLogs) == 0 {
			e.witnessLogs = nil
		}
		return
	}
	if e.witnessLogs == nil {
		e.witnessLogs = make(map[kafka.TopicIDPartition]logEnd, len(r.WitnessLogs))
	}
	for _, l := range r.WitnessLogs {
		at := kafka.TopicIDPartition{TopicID: l.TopicID, Partition: l.PartitionIndex}
		e.witnessLogs[at] = logEnd{r.BrokerID, l.LeaderEpoch, l.LastEpoch, l.EndOffset, l.StartOffset, l.TakesStart, l.Damaged}
	}
}

// comparableLogs returns the reports of a partition's replicas, with those first that should win a tie. complete says whether all its
// registered brokers have reported.
func (v *view) comparableLogs(c *partitionChange) (logs []logEnd, complete bool) {
	at := kafka.TopicIDPartition{TopicID: c.topic, Partition: c.partition}
	logs, unreported := v.reportedLogs(at, c.Partition)
	complete = true
	for _, id := range unreported {
		end, reported := v.sessions.witnessLog(id, at)
		if reported && end.leaderEpoch == c.LeaderEpoch {
			logs = append(logs, end)
		} else {
			complete = false
		}
	}
	rank := func(e logEnd) resortRank {
		if e.damaged || !c.mayLead(e.broker) {
			return impairedResort
		}
		return c.lastResort(e.broker)
	}
	slices.SortStableFunc(logs, func(a, b logEnd) int { return cmp.Compare(rank(a), rank(b)) })
	return logs, complete
}

func (s sessions) witnessLog(id int32, at kafka.TopicIDPartition) (end logEnd, reported bool) {
	if e := s[id]; e != nil {
		end, reported = e.witnessLogs[at]
	}
	return end, reported
}

func eligibleLogs(p *metadata.Partition, logs []logEnd) []logEnd {
	return slices.DeleteFunc(slices.Clone(logs), func(e logEnd) bool { return !electable(p, e.broker) })
}

func hasEligibleLog(p *metadata.Partition, logs []logEnd) bool {
	return slices.ContainsFunc(logs, func(e logEnd) bool { return electable(p, e.broker) })
}

// compareLogs returns the best of some reported logs, of which at least one is eligible. complete says whether all registered
// brokers of the partition have reported. decided is false if the rule requires a further witness, or an operator.
func compareLogs(p *metadata.Partition, logs []logEnd, rule witnessRule, complete bool) (winner logEnd, decided bool) {
	eligible := eligibleLogs(p, logs)
	own := longestLog(eligible)
	if len(eligible) > 1 || rule < anyWitness {
		return own, true
	}
	strict := rule == eligibleWitness
	decided = complete || len(logs) > 1
	if strict {
		decided = complete && len(p.ISR)+len(p.ELR) == 1 // an unregistered broker may have had more
	}
	// The only eligible log may be restored. An ineligible log replaces it only if it provably has all of its records.
	candidates := []logEnd{own}
	for _, e := range logs {
		switch {
		case e.broker == own.broker:
		case e.damaged: // its end offset does not say what it can serve
			decided = decided && !strict
		case e.offset <= own.offset:
		case !strict:
			if continuesLog(p, e, own) {
				candidates = append(candidates, e)
			}
		case e.lastEpoch == own.lastEpoch || e.lastEpoch == kafka.NoEpoch || own.lastEpoch == kafka.NoEpoch:
			candidates = append(candidates, e)
		case e.lastEpoch > own.lastEpoch:
			decided = false // it continues a restored log, or it is a deposed leader's and lacks committed records
		}
	}
	return longestLog(candidates), decided
}

// continuesLog reports whether a longer log certainly begins with another. If all records of the shorter one are deleted, the longer
// one may be a deposed leader's. The epochs of a linked partition are those of its source, and prove nothing after a truncation. An
// unclean leader that is still recovering may yet restore an earlier log.
func continuesLog(p *metadata.Partition, longer, shorter logEnd) bool {
	if p.Link != metadata.LinkNone || p.RecoveryState == recovering {
		return false
	}
	return shorter.offset == 0 || longer.lastEpoch == shorter.lastEpoch && shorter.lastEpoch != kafka.NoEpoch
}

// electComparedLogs elects a leader for each partition in a heartbeat that has waited for a comparison, and now has the reports for it.
func (v *view) electComparedLogs(r *wire.BrokerHeartbeatRequest, response *wire.BrokerHeartbeatResponse) (records []record) {
	elect := func(topic kafka.TopicID, partition int32) {
		if change, elected := v.electComparedLog(kafka.TopicIDPartition{TopicID: topic, Partition: partition}, r.BrokerID, response); elected {
			records = append(records, change)
		}
	}
	for _, l := range r.LogEnds {
		elect(l.TopicID, l.PartitionIndex)
	}
	for _, l := range r.WitnessLogs {
		elect(l.TopicID, l.PartitionIndex)
	}
	if len(records) > 0 {
		v.log.Info("elected leaders after comparing the logs of brokers that have crashed", "partitions", len(records))
	}
	return records
}

// electComparedLog is electComparedLogs for one partition. sender is the broker that gets the response.
func (v *view) electComparedLog(at kafka.TopicIDPartition, sender int32, response *wire.BrokerHeartbeatResponse) (record, bool) {
	p := v.image.Partition(at.TopicID, at.Partition)
	if p == nil || p.Leader != kafka.NoNode || !slices.ContainsFunc(p.ISR, v.isActiveBroker) && !slices.ContainsFunc(p.ELR, v.isActiveBroker) {
		return record{}, false
	}
	c := v.newPartitionChange(at, p)
	logs, complete := v.comparableLogs(&c)
	winner, decided := c.compare(logs, complete)
	if decided && !c.mayLead(winner.broker) { // a broker with a stalled disk is fenced, but still reports
		logs = slices.DeleteFunc(logs, func(e logEnd) bool { return !c.mayLead(e.broker) })
		winner, decided = c.compare(logs, false)
	}
	eligible := eligibleLogs(p, logs)
	if len(eligible) == 1 && c.needsComparison(eligible[0].broker) && v.expectsEligibleLog(p, logs) {
		return record{}, false
	}
	if !slices.ContainsFunc(eligible, func(e logEnd) bool { return c.isDistrusted(e.broker) }) {
		logs = eligible // by default, no records are deleted on the word of a replica that could not have led
	}
	if !decided || requestLogStart(at, winner, logs, sender, response) {
		return record{}, false
	}
	c.isr, c.election, c.successor = c.isrOfWinner(winner.broker, eligible), electSuccessor, winner.broker
	c.trust(winner.broker)
	return c.record()
}

// expectsEligibleLog reports whether an eligible replica has just started, and has yet to report. Brokers that return together race, and
// it is a better witness than one that may lag. It gets one session timeout, because it may be unable to report.
func (v *view) expectsEligibleLog(p *metadata.Partition, logs []logEnd) bool {
	return slices.ContainsFunc(slices.Concat(p.ISR, p.ELR), func(id int32) bool {
		s := v.sessions[id]
		return s != nil && v.now.Sub(s.firstHeardAt) < v.sessionTimeout && !slices.ContainsFunc(logs, func(e logEnd) bool { return e.broker == id })
	})
}

// compare is compareLogs under the rule of the replica that would lead without a comparison. It decides nothing without an eligible log.
func (c *partitionChange) compare(logs []logEnd, complete bool) (winner logEnd, decided bool) {
	first := slices.IndexFunc(logs, func(e logEnd) bool { return electable(c.Partition, e.broker) })
	if first < 0 {
		return logEnd{}, false
	}
	rule := c.witness(c, logs[first].broker)
	if waiting := c.crashedCandidate(c.ISR, c.ELR); waiting != kafka.NoNode {
		rule = max(rule, c.witness(c, waiting))
	}
	return compareLogs(c.Partition, logs, rule, complete)
}

// isrOfWinner returns the wanted ISR for the winner of a comparison. The partition must not come to depend on the winner alone: the
// members of the ISR stay, and so does an eligible replica that has lost to an ineligible one, if the ELR cannot hold it.
func (c *partitionChange) isrOfWinner(winner int32, eligible []logEnd) []int32 {
	if slices.Contains(c.ISR, winner) {
		return c.ISR
	}
	isr := slices.DeleteFunc(slices.Clone(c.ISR), func(id int32) bool { return !c.mayLead(id) })
	if own := eligible[0].broker; !electable(c.Partition, winner) && c.minISR <= 1 && c.mayLead(own) && !slices.Contains(isr, own) {
		isr = append(isr, own)
	}
	return append(isr, winner)
}
