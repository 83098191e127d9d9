package cluster

import (
	"errors"
	"math"
	"time"

	"github.com/millrace-io/millrace/server/internal/quorum"
)

// commitsWithin is how soon clients are answered again after the disk of the leader hangs, as long as a majority has disks that work.
// It grows with the fetch timeout.
const commitsWithin = 6 * time.Second

// hang stalls the disk of a node for a while. Its process keeps running.
func (w *world) hang(n *node, d time.Duration) {
	n.hung = w.now + d
	w.report.Hangs++
	w.note("the disk of controller %d hangs for %v", n.id, d.Round(time.Millisecond))
}

func (w *world) hangs(n *node) bool { return w.now < n.hung }

// hangLeader has the disk of the leader hang while all else is well. Another must lead and commit, and after that one ends the leader is
// still one whose disk works.
func (w *world) hangLeader() {
	old := w.leader()
	if old == nil || len(old.step.Voters()) < 3 {
		return
	}
	old.hung = math.MaxInt64
	w.note("the disk of controller %d, the leader, hangs", old.id)
	begun := w.now
	w.await("the disk of the leader hung", commitsWithin+2*(w.longest.Fetch-quorum.MinFetchTimeout), func() error {
		switch now := w.leader(); {
		case now == nil || now == old:
			return errors.New("no other voter leads")
		case now.acked < begun:
			return errors.New("nothing was committed")
		}
		return nil
	})
	if now := w.leader(); now != nil {
		w.stop(now, nil)
	}
	epoch := old.epoch
	w.run(w.now + 2*time.Second + w.longest.Fetch)
	if old.epoch != epoch {
		w.fail("node %d leads epoch %d, and its disk hangs", old.id, old.epoch)
	}
	old.hung = 0
	hung := len(w.ledger)
	w.await("the disk answered again", w.recoveryBound(), func() error { return w.converged(hung) })
}

// leader returns the node that leads the newest epoch, nil for none.
func (w *world) leader() (last *node) {
	for _, n := range w.nodes {
		if n.step != nil && n.leads && (last == nil || n.epoch > last.epoch) {
			last = n
		}
	}
	return last
}
