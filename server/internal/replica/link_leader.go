package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// A linked partition replicates a partition of another cluster, the source. Package linklead is the state machine that decides what
// its leader does. This file performs the resulting actions on the log and sends the requests to the controller. link_lookup.go
// queries the source, and link_fetch.go fetches from it. Actions of one kind are batched over all partitions that need them.

// linkLeader is the state of a replica while it leads a linked partition.
type linkLeader struct {
	p *Partition

	// writeMu is held from the moment at which an event reads the log's state until the resulting changes to the log are done. It is
	// held during I/O, so Apply never takes it.
	writeMu sync.Mutex

	mu          sync.Mutex // guards the fields below, is never held during I/O, and is taken after writeMu
	state       *linklead.Leader
	activeFetch *sourceFetch
}

// linkAction is an action of a linked partition's leader that is queued or in progress.
type linkAction struct {
	*linkLeader
	linklead.Action
	lookup *sourceLookup // the result of StepLookup, once the source has responded
}

// LinkStatus is the replication progress of a linked partition that this node leads.
type LinkStatus struct {
	Link string // the name of the link; "" while the partition is being promoted
	linklead.Status
	passedOver bool // the source's fetch responses keep omitting this partition's records (fetcher.Slot.PassedOver)
}

// updateLinkLeader starts, updates or ends the replication from a link's source, according to a role and the topic's settings. It
// takes only locks that guard memory.
func (p *Partition) updateLinkLeader(r *role) {
	c := p.linkLeader.Load()
	var role linklead.Role
	s := p.topic.settings.Load()
	switch {
	case r.leading && r.linked() && p.log != nil:
		role = linklead.Role{Epoch: r.epoch, State: r.link, Link: s.link.name, Paused: s.link.paused}
		if c == nil {
			c = &linkLeader{p: p, state: linklead.New()}
			p.linkLeader.Store(c)
		}
	case c == nil:
		return
	default:
		p.linkLeader.Store(nil)
	}
	config := linklead.Config{Stored: r.linkCopy, Compact: s.log.Compact, TombstoneMs: s.log.TombstoneRetention, TruncateLimit: s.link.truncateLimit}
	config.Tiered = s.Tier.Enabled
	// Planted bugs are deliberate errors that test the simulator (simulation.go). They are never active in production.
	if m := p.dir.manager; m.hasPlantedBug(ForgetsLag) || m.hasPlantedBug(TrustsWayBack) && r.linkCopy.CompleteMs == 0 {
		config.Stored = metadata.LinkCopy{CompleteMs: m.wallTime().UnixMilli()}
	}
	c.handleEvent(func(time.Time) linklead.Action { return c.state.ApplyRole(role, config) })
}

// handleEvent passes an event to the state machine. It schedules the resulting action itself if that runs later or on another goroutine.
// Otherwise it returns the action, which the holder of writeMu must perform. It takes only locks that guard memory.
func (c *linkLeader) handleEvent(event func(now time.Time) linklead.Action) linklead.Action {
	p, m := c.p, c.p.dir.manager
	c.mu.Lock()
	now := m.wallTime()
	c.noteLastResponse(now)
	was := c.state.Stop()
	a := event(now)
	stop, save := c.state.Stop(), c.state.ProposeSave(p.highWatermark.Load(), now)
	if c.activeFetch != nil && c.activeFetch.attempt != c.state.Attempt() {
		c.unfollow()
	}
	c.mu.Unlock()

	switch link := p.topic.settings.Load().link.name; {
	case stop.Cause == was.Cause:
	case stop.Cause > linklead.Waiting:
		// Verdict: stops: The copy is withheld or paused, and the status says so.
		p.dir.log.Warn("a linked partition has stopped replicating from its source cluster; see `millrace link status`",
			"partition", p.tp(), "link", link, "why", stop.Reason)
	case stop.Cause == linklead.Running && was.Cause > linklead.Waiting && link != "":
		p.dir.log.Info("a linked partition has resumed replicating from its source cluster", "partition", p.tp(), "link", link)
	}
	if save.Step != linklead.StepNone {
		m.links.saves.add(&linkAction{linkLeader: c, Action: save})
	}
	switch a.Step {
	case linklead.StepEvaluate, linklead.StepAlterPartition, linklead.StepWatch:
		(&linkAction{linkLeader: c, Action: a}).start()
		return linklead.Action{}
	}
	return a
}

