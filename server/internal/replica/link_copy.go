package replica

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/amount"
	"github.com/millrace-io/millrace/internal/linkproto"
	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// attachment is a linked leader while it fetches from one broker of the source, in one leader epoch there. It is a fetcher.Replica.
type attachment struct {
	run         *linkRun
	node, epoch int32
	slot        fetcher.Slot
	// offset is where the next fetch begins.
	offset atomic.Int64
	// seam is the last batch of the log until the source has sent the same; nothing is changed before. It changes under writing.
	seam atomic.Pointer[record.Header]

	// Guarded by writing.
	start    int64 // of the source's log
	watching bool  // watch is due
	// ahead counts the bytes since the log ended at aheadOf, which the high watermark has not reached.
	ahead   int
	aheadOf int64
}

func (a *attachment) Position() fetcher.Position { return fetcher.Position{End: a.offset.Load()} }
func (a *attachment) Throttled() bool            { return a.run.link.throttle.Limited() }
func (a *attachment) InSync() bool               { return false }
func (a *attachment) Arriving() bool             { return false }

// attach acts on what the source has said. The caller holds writing.
func (r *linkRun) attach(f *finding, wake *wakes) error {
	p, end := r.p, r.p.log.EndOffset()
	if !f.compared {
		f.common = min(f.common, f.high)
	}
	if err := r.beginProgress(); err != nil {
		return err
	}
	r.mu.Lock()
	inHole := r.progress.holeEnd == f.high && f.high > end
	if !inHole {
		r.progress.holeEnd = 0
	}
	r.hear(f.high)
	r.mu.Unlock()
	switch {
	case f.start > end:
		if err := r.skipTo(f.start, wake); err != nil {
			return err
		}
		p.dir.linkSteps.add(r) // the followers come first
		return nil
	case f.common < end && f.ahead:
		r.stopAt(waitsFor("%s %s; a planned swap deletes none", linkproto.Ahead, amount.Of(end-f.common, "record")))
		return nil
	case f.common < end && r.doubts(f):
		r.stopAt(waitsFor("the source names a leader of epoch %d, and the copy has records of epoch %d", f.epoch, p.log.LastEpoch()))
		return nil
	case f.common < end:
		r.stopAt(r.diverge(f.common, "the source lacks", wake))
		return nil
	case inHole: // a fetch would return at once, and empty
		r.resume()
		r.later()
		return nil
	}
	r.doubtUntil = 0
	a := &attachment{run: r, node: f.node, epoch: f.epoch, start: f.start}
	a.offset.Store(end)
	if f.start < end {
		last, ok, err := p.log.LastBatch()
		if err != nil {
			return err
		}
		if ok {
			a.seam.Store(&last)
			a.offset.Store(end - 1)
		}
	}
	if a.follow() {
		a.watchLater()
	}
	return nil
}

// doubtFor is how long a source may name a leader that has been replaced.
const doubtFor = 10 * time.Second

// doubts reports whether the source's leader may have been replaced without knowing it, and lacks records for that reason alone.
func (r *linkRun) doubts(f *finding) bool {
	now := r.p.dir.manager.now()
	if f.epoch < 0 || f.epoch >= r.p.log.LastEpoch() {
		return false
	}
	if r.doubtUntil == 0 {
		r.doubtUntil = now + doubtFor
	}
	return now < r.doubtUntil
}

// skipTo empties the log, because the source has deleted all of its records and the ones that would come next.
func (r *linkRun) skipTo(start int64, wake *wakes) error {
	end := r.p.log.EndOffset()
	if err := r.restartAt(start, wake); err != nil || end == 0 {
		return err
	}
	r.mu.Lock()
	r.progress.missed += start - end
	r.mu.Unlock()
	r.p.dir.log.Warn("the source of a linked partition has deleted records before they were copied",
		"partition", r.p.tp(), "link", r.name, "from", end, "to", start)
	return nil
}

// diverge handles a log that agrees with the source's only below an offset. A copy may have the last records that exist, so it cuts no more
// than link.cut allows. The caller holds writing.
func (r *linkRun) diverge(common int64, how string, wake *wakes) stop {
	p := r.p
	end, from := p.log.EndOffset(), max(common, p.log.StartOffset())
	n := max(1, p.clientEnd(end)-from)
	if from < end && p.clientEnd(end) <= from { // nothing was written after a promotion, so only its opened record goes
		n = 0
	}
	if n > p.topic.settings.Load().link.cut {
		reason := fmt.Sprintf("%s %d records that are here: `millrace link resume --cut %d` deletes them", how, n, n)
		return stop{why: LinkDiverged, cut: n, reason: reason}
	}
	if err := r.cut(common, wake); err != nil {
		return r.stopOf(err)
	}
	r.mu.Lock()
	r.pause = 0
	r.mu.Unlock()
	// It counts as diverged until the source has answered again, so that link.cut stays for what that may show.
	return stop{why: LinkDiverged, cut: n, reason: fmt.Sprintf("%d records were cut, and the copy is about to continue", n)}
}

