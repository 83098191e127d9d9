package replica

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/fetcher"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// What a follower does with the answers that package fetcher brings.

// follower is a partition as a fetcher.Replica.
type follower struct{ *Partition }

func (p follower) Throttled() bool { return p.fetchesThrottled() }
func (p follower) InSync() bool    { return slices.Contains(p.currentRole().isr, p.dir.manager.nodeID) }
func (p follower) Arriving() bool  { return p.currentRole().isArriving(p.dir.manager.nodeID) }

// MustOpen implements fetcher.Replica. It lists the responses for which Store uses the log's files. A leader repeats its log start until
// the follower reports it.
func (p follower) MustOpen(a *wire.FetchResponsePartitions) bool {
	changes := len(a.Records) > 0 || a.DivergingEpoch.Epoch >= 0 || a.LogStartOffset > p.log.StartOffset()
	return (a.ErrorCode == kafka.None && changes || a.ErrorCode == kafka.OffsetOutOfRange) && p.slowToOpen()
}

func (p follower) Open() { p.log.Wake() }

// slowToOpen reports whether the log is cold and has files to read. The first write to a new log must not cost an extra round trip.
func (p *Partition) slowToOpen() bool {
	return !p.log.Hot() && p.log.EndOffset() > 0 && p.disk.Online()
}

// membership returns what the controller may do with a replica.
func (r *role) membership(node int32) replication.Membership {
	switch {
	case slices.Contains(r.isr, node):
		return replication.InSync
	case slices.Contains(r.elr, node):
		return replication.Eligible
	}
	return replication.Unelectable
}

// followerState describes the replica for the rules, in a leader epoch.
func (p follower) followerState(epoch int32) replication.Follower {
	r := p.currentRole()
	f := replication.Follower{
		Log: p.log, Epoch: epoch, Membership: r.membership(p.dir.manager.nodeID),
		Basis: p.basis(), BasisDue: p.basisDue.Load() <= epoch, BoundaryDue: p.needsBoundaryCheck(r) && p.boundaryDue.Load() <= epoch,
	}
	if !r.linked() && r.epoch == epoch && !p.dir.manager.hasPlantedBug(BelievesLeader) {
		f.Committed = p.highWatermark.Load()
	}
	return f
}

func (p follower) Position() fetcher.Position {
	f := p.followerState(p.currentRole().epoch)
	q := f.NextRequest()
	at := fetcher.Position{LastEpoch: q.LastEpoch, Start: q.Start, End: q.End, Flushed: q.End, High: p.highWatermark.Load(), Full: p.dir.Full()}
	if q.State() != replication.VerifyingBasis {
		at.Flushed = p.log.Flushed()
	}
	at.MustFlush = !p.meetsDurability(at.End, at.Flushed) && !p.dir.manager.hasPlantedBug(CountsAppended)
	if q.State() == replication.Fetching { // DeleteRecords waits for this start (delete_records.go)
		at.Start = p.log.SavedStart()
	}
	at.Flushing = (at.MustFlush || at.Flushed < at.End && p.flushAwaited() || at.Start < q.Start) && p.disk.Online()
	if p.dir.manager.hasPlantedBug(HidesWatermark) {
		at.High = math.MaxInt64
	}
	return at
}

// follow starts or stops fetching a partition, according to its role. It takes only locks that guard memory.
func (m *Manager) follow(p *Partition, r *role) {
	if r.leading {
		p.leaderAwaitsFlush.Store(false) // so that the next leader's answer starts a flush of what is appended until then
	}
	leader := r.leader
	if m.peers == nil || r.leading || r.removed || leader == m.nodeID || p.log == nil {
		leader = kafka.NoNode
	}
	m.fetchers.Follow(&p.following, fetcher.Partition{Replica: follower{p}, Key: p.key(), Topic: p.topic.name, Directory: p.dir, DirectoryID: p.dir.ID}, leader, r.epoch)
}

