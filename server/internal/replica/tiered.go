package replica

import (
	"context"
	"errors"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// This file connects replicas to tiered storage (KIP-405). Package tiering uploads segments to object storage, expires them and reads
// them. The code here starts and ends that work when a replica's role changes, and directs reads below the local log start offset to
// it.

// tieredReplica adapts a Partition to tiering.Replica.
type tieredReplica struct{ *Partition }

func (p tieredReplica) TierConfig() *tiering.Config { return &p.topic.settings.Load().Tier }
func (p tieredReplica) Counts() *tiering.Counts     { return p.topic.tierCounts() }
func (p tieredReplica) ReadFailed(err error) error  { return p.readFailed(err) }
func (p tieredReplica) StartMoved()                 { p.activateInFetchSessions() }
func (p tieredReplica) Replicated() bool            { return len(p.currentRole().replicas) > 1 }

// FollowerStarts implements tiering.Replica.
func (p tieredReplica) FollowerStarts() []int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leaderState == nil {
		return nil
	}
	return p.leaderState.LogStarts()
}

// Outgrown implements tiering.Replica. Object storage shows that the leader epochs up to latest were used before, so the replica
// stops leading until the controller has raised the epoch. A linked partition is exempt: its epochs are its source's, and each of its
// link generations (link_generation.go) has separate objects.
func (p tieredReplica) Outgrown(epoch, latest int32) {
	m := p.dir.manager
	m.withReplicaSetLock(func(wake *wakeList) {
		r := *p.currentRole()
		if r.leading && r.epoch == epoch && !r.linked() && m.cluster != nil {
			r.leading, r.laterLogEpoch = false, latest+1
			p.setRole(r, wake)
		}
	})
}

// Loaded implements tiering.Replica. It wakes the fetches that have waited until it is known what object storage has.
func (p tieredReplica) Loaded() {
	wake := newWakeList()
	p.waitMu.Lock()
	if p.waiting != nil {
		for x := range p.waiting.watchers {
			if x.awaitsRemote.Swap(false) {
				wake.add(x.fetch)
			}
		}
	}
	p.waitMu.Unlock()
	wake.run()
}

// updateTiering starts or ends the partition's use of tiered storage, according to the role and the topic's settings. changed says
// that the leader epoch or the settings have changed. It does no I/O. The caller holds mu.
func (p *Partition) updateTiering(r *role, changed bool) {
	s := p.dir.manager.tiers
	if s == nil {
		return
	}
	c := &p.topic.settings.Load().Tier
	leads := r.leading && !r.removed && p.log != nil
	if now := p.tiering.Load(); now != nil && (!leads || !c.Enabled || now.Epoch() != r.epoch || now.Period() != c.Period) {
		now.End()
		p.tiering.Store(nil)
	}
	switch {
	case !leads:
	case c.Enabled && p.tiering.Load() == nil && r.mayTier():
		t := s.Lead(tieredReplica{p}, p.tierLocation(r), p.log, r.epoch)
		p.tiering.Store(t)
		t.Load()
	case c.Enabled && p.tiering.Load() != nil && len(r.isr) > 1:
		p.tiering.Load().FollowersChanged()
	case !c.Enabled && c.DeleteOnDisable && changed:
		// Tiering was turned off, so the objects are deleted. If it is turned on again, the new period has another location (tier.Era).
		s.Remove(p.tierLocation(r))
	}
}

// tierLocation returns the location of the partition's segments in object storage.
func (p *Partition) tierLocation(r *role) tiering.Location {
	era := tier.Era{Period: p.topic.settings.Load().Tier.Period, Generation: r.linkCopy.TierGeneration()}
	return tiering.Location{Name: p.tp(), ID: p.topic.id, Era: era}
}

// mayTier reports whether the partition may use object storage. A linked partition, which replicates from another cluster, may do so
// only if it has a link generation. That number changes when the partition is re-replicated from scratch, and keeps the objects of
// the old and the new copy apart.
func (r *role) mayTier() bool { return !r.linked() || r.linkCopy.TierGeneration() != 0 }

// retainable returns the offset below which retention may delete local segments. A follower of a tiered topic deletes nothing by
// itself; it follows its leader's log start offset.
func (p *Partition) retainable(now time.Time) (int64, error) {
	if t := p.tiering.Load(); t != nil {
		err := t.RollIfExpired(now)
		if p.currentRole().linked() { // a linked partition keeps its last batch, to compare it with the source's
			return min(t.Retainable(), p.highWatermark.Load()-1), err
		}
		return t.Retainable(), err
	}
	if p.topic.settings.Load().Tier.Enabled && p.dir.manager.tiers != nil {
		return 0, nil
	}
	return p.highWatermark.Load(), nil
}

// tieringFor returns the partition's tiered storage for a reader. It returns nil for a follower, which replicates only the local log.
//
// While its role changes, the leader of a tiered partition has no tiering for a moment. A client then gets an error, because it would
// mistake the start of the local log for the start of the partition: a consumer would skip the earlier records, and a link would
// delete them.
func (p *Partition) tieringFor(r *role, replica int32) (*tiering.Partition, error) {
	if replica >= 0 {
		return nil, nil
	}
	t := p.tiering.Load()
	if t == nil && p.dir.manager.tiers != nil && r.leading && r.mayTier() &&
		p.topic.settings.Load().Tier.Enabled && p.log.StartOffset() > 0 {
		return nil, kafka.NotLeaderOrFollower
	}
	return t, nil
}

