package replicas

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// fencedAfter is by when the controller has fenced a broker that was killed.
const fencedAfter = 2500 * time.Millisecond

// restore takes a snapshot of a broker's disk. Later the broker fails, mostly with all others, and starts first, on the snapshot.
// Another replica has every committed record then, so clients may lose nothing.
func (w *world) restore(n *node, _ int32) time.Duration {
	if n.m == nil || n.after != nil || w.mix.factor < 2 || w.mix.cache {
		return 0
	}
	snapshot, stamp := n.disk.CrashClone(vfs.CrashOptions{All: true}), n.m.Stamps()[0].Stamp
	w.note("the disk of broker %d is copied", n.id)
	age, head := w.sideBetween(500*time.Millisecond, 3*time.Second), w.sideBetween(0, 2*time.Second)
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
		w.after(fencedAfter, func() { n.putBack(snapshot, stamp, before) })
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

// putBack replaces the disk of a broker that is down, unless replicas have moved since an image. It also leaves a disk whose snapshot
// has the last stamp that the controller knows: only a follower's objection tells these two apart.
func (n *node) putBack(snapshot *vfs.Mem, stamp int64, before *metadata.Image) {
	w := n.w
	registered := w.head.image.Broker(n.id)
	if registered == nil {
		return
	}
	known := registered.Stamps
	unmoved := slices.EqualFunc(before.Topic(topic).Partitions, w.head.image.Topic(topic).Partitions, func(a, b *metadata.Partition) bool {
		return slices.Equal(a.Replicas, b.Replicas)
	})
	if n.m == nil && unmoved && len(known) > 0 && known[0].Stamp > stamp {
		w.note("broker %d gets the copy of its disk back", n.id)
		n.disk, n.had = snapshot, [partitions]int64{}
		w.report.Restores++
	}
}

// comparesLogs reports whether a partition waits for the election of its longest log.
func comparesLogs(p *metadata.Partition) bool {
	return p.Leader == kafka.NoNode && p.RecoveryState > 0 && len(p.ISR)+len(p.ELR)+len(p.LastKnownELR) == 0
}
