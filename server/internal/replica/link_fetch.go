package replica

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// This file fetches the records of a linked partition from the source cluster and appends them. It uses the same fetchers (package
// fetcher) as replication within the cluster.

// sourceFetch is the state of a linked partition's leader while it fetches from one broker of the source cluster, in one leader epoch
// of that cluster. It implements fetcher.Replica.
type sourceFetch struct {
	leader      *linkLeader
	attempt     linklead.Attempt
	link        *link
	node, epoch int32
	slot        fetcher.Slot
	// offset is where the next fetch begins.
	offset atomic.Int64

	// uncommittedBytes counts the bytes that were fetched since markOffset was set. markOffset is an earlier log end offset, and
	// is set again when the high watermark has reached it. Both are guarded by linkLeader.writeMu.
	uncommittedBytes int
	markOffset       int64
	// lastUncommittedBytes is a copy of uncommittedBytes for the fetcher, which does not hold writeMu.
	lastUncommittedBytes atomic.Int64
}

// Position, and the methods that follow, implement fetcher.Replica. This leader is only a consumer to the source, so it is neither in
// the source's ISR nor a replica that a reassignment adds.
func (a *sourceFetch) Position() fetcher.Position { return fetcher.Position{End: a.offset.Load()} }
func (a *sourceFetch) Throttled() bool            { return a.link.throttle.Limited() }
func (a *sourceFetch) InSync() bool               { return false }
func (a *sourceFetch) Arriving() bool             { return false }

// MustOpen implements fetcher.Replica. It reports whether the partition's idle log must be opened before the response can be stored.
// It returns true only for a response with records, because the fetcher may then drop the response, and records are the only part
// that Apache Kafka sends again.
func (a *sourceFetch) MustOpen(got *wire.FetchResponsePartitions) bool {
	return len(got.Records) > 0 && a.leader.p.slowToOpen()
}

func (a *sourceFetch) Open() { a.leader.p.log.Wake() }

// follow carries out StepFollow: it passes the partition to one of the link's fetchers, unless a new role or a failure has made the
// action obsolete (linklead.Attempt).
func (c *linkLeader) follow(action linklead.Action, f *sourceLookup) {
	k, p := f.link, c.p
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state.Attempt() != action.Attempt {
		return
	}
	a := &sourceFetch{leader: c, attempt: action.Attempt, link: k, node: f.node, epoch: f.Epoch}
	a.offset.Store(action.Offset)
	c.activeFetch = a
	k.mu.Lock()
	k.activeFetches[p.key()] = a
	k.mu.Unlock()
	k.fetchers.Follow(&a.slot, fetcher.Partition{Replica: a, Key: p.key(), Topic: p.topic.name, Directory: linkDir{p.dir}}, a.node, a.epoch)
}

// unfollow takes the partition away from its fetcher. The caller holds mu.
func (c *linkLeader) unfollow() {
	a, k := c.activeFetch, c.activeFetch.link
	c.activeFetch = nil
	k.mu.Lock()
	if k.activeFetches[c.p.key()] == a {
		delete(k.activeFetches, c.p.key())
	}
	k.mu.Unlock()
	k.fetchers.Follow(&a.slot, fetcher.Partition{}, kafka.NoNode, kafka.NoEpoch)
}

// fetchOf returns the partition's sourceFetch if it belongs to the given attempt, and nil otherwise.
func (c *linkLeader) fetchOf(attempt linklead.Attempt) *sourceFetch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.activeFetch == nil || c.activeFetch.attempt != attempt {
		return nil
	}
	return c.activeFetch
}

// noteLastResponse tells the state machine when the fetcher last got a response that covered this partition. The caller holds mu.
func (c *linkLeader) noteLastResponse(now time.Time) {
	if a := c.activeFetch; a != nil {
		if at, ok := a.slot.Heard(); ok {
			c.state.Heard(now.Add(at - c.p.dir.manager.now()))
		}
	}
}

// linkDir adapts a log directory to fetcher.Directory for the leaders of linked partitions.
type linkDir struct{ *logDir }

// Store implements fetcher.Directory.
func (d linkDir) Store(fetched []fetcher.PartitionResponse) {
	wake := newWakeList()
	for i := range fetched {
		a := fetched[i].Replica.(*sourceFetch)
		c := a.leader
		c.writeMu.Lock()
		if fetched[i].FetchOffset == a.offset.Load() && c.fetchOf(a.attempt) != nil {
			a.handleResponse(fetched[i].Response, wake)
			// Tell the fetcher whether to delay the next fetch of this partition.
			fetched[i].Later = a.shouldPause(len(fetched[i].Response.Records))
		}
		c.writeMu.Unlock()
	}
	d.StartSync()
	wake.run()
}