// clientStart returns the log start offset that a leader reports to clients. It is -1 while object storage may have earlier records
// than the leader knows of.
func (p *Partition) clientStart(r *role) int64 {
	t, err := p.tieringFor(r, consumerReplica)
	switch {
	case err != nil || p.checkRemoteReadable(r, consumerReplica, 0) != nil:
		return -1
	case t != nil:
		return t.Start()
	}
	return p.log.StartOffset()
}

// wasCompacted reports whether any of the local log has been compacted, on this replica or on one from which it was replicated.
func (p *Partition) wasCompacted() bool {
	return max(p.compactionBasis().Offset, p.disk.FirstDirty()) > p.log.StartOffset()
}

// logStart returns the first offset that clients can read. That is the start of the records in object storage if it is known, and
// otherwise the start of the local log.
func (p *Partition) logStart() int64 {
	local := p.log.StartOffset()
	if t := p.tiering.Load(); t != nil {
		if start := t.Start(); start >= 0 {
			return start
		}
	}
	return local
}

// fetchTiered fills in a consumer's response for one partition from object storage. next is the offset after the records, or the
// offset at which to continue if compaction has left none. waited means that the fetch has already waited, so a temporary failure is
// returned as an error instead of making it wait again.
func fetchTiered(t *tiering.Partition, req *FetchRequest, it *FetchPartition, r *FetchedPartition, maxBytes int, minOneBatch, waited bool) (next int64, err error) {
	if maxBytes <= 0 && !minOneBatch {
		return it.FetchOffset, nil
	}
	s, aborted, err := t.Read(it.FetchOffset, max(0, maxBytes), minOneBatch, nil)
	if errors.Is(err, tier.ErrComing) || !waited && tiering.MayCome(err) {
		// The records are still being loaded from object storage, so the fetch waits.
		r.coming = true
		return it.FetchOffset, nil
	}
	if err != nil {
		return it.FetchOffset, err
	}
	r.Slice, r.tiered = s, s.Range != nil
	if req.Isolation == kafka.ReadCommitted {
		r.Aborted = append([]commitlog.AbortedTxn{}, aborted...)
	}
	return s.NextOffset, nil
}

// isBelowLocalStart reports whether an error of the local log says that the offset lies below its start, so that object storage may
// have it.
func (p *Partition) isBelowLocalStart(err error, offset int64) bool {
	return kafka.CodeOf(err) == kafka.OffsetOutOfRange && offset < p.log.StartOffset()
}

// remoteReady reports whether a waiting fetch can complete for a partition whose requested offset is in object storage. If not, the
// fetch is woken when the records have been loaded.
func (w *watcher) remoteReady(t *tiering.Partition) bool {
	if !w.awaitsRemote.CompareAndSwap(false, true) || !t.Loaded() { // the pending load or tieredReplica.Loaded wakes the fetch
		return false
	}
	s, _, err := t.Read(w.offset, int(w.maxBytes), true, func() {
		w.awaitsRemote.Store(false)
		w.fetch.wake()
	})
	if tiering.MayCome(err) {
		return false
	}
	if s.Range != nil {
		s.Range.Release()
	}
	return true
}

// Tiered reports whether this broker has object storage, in which case some requests may have to wait for it.
func (m *Manager) Tiered() bool { return m.tiers != nil }

// MaxConcurrentSearches returns in how many partitions one ListOffsets request may search by timestamp at the same time.
func (m *Manager) MaxConcurrentSearches() int {
	if m.tiers == nil {
		return 1
	}
	return m.tiers.Readers()
}

// SearchContext returns a context with the timeout for one ListOffsets request's searches in object storage. The broker must be Tiered.
func (m *Manager) SearchContext(parent context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(parent, m.tiers.OffsetsWait())
}

// epochEndFor is like epochEnd, but also considers the leader epochs of the records in object storage, as a client needs.
func (p *Partition) epochEndFor(role *role, epoch int32) (EpochEnd, error) {
	end, err := p.epochEnd(role, epoch)
	if t := p.tiering.Load(); t != nil && err == nil {
		if found, at, known, err := t.EndOffsetForEpoch(epoch); known {
			return EpochEnd{found, at}, err
		}
	}
	return end, err
}

// deleteTiered is DeleteRecords for a tiered partition.
func (p *Partition) deleteTiered(t *tiering.Partition, offset int64, timeout time.Duration, done func(lowWatermark int64, err error)) {
	if err := p.checkDelete(&offset); err != nil {
		done(-1, err)
		return
	}
	go func() {
		if err := t.DeleteRecords(offset, timeout); err != nil {
			done(-1, err)
			return
		}
		if _, err := p.deleteRecords(offset); err != nil {
			done(-1, err)
			return
		}
		t.Round()
		p.awaitLogStartSaved(t.Start(), timeout, done)
	}()
}