// Unreachable reports whether a leader did not answer this broker's last fetch. Its leaderships are then about to move.
func (m *Manager) Unreachable(node int32) bool { return m.fetchers.Unreachable(node) }

// decision is an answer with what the rules make of it.
type decision struct {
	replication.FollowerAction
	// due is false for an answer that is stale, or that has failed already.
	due bool
}

// Store implements fetcher.Directory. It decides about all answers first, so that one write saves the bases that the appends need.
func (d *logDir) Store(fetched []fetcher.Answer) {
	var few [16]decision
	decided := few[:0]
	for i := range fetched {
		a := &fetched[i]
		p := a.Replica.(follower)
		var do decision
		a.Later = !p.disk.Online()
		if !a.Later && (p.log.EndOffset() == a.FetchOffset || a.FetchOffset == replication.ProbeOffset) {
			action, err := p.decide(a)
			p.storeFailed(a, err)
			do = decision{action, err == nil}
		}
		decided = append(decided, do)
	}
	unsaved := d.SaveBases() != nil
	wake := newWakeList()
	for i, do := range decided {
		a := &fetched[i]
		p := a.Replica.(follower)
		a.Later = a.Later || unsaved && !p.InSync()
		if do.due && !a.Later {
			p.storeFailed(a, p.perform(a, do.FollowerAction, wake))
		}
		p.repairIfCorrupt()
	}
	wake.run()
	d.StartSync()
}

// storeFailed handles an error of the log. err may be nil.
func (p follower) storeFailed(a *fetcher.Answer, err error) {
	if err == nil || errors.Is(err, commitlog.ErrWriter) { // the role has changed, and follow was called for that
		return
	}
	a.Later = true
	switch {
	case p.disk.WriteFailed(err) != nil:
	case errors.Is(err, commitlog.ErrDamaged):
		p.disk.ReportDamage(err)
	case !p.dir.Full(): // the directory has logged that once
		p.dir.log.Warn("a follower cannot append the records fetched from its leader; will retry. Check this broker's disk",
			"partition", p.tp(), "leader", p.currentRole().leader, "err", err)
	}
}

// decide gives an answer to the rules, and notes what they have found.
func (p follower) decide(fetched *fetcher.Answer) (do replication.FollowerAction, err error) {
	a, epoch := fetched.Response, fetched.Epoch
	if r := p.currentRole(); r.epoch != epoch || r.leading || r.removed {
		return do, commitlog.ErrWriter
	}
	got := replication.FetchResponse{
		Offset: fetched.FetchOffset, Err: a.ErrorCode, Start: a.LogStartOffset, HasRecords: len(a.Records) > 0,
		Diverging: replication.EpochEnd{Epoch: a.DivergingEpoch.Epoch, Offset: a.DivergingEpoch.EndOffset}, Basis: p.leadersBasis(fetched),
	}
	if !p.dir.manager.hasPlantedBug(BelievesLeader) {
		got.Hint = replication.DivergenceHint(a.Doubt)
	}
	if got.Boundary, got.BoundaryOffset, err = p.compareBoundary(fetched); err != nil {
		return do, err
	}
	f := p.followerState(epoch)
	if got.HasRecords && got.Basis.Purged > 0 { // an answer without records must not open the log
		_, f.OpenTransaction = p.log.FirstUnstable()
	}
	do = f.HandleResponse(&got)
	switch do.Verified {
	case replication.VerifyingBasis:
		p.basisDue.Store(epoch + 1)
	case replication.VerifyingBoundary:
		p.boundaryDue.Store(epoch + 1)
		p.uncompared.Store(false)
	}
	if do.Step == replication.StepAppend {
		p.mergeBasis(epoch, got.Basis)
	}
	return do, nil
}

