package controller

import (
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/server/internal/logged"
)

// The balancer (package balance) chooses which replicas and leaders should move, in runs that are called rounds. This file turns the
// moves of a round into ordinary partition reassignments and leader elections. A working leader is not replaced at once, but is
// requested to hand its partition over when its followers have caught up (handover.go).

// proposeMoves turns the moves of a balancer round into records and proposes them. It returns the moves that were started, or nil if
// the proposal failed. The caller holds c.mu. Decision.Filled are the new brokers that have received their share of replicas; their
// config balance.broker=fill is deleted.
func (c *Controller) proposeMoves(r *balancerRound, now time.Time) *balance.Decision {
	v, incoming := c.view(now), r.incomingBytes()
	var records []record
	made := &balance.Decision{Filled: r.decision.Filled}
	for i := range r.decision.Moves {
		move := &r.decision.Moves[i]
		if changes, ok := v.beginMove(r, move, incoming); ok {
			records, made.Moves = append(records, changes...), append(made.Moves, *move)
		} else {
			c.scheduleRound(v.balancer)
			v.balancer.pausedUntil = laterOf(v.balancer.pausedUntil, now.Add(moveRetryDelay))
		}
	}
	for _, id := range r.decision.Filled {
		records = append(records, balanceStateRecord(id, balance.Open))
	}
	if len(records) == 0 {
		return made
	}
	if err := c.propose("a move of the balancer", records, nil); err != nil {
		// Verdict: harmless.
		c.log.Warn("the balancer could not begin its moves (replica reassignments); will retry. See `millrace cluster balance`",
			logged.BalancerMovesNotStarted, "err", err)
		return nil
	}
	return made
}

// moveRetryDelay is the pause before the next round if a move could not start, for example because its partition changed during the round.
const moveRetryDelay = 100 * time.Millisecond

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// beginMove returns the record that starts one move of the balancer. A move that only requests a leader handover has no record. It
// returns false if the partition has changed since the round began, or if the move cannot start yet.
func (v *view) beginMove(r *balancerRound, move *balance.Move, incoming map[kafka.DirectoryID]int64) ([]record, bool) {
	t := v.image.TopicByID(move.At.TopicID)
	p := t.Partition(move.At.Partition)
	if p == nil || p.PartitionEpoch != r.image.Partition(move.At.TopicID, move.At.Partition).PartitionEpoch {
		return nil, false
	}
	current, mayLead := assignmentOf(p), v.mayLeadAssuming(p, kafka.NoNode, kafka.NoNode)
	c := partitionChange{Partition: p, topic: t.ID, partition: move.At.Partition, minISR: v.electionRules(t.Name).minISR, elrEnabled: v.elrEnabled(),
		version: v.partitionVersion(), recovery: -1, mayLead: mayLead, lastResort: v.lastResortRank, witness: v.requiredWitness}
	requested := false
	switch move.Kind {
	case balance.Reassign:
		if v.checkTarget(current, move.Replicas, true) != nil {
			return nil, false
		}
		c.assignment = current.reassignTo(move.Replicas)
		c.directoryFor = func(id int32) kafka.DirectoryID {
			dir := v.dirWithMaxFree(id, incoming)
			incoming[dir] += move.Bytes / int64(max(len(move.Adding), 1))
			return dir
		}
	case balance.Lead:
		leader := move.Replicas[0]
		if !slices.Contains(p.ISR, leader) || !mayLead(leader) {
			return nil, false
		}
		if requested = v.requestHandover(move.At, p, leader); !requested {
			c.election, c.successor = electSuccessor, leader
		}
		if !current.isReassigning() {
			c.assignment = current.reassignTo(move.Replicas)
		}
	case balance.Cancel:
		inSync := (&assignment{replicas: current.original()}).filterAssigned(p.ISR)
		if slices.Contains(p.Adding, p.Leader) && len(inSync) > 0 && v.requestHandover(move.At, p, inSync[0]) {
			return nil, false
		}
		if v.cancelReassignment(&c, current, electionConfig{unclean: false}) != nil {
			return nil, false
		}
	}
	if r, changed := c.record(); changed {
		return []record{r}, true
	}
	return nil, requested
}

// incomingBytes returns how many bytes the ongoing reassignments still have to copy into each log directory.
func (r *balancerRound) incomingBytes() map[kafka.DirectoryID]int64 {
	bytes := make(map[kafka.DirectoryID]int64)
	for _, move := range r.decision.Underway {
		for _, id := range move.Adding {
			dir, _ := r.image.Partition(move.At.TopicID, move.At.Partition).Directory(id)
			bytes[dir] += (move.Bytes - move.Copied) / int64(len(move.Adding))
		}
	}
	return bytes
}

// dirWithMaxFree returns the log directory of a registered broker that will have the most free space once the incoming bytes have
// arrived. Package balance has assumed that the new replica goes there.
func (v *view) dirWithMaxFree(id int32, incoming map[kafka.DirectoryID]int64) kafka.DirectoryID {
	b, best, maxFree := v.image.Broker(id), v.dirForNewReplica(id), int64(math.MinInt64)
	if r := v.balancer.reports.of(b); r != nil && best == kafka.UnassignedDirectory {
		for _, d := range r.Directories {
			if free := d.FreeBytes - incoming[d.ID]; takesReplicas(b, d.ID) && free > maxFree {
				best, maxFree = d.ID, free
			}
		}
	}
	return best
}
