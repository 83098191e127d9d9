package check

import (
	"slices"
	"time"
)

// maxUnconfirmedCommits is how many different failed commits a Group remembers.
const maxUnconfirmedCommits = 16

// Group checks the offsets of a consumer group with one committer. Each slice has an offset for every log.
type Group struct {
	ledger    *Ledger
	committed []int64
	// unconfirmed has the failed commits, and is not cleared by a later success. A commit that has timed out may still arrive after the next
	// one has succeeded, and the coordinator then correctly stores the older offsets.
	unconfirmed [][]int64
}

// NewGroup returns a group without offsets.
func (l *Ledger) NewGroup() *Group {
	return &Group{ledger: l, committed: slices.Repeat([]int64{NoOffset}, len(l.logs))}
}

// Acknowledge records a successful commit.
func (g *Group) Acknowledge(offsets []int64) { g.committed = offsets }

// Fail records a commit that has ended with an error. The caller repeats it with the same offsets until it succeeds.
func (g *Group) Fail(offsets []int64) {
	g.unconfirmed = slices.CompactFunc(append(g.unconfirmed, offsets), slices.Equal)
	g.unconfirmed = g.unconfirmed[max(0, len(g.unconfirmed)-maxUnconfirmedCommits):]
}

// Compare checks the offsets that the coordinator has returned.
func (g *Group) Compare(now time.Time, offsets []int64) {
	// A client cannot tell a deleted group from one that its coordinator has lost, so both are violations.
	isOffset := func(offset int64) bool { return offset != NoOffset }
	if slices.ContainsFunc(g.committed, isOffset) && !slices.ContainsFunc(offsets, isOffset) {
		const text = "all offsets of the group are gone: someone has deleted the group or its topics, or the coordinator has lost them"
		g.ledger.config.Report(Violation{now, GroupOffset, text})
		return
	}
	for log, offset := range offsets {
		if offset != g.committed[log] && !slices.ContainsFunc(g.unconfirmed, func(d []int64) bool { return d[log] == offset }) {
			g.ledger.violate(now, GroupOffset, int32(log), "the group has committed offset %d, and now has %d", g.committed[log], offset)
		}
	}
}