// perform applies an answer to the log.
func (p follower) perform(fetched *fetcher.Answer, do replication.FollowerAction, wake *wakeList) (err error) {
	a, epoch := fetched.Response, fetched.Epoch
	if do.Agrees {
		p.setFlushAwaited(a.FlushAwaited)
	}
	switch do.Step {
	case replication.StepWait:
		fetched.Later = true
	case replication.StepObject:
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
	if err == nil && do.Agrees {
		p.adoptLeaderOffsets(epoch, a.HighWatermark, a.LogStartOffset, wake)
		p.verifyAgainstLeader(epoch, true, a.HighWatermark)
	}
	return err
}

// setFlushAwaited notes whether the leader waits for this replica's flushes, and starts one when it begins to.
func (p follower) setFlushAwaited(awaited bool) {
	was := p.leaderAwaitsFlush.Swap(awaited)
	if awaited && !was && p.log.Flushed() < p.log.EndOffset() {
		p.disk.QueueSync()
	}
}

// appendFetched appends the leader's records, and schedules the flush that the topic's class asks for.
func (p follower) appendFetched(epoch int32, records []byte) (err error) {
	if err = p.beforeReplicatedAppend(len(records)); err == nil {
		// A leader that does not await the flush counts the append, which must then survive a kill.
		hold := p.leaderAwaitsFlush.Load() && p.dir.UnderLoad()
		_, err = p.log.Follow(epoch).Holding(hold).Append(records, time.Now())
	}
	if errors.Is(err, commitlog.ErrUnexpectedOffset) && p.log.StartOffset() == p.log.EndOffset() {
		err = p.restartAtBatch(epoch, records)
	}
	if err != nil {
		return err
	}
	p.topic.bytesIn.Add(int64(len(records)))
	if p.InSync() { // else these are old records
		p.written.Add(int64(len(records)))
	}
	p.syncReplicatedAppend()
	return nil
}

// beforeReplicatedAppend precedes an append of that many bytes of another log.
func (p *Partition) beforeReplicatedAppend(bytes int) error {
	if err := p.dir.Admit(bytes); err != nil {
		return err
	}
	return p.disk.BeforeWrite(p.Durable())
}

// syncReplicatedAppend follows it, and schedules the flush that the topic's class asks for.
func (p *Partition) syncReplicatedAppend() {
	// The class is read again: a change of it flushes only what was appended before.
	if p.flushAwaited() || !p.meetsDurability(p.log.EndOffset(), p.log.Flushed()) {
		p.disk.QueueSync()
	} else {
		p.disk.SyncEventually()
	}
}

// flushAwaited reports whether a leader waits for the flushes of this replica: if either of them is in class disk, and if the replica
// takes another one's place.
func (p *Partition) flushAwaited() bool {
	r := p.currentRole()
	return p.Durable() || !r.leading && p.leaderAwaitsFlush.Load() || r.reassignment != nil && slices.Contains(r.reassignment.Adding, p.dir.manager.nodeID)
}

// adoptLeaderOffsets adopts the leader's watermark and the start of its log.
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
	if p.log.StartUnsaved() { // also in a log from Apache Kafka, whose checkpoint lacks a start that retention has moved
		p.dir.SaveStartsAsync(func(error) { p.following.Flushed() })
	}
}

// advanceLogStart moves the log's start to that of the log which it copies, or to the watermark if that is lower. It reports whether it has moved.
func (p *Partition) advanceLogStart(start int64) bool {
	if start = min(start, p.highWatermark.Load()); start <= p.log.StartOffset() {
		return false
	}
	if err := p.log.AdvanceStart(start); err != nil {
		p.dir.log.Warn("a follower cannot advance its log start offset to the leader's; will retry", "partition", p.tp(), "err", err)
		return false
	}
	p.changed()
	p.disk.UnlinkLater()
	p.dir.StartMoved()
	return true
}