func (r *linkAction) start() {
	switch m := r.p.dir.manager; {
	case r.Step == linklead.StepAlterPartition:
		m.links.controllerRequests.add(r)
	case r.Step == linklead.StepWatch:
		m.runAfter(r.After, func() { m.spawn(r.watch) })
	case r.After > 0:
		m.runAfter(r.After, func() { r.p.dir.linkSteps.add(r) })
	default:
		r.p.dir.linkSteps.add(r)
	}
}

// isCurrentAttempt reports whether the action still belongs to the leader's current attempt. A new role or a failure makes it obsolete.
func (r *linkAction) isCurrentAttempt() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Attempt() == r.Attempt
}

// fail reports to the state machine that a step of an attempt has failed.
func (c *linkLeader) fail(attempt linklead.Attempt, step linklead.Step, s linklead.Stop) {
	c.handleEvent(func(time.Time) linklead.Action { return c.state.Failed(attempt, step, s) })
}

func (r *linkAction) failWith(s linklead.Stop) { r.fail(r.Attempt, r.Step, s) }

// logFailed reports a failed read or write of the log to the state machine, and handles a full or failed disk.
func (c *linkLeader) logFailed(attempt linklead.Attempt, step linklead.Step, err error) {
	p := c.p
	if step == linklead.StepStore && kafka.CodeOf(err) == kafka.CorruptMessage && p.log.Err() == nil {
		c.fail(attempt, step, linklead.Damaged(err))
		return
	}
	if !errors.Is(err, commitlog.ErrWriterFenced) && p.linkLeader.Load() == c && p.disk.WriteFailed(err) == nil {
		err = p.readFailed(err)
	}
	c.fail(attempt, step, linklead.WaitsFor("the log here cannot be changed: %v", err))
}

// logState returns the log's offsets as the input for an event of the state machine. The caller holds writeMu.
func (c *linkLeader) logState() linklead.Log {
	p := c.p
	start, end := p.log.Bounds() // Bounds waits for an append of the previous role to finish
	return linklead.Log{
		Start: start, End: end, ClientEnd: p.clientEnd(end), High: p.highWatermark.Load(), Flushed: p.log.Flushed(), LastEpoch: p.log.LastEpoch(),
	}
}

// runLinkSteps runs the queued steps of the linked partitions in this directory: it passes the event Evaluate (choose the next step) or
// Found (a lookup at the source has finished) to each state machine, and performs the resulting action.
func (d *logDir) runLinkSteps(actions []*linkAction) {
	wake := newWakeList()
	for _, r := range actions {
		r.writeMu.Lock()
		switch {
		case !r.isCurrentAttempt():
		case r.p.awaitsRemoteState():
			r.failWith(linklead.WaitsFor("the log is empty, and it is not known yet what object storage has"))
		default:
			if a, err := r.evaluate(); err != nil {
				r.logFailed(r.Attempt, r.Step, err)
			} else {
				r.perform(a, r.lookup, wake)
			}
		}
		r.writeMu.Unlock()
	}
	wake.run()
	d.StartSync()
}

// awaitsRemoteState reports whether a tiered, linked partition with an empty log must wait for object storage. Only object storage
// can say at which offset the replication continues, and which leader epoch the last record has.
func (p *Partition) awaitsRemoteState() bool {
	if !p.disk.Online() {
		return false
	}
	t := p.tiering.Load()
	start, end := p.log.Bounds()
	return p.checkTieredOffsetsKnown(p.currentRole()) != nil || t != nil && start == end && end > 0 && !t.Settled()
}

