package replica

import (
	"context"
	"errors"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/tiering"
)

// Where replicas meet tiered storage. Package tiering copies, expires and reads.

// tieredReplica is a partition as a tiering.Replica.
type tieredReplica struct{ *Partition }

func (p tieredReplica) TierConfig() *tiering.Config { return &p.topic.settings.Load().Tier }
func (p tieredReplica) Counts() *tiering.Counts     { return p.topic.tierCounts() }
func (p tieredReplica) ReadFailed(err error) error  { return p.readFailed(err) }
func (p tieredReplica) StartMoved()                 { p.changed() }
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

// Outgrown implements tiering.Replica. The epochs of a copy are its source's, and its objects lie under its generation.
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

// Loaded wakes the parked fetches that wait for object storage.
func (p tieredReplica) Loaded() {
	wake := newWakeList()
	p.waitMu.Lock()
	if p.waiting != nil {
		for x := p.waiting.fetches.head; x != nil; x = x.next {
			if x.awaitsRemote.Swap(false) {
				wake.add(x.fetch)
			}
		}
	}
	p.waitMu.Unlock()
	wake.run()
}

// updateTiering starts or ends tiering according to the role and the topic's settings. changed says that the leader epoch or the settings
// have changed. It touches memory only. The caller holds mu.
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
		t := s.Lead(tieredReplica{p}, p.tierPlace(r), p.log, r.epoch)
		p.tiering.Store(t)
		t.Load()
	case c.Enabled && p.tiering.Load() != nil && len(r.isr) > 1:
		p.tiering.Load().FollowersChanged()
	case !c.Enabled && c.DeleteOnDisable && changed:
		// A controller of an earlier release may tier the topic again in the same period. This leadership then waits for the deletion,
		// and any other may have stored new objects.
		s.Remove(p.tierPlace(r), r.epoch, func() bool {
			now := p.role.Load()
			return now.leading && now.epoch == r.epoch || !p.topic.settings.Load().Tier.Enabled
		})
	}
}

func (p *Partition) tierPlace(r *role) tiering.Place {
	era := tier.Era{Period: p.topic.settings.Load().Tier.Period, Generation: r.linkCopy.TierGeneration()}
	return tiering.Place{Name: p.tp(), ID: p.topic.id, Era: era}
}

// mayTier is false for a copy that has no place of its own in object storage.
func (r *role) mayTier() bool { return !r.linked() || r.linkCopy.TierGeneration() != 0 }

// retainable returns the offset below which retention may delete local segments. A follower of a tiered topic deletes nothing by itself.
func (p *Partition) retainable(now time.Time) (int64, error) {
	if t := p.tiering.Load(); t != nil {
		err := t.RollIfExpired(now)
		if p.currentRole().linked() { // the last batch stays, for the comparison with the source
			return min(t.Retainable(), p.highWatermark.Load()-1), err
		}
		return t.Retainable(), err
	}
	if p.topic.settings.Load().Tier.Enabled && p.dir.manager.tiers != nil {
		return 0, nil
	}
	return p.highWatermark.Load(), nil
}

// tieringFor returns the tiering of a partition for a reader: nil for a replica, which copies what the local log has.
//
// A tiered leader has none for a moment when its role changes. A client then gets an error, because it would take the start of the local
// log for that of the partition: a consumer would skip the earlier records, and a link would delete them.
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

// clientStart is the log start offset that a leader tells clients, or -1 while object storage may have earlier records than it knows of.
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

// wasCompacted reports whether compaction has been at the records of the local log.
func (p *Partition) wasCompacted() bool {
	return max(p.basis().Offset, p.disk.FirstDirty()) > p.log.StartOffset()
}

// logStart is the first offset that clients can read, as far as it is known.
func (p *Partition) logStart() int64 {
	local := p.log.StartOffset()
	if t := p.tiering.Load(); t != nil {
		if start := t.Start(); start >= 0 {
			return start
		}
	}
	return local
}

// fetchTiered answers a consumer for one partition from object storage. next is the offset after the records, or the one to continue at if
// compaction has left none. waited means that the fetch has already waited, so it gets a temporary error instead of waiting again.
func fetchTiered(t *tiering.Partition, req *FetchRequest, it *FetchPartition, r *FetchedPartition, maxBytes int, first, waited bool) (next int64, err error) {
	if maxBytes <= 0 && !first {
		return it.FetchOffset, nil
	}
	s, aborted, err := t.Read(it.FetchOffset, max(0, maxBytes), first, nil)
	if errors.Is(err, tier.ErrComing) || !waited && tiering.MayCome(err) {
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

// isBelow reports whether an error of the local log says that the offset lies below its start, so that object storage may have it.
func (p *Partition) isBelow(err error, offset int64) bool {
	return kafka.CodeOf(err) == kafka.OffsetOutOfRange && offset < p.log.StartOffset()
}

// remoteReady reports whether a parked fetch can be answered for a partition that it reads in object storage. Otherwise the fetch is woken when
// the records have come.
func (w *watcher) remoteReady(t *tiering.Partition) bool {
	if !w.awaitsRemote.CompareAndSwap(false, true) || !t.Loaded() { // tieredReplica.Loaded wakes it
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

// Tiered reports whether there is object storage, which some questions have to wait for.
func (m *Manager) Tiered() bool { return m.tiers != nil }

// MaxConcurrentSearches returns for how many partitions one request may search by time at once.
func (m *Manager) MaxConcurrentSearches() int {
	if m.tiers == nil {
		return 1
	}
	return m.tiers.Readers()
}

// SearchContext bounds the searches of one ListOffsets request in object storage.
func (m *Manager) SearchContext(parent context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(parent, m.broker.Tier.OffsetsWait)
}

// epochEndFor is epochEnd for a client, which also sees the epochs in object storage.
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