// truncate cuts the log of a follower where it diverges from its leader's.
func (p *Partition) truncate(epoch int32, to int64) error {
	was := p.log.EndOffset()
	if to >= was { // no record goes, but the log forgets the epochs that began there
		defer p.changed()
		return p.log.Follow(epoch).TruncateTo(to)
	}
	return p.truncateLog(p.log.Follow(epoch), to, func() {
		p.afterFollowerTruncation(epoch)
		if (follower{p}).electable() {
			p.clampBasis()
		}
		p.dir.routineLog.Log(p.dir.log, "truncated a replica where it diverges from its leader",
			p.tp().String(), "epoch", epoch, "from", was, "to", p.log.EndOffset())
	})
}

// truncateLog cuts the log, and then calls cut. It first settles the journal and the durable floor, so that a crash neither brings the old
// records back nor makes the cut look like damage.
func (p *Partition) truncateLog(log commitlog.Follower, to int64, afterTruncation func()) error {
	release, err := p.prepareTruncation(to)
	if err != nil {
		return err
	}
	defer release()
	defer p.changed()
	if err := log.TruncateTo(to); err != nil {
		return err
	}
	afterTruncation()
	return nil
}

// restart empties the log of a follower, which continues where its leader's log begins.
func (p *Partition) restart(epoch int32, at int64) error {
	return p.restartLog(p.log.Follow(epoch), at, func() {
		p.afterFollowerTruncation(epoch)
		p.dir.routineLog.Log(p.dir.log, "emptied a replica, because its log does not overlap the leader's; it fetches from the leader's "+
			"log start offset", p.tp().String(), "epoch", epoch, "at", at)
	})
}

// restartLog is truncateLog for a log that loses all records and continues at an offset. It saves the new start at once: after a crash, a log
// that begins above its saved start counts as damaged.
func (p *Partition) restartLog(log commitlog.Follower, at int64, afterTruncation func()) error {
	release, err := p.prepareTruncation(-1)
	if err != nil {
		return err
	}
	defer release()
	defer p.changed()
	if err := log.RestartAt(at); err != nil {
		return err
	}
	afterTruncation()
	p.uncompared.Store(false)
	p.changeBasis(func(replication.CompactionBasis) replication.CompactionBasis { return replication.CompactionBasis{} })
	if err := p.disk.SaveRestart(); err != nil {
		return err
	}
	return p.dir.SaveBases()
}

// restartMove has a move to another directory begin again, after the log has become shorter.
func (p *Partition) restartMove() {
	if x := p.dir.manager.moves.of(p); x != nil {
		x.stale.Store(true)
	}
}

// afterFollowerTruncation lowers the watermark to the end of a log that has become shorter.
func (p *Partition) afterFollowerTruncation(epoch int32) {
	p.restartMove()
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.role.Load(); r.epoch == epoch && !r.leading {
		p.highWatermark.Store(min(p.highWatermark.Load(), p.log.EndOffset()))
	}
}

// restartAtBatch starts an empty log with a batch that begins before the log's start. That happens when DeleteRecords has put the leader's
// start inside a batch. adoptLeaderOffsets then moves the start here too.
func (p *Partition) restartAtBatch(epoch int32, batches []byte) error {
	first, _, err := record.Next(batches)
	if err != nil {
		return err
	}
	basis := p.basis() // of these batches
	if err := p.restart(epoch, first.BaseOffset()); err != nil {
		return err
	}
	p.changeBasis(func(replication.CompactionBasis) replication.CompactionBasis { return basis })
	if err := p.dir.SaveBases(); err != nil {
		return err
	}
	_, err = p.log.Follow(epoch).Append(batches, time.Now())
	return err
}

// prepareTruncation is logdir.Log.PrepareRewrite, unless the simulator has planted the bug of skipping it.
func (p *Partition) prepareTruncation(keep int64) (release func(), err error) {
	if p.dir.manager.hasPlantedBug(KeepsJournal) {
		return func() {}, nil
	}
	return p.disk.PrepareRewrite(keep)
}