// follow hands the partition to a fetcher. It returns false if the run has ended.
func (a *attachment) follow() bool {
	r, k, p := a.run, a.run.link, a.run.p
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.run != r {
		return false
	}
	if !r.stop.inFetch {
		r.stop = stop{}
	}
	r.attached = a
	k.mu.Lock()
	k.attached[p.key()] = a
	k.mu.Unlock()
	k.fetchers.Follow(&a.slot, fetcher.Partition{Replica: a, Key: p.key(), Topic: p.topic.name, Directory: linkDir{p.dir}}, a.node, a.epoch)
	return true
}

// unfollow takes the partition away from its fetcher, if it has one. The caller holds mu.
func (c *linkLead) unfollow() {
	a := c.attached
	if a == nil {
		return
	}
	c.hearFetcher()
	c.attached = nil
	k := a.run.link
	k.mu.Lock()
	if k.attached[c.p.key()] == a {
		delete(k.attached, c.p.key())
	}
	k.mu.Unlock()
	k.fetchers.Follow(&a.slot, fetcher.Partition{}, kafka.NoNode, kafka.NoEpoch)
}

// detach ends the attachment, unless that has happened, and has its run begin again.
func (a *attachment) detach(s stop) {
	r := a.run
	r.mu.Lock()
	current := r.attached == a
	if current {
		r.unfollow()
	}
	r.mu.Unlock()
	if current {
		r.stopAt(s)
	}
}

func (a *attachment) current() bool {
	a.run.mu.Lock()
	defer a.run.mu.Unlock()
	return a.run.attached == a
}

// linkDir is a log directory as the fetcher.Directory of linked leaders.
type linkDir struct{ *logDir }

// Store implements fetcher.Directory.
func (d linkDir) Store(answers []fetcher.Answer) {
	wake := newWakes()
	for i := range answers {
		a := answers[i].Replica.(*attachment)
		a.run.writing.Lock()
		if answers[i].FetchOffset == a.offset.Load() && a.current() {
			if s, detach := a.store(answers[i].Response, wake); detach {
				s.inFetch = true
				a.detach(s)
			} else {
				answers[i].Later = a.runsAhead(len(answers[i].Response.Records))
			}
		}
		a.run.writing.Unlock()
	}
	d.StartSync()
	wake.run()
}

// store applies one answer of the source to the log. The caller holds writing.
func (a *attachment) store(got *wire.FetchResponsePartitions, wake *wakes) (s stop, detach bool) {
	r, log := a.run, a.run.p.log
	switch {
	case got.ErrorCode != kafka.None:
		return refusedBySource(got.ErrorCode), true
	case !r.p.disk.Online():
		return r.stopOf(r.p.disk.OfflineError()), true
	}
	source := replication.Source{LeaderEpoch: a.epoch, High: got.HighWatermark, End: log.EndOffset(), LastEpoch: log.LastEpoch()}
	v, err := replication.Vet(got.Records, source)
	if err != nil {
		return corrupt(err), true
	}
	if got.HighWatermark >= 0 { // a leader in doubt names none
		r.mu.Lock()
		r.hear(max(got.HighWatermark, v.Next))
		r.mu.Unlock()
	}
	if v.Epoch > r.epoch { // clients that have read an epoch ignore a leader with a lower one
		r.raise = v.Epoch
		return waitsFor("the controller has yet to raise the leader epoch to the source's, %d", v.Epoch), true
	}
	if len(v.Batches) > 0 && (a.seam.Load() != nil || v.First.BaseOffset < source.End) {
		if s, failed := a.overlap(&v, wake); failed {
			return s, true
		}
	}
	if a.seam.Load() != nil {
		a.watchLater()
		return stop{}, false
	}
	if len(v.Batches) > 0 {
		if s, failed := r.append(&v, wake); failed {
			return s, true
		}
	}
	a.offset.Store(log.EndOffset())
	a.start = max(a.start, got.LogStartOffset)
	a.takeStart(wake)
	a.watchLater()
	r.resume()
	return stop{}, false
}

func corrupt(err error) stop {
	return stop{why: LinkCorrupt, reason: "the source sends damaged records: " + err.Error()}
}