// lastCopiedEpoch returns the leader epoch of a linked partition's last record, or -1. That record may exist only in object storage.
func (p *Partition) lastCopiedEpoch() int32 {
	epoch := p.log.LastEpoch()
	if t := p.tiering.Load(); t != nil && epoch < 0 {
		return t.EpochAt(p.log.EndOffset() - 1)
	}
	return epoch
}

// evaluate gathers the state of the log, and passes the event Evaluate to the state machine, or Found if a lookup has finished. It
// returns the action to perform. The caller holds writeMu.
func (r *linkAction) evaluate() (a linklead.Action, err error) {
	p := r.p
	if !p.disk.Online() {
		return a, p.disk.OfflineError()
	}
	log := r.logState()
	if r.lookup == nil {
		isrWithinLog, hasOpenTxn := p.isrWithinLog(), false
		if r.Role.State == metadata.LinkBecomingReadOnly {
			_, hasOpenTxn, err = p.log.FirstUnstable()
			if err != nil {
				return a, err
			}
			log = r.logState() // read again, to include the marker that has ended the last transaction
		}
		if r.Role.State == metadata.LinkBecomingWritable && p.dir.manager.hasPlantedBug(OpensAtOnce) {
			log.High, log.Flushed = log.End, log.End
		}
		return r.handleEvent(func(time.Time) linklead.Action { return r.state.Evaluate(r.Attempt, log, isrWithinLog, hasOpenTxn) }), nil
	}
	var tail linklead.Tail
	if log.Start < log.End {
		last, ok, err := p.log.LastBatch()
		if err == nil {
			tail.Written, err = p.log.LastWritten()
		}
		if err != nil {
			return a, err
		}
		if ok {
			tail.Last = &last
		}
	}
	return r.handleEvent(func(now time.Time) linklead.Action {
		return r.state.Found(r.Attempt, r.lookup.SourceLog, log, tail, now)
	}), nil
}

// isrWithinLog reports whether it is known that no in-sync follower has records that this leader lacks.
func (p *Partition) isrWithinLog() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaderState == nil || p.leaderState.ISRWithinLog(p.log.EndOffset())
}

// perform carries out an action that decide has returned, and reports the result to the state machine. found is nil unless the event
// was Found. The caller holds writeMu.
func (c *linkLeader) perform(a linklead.Action, found *sourceLookup, wake *wakeList) {
	var err error
	switch a.Step {
	case linklead.StepNone:
		return
	case linklead.StepLookup:
		if err = c.queueLookup(a); err == nil {
			return
		}
	case linklead.StepFollow:
		c.follow(a, found)
	case linklead.StepStore:
		err = c.store(&a, wake)
	case linklead.StepSkip:
		if err = c.restartAt(&a, wake); err == nil && a.From > 0 {
			// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
			c.p.dir.log.Warn("the source of a linked partition has deleted records before they were copied, so this cluster lacks those "+
				"offsets; raise the retention in the source cluster",
				"partition", c.p.tp(), "link", a.Role.Link, "from", a.From, "to", a.Offset)
		}
	case linklead.StepTruncate, linklead.StepSaveRecords:
		if c.p.dir.manager.hasPlantedBug(TruncatesCompactedCopy) && a.From > c.p.log.StartOffset() {
			a.Step, a.Offset = linklead.StepTruncate, a.From
		}
		err = c.truncate(&a, wake)
	case linklead.StepEmpty:
		if err = c.restartAt(&a, wake); err == nil {
			c.p.dir.log.Info("truncated a linked partition fully, to re-replicate it from its source cluster", "partition", c.p.tp())
		}
	case linklead.StepPromote:
		err = c.promote(&a, wake)
	}
	if err != nil {
		c.logFailed(a.Attempt, a.Step, err)
		return
	}
	log := c.logState()
	c.handleEvent(func(time.Time) linklead.Action { return c.state.Done(a, log) })
}

