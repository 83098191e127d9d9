package cluster

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/quorum"
)

// reform keeps asking the leader to add or remove a voter until the faults end. A leader that is cut off is asked too, and may be asked to
// remove itself.
func (w *world) reform() {
	if !w.chaos {
		return
	}
	for _, n := range w.nodes {
		if !n.runs() || n.epoch < 0 {
			continue
		}
		var voters []quorum.Voter
		for _, v := range n.step.Voters() {
			voters = append(voters, quorum.Voter{ID: v.ID})
		}
		other := w.nodes[w.rng.IntN(len(w.nodes))]
		if i := slices.IndexFunc(voters, func(v quorum.Voter) bool { return v.ID == other.id }); i >= 0 {
			voters = slices.Delete(voters, i, i+1)
		} else if other.applied.Index+20 < n.applied.Index {
			continue // it would only be waited for
		} else {
			voters = append(voters, quorum.Voter{ID: other.id})
		}
		if _, err := n.step.ChangeVoters(n.epoch, 0, quorum.VotersOf(voters...)); err == nil {
			w.report.Reforms++
			w.note("controller %d proposes to add or remove the voter %d", n.id, other.id)
			w.turn(n)
		}
	}
	w.after(w.stretched(w.between(20*time.Millisecond, 400*time.Millisecond)), w.reform)
}

// fetch makes an observer fetch the committed batches from another node, repeatedly while it runs. from is the leader if the leader has more than
// its last response held, and nil to ask any node.
func (w *world) fetch(n, from *node) {
	pause := w.stretched(w.between(5*time.Millisecond, 50*time.Millisecond))
	if from != nil {
		pause = w.between(time.Millisecond, 10*time.Millisecond)
	}
	w.later(n, pause, func() {
		var again *node
		defer func() {
			if n.step != nil { // a start begins again
				w.fetch(n, again)
			}
		}()
		if from == nil {
			from = w.nodes[w.rng.IntN(len(w.nodes))]
		}
		if from == n || !n.step.MustFetch() {
			return
		}
		if !from.runs() || !from.leads || from.begun != from.epoch || w.disconnected[[2]int32{from.id, n.id}] || w.disconnected[[2]int32{n.id, from.id}] {
			n.step.Suspect(from.id)
			w.turn(n)
			return
		}
		leader := quorum.Leadership{Node: from.id, Epoch: from.epoch}
		next := n.step.NextFetch()
		next.MaxBytes = 1 << 20
		response := quorum.Fetched{History: from.tip.historyID(), HighWatermark: from.applied.ID.End()}
		if err := from.store.Serve(next, from.newest.ID, &response); err != nil {
			w.fail("node %d cannot read its log at offset %d: %v", from.id, next.Offset, err)
			return
		}
		n.diverged = response.Diverging != nil
		switch {
		case n.diverged:
			return
		case response.Snapshot != nil:
			w.fetchSnapshot(n, from, leader)
			return
		}
		at, bytes := next.Offset, response.Records
		var batches []record.Batch
		for len(bytes) > 0 {
			b, rest, err := record.Next(bytes)
			if err != nil {
				w.fail("node %d has a bad batch at offset %d: %v", from.id, at, err)
				return
			}
			batches, bytes = append(batches, b), rest
		}
		if len(batches) > 0 && batches[len(batches)-1].NextOffset() < response.HighWatermark && !w.hangs(n) {
			again = from
		}
		n.step.Fetched(leader, batches)
		w.turn(n)
	})
}

func (w *world) fetchSnapshot(n, from *node, leader quorum.Leadership) {
	if w.hangs(n) {
		return
	}
	p := from.newest
	file, err := from.store.Snapshot(p.ID)
	if err != nil {
		w.fail("node %d lacks its snapshot %s: %v", from.id, p.ID, err)
		return
	}
	head, err := w.installSnapshot(n, quorum.SnapshotInstall{From: from.id, ID: p.ID}, file)
	if n.diverged {
		return
	}
	if err != nil {
		w.fail("node %d cannot place a snapshot: %v", n.id, err)
		return
	}
	if w.chaos && w.one(3) {
		w.stop(n, nil)
		return
	}
	n.arriving = head
	n.step.FetchedSnapshot(leader, p, head)
	w.turn(n)
}
