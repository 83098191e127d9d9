package replica

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// This file is the follower's side of replication. Package fetcher sends the fetch requests, replication.Follower decides what each
// response means, and the code here applies that decision to the log: it appends, truncates, and adopts the leader's offsets. A
// follower may first have to pass two checks that Kafka lacks. It compares its last batch, the "boundary batch", with the leader's
// (boundary_batch.go). And it compares its "compaction basis", the offsets that record what compaction has removed from its log
// (compaction_basis.go).

// follower adapts a Partition to fetcher.Replica.
type follower struct{ *Partition }

// Throttled, InSync and Arriving implement fetcher.Replica. In that order, they report whether the follower throttle applies to this
// replica, whether the replica is in the ISR, and whether a reassignment is adding it while it is not in the ISR yet.
func (p follower) Throttled() bool { return p.isFollowerThrottled() }
func (p follower) InSync() bool    { return slices.Contains(p.currentRole().isr, p.dir.manager.nodeID) }
func (p follower) Arriving() bool  { return p.currentRole().isAddingReplica(p.dir.manager.nodeID) }

// MustOpen implements fetcher.Replica. It returns true if Store would need the log's files for this response and they are slow to
// open. The fetcher may then drop the response, which is safe because the leader sends its content again. The leader also repeats a
// new log start offset until the follower reports that offset.
func (p follower) MustOpen(a *wire.FetchResponsePartitions) bool {
	changes := len(a.Records) > 0 || a.DivergingEpoch.Epoch >= 0 || a.LogStartOffset > p.log.StartOffset()
	return (a.ErrorCode == kafka.None && changes || a.ErrorCode == kafka.OffsetOutOfRange) && p.slowToOpen()
}

// Open implements fetcher.Replica. It reopens the files of a log that was closed because it was idle.
func (p follower) Open() { p.log.Wake() }

// slowToOpen reports whether the log is cold (its files are closed because it was idle) and has files to read. A new, empty log does
// not count, because its first write must not cost an extra round trip.
func (p *Partition) slowToOpen() bool {
	return !p.log.Hot() && p.log.EndOffset() > 0 && p.disk.Online()
}

// membership returns whether a replica is in the ISR, in the ELR, or in neither.
func (r *role) membership(node int32) replication.Membership {
	switch {
	case slices.Contains(r.isr, node):
		return replication.InSync
	case slices.Contains(r.elr, node):
		return replication.Eligible
	}
	return replication.Unelectable
}

// followerState describes this replica in a leader epoch, as the input for the follower rules of package replication.
func (p follower) followerState(epoch int32) replication.Follower {
	r := p.currentRole()
	// The partition stores, for each of the two checks, the first leader epoch in which the check is needed again.
	f := replication.Follower{
		Log: p.log, Epoch: epoch, Membership: r.membership(p.dir.manager.nodeID),
		Basis: p.compactionBasis(), BasisCheckPending: p.basisCheckFromEpoch.Load() <= epoch, BoundaryCheckPending: p.needsBoundaryCheck(r) && p.boundaryCheckFromEpoch.Load() <= epoch,
	}
	// Only the simulator plants the bug BelievesLeader: a follower truncates committed records that its leader lacks.
	if !r.linked() && r.epoch == epoch && !p.dir.manager.hasPlantedBug(BelievesLeader) {
		f.Committed = p.highWatermark.Load()
	}
	return f
}

// Position implements fetcher.Replica. It returns the offsets that the next fetch reports to the leader.
func (p follower) Position() fetcher.Position {
	f := p.followerState(p.currentRole().epoch)
	q := f.NextRequest()
	at := fetcher.Position{LastEpoch: q.LastEpoch, Start: q.Start, End: q.End, Flushed: q.End, High: p.highWatermark.Load(), Full: p.dir.Full()}
	if q.State() != replication.VerifyingBasis {
		at.Flushed = p.log.Flushed()
	}
	// Only the simulator plants the bug CountsAppended: appended records count towards the high watermark without an fsync.
	at.MustFlush = !p.meetsDurability(at.End, at.Flushed) && !p.dir.manager.hasPlantedBug(CountsAppended)
	if q.State() == replication.Fetching { // report the saved log start offset: DeleteRecords waits for it (delete_records.go)
		at.Start = p.log.SavedStart()
	}
	// Tell the fetcher whether the leader waits for a write that is queued or in progress: an fsync, or the saving of the log start
	// offset.
	at.Flushing = (at.MustFlush || at.Flushed < at.End && p.flushAwaited() || at.Start < q.Start) && p.disk.Online()
	// Only the simulator plants the bug HidesWatermark: the follower does not report its high watermark.
	if p.dir.manager.hasPlantedBug(HidesWatermark) {
		at.High = math.MaxInt64
	}
	return at
}

