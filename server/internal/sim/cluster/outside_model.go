package cluster

import (
	"maps"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// This file has every exception to the invariants. None applies to a run inside the fault model. Even outside it, no node may mix two
// histories or give up its metadata for another cluster's.

// disasters are what has happened to a run outside the fault model.
type disasters struct {
	excused   bool // the quorum could not have known what it had committed
	strangers bool // some nodes have disks of the other cluster
}

// mayLose reports whether committed metadata may be lost.
func (w *world) mayLose() bool { return w.excused }

// maySplit reports whether the nodes may have several histories. An epoch may then have two leaders, nodes may refuse to follow, and
// no history may have a majority.
func (w *world) maySplit() bool { return w.excused || w.strangers }

func (w *world) excuse(format string, args ...any) {
	if w.mode == InsideModel {
		return
	}
	if !w.excused {
		w.note("metadata may be lost from now on: "+format, args...)
	}
	w.excused = true
}

// watchVote excuses the run when a node whose disk was replaced votes, and nothing shows that its disk has lost data, or the wait for the other
// voters may be over.
func (w *world) watchVote(n *node, m quorum.Message) {
	votes := m.GetType() == pb.MsgVote || m.GetType() == pb.MsgVoteResp && !m.GetReject()
	switch {
	case !votes || n.forgot == nil || w.report.Relisted > 0: // a new voter has promised nothing
	case !n.step.Sender().Empty:
		w.excuse("node %d votes with a part of what it had", n.id)
	case w.now-n.forgot.at >= recoveryWait:
		w.excuse("node %d votes with an empty disk, after the wait for the others", n.id)
	}
}

// watchLeader excuses the run when a node whose disk was replaced needs no other vote to lead.
func (w *world) watchLeader(n *node) {
	if n.forgot != nil && len(n.voters) == 1 {
		w.excuse("node %d is the only voter, and has forgotten", n.id)
	}
}

// watchExchange excuses what was only on the disks that have just been exchanged.
func (w *world) watchExchange() {
	newest := w.ledger[w.committedIndex()]
	if !slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.observes() && n.forgot == nil && n.tip == newest }) {
		w.excuse("no voter with its own disk is known to have all")
	}
	// An epoch that has committed nothing may have left no trace but on the lost disks, and is then used again.
	maps.DeleteFunc(w.leaders, func(epoch, leader int32) bool {
		return epoch > record.Batch(newest.batch).LeaderEpoch() && w.nodes[leader-1].forgot != nil
	})
}
