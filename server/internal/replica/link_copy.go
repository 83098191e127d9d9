package replica

import (
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// attachment is a linked leader while it fetches from one broker of the source, in one leader epoch there. It is a fetcher.Replica.
type attachment struct {
	leader      *linkLead
	turn        linklead.Turn
	link        *link
	node, epoch int32
	slot        fetcher.Slot
	// offset is where the next fetch begins.
	offset atomic.Int64

	// ahead counts the bytes since the log ended at aheadOf, which the high watermark has not reached. Both are guarded by writing.
	ahead   int
	aheadOf int64
	// lastAhead is ahead for the fetcher, which does not hold writing.
	lastAhead atomic.Int64
}

func (a *attachment) Position() fetcher.Position { return fetcher.Position{End: a.offset.Load()} }
func (a *attachment) Throttled() bool            { return a.link.throttle.Limited() }
func (a *attachment) InSync() bool               { return false }
func (a *attachment) Arriving() bool             { return false }

// MustOpen implements fetcher.Replica. Records are the only part of a response that Apache Kafka repeats.
func (a *attachment) MustOpen(got *wire.FetchResponsePartitions) bool {
	return len(got.Records) > 0 && a.leader.p.slowToOpen()
}

func (a *attachment) Open() { a.leader.p.log.Wake() }

// follow hands the partition to a fetcher, unless the turn has ended.
func (c *linkLead) follow(action linklead.Action, f *finding) {
	k, p := f.link, c.p
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lead.Turn() != action.Turn {
		return
	}
	a := &attachment{leader: c, turn: action.Turn, link: k, node: f.node, epoch: f.Epoch}
	a.offset.Store(action.Offset)
	c.attached = a
	k.mu.Lock()
	k.attached[p.key()] = a
	k.mu.Unlock()
	k.fetchers.Follow(&a.slot, fetcher.Partition{Replica: a, Key: p.key(), Topic: p.topic.name, Directory: linkDir{p.dir}}, a.node, a.epoch)
}

// unfollow takes the partition away from its fetcher. The caller holds mu.
func (c *linkLead) unfollow() {
	a, k := c.attached, c.attached.link
	c.attached = nil
	k.mu.Lock()
	if k.attached[c.p.key()] == a {
		delete(k.attached, c.p.key())
	}
	k.mu.Unlock()
	k.fetchers.Follow(&a.slot, fetcher.Partition{}, kafka.NoNode, kafka.NoEpoch)
}

// attachedIn returns the attachment of a turn, or nil.
func (c *linkLead) attachedIn(turn linklead.Turn) *attachment {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.attached == nil || c.attached.turn != turn {
		return nil
	}
	return c.attached
}

// hearFetcher passes on the time of the fetcher's last response. The caller holds mu.
func (c *linkLead) hearFetcher(now time.Time) {
	if a := c.attached; a != nil {
		if at, ok := a.slot.Heard(); ok {
			c.lead.Heard(now.Add(at - c.p.dir.manager.now()))
		}
	}
}

// linkDir is a log directory as the fetcher.Directory of linked leaders.
type linkDir struct{ *logDir }

// Store implements fetcher.Directory.
func (d linkDir) Store(answers []fetcher.Answer) {
	wake := newWakes()
	for i := range answers {
		a := answers[i].Replica.(*attachment)
		c := a.leader
		c.writing.Lock()
		if answers[i].FetchOffset == a.offset.Load() && c.attachedIn(a.turn) != nil {
			a.take(answers[i].Response, wake)
			answers[i].Later = a.runsAhead(len(answers[i].Response.Records))
		}
		c.writing.Unlock()
	}
	d.StartSync()
	wake.run()
}

// take applies one answer of the source. The caller holds writing.
func (a *attachment) take(got *wire.FetchResponsePartitions, wake *wakes) {
	c, p := a.leader, a.leader.p
	switch {
	case got.ErrorCode != kafka.None:
		c.fail(a.turn, linklead.StepStore, linklead.Refused(got.ErrorCode))
		return
	case !p.disk.Online():
		c.logFailed(a.turn, linklead.StepStore, p.disk.OfflineError())
		return
	}
	log := c.logState()
	source := replication.SourceState{LeaderEpoch: a.epoch, HighWatermark: got.HighWatermark, End: log.End, LastEpoch: log.LastEpoch}
	v, err := replication.ValidateSource(got.Records, source)
	if err != nil {
		c.fail(a.turn, linklead.StepStore, linklead.Damaged(err))
		return
	}
	answer := linklead.Answer{ValidatedBatches: v, Start: got.LogStartOffset, High: got.HighWatermark}
	action := c.decide(func(now time.Time) linklead.Action { return c.lead.Fetched(a.turn, answer, log, now) })
	if c.perform(action, nil, wake); action.Step == linklead.StepStore {
		a.offset.Store(p.log.EndOffset())
	}
}

// store carries out StepStore.
func (c *linkLead) store(a *linklead.Action, wake *wakes) error {
	p := c.p
	if a.Offset >= 0 {
		if err := c.restartAt(a, wake); err != nil {
			return err
		}
	}
	if len(a.Batches) > 0 {
		if err := p.beforeCopied(len(a.Batches)); err != nil {
			return err
		}
		info, err := p.log.Link(a.Role.Epoch).Holding(p.Durable() && p.dir.UnderLoad()).Append(a.Batches, time.Now())
		if err != nil {
			return err
		}
		p.topic.messagesIn.Add(int64(info.Records))
		p.topic.bytesIn.Add(int64(info.Bytes))
		p.written.Add(int64(info.Bytes))
		p.topic.usage.Wrote(nil, int(info.Bytes), time.Now())
		p.syncCopied()
		p.advance(wake)
	}
	c.takeStart(a.Start, wake)
	return nil
}

// takeStart deletes what the source has deleted, as far as that is committed here.
func (c *linkLead) takeStart(start int64, wake *wakes) {
	if t := c.p.tiering.Load(); t != nil {
		t.FollowStart(min(start, c.p.high.Load()))
	}
	if c.p.takeStart(start) {
		c.p.wakeFetches(wake)
	}
}

// aheadMax is how many bytes a linked leader copies ahead of its high watermark before it slows down.
const aheadMax = 32 << 20

// runsAhead reports whether the next fetch should wait, given the bytes of the last one. No producer waits for the disk and the followers
// here, so a first copy would otherwise push the followers out of the ISR. The caller holds writing.
func (a *attachment) runsAhead(bytes int) bool {
	p := a.leader.p
	if p.high.Load() >= a.aheadOf {
		a.aheadOf, a.ahead = p.log.EndOffset(), 0
	}
	a.ahead += bytes
	a.lastAhead.Store(int64(a.ahead))
	return a.ahead > aheadMax && !p.currentRole().short(p.topic.settings.Load()) // else the watermark stands still, and copying goes on
}

// watch carries out StepWatch.
func (r *linkRun) watch() {
	a, holeEnd := r.attachedIn(r.Turn), int64(0)
	if a == nil {
		return
	}
	if _, fetching := a.slot.Heard(); fetching && r.Hole && r.p.log.EndOffset() == r.Offset {
		holeEnd = a.findHole(r.Offset)
	}
	wake := newWakes()
	defer wake.run()
	r.writing.Lock()
	defer r.writing.Unlock()
	if r.current() {
		r.takeStart(r.Start, wake)
		log := r.logState()
		r.decide(func(now time.Time) linklead.Action { return r.lead.Watched(r.Action, holeEnd, log, now) })
	}
}