// follow starts or stops fetching a partition, according to its role. It takes only locks that guard memory.
func (m *Manager) follow(p *Partition, r *role) {
	if r.leading {
		p.leaderAwaitsFlush.Store(false) // so that the next leader's first response starts a flush of what was appended until then
	}
	leader := r.leader
	if m.peers == nil || r.leading || r.removed || leader == m.nodeID || p.log == nil {
		leader = kafka.NoNode
	}
	m.fetchers.Follow(&p.following, fetcher.Partition{Replica: follower{p}, Key: p.key(), Topic: p.topic.name, Directory: p.dir, DirectoryID: p.dir.ID}, leader, r.epoch)
}

// Unreachable reports whether a leader did not respond to this broker's last fetch. Its partitions are then about to get new leaders.
func (m *Manager) Unreachable(node int32) bool { return m.fetchers.Unreachable(node) }

// decision is the action that replication.Follower has chosen for one partition of a fetch response.
type decision struct {
	replication.FollowerAction
	// mustPerform is true if the action must be applied to the log. It is false if the fetch response is stale, or if handling the
	// response has already failed.
	mustPerform bool
}

// Store implements fetcher.Directory. It first decides the action for every partition, and only then performs the actions. That way
// one write saves the compaction basis of every log (the offsets that record what compaction has removed), which must be on disk
// before the appends.
func (d *logDir) Store(fetched []fetcher.PartitionResponse) {
	var few [16]decision
	decided := few[:0]
	for i := range fetched {
		a := &fetched[i]
		p := a.Replica.(follower)
		var do decision
		// Setting Later makes the fetcher back off: it omits the partition from its requests for a while.
		a.Later = !p.disk.Online()
		if !a.Later && (p.log.EndOffset() == a.FetchOffset || a.FetchOffset == replication.ProbeOffset) {
			action, err := p.decide(a)
			p.storeFailed(a, err)
			do = decision{action, err == nil}
		}
		decided = append(decided, do)
	}
	unsaved := d.SaveCompactionBases() != nil
	wake := newWakeList()
	for i, do := range decided {
		a := &fetched[i]
		p := a.Replica.(follower)
		a.Later = a.Later || unsaved && !p.InSync()
		if do.mustPerform && !a.Later {
			p.storeFailed(a, p.perform(a, do.FollowerAction, wake))
		}
		p.repairIfCorrupt()
	}
	wake.run()
	d.StartSync()
}

// storeFailed handles an error of the log while a fetch response is applied, and makes the fetcher retry the partition later. err may
// be nil.
func (p follower) storeFailed(a *fetcher.PartitionResponse, err error) {
	if err == nil || errors.Is(err, commitlog.ErrWriterFenced) { // the role has changed, and follow has told the fetcher already
		return
	}
	a.Later = true
	switch {
	case p.disk.WriteFailed(err) != nil:
	case errors.Is(err, commitlog.ErrDamaged):
		p.disk.ReportDamage(err)
	case !p.dir.Full(): // the log directory has already logged that it is full
		// Verdict: harmless.
		p.dir.log.Warn("a follower cannot append the records fetched from its leader; will retry. Check this broker's disk",
			"partition", p.tp(), "leader", p.currentRole().leader, "err", err)
	}
}

