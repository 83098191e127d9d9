package replicas

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// fencedAfter is by when the controller has fenced a broker that was killed.
const fencedAfter = 2500 * time.Millisecond

// restore takes a snapshot of a broker's disk. Later the broker fails, mostly with all others, and starts first, on the snapshot.
// Another replica has every committed record then, so clients may lose nothing. A third of the snapshots are from the last moments.
func (w *world) restore(n *node, _ int32) time.Duration {
	if n.m == nil || n.after != nil || w.mix.factor < 2 || w.mix.cache {
		return 0
	}
	age, head := w.sideBetween(500*time.Millisecond, 3*time.Second), w.sideBetween(0, 2*time.Second)
	if age > 2200*time.Millisecond {
		age = (age - 2*time.Second) / 5
	}
	return w.rollBack(n, age, head)
}

// rollBack takes the snapshot, which has an age when the broker fails. The broker then has a head start on the others.
func (w *world) rollBack(n *node, age, head time.Duration) time.Duration {
	snapshot, stamp := n.disk.CrashClone(vfs.CrashOptions{All: true}), n.m.Stamps()[0].Stamp
	w.note("the disk of broker %d is copied", n.id)
	deleting, since := w.ledger.deletions.pending > 0, w.ledger.since
	w.after(age, func() {
		if !w.chaos || !w.othersHaveAll(n) {
			return
		}
		all, before := w.side.IntN(4) > 0, w.head.image
		for _, other := range w.nodes {
			if other == n {
				n.keepDown(fencedAfter + time.Millisecond)
			} else if all {
				other.keepDown(fencedAfter + head)
			}
		}
		w.after(fencedAfter, func() { n.putBack(snapshot, stamp, before, deleting || w.ledger.since != since) })
	})
	return age + fencedAfter + head
}

// othersHaveAll reports whether each partition of a broker has another replica in sync, and does not move.
func (w *world) othersHaveAll(n *node) bool {
	return !slices.ContainsFunc(w.head.image.Topic(topic).Partitions, func(p *metadata.Partition) bool {
		another := slices.ContainsFunc(p.ISR, func(id int32) bool { return id != n.id })
		return len(p.Adding)+len(p.Removing) > 0 || p.HasReplica(n.id) && !another
	})
}

// putBack replaces the disk of a broker that is down, unless replicas have moved since an image. A snapshot with the last stamp that the
// controller knows goes unnoticed (outside_model.go), and so would a cut that it lacks: a deletion, or that after an unclean election.
func (n *node) putBack(snapshot *vfs.Mem, stamp int64, before *metadata.Image, lacksTruncation bool) {
	w := n.w
	registered := w.head.image.Broker(n.id)
	if registered == nil {
		return
	}
	known := registered.Stamps
	unmoved := slices.EqualFunc(before.Topic(topic).Partitions, w.head.image.Topic(topic).Partitions, func(a, b *metadata.Partition) bool {
		return slices.Equal(a.Replicas, b.Replicas)
	})
	noticed := w.mix.wary || w.mix.unexcused || len(known) > 0 && known[0].Stamp > stamp
	if n.m != nil || !unmoved || !noticed && lacksTruncation || w.short != ([partitions]*shortfall{}) {
		return
	}
	if w.mix.inside && !noticed && !w.hasRunningPeers(n) {
		return
	}
	w.note("broker %d gets the copy of its disk back", n.id)
	n.disk, n.had = snapshot, [partitions]int64{}
	w.report.Restores++
	if !noticed {
		n.noteShortfalls()
	}
}

// comparesLogs reports whether a partition waits for the election of its longest log.
func comparesLogs(p *metadata.Partition) bool {
	return p.Leader == kafka.NoNode && p.RecoveryState > 0 && len(p.ISR)+len(p.ELR)+len(p.LastKnownELR) == 0
}