// handleResponse validates the source's fetch response for this partition, and performs the action that the state machine chooses for
// it. The caller holds writeMu.
func (a *sourceFetch) handleResponse(got *wire.FetchResponsePartitions, wake *wakeList) {
	c, p := a.leader, a.leader.p
	switch {
	case got.ErrorCode != kafka.None:
		c.fail(a.attempt, linklead.StepStore, linklead.Refused(got.ErrorCode))
		return
	case !p.disk.Online():
		c.logFailed(a.attempt, linklead.StepStore, p.disk.OfflineError())
		return
	}
	log := c.logState()
	source := replication.SourceState{LeaderEpoch: a.epoch, HighWatermark: got.HighWatermark, End: log.End, LastEpoch: log.LastEpoch}
	v, err := replication.ValidateSource(got.Records, source)
	if err != nil {
		c.fail(a.attempt, linklead.StepStore, linklead.Damaged(err))
		return
	}
	response := linklead.FetchResponse{ValidatedBatches: v, Start: got.LogStartOffset, High: got.HighWatermark}
	action := c.handleEvent(func(now time.Time) linklead.Action { return c.state.Fetched(a.attempt, response, log, now) })
	if c.perform(action, nil, wake); action.Step == linklead.StepStore {
		a.offset.Store(p.log.EndOffset())
	}
}

// store carries out StepStore: it appends the fetched batches, and adopts the source's log start offset.
func (c *linkLeader) store(a *linklead.Action, wake *wakeList) error {
	p := c.p
	if a.Offset >= 0 {
		if err := c.restartAt(a, wake); err != nil {
			return err
		}
	}
	if len(a.Batches) > 0 {
		if err := p.beforeReplicatedAppend(len(a.Batches)); err != nil {
			return err
		}
		// Append as the leader of a linked partition. Under load, the log may buffer a durable topic's batches in memory.
		info, err := p.log.LinkWriter(a.Role.Epoch).WithBuffering(p.Durable() && p.dir.UnderLoad()).Append(a.Batches, time.Now())
		if err != nil {
			return err
		}
		p.topic.messagesIn.Add(int64(info.Records))
		p.topic.bytesIn.Add(int64(info.Bytes))
		p.bytesProduced.Add(int64(info.Bytes))
		p.topic.usage.Wrote(nil, int(info.Bytes), time.Now())
		p.syncReplicatedAppend()
		p.onLogAdvanced(wake)
	}
	c.advanceLogStart(a.Start, wake)
	return nil
}

// advanceLogStart advances the log start offset to the source's, but not beyond the high watermark here.
func (c *linkLeader) advanceLogStart(start int64, wake *wakeList) {
	if t := c.p.tiering.Load(); t != nil {
		t.FollowStart(min(start, c.p.highWatermark.Load()))
	}
	if c.p.advanceLogStart(start) {
		c.p.wakeFetches(wake)
	}
}

// maxUncommittedBytes is how many bytes the leader of a linked partition may fetch beyond its high watermark before it slows down.
const maxUncommittedBytes = 32 << 20

// shouldPause counts the bytes of a fetch response, and reports whether the next fetch should wait. In a linked partition, no
// producer waits for the disk and the followers, so the initial replication would otherwise outrun the followers and push them out of
// the ISR. The caller holds writeMu.
func (a *sourceFetch) shouldPause(bytes int) bool {
	p := a.leader.p
	if p.highWatermark.Load() >= a.markOffset {
		a.markOffset, a.uncommittedBytes = p.log.EndOffset(), 0
	}
	a.uncommittedBytes += bytes
	a.lastUncommittedBytes.Store(int64(a.uncommittedBytes))
	// Below min.insync.replicas the high watermark cannot advance, so the leader continues without a pause.
	return a.uncommittedBytes > maxUncommittedBytes && !p.currentRole().underMinISR(p.topic.settings.Load())
}

// watch carries out StepWatch: it checks whether compaction has removed all records at the end of the source's log (a "hole"), and
// advances the log start offset to the source's.
func (r *linkAction) watch() {
	a, holeEnd := r.fetchOf(r.Attempt), int64(0)
	if a == nil {
		return
	}
	if _, fetching := a.slot.Heard(); fetching && r.Hole && r.p.log.EndOffset() == r.Offset {
		holeEnd = a.findHole(r.Offset)
	}
	wake := newWakeList()
	defer wake.run()
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	if r.isCurrentAttempt() {
		r.advanceLogStart(r.Start, wake)
		log := r.logState()
		r.handleEvent(func(now time.Time) linklead.Action { return r.state.Watched(r.Action, holeEnd, log, now) })
	}
}