// decide passes a fetch response to replication.Follower, and returns the action to perform. It records which checks of the log the
// response has completed, and merges the leader's compaction basis if records are to be appended.
func (p follower) decide(fetched *fetcher.PartitionResponse) (do replication.FollowerAction, err error) {
	a, epoch := fetched.Response, fetched.Epoch
	if r := p.currentRole(); r.epoch != epoch || r.leading || r.removed {
		return do, commitlog.ErrWriterFenced
	}
	got := replication.FetchResponse{
		Offset: fetched.FetchOffset, Err: a.ErrorCode, Start: a.LogStartOffset, HasRecords: len(a.Records) > 0,
		Diverging: replication.EpochEnd{Epoch: a.DivergingEpoch.Epoch, Offset: a.DivergingEpoch.EndOffset}, Basis: p.leadersBasis(fetched),
	}
	// Only the simulator plants the bug BelievesLeader: a follower truncates committed records that its leader lacks.
	if !p.dir.manager.hasPlantedBug(BelievesLeader) {
		// With a diverging epoch, the leader says whether its own log may lack acknowledged records.
		got.Hint = replication.DivergenceHint(a.Doubt)
	}
	if got.Boundary, got.BoundaryOffset, err = p.compareBoundary(fetched); err != nil {
		return do, err
	}
	f := p.followerState(epoch)
	if got.HasRecords && got.Basis.Purged > 0 { // a response without records must not open the log
		_, f.OpenTransaction, err = p.log.FirstUnstable()
		if err != nil {
			return do, err
		}
	}
	do = f.HandleResponse(&got)
	if do.Err != nil {
		return do, do.Err
	}
	switch do.Verified {
	case replication.VerifyingBasis:
		p.basisCheckFromEpoch.Store(epoch + 1)
	case replication.VerifyingBoundary:
		p.boundaryCheckFromEpoch.Store(epoch + 1)
		p.lastBatchUnchecked.Store(false) // the log no longer needs a comparison with the leader's (restored_history.go)
	}
	if do.Step == replication.StepAppend {
		p.mergeBasis(epoch, got.Basis)
	}
	return do, nil
}

// perform applies the action that decide has chosen for a fetch response to the log.
func (p follower) perform(fetched *fetcher.PartitionResponse, do replication.FollowerAction, wake *wakeList) (err error) {
	a, epoch := fetched.Response, fetched.Epoch
	if do.IsPrefixOfLeader {
		p.setFlushAwaited(a.FlushAwaited)
	}
	switch do.Step {
	case replication.StepWait:
		fetched.Later = true
	case replication.StepRequestNewLeader:
		// The leader lacks records that may be committed. Keep them, and ask the controller for another leader
		// (unverified_leader.go).
		if do.To < p.highWatermark.Load() || !p.damagedFrom(do.To) {
			p.raiseObjection(epoch, do.To)
		}
		fetched.Later = true
	case replication.StepTruncate, replication.StepRestart:
		p.withdrawObjection()
		p.verifyAgainstLeader(epoch, false, a.HighWatermark)
		err = p.discardRecords(epoch, do, a.LogStartOffset, replication.DivergenceHint(a.Doubt))
	case replication.StepAppend:
		err = p.appendFetched(epoch, a.Records)
	}
	if err == nil && do.IsPrefixOfLeader {
		p.adoptLeaderOffsets(epoch, a.HighWatermark, a.LogStartOffset, wake)
		p.verifyAgainstLeader(epoch, true, a.HighWatermark)
	}
	return err
}

// setFlushAwaited records whether the leader waits for this replica's fsyncs. When the leader begins to wait, it queues an fsync.
func (p follower) setFlushAwaited(awaited bool) {
	was := p.leaderAwaitsFlush.Swap(awaited)
	if awaited && !was && p.log.Flushed() < p.log.EndOffset() {
		p.disk.QueueSync()
	}
}

// appendFetched appends the leader's records, and schedules the flush that the topic's durability setting requires.
func (p follower) appendFetched(epoch int32, records []byte) (err error) {
	if err = p.beforeReplicatedAppend(len(records)); err == nil {
		// Buffer the append in memory only if the leader waits for the fsync. Otherwise the leader counts the append itself, which
		// must then survive a kill of the process.
		hold := p.leaderAwaitsFlush.Load() && p.dir.UnderLoad()
		_, err = p.log.Follow(epoch).WithBuffering(hold).Append(records, time.Now())
	}
	if errors.Is(err, commitlog.ErrUnexpectedOffset) && p.log.StartOffset() == p.log.EndOffset() {
		err = p.restartAtBatch(epoch, records)
	}
	if err != nil {
		return err
	}
	p.topic.bytesIn.Add(int64(len(records)))
	if p.InSync() { // an out-of-sync follower fetches old records, which are not current producer traffic
		p.bytesProduced.Add(int64(len(records)))
	}
	p.syncReplicatedAppend()
	return nil
}