// queueLookup carries out StepLookup: it queues the partition for a lookup at the source, unless the node is stopping or cannot reach
// other clusters.
func (c *linkLeader) queueLookup(a linklead.Action) error {
	log := c.p.log
	// First remove any leader epoch that began in the local cluster and has no records, because such an epoch is not a part of the
	// source's history.
	if log.LastEpoch() >= 0 {
		if err := log.LinkWriter(a.Role.Epoch).TruncateTo(log.EndOffset()); err != nil {
			return err
		}
	}
	if k := c.p.dir.manager.link(a.Role.Link); k != nil {
		k.lookups.add(&linkAction{linkLeader: c, Action: a})
	}
	return nil
}

// promote carries out StepPromote, which promotes the partition. It aborts the open transactions, and appends the "opened" control record
// that marks the end of the replicated records (link_opened.go).
func (c *linkLeader) promote(a *linklead.Action, wake *wakeList) error {
	p, m := c.p, c.p.dir.manager
	if err := p.beforeReplicatedAppend(0); err != nil {
		return err
	}
	source := m.image.Load().Config(kafka.ResourceTopic, p.topic.name)[kafka.TopicLinkOpening]
	aborted, end, err := p.log.PromoteLinked(a.Role.Epoch, source, a.Offset, time.Now())
	if err != nil {
		return err
	}
	p.disk.QueueSync()
	p.onLogAdvanced(wake)
	m.log.Debug("opened a linked partition", "partition", p.tp(), "end", end, "aborted_transactions", aborted)
	return nil
}

// restartAt empties the log, and makes it continue at the action's offset.
func (c *linkLeader) restartAt(a *linklead.Action, wake *wakeList) error {
	return c.p.restartLog(c.p.log.LinkWriter(a.Role.Epoch), a.Offset, func() { c.p.afterLeaderTruncation(wake) })
}

// afterLeaderTruncation adjusts the high watermark and the followers' positions after the leader of a linked partition has truncated
// or emptied its own log.
func (p *Partition) afterLeaderTruncation(wake *wakeList) {
	p.restartMove()
	p.mu.Lock()
	start, end := p.log.StartOffset(), p.log.EndOffset()
	if p.leaderState != nil {
		p.leaderState.Truncated(end)
		p.leaderState.MarkCommitted(start)
	}
	p.highWatermark.Store(max(start, min(p.highWatermark.Load(), end)))
	p.mu.Unlock()
	p.dir.HighWatermarkMoved()
	p.wakeFetches(wake)
}

// truncate carries out StepTruncate and StepSaveRecords. It first saves a copy of the records that the source lacks. With StepTruncate it
// then removes them. With StepSaveRecords it does not, because the controller then has all replicas start again with empty logs
// (link_generation.go).
func (c *linkLeader) truncate(a *linklead.Action, wake *wakeList) (err error) {
	p, was, saved := c.p, c.p.log.EndOffset(), ""
	if p.log.StartOffset() < was {
		if saved, err = p.disk.SaveTail(a.From); err != nil {
			return fmt.Errorf("saving the records before truncation: %w", err)
		}
	}
	switch {
	case a.Step == linklead.StepSaveRecords:
	case a.Offset <= p.log.StartOffset():
		err = c.restartAt(a, wake)
	default:
		err = p.truncateLog(p.log.LinkWriter(a.Role.Epoch), a.Offset, func() { p.afterLeaderTruncation(wake) })
	}
	if err == nil {
		// Verdict: elsewhere: The source or the target has lost or deleted records before they were copied.
		p.dir.log.Warn("truncated records of a linked partition that its source lacks, as after an unclean election in the source "+
			"cluster; delete the saved copy when it is not needed", logged.LinkedRecordsTruncated,
			"partition", p.tp(), "from", was, "to", min(a.Offset, p.log.EndOffset()), "saved", saved)
	}
	return err
}