// overlap handles batches that begin before the log's end: the seam, which it takes off v, or the first batch of an empty log. That one
// begins earlier if DeleteRecords has put the source's start inside it. takeStart then moves the start here too.
func (a *attachment) overlap(v *replication.Vetted, wake *wakes) (s stop, failed bool) {
	r, log := a.run, a.run.p.log
	if _, _, err := record.SplitChecked(v.Batches); err != nil {
		return corrupt(err), true
	}
	switch last, end := a.seam.Load(), log.EndOffset(); {
	case v.First.NextOffset() <= a.offset.Load():
		return corrupt(fmt.Errorf("a batch at offset %d came for offset %d", v.First.BaseOffset, a.offset.Load())), true
	case last != nil:
		rest, agrees := replication.Seam(last, v)
		if !agrees {
			return r.diverge(0, "the last batch differs from the source's, so the source may lack all", wake), true
		}
		v.Batches = rest
		a.seam.Store(nil)
	case log.StartOffset() < end:
		return r.diverge(0, "a batch of the source spans the end of the log, so the source may lack all", wake), true
	default:
		if err := r.restartAt(v.First.BaseOffset, wake); err != nil {
			return r.stopOf(err), true
		}
	}
	return stop{}, false
}

// aheadMax is how many bytes a linked leader copies ahead of its high watermark before it slows down.
const aheadMax = 32 << 20

// runsAhead reports whether the next fetch should wait, given the bytes of the last one. No producer waits for the disk and the followers
// here, so a first copy would otherwise push the followers out of the ISR. The caller holds writing.
func (a *attachment) runsAhead(bytes int) bool {
	p := a.run.p
	if p.high.Load() >= a.aheadOf {
		a.aheadOf, a.ahead = p.log.EndOffset(), 0
	}
	a.ahead += bytes
	return a.ahead > aheadMax && !p.currentRole().short(p.topic.settings.Load()) // else the watermark stands still, and copying goes on
}

// append appends batches of the source.
func (r *linkRun) append(v *replication.Vetted, wake *wakes) (s stop, failed bool) {
	p := r.p
	if v.Gaps {
		if s, stale := r.missesTombstones(); stale {
			return s, true
		}
	}
	if err := p.beforeCopied(len(v.Batches)); err != nil {
		return r.stopOf(err), true
	}
	info, err := p.log.Link(r.epoch).Append(v.Batches, time.Now())
	if kafka.CodeOf(err) == kafka.CorruptMessage && p.log.Err() == nil {
		return corrupt(err), true
	}
	if err != nil {
		return r.stopOf(err), true
	}
	p.topic.messagesIn.Add(int64(info.Records))
	p.topic.bytesIn.Add(int64(info.Bytes))
	p.written.Add(int64(info.Bytes))
	p.syncCopied()
	p.advance(wake)
	return stop{}, false
}

// missesTombstones reports whether the source may have removed a tombstone that was never copied, given that it has compacted records after the log's
// end. The key's old value would stay here for ever. A tombstone lasts for delete.retention.ms after its first compaction.
func (r *linkRun) missesTombstones() (s stop, stale bool) {
	p := r.p
	c := p.LogConfig()
	if !c.Compact || p.log.StartOffset() == p.log.EndOffset() {
		return s, false
	}
	r.mu.Lock()
	behind := p.dir.manager.now() - r.progress.equalAt
	r.mu.Unlock()
	return staleStop, behind.Milliseconds() > c.TombstoneRetention
}

// takeStart deletes what the source has deleted, as far as that is committed here.
func (a *attachment) takeStart(wake *wakes) {
	if p := a.run.p; a.seam.Load() == nil && p.takeStart(a.start) {
		p.wakeFetches(wake)
	}
}

// watchEvery is how often watch looks.
const watchEvery = 200 * time.Millisecond

// watchLater has watch called if something is left that no answer of the source will prompt. The caller holds writing.
func (a *attachment) watchLater() {
	p, end := a.run.p, a.run.p.log.EndOffset()
	if a.watching || !(a.start > p.log.StartOffset() && a.seam.Load() == nil || a.mayEndInHole(end)) {
		return
	}
	a.watching = true
	m := p.dir.manager
	m.after(watchEvery, func() { m.spawn(func() { a.watch(end) }) })
}

// mayEndInHole reports whether compaction may have removed all that the source has after an offset.
func (a *attachment) mayEndInHole(end int64) bool {
	r := a.run
	if !r.p.LogConfig().Compact {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.progress.sourceEnd > end
}

// watch moves a log start that had to wait for the watermark. If the log still ends where it did although the source has more offsets, it
// finds out whether those have records.
func (a *attachment) watch(end int64) {
	r, holeEnd := a.run, int64(0)
	if _, fetching := a.slot.Heard(); fetching && r.p.log.EndOffset() == end && a.mayEndInHole(end) {
		holeEnd = a.findHole(end)
	}
	wake := newWakes()
	defer wake.run()
	r.writing.Lock()
	defer r.writing.Unlock()
	if a.watching = false; !a.current() {
		return
	}
	a.takeStart(wake)
	if holeEnd == 0 || r.p.log.EndOffset() != end {
		a.watchLater()
		return
	}
	s, stale := r.missesTombstones()
	if s.inFetch = true; !stale {
		r.mu.Lock()
		r.progress.holeFrom, r.progress.holeEnd = end, holeEnd
		r.mu.Unlock()
		s = stop{}
	}
	a.detach(s)
}