// beforeReplicatedAppend must precede an append of records that were fetched from a leader or from the source of a link. It returns
// an error if the disk is full or the log cannot be written.
func (p *Partition) beforeReplicatedAppend(bytes int) error {
	if err := p.dir.CheckFreeSpace(bytes); err != nil {
		return err
	}
	return p.disk.BeforeWrite(p.Durable())
}

// syncReplicatedAppend must follow an append of fetched records. It queues an fsync if one is required now, and otherwise leaves the
// log to the background flush.
func (p *Partition) syncReplicatedAppend() {
	// The durability setting is read again after the append, because a change of it flushes only what was appended before the change.
	if p.flushAwaited() || !p.meetsDurability(p.log.EndOffset(), p.log.Flushed()) {
		p.disk.QueueSync()
	} else {
		p.disk.SyncEventually()
	}
}

// flushAwaited reports whether a leader waits for the fsyncs of this replica. That is so if durability is disk on this broker or on
// the leader, and while a reassignment is adding this replica.
func (p *Partition) flushAwaited() bool {
	r := p.currentRole()
	return p.Durable() || !r.leading && p.leaderAwaitsFlush.Load() || r.reassignment != nil && slices.Contains(r.reassignment.Adding, p.dir.manager.nodeID)
}

// adoptLeaderOffsets advances this follower's high watermark and log start offset to the leader's, as far as its own log reaches.
func (p *Partition) adoptLeaderOffsets(epoch int32, high, start int64, wake *wakeList) {
	p.mu.Lock()
	if r := p.role.Load(); r.leading || r.epoch != epoch {
		p.mu.Unlock()
		return
	}
	high = min(high, p.log.EndOffset())
	moved := high > p.highWatermark.Load()
	if moved {
		p.highWatermark.Store(high)
	}
	p.mu.Unlock()
	if moved {
		p.dir.HighWatermarkMoved()
		p.collectReady(wake)
	}
	p.advanceLogStart(start)
	// Save the log start offset. It can also be unsaved in a log from Apache Kafka, whose checkpoint does not record a log start
	// offset that retention has advanced.
	if p.log.HasUnsavedStartOffset() {
		p.dir.SaveLogStartOffsetsAsync(func(error) { p.following.Flushed() })
	}
}

// advanceLogStart advances the log start offset to start, or to the high watermark if that is lower. It reports whether the log start
// offset has changed.
func (p *Partition) advanceLogStart(start int64) bool {
	if start = min(start, p.highWatermark.Load()); start <= p.log.StartOffset() {
		return false
	}
	if err := p.log.AdvanceStart(start); err != nil {
		// Verdict: harmless.
		p.dir.log.Warn("a follower cannot advance its log start offset to the leader's; will retry",
			logged.LogStartOffsetNotAdvanced, "partition", p.tp(), "err", err)
		return false
	}
	p.activateInFetchSessions()
	p.disk.UnlinkLater()
	p.dir.LogStartOffsetMoved()
	return true
}

// truncate truncates a follower's log to the offset at which it diverges from the leader's.
func (p *Partition) truncate(epoch int32, to int64) error {
	was := p.log.EndOffset()
	if to >= was { // no record is removed, but the log forgets the leader epochs that start at its end
		defer p.activateInFetchSessions()
		return p.log.Follow(epoch).TruncateTo(to)
	}
	return p.truncateLog(p.log.Follow(epoch), to, func() {
		p.afterFollowerTruncation(epoch)
		if (follower{p}).electable() {
			p.clampCompactionBasis()
		}
		p.dir.routineLog.Log(p.dir.log, "truncated a replica where it diverges from its leader",
			p.tp().String(), "epoch", epoch, "from", was, "to", p.log.EndOffset())
	})
}

