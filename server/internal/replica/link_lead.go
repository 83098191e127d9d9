package replica

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The leader of a linked partition is one more follower of the source's partition, with the rights of a consumer. A run takes it through
// these steps. Each is done for all partitions that are due, and a step that fails leads back to the first one after a pause.
//
//	step (here)           wait until the followers agree with this log; or close, empty or open it, and report that to the controller
//	lookUp (link_ask.go)  ask the source which broker leads, where its log begins and ends, and where our last epoch ends there
//	attach (link_copy.go) stop or cut where the logs differ; otherwise hand the partition to a fetcher
//	store (link_copy.go)  compare the seam, then append what comes
//
// A run belongs to one leader epoch and one link state. A partition that is up to date has no goroutine and no timer.

// linkLead is what a replica keeps while it leads a linked partition.
type linkLead struct {
	p *Partition

	// writing is held over each change of the log, which first checks that its run is the current one. Apply never takes it.
	writing sync.Mutex
	// cutIn is the leader epoch of the last cut. doubtUntil is set by doubts, or 0. Both are guarded by writing.
	cutIn      int32
	emptied    bool // by that cut
	doubtUntil time.Duration

	mu       sync.Mutex // guards memory only, and is taken after writing
	run      *linkRun   // nil after the leadership
	attached *attachment
	stop     stop
	progress progress
	// stale is set once the copy may have missed tombstones. saveAfter is the earliest time for the next write to the metadata.
	stale     bool
	saveAfter time.Duration
}

// linkRun is one attempt to do what the image asks of a linked leader. One goroutine at a time works on it.
type linkRun struct {
	*linkLead
	runKey
	link *link // nil unless it copies

	pause time.Duration // the last one; guarded by mu
	found *finding      // what lookUp has found, for the next step
	// raise is the leader epoch to ask the controller for, or 0.
	raise int32
	// restart asks for a new generation too.
	restart bool
	// done is the end of the log after it was opened or emptied, and -1 before.
	done int64
}

// runKey is what a run depends on.
type runKey struct {
	epoch  int32
	state  metadata.LinkState
	name   string
	paused bool
}

// relink starts, renews or ends the work of a linked leader, according to a role and the topic's settings.
// It takes only locks that guard memory.
func (p *Partition) relink(r *role) {
	c := p.linked.Load()
	if !r.leading || !r.linked() || p.log == nil {
		if c != nil {
			p.linked.Store(nil)
			c.mu.Lock()
			c.replace(nil)
			c.mu.Unlock()
		}
		return
	}
	if c == nil {
		c = &linkLead{p: p, cutIn: kafka.NoEpoch, progress: progress{sourceEnd: -1}}
		p.linked.Store(c)
	}
	key := runKey{epoch: r.epoch, state: r.link}
	if s := &p.topic.settings.Load().link; r.link == metadata.LinkCopying {
		key.name, key.paused = s.name, s.paused
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.saveIfDue()
	c.stale = r.link == metadata.LinkCopying && (c.stale || r.copy.Stale)
	if c.run == nil || c.run.runKey != key || c.stop.why > LinkWaiting { // a changed setting may be what a stopped copy needs
		c.begin(key)
	}
}

// begin starts a new run. The caller holds mu.
func (c *linkLead) begin(key runKey) {
	run := &linkRun{linkLead: c, runKey: key, done: -1}
	c.replace(run)
	switch {
	case key.state != metadata.LinkCopying:
		c.stop, c.progress.sourceEnd = stop{}, -1
	case key.paused:
		c.stop = stop{why: LinkPaused, reason: "the copy is paused"}
		return
	case key.name == "": // the settings of this image follow
		return
	case c.stale:
		c.stop = staleStop
		return
	default:
		if c.stop.why <= LinkWaiting {
			c.stop = waitsFor("the source has not answered yet")
		}
		if run.link = c.p.dir.manager.link(key.name); run.link == nil {
			return
		}
	}
	c.p.dir.linkSteps.add(run)
}

// replace ends the current run. The caller holds mu.
func (c *linkLead) replace(run *linkRun) {
	c.unfollow()
	c.run = run
}

func (r *linkRun) current() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.run == r
}

// The pauses before a step is repeated.
const (
	linkPauseMin     = 10 * time.Millisecond
	linkPauseMax     = time.Second
	linkPauseStopped = 2 * time.Second // for a copy that will hardly continue by itself
)