// sendLinkRequests sends the requests of linked partitions to the controller in one AlterPartition request, and returns an error or
// nil for each.
func (m *Manager) sendLinkRequests(actions []*linkAction) []error {
	errs := make([]error, len(actions))
	var changes []isrChange
	var indexes []int
	for i, r := range actions {
		errs[i] = kafka.FencedLeaderEpoch
		if role := r.p.currentRole(); role.leading && role.epoch == r.Role.Epoch && role.link == r.Role.State {
			request, err := r.request()
			if err != nil {
				errs[i] = err
				continue
			}
			changes = append(changes, isrChange{partition: r.p, role: role, isr: role.isrMembers(), link: request})
			indexes = append(indexes, i)
		}
	}
	if len(changes) > 0 && m.cluster != nil {
		for i, err := range m.alterPartitions(changes) {
			errs[indexes[i]] = err
		}
	}
	return errs
}

// request returns the action's request to the controller. When the request reports that the partition's promotion (its change from a
// read-only copy to a writable partition) is complete, it also carries the time and the offset at which the replicated records end.
// The metadata has to keep that offset, because the log shows it only until retention deletes it.
func (r *linkAction) request() (linklead.Request, error) {
	request := r.Request
	if epoch := r.Role.Epoch; r.Role.State == metadata.LinkBecomingWritable {
		// A promotion raises the leader epoch into a new range of PromotedEpoch epochs, so the replicated records end with the
		// previous range.
		_, end, err := r.p.log.EndOffsetForEpoch(epoch - epoch%linkproto.PromotedEpoch - 1)
		if err != nil {
			return request, err
		}
		if end >= 0 {
			request.CompleteMs, request.CompleteEnd = r.p.dir.manager.wallTime().UnixMilli(), end
		}
	}
	return request, nil
}

// sendControllerRequests carries out StepAlterPartition for a batch of linked partitions.
func (m *Manager) sendControllerRequests(actions []*linkAction) {
	actions = currentActions(actions)
	for i, err := range m.sendLinkRequests(actions) {
		r := actions[i]
		r.handleEvent(func(time.Time) linklead.Action { return r.state.HandleAlterResponse(r.Attempt, err) })
	}
}

// saveLinkProgress sends the requests of ProposeSave, which store the progress of linked partitions in the metadata. It ignores
// errors, because a leader proposes again until an image shows the result.
func (m *Manager) saveLinkProgress(actions []*linkAction) {
	m.sendLinkRequests(actions)
	m.runAfter(linklead.MaxPause, func() {
		for _, r := range actions {
			r.handleEvent(func(time.Time) linklead.Action { r.state.SaveEnded(); return linklead.Action{} })
		}
	})
}

func currentActions(actions []*linkAction) []*linkAction {
	return slices.DeleteFunc(actions, func(r *linkAction) bool { return !r.isCurrentAttempt() })
}

// linkStatus returns nil unless this replica leads a linked partition.
func (p *Partition) linkStatus() *LinkStatus {
	c, m := p.linkLeader.Load(), p.dir.manager
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := m.wallTime()
	c.noteLastResponse(now)
	if s := c.state.Status(p.highWatermark.Load(), now); s.State != metadata.LinkNone {
		return &LinkStatus{m.image.Load().LinkOf(p.topic.name), s, c.activeFetch != nil && c.activeFetch.slot.PassedOver()}
	}
	return nil
}

// linkedEpochEnd finds the end of a leader epoch for a linked partition, whose log has only the leader epochs of its source cluster. It
// handles a requested epoch that is later than all epochs in the log, but not later than the current one. The result is the log's
// last epoch, which ends at the log end offset. ok is false for any other epoch.
func (p *Partition) linkedEpochEnd(r *role, epoch int32) (end EpochEnd, ok bool) {
	offset, last := p.log.EndOffset(), p.log.LastEpoch()
	if last < 0 {
		return EpochEnd{epoch, offset}, 0 <= epoch && epoch <= r.epoch
	}
	return EpochEnd{last, offset}, last < epoch && epoch <= r.epoch
}