// truncateLog truncates the log, and then calls afterTruncation. It first updates the journal (the log directory's write-ahead log)
// and the durable floor (the offset up to which the log is known to be fsynced). Otherwise a crash could bring the truncated records
// back, or make the truncation look like corruption.
func (p *Partition) truncateLog(log commitlog.Follower, to int64, afterTruncation func()) error {
	release, err := p.prepareTruncation(to)
	if err != nil {
		return err
	}
	defer release()
	defer p.activateInFetchSessions()
	if err := log.TruncateTo(to); err != nil {
		return err
	}
	afterTruncation()
	return nil
}

// truncateFullyAndStartAt empties a follower's log and makes it continue at an offset, like Kafka's truncateFullyAndStartAt.
func (p *Partition) truncateFullyAndStartAt(epoch int32, at int64) error {
	return p.restartLog(p.log.Follow(epoch), at, func() {
		p.afterFollowerTruncation(epoch)
		p.dir.routineLog.Log(p.dir.log, "emptied a replica, because its log does not overlap the leader's; it fetches from the leader's "+
			"log start offset", p.tp().String(), "epoch", epoch, "at", at)
	})
}

// restartLog removes all records, makes the log continue at an offset, and then calls afterTruncation. It prepares for a crash as
// truncateLog does. It saves the new log start offset at once, because after a crash, a log that begins above its saved start offset
// counts as corrupt.
func (p *Partition) restartLog(log commitlog.Follower, at int64, afterTruncation func()) error {
	release, err := p.prepareTruncation(-1)
	if err != nil {
		return err
	}
	defer release()
	defer p.activateInFetchSessions()
	if err := log.RestartAt(at); err != nil {
		return err
	}
	afterTruncation()
	p.lastBatchUnchecked.Store(false) // an empty log has nothing to compare with the leader's
	p.changeCompactionBasis(func(replication.CompactionBasis) replication.CompactionBasis { return replication.CompactionBasis{} })
	if err := p.disk.SaveStartOffsetAfterReset(); err != nil {
		return err
	}
	return p.dir.SaveCompactionBases()
}

// restartMove makes a move to another log directory start over, if one is in progress. Call it after the log was truncated.
func (p *Partition) restartMove() {
	if x := p.dir.manager.moves.moveOf(p); x != nil {
		x.originalTruncated.Store(true)
	}
}

// afterFollowerTruncation lowers a follower's high watermark to the new log end offset, and restarts any move to another log
// directory.
func (p *Partition) afterFollowerTruncation(epoch int32) {
	p.restartMove()
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.role.Load(); r.epoch == epoch && !r.leading {
		p.highWatermark.Store(min(p.highWatermark.Load(), p.log.EndOffset()))
	}
}

// restartAtBatch restarts an empty log at the first of the batches, which begins before the log start offset, and appends them. That
// is needed when DeleteRecords has put the leader's log start offset inside a batch. adoptLeaderOffsets then advances the follower's
// log start offset again.
func (p *Partition) restartAtBatch(epoch int32, batches []byte) error {
	first, _, err := record.Next(batches)
	if err != nil {
		return err
	}
	basis := p.compactionBasis() // the compaction basis of these batches, which emptying the log would reset
	if err := p.truncateFullyAndStartAt(epoch, first.BaseOffset()); err != nil {
		return err
	}
	p.changeCompactionBasis(func(replication.CompactionBasis) replication.CompactionBasis { return basis })
	if err := p.dir.SaveCompactionBases(); err != nil {
		return err
	}
	_, err = p.log.Follow(epoch).Append(batches, time.Now())
	return err
}

// prepareTruncation must precede every truncation. The argument is the new log end offset, or -1 if all records are removed. The call
// ensures that crash recovery neither brings the records back nor takes their absence for corruption (logdir.Log.PrepareRewrite).
func (p *Partition) prepareTruncation(keep int64) (release func(), err error) {
	// Only the simulator plants the bug KeepsJournal: truncated records stay in the directory's write-ahead log.
	if p.dir.manager.hasPlantedBug(KeepsJournal) {
		return func() {}, nil
	}
	return p.disk.PrepareRewrite(keep)
}