// later goes back to the first step after a pause, which is longer each time.
func (r *linkRun) later() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.run != r || r.stale {
		return
	}
	limit := linkPauseMax
	if r.stop.why > LinkWaiting {
		limit = linkPauseStopped
	}
	r.pause = min(max(2*r.pause, linkPauseMin), limit)
	r.p.dir.manager.after(r.pause, func() { r.p.dir.linkSteps.add(r) })
}

// stopAt records why the copy does not advance, and tries again later.
func (r *linkRun) stopAt(s stop) {
	r.mu.Lock()
	news := r.run == r && s.why > LinkWaiting && s.why != r.stop.why
	// A copy that has stopped stays so while the source is away: only the source's answer can show that the cause is gone.
	if r.run == r && (s.why != LinkWaiting || r.stop.why <= LinkWaiting) {
		r.stop, r.stale = s, r.stale || s.why == LinkStale
	}
	r.saveIfDue()
	r.mu.Unlock()
	if news {
		r.p.dir.log.Warn("a linked partition has stopped copying", "partition", r.p.tp(), "link", r.name, "why", s.reason)
	}
	r.later()
}

// stopOf describes a failed read or write of the log, and handles a full or failed disk.
func (r *linkRun) stopOf(err error) stop {
	if !errors.Is(err, commitlog.ErrWriter) && r.current() && r.p.disk.WriteFailed(err) == nil {
		err = r.p.readFailed(err)
	}
	return waitsFor("the log here cannot be changed: %v", err)
}

// stepAll takes the next step of linked leaders in the directory.
func (d *logDir) stepAll(runs []*linkRun) {
	wake := newWakes()
	for _, r := range runs {
		r.writing.Lock()
		if r.current() {
			if err := r.step(wake); err != nil {
				r.stopAt(r.stopOf(err))
			}
		}
		r.writing.Unlock()
	}
	wake.run()
	d.StartSync()
}

// step does what is due. Unless it returns an error, it has arranged for what comes next. The caller holds writing.
func (r *linkRun) step(wake *wakes) error {
	p, found := r.p, r.found
	r.found = nil
	switch {
	case !p.disk.Online():
		return p.disk.OfflineError()
	case r.state == metadata.LinkOpening:
		return r.open(wake)
	case r.state == metadata.LinkRestarting:
		return r.empty(wake)
	case r.state == metadata.LinkClosing:
		r.close()
	case r.cutIn == r.epoch: // in a new epoch, consumers ask whether the records that they have read still exist
		r.raise, r.restart = r.epoch+1, r.emptied
		fallthrough
	case r.raise > 0:
		p.dir.manager.links.asks.add(r)
	case found != nil:
		return r.attach(found, wake)
	case !p.agreed():
		r.stopAt(waitsFor("an in-sync replica has not caught up with this leader's epoch yet"))
	default:
		if p.log.LastEpoch() >= 0 { // an epoch of this cluster in which nothing was written is not a part of the source's history
			if err := p.log.Link(r.epoch).TruncateTo(p.log.EndOffset()); err != nil {
				return err
			}
		}
		r.link.lookups.add(r)
	}
	return nil
}

// agreed reports whether no in-sync follower has records that this leader lacks. Followers find such records by their leader epochs. A
// linked leader appends in the source's epochs, so it would hide them if it copied other records to these offsets first.
func (p *Partition) agreed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead == nil || p.lead.Agreed(p.log.EndOffset())
}

// open aborts the open transactions, appends the opened record, and reports to the controller once that is committed.
func (r *linkRun) open(wake *wakes) error {
	p, m := r.p, r.p.dir.manager
	if r.done < 0 {
		if err := p.beforeCopied(0); err != nil {
			return err
		}
		r.mu.Lock()
		from := r.progress.reached(p.log.EndOffset())
		r.mu.Unlock()
		source := m.image.Load().Config(kafka.ResourceTopic, p.topic.name)[kafka.TopicLinkOpening]
		aborted, end, err := p.log.Open(r.epoch, source, from, time.Now())
		if err != nil {
			return err
		}
		r.done = end
		p.disk.QueueSync()
		p.advance(wake)
		m.log.Debug("opened a linked partition", "partition", p.tp(), "end", end, "aborted_transactions", aborted)
	}
	committed := p.high.Load() >= r.done && p.log.Flushed() >= r.done
	r.reportIf(committed || m.broken(OpensAtOnce), "the in-sync replicas have yet to store the opened record")
	return nil
}

// empty deletes all records for a restart of the copy, and reports to the controller once the followers have done so too.
func (r *linkRun) empty(wake *wakes) error {
	if r.done < 0 {
		if err := r.restartAt(0, wake); err != nil {
			return err
		}
		r.done = 0
		r.p.dir.log.Info("emptied a linked partition, which is copied anew", "partition", r.p.tp())
	}
	r.reportIf(r.p.agreed(), "the in-sync replicas have yet to delete their records")
	return nil
}

// close reports to the controller once the transactions of this cluster have ended, and all is committed. Copying must not begin before:
// a commit is acknowledged before its marker is written, and the other cluster would abort the transaction at its promotion.
func (r *linkRun) close() {
	p := r.p
	_, end := p.log.Bounds()
	if _, open := p.log.FirstUnstable(); open {
		r.reportIf(false, "open transactions have to end")
		return
	}
	r.reportIf(p.high.Load() >= end, "the in-sync replicas have yet to store the last records")
}

func (r *linkRun) reportIf(ready bool, otherwise string) {
	if ready {
		r.p.dir.manager.links.asks.add(r)
	} else {
		r.stopAt(waitsFor("%s", otherwise))
	}
}

// linkRequest is what a linked leader asks of the controller: the fields of AlterPartition that begin with link.
type linkRequest struct {
	raise                   int32
	open, restart, stale    bool
	completeMs, completeEnd int64
}

// askController sends what linked leaders have to ask for. They repeat it until an image ends their runs.
func (m *Manager) askController(runs []*linkRun) {
	var changes []isrChange
	var asking []*linkRun
	for _, r := range runs {
		if role := r.p.currentRole(); r.current() && role.epoch == r.epoch && role.link == r.state {
			request := linkRequest{raise: r.raise, open: r.raise == 0, restart: r.restart}
			changes = append(changes, isrChange{partition: r.p, role: role, isr: role.members(), link: request})
			asking = append(asking, r)
		}
	}
	if len(changes) == 0 || m.cluster == nil {
		return
	}
	for i, err := range m.alterPartitions(changes) {
		r := asking[i]
		if err != nil {
			r.stopAt(waitsFor("the controller has not changed the partition as its leader asks: %v", err))
			continue
		}
		r.mu.Lock()
		r.pause = linkPauseMax // for the image
		r.mu.Unlock()
		r.later()
	}
}

// restartAt empties the log, which continues at an offset. The caller holds writing.
func (r *linkRun) restartAt(at int64, wake *wakes) error {
	return r.p.restartLog(r.p.log.Link(r.epoch), at, func() { r.shortened(wake) })
}

// shortened brings the watermark and what is known of followers in line with a log that has lost records.
func (r *linkRun) shortened(wake *wakes) {
	p := r.p
	r.mu.Lock()
	r.progress.holeEnd = 0
	r.mu.Unlock()
	p.restartMove()
	p.mu.Lock()
	start, end := p.log.StartOffset(), p.log.EndOffset()
	if p.lead != nil {
		p.lead.Cut(end)
		p.lead.Committed(start)
	}
	p.high.Store(max(start, min(p.high.Load(), end)))
	p.mu.Unlock()
	p.dir.HighWatermarkMoved()
	p.wakeFetches(wake)
}

// cut deletes the records from an offset on, after it has saved them. A compacted log is emptied and copied anew: the cleaner of any replica
// may have removed an earlier value of a key because of a record that goes now. The caller holds writing.
func (r *linkRun) cut(to int64, wake *wakes) (err error) {
	p, was, saved := r.p, r.p.log.EndOffset(), ""
	if p.log.StartOffset() < was {
		if saved, err = p.disk.SaveTail(to); err != nil {
			return fmt.Errorf("save the records before they are cut: %w", err)
		}
	}
	if p.LogConfig().Compact && to < p.clientEnd(was) {
		to = 0
	}
	if to <= p.log.StartOffset() {
		err = r.restartAt(to, wake)
	} else {
		err = p.truncateLog(p.log.Link(r.epoch), to, func() { r.shortened(wake) })
	}
	if err != nil {
		return err
	}
	r.cutIn, r.emptied = r.epoch, p.log.StartOffset() == p.log.EndOffset()
	p.dir.log.Warn("cut the records of a linked partition that its source lacks; delete the saved ones when they are not needed",
		"partition", p.tp(), "from", was, "to", p.log.EndOffset(), "saved", saved)
	return nil
}

// linkedEpochEnd says where an epoch ended that is above all in the log of a linked leader: what the log has ends at its end.
func (p *Partition) linkedEpochEnd(r *role, epoch int32) (end EpochEnd, ok bool) {
	offset, last := p.log.EndOffset(), p.log.LastEpoch()
	if last < 0 {
		return EpochEnd{epoch, offset}, 0 <= epoch && epoch <= r.epoch
	}
	return EpochEnd{last, offset}, last < epoch && epoch <= r.epoch
}
