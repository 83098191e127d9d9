package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A follower truncates its log when its leader says that the logs diverge. Records below the follower's own high watermark were
// committed, and the follower may have the last copy of them. So it keeps them as a stray log, a directory that the broker does not
// serve (stray_logs.go), unless the leader has deleted them or the disk lacks space. It also keeps records above the high watermark
// if the leader is unverified, which means that the leader may be running on an older copy of its disk (unverified_leader.go). A
// whole log that the replica may have to go back to is called a fallback log. The table shows what each action of a follower keeps,
// and as which kind of stray log:
//
//	StepTruncate   the truncated tail is copied into a stray directory                                     strayTruncated
//	StepRestart    the log's directory is renamed, and the replica gets an empty log                       strayFallback
//	               if elected uncleanly before the new log has caught up, the replica restores the old one
//	               once the replica is in sync again                                                       strayTruncated

// maxUsageForStrays is the disk usage, as a fraction, at which the broker stops keeping data as a precaution. The balancer begins
// to move replicas off a disk at this usage.
const maxUsageForStrays = 0.85

// hasFreeSpace measures the disk, and reports whether its usage would stay below maxUsageForStrays with that many more bytes.
func (d *logDir) hasFreeSpace(bytes int64) bool {
	d.measureSpace()
	u := d.space.get()
	return !d.Full() && (u.Total == 0 || float64(u.Total-u.Free+bytes) < maxUsageForStrays*float64(u.Total))
}

// discardRecords carries out StepTruncate or StepRestart, and first saves the records that may be committed. It does not save records
// below leaderStart, the leader's log start offset, because the leader has deleted those.
func (p follower) discardRecords(epoch int32, do replication.FollowerAction, leaderStart int64, hint replication.DivergenceHint) error {
	from, whole := max(p.log.StartOffset(), leaderStart), do.Step == replication.StepRestart
	if !whole {
		from = max(from, do.To)
	}
	high := p.highWatermark.Load()
	// An electable follower whose last batch differs from the leader's (boundary_batch.go) truncates one batch at a time. These
	// batches are not saved here, because the leader of a linked partition saves the records that it truncates (link.cut).
	if from < high && (whole || do.Cause != replication.BoundaryMismatch) {
		hasSpace := p.dir.hasFreeSpace(p.bytesFrom(from)) && !p.dir.manager.hasPlantedBug(KeepsNoStrayLogs)
		if hasSpace && whole && !p.electable() {
			return p.startReReplication(epoch, do, from)
		}
		kept := "no: the disk lacks space"
		if hasSpace {
			kept = p.saveTailAsStray(from)
		}
		p.reportTruncation(do, from, high, kept)
	} else if hint != replication.NoHint && from < p.log.EndOffset() {
		p.saveUncommittedTail(from)
	}
	if whole {
		return p.truncateFullyAndStartAt(epoch, do.To)
	}
	return p.truncate(epoch, do.To)
}

// saveUncommittedTail saves records above the high watermark as a stray log, before they are truncated to follow a leader that may
// be running on an older copy of its disk.
func (p *Partition) saveUncommittedTail(from int64) {
	kept := "no: the disk lacks space"
	if p.dir.hasFreeSpace(p.bytesFrom(from)) && !p.dir.manager.hasPlantedBug(KeepsNoStrayLogs) {
		kept = p.saveTailAsStray(from)
	}
	p.dir.strays.truncations.Add(1)
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	p.dir.log.Warn("truncated the log to follow a leader that had just restarted. The removed records were above the high watermark. "+
		"No action is needed, unless the leader's disk was restored from a snapshot: in that case the records may have been "+
		"acknowledged. The attribute set_aside names the directory with a copy of the records, or says why there is none",
		logged.TruncatedForRestartedLeader, "partition", p.tp(), "leader", p.currentRole().leader, "from", from,
		"to", p.log.EndOffset(), "set_aside", kept)
}

// bytesFrom estimates the size of the records from an offset on.
func (p *Partition) bytesFrom(from int64) int64 {
	start, end := p.log.Bounds()
	return int64(float64(p.log.Size()) * float64(end-from) / float64(max(end-start, 1)))
}

// reportTruncation logs that the committed records from the offset from up to high are removed. Unless an operator has requested
// that, it also counts the event and calls Options.OnTruncation. It omits that call if the log is emptied only as a precaution, so that no
// record is lost. kept says where the records were saved.
func (p *Partition) reportTruncation(do replication.FollowerAction, from, high int64, kept string) {
	if do.Cause == replication.Requested {
		p.dir.log.Info("re-replicating a replica from its leader at an operator's request",
			"partition", p.tp(), "why", do.Cause.String(), "committed", high, "set_aside", kept)
		return
	}
	what := "cut committed records from a replica: its log was truncated below the high watermark to follow the leader, as after an " +
		"unclean election. If you need the records, copy the stray directory within a day. The attribute set_aside names that " +
		"directory, or says why there is none"
	if do.Step == replication.StepRestart {
		what = "emptied a replica that had committed records, because its log diverges from the leader's. The replica is " +
			"re-replicated. If you need the records, copy the stray directory within a day. The attribute set_aside names that " +
			"directory, or says why there is none"
	}
	p.dir.strays.truncations.Add(1)
	if do.Cause.IsPrecaution() {
		p.dir.log.Info("emptied a replica as a precaution, because it may differ from its leader; it is re-replicated, and no record is "+
			"lost", "partition", p.tp(), "why", do.Cause.String(), "set_aside", kept)
		return
	}
	if report := p.dir.manager.onTruncation; report != nil {
		report(Truncation{Partition: p.tp(), From: from, To: high, Why: do.Cause.String(), Kept: kept})
	}
	// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a copy.
	p.dir.log.Warn(what, "partition", p.tp(), "leader", p.currentRole().leader, "why", do.Cause.String(), "from", from, "committed", high,
		"set_aside", kept)
}

// newTruncatedStray returns a list entry for records of this replica that are kept for strayRetention.
func (p *Partition) newTruncatedStray() strayLog {
	a := p.strayEntry()
	a.Kind, a.UntilMs = strayTruncated, p.dir.manager.wallTime().Add(strayRetention).UnixMilli()
	return a
}

// saveTailAsStray copies the records from an offset on into a stray directory. It returns the directory's path, or "no: " and the
// reason why the records could not be saved.
func (p *Partition) saveTailAsStray(from int64) string {
	a, d := p.newTruncatedStray(), p.dir
	a.Log = &logdir.StrayState{Start: from, End: p.log.EndOffset()}
	err := d.addStray(a)
	if err == nil {
		err = p.disk.SaveTailAs(a.Directory, from)
	}
	if err != nil {
		d.forgetStray(a.Directory)
		return "no: " + err.Error()
	}
	return d.File(a.Directory)
}

// startReReplication turns the log into a stray log, and replaces the replica by one with an empty log. The records below from need
// not be kept.
func (p follower) startReReplication(epoch int32, do replication.FollowerAction, from int64) error {
	m, firstDirty := p.dir.manager, p.disk.FirstDirty()
	release, err := p.prepareTruncation(-1) // otherwise, after a crash, the missing directory would count as corruption
	if err != nil {
		return err
	}
	defer release()
	m.changeReplicaSet(func(wake *wakeList) {
		r, meta := p.currentRole(), m.image.Load().TopicByID(p.topic.id)
		if r.removed || r.leading || r.epoch != epoch || p.electable() || meta.Partition(p.index) == nil {
			return // the role has changed; the next fetch response decides again
		}
		a := p.newTruncatedStray()
		// The leader of a linked or tiered partition can get its records from the source cluster or from object storage, so it needs
		// no fallback log.
		if !r.linked() && !p.topic.settings.Load().Tier.Enabled && do.Cause != replication.BoundaryMismatch {
			a.Kind, a.UntilMs, a.Generation = strayFallback, 0, r.linkCopy.Generation
		}
		p.reportTruncation(do, from, a.Committed, p.dir.File(a.Directory))
		m.retire(p.Partition, wake)
		m.removeLog(p.Partition, func() { p.closeAsStray(a, from, firstDirty) })
		m.addReplicasAsync([]*Partition{newPartition(p.topic, p.index)}, meta)
	})
	return nil
}

// changeReplicaSet adds or removes replicas for a reason other than a new metadata image, and waits for the resulting disk jobs.
func (m *Manager) changeReplicaSet(change func(*wakeList)) {
	for _, job := range m.withReplicaSetLock(change) {
		if job != nil {
			job.Wait()
		}
	}
	if m.simulation != nil {
		m.AwaitIdle()
	}
}

// closeAsStray closes a removed log and renames its directory to a stray directory. It deletes the segments below start.
func (p *Partition) closeAsStray(a strayLog, start, firstDirty int64) {
	s, err := p.disk.CloseAsStray(firstDirty)
	if err != nil {
		// Verdict: harmless.
		p.dir.log.Warn("the broker could not close a replica's old log before re-replicating the partition. If the leader fails before "+
			"the replica has caught up, the broker cannot fall back to the old log. Check the disk (a quarantined log did not close "+
			"cleanly)", "partition", p.tp(), "err", err)
		a.endFallback(p.dir.manager.wallTime())
		s.End = p.log.EndOffset()
	}
	s.Start, a.Log = max(s.Start, start), &s
	if p.dir.renameToStray(p, a) {
		p.dir.trimStray(&a, s.Start)
	}
}

// fallbackFor returns the fallback log (its log from before a re-replication) that a replica must restore before it leads, and the
// log directory that has it. It returns nil if the replica should keep its current log.
//
// Only an unclean election picks a replica that has not been in sync since its re-replication began. After a clean election the new
// log has all committed records, even if the old log is longer: its extra records belong to a history that was discarded.
func (m *Manager) fallbackFor(p *Partition, part *metadata.Partition) (best *strayLog, in *logDir) {
	if part.Leader != m.nodeID || part.RecoveryState == 0 || part.Link != metadata.LinkNone || m.hasPlantedBug(DropsOldLog) {
		return nil, nil
	}
	var has logdir.StrayState
	if p.log != nil {
		has.Start, has.End = p.log.Bounds()
		has.Basis = p.disk.Basis()
	}
	for _, d := range m.dirs {
		for _, a := range d.strayLogs() {
			if a.Kind == strayFallback && a.key() == p.key() && a.Generation == part.LinkCopy().Generation && hasMore(*a.Log, has) && !d.Offline() {
				best, in, has = &a, d, *a.Log
			}
		}
	}
	return best, in
}

// hasMore reports whether log a of a replica has more data than log b. A log that ends below its compaction basis (the offsets that
// record what compaction has removed) lacks some keys, however long it is. So hasMore first compares up to which offset each log has
// every key, and only then the log end offsets.
func hasMore(a, b logdir.StrayState) bool {
	whole := func(s logdir.StrayState) int64 {
		if s.End < s.Basis.Offset {
			return max(s.Basis.CompleteEnd, a.Start, b.Start)
		}
		return max(s.End, a.Start, b.Start)
	}
	if whole(a) != whole(b) {
		return whole(a) > whole(b)
	}
	return a.End > b.End
}

func (m *Manager) mustRestoreFallback(p *Partition, part *metadata.Partition) bool {
	a, _ := m.fallbackFor(p, part)
	return a != nil
}

// restoreFallback replaces a replica by one that has its fallback log, and reports whether there is such a log. The replica must not
// be visible to requests. If its current, shorter log has committed records, that log becomes a stray log in turn. The caller holds
// replicaSetMu.
func (m *Manager) restoreFallback(p *Partition, meta *metadata.Topic) bool {
	a, d := m.fallbackFor(p, meta.Partitions[p.index])
	if a == nil {
		return false
	}
	saved := *a.Log
	m.forgetCorrupt(p)
	if p.log != nil { // records that were deleted in the meantime stay deleted
		saved.Start = max(saved.Start, p.log.StartOffset())
	}
	if p.log != nil && p.log.StartOffset() < p.highWatermark.Load() {
		shorter := p.newTruncatedStray()
		m.removeLog(p, func() { p.closeAsStray(shorter, 0, 0) })
	} else {
		m.deleteLog(p)
	}
	removed := m.jobs[len(m.jobs)-1]
	next := newPartition(p.topic, p.index)
	next.assignLog(d, d.NewLog(p.tp(), p.topic.id))
	m.pendingLogs.add(p)
	m.jobs = append(m.jobs, d.Queue(func() {
		// Wait for the removal, which may run in another log directory. If a restart found both logs, it would keep the longer one.
		if removed != nil {
			removed.Wait()
		}
		d.reopenStray(next, a.Directory, saved)
		m.publishCreated([]*Partition{next})
	}))
	return true
}

// reopenStray makes the log in a stray directory the replica's log. If that log cannot be opened, the replica gets an empty one.
func (d *logDir) reopenStray(p *Partition, directory string, saved logdir.StrayState) {
	d.updateStray(directory, func(a *strayLog) { a.Log = &saved }) // after a crash, only the list has the log start offset
	err := p.disk.RestoreStray(directory, saved, *p.LogConfig())
	switch {
	case err == nil:
		d.forgetStray(directory)
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Warn("a replica became leader before its re-replication finished. The broker has restored the log that the replica had "+
			"before the re-replication. Check the partition with `millrace cluster verify`", "partition", p.tp(), "end", saved.End)
	case !d.Active(): // the next start of the node restores the log
	case p.disk.Records() != nil || logdir.IsDiskFailure(err):
		d.Fail(err)
	default:
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Error("a replica became leader before its re-replication finished, and its previous log cannot be opened, so it starts "+
			"empty and records may be lost; keep a copy of the directory, and check the disk", logged.LeaderBeforeReplication,
			"partition", p.tp(), "dir", d.File(directory), "err", err)
		d.forgetStray(directory) // it may be the last copy, so it is left to the operator
		p.disk.UpdateCompactionBasis(func(logdir.CompactionBasis) logdir.CompactionBasis { return logdir.CompactionBasis{} })
		d.manager.createLogs(d, []*Partition{p})
	}
}

// strayRetention is how long the records that a follower has truncated are kept. strayCheckInterval is how often stray logs are
// checked against that time, the free space of the disk, and the log start offset of their partition.
const (
	strayRetention     = 24 * time.Hour
	strayCheckInterval = time.Minute
)

// endFallback turns a fallback log into an ordinary truncated one: it is kept for strayRetention, but is never restored.
func (a *strayLog) endFallback(now time.Time) {
	a.Kind, a.UntilMs = strayTruncated, now.Add(strayRetention).UnixMilli()
}

// actionForTruncated decides from the metadata what to do with a fallback log or with saved truncated records. They are deleted when
// the replica leaves this node. A fallback log is no longer needed once the replica is in the ISR and the partition is not recovering
// from an unclean election.
func (a *strayLog) actionForTruncated(part *metadata.Partition, self int32) strayAction {
	here := part != nil && part.HasReplica(self)
	switch {
	case !here && a.wasAssigned:
		return strayDelete
	case a.Kind == strayFallback && (!here || part.RecoveryState == 0 && slices.Contains(part.ISR, self)):
		return strayEndFallback
	}
	return strayRetain
}

// strayExpiryReason returns why a fallback log or truncated records must be deleted now, or "" if they are kept. In that case it
// still deletes their segments below the replica's log start offset.
func (d *logDir) strayExpiryReason(a *strayLog) string {
	start := a.Log.Start
	if p, err := d.manager.find("", a.TopicID, a.Partition); err == nil && p.log != nil {
		start = max(start, p.log.StartOffset())
	}
	switch {
	case start >= a.Log.End:
		return "the partition has deleted these offsets"
	case a.Kind == strayTruncated && d.manager.wallTime().UnixMilli() >= a.UntilMs:
		return "it was kept for a day"
	case !d.hasFreeSpace(0):
		return "the disk lacks space"
	}
	d.trimStray(a, start)
	return ""
}

// trimStray deletes the segments of a stray log that lie below the offset start.
func (d *logDir) trimStray(a *strayLog, start int64) {
	if err := commitlog.Trim(d.FS(), d.File(a.Directory), start); err != nil {
		// Verdict: harmless.
		d.log.Warn("deleted records could not be removed from a stray directory, which holds a saved copy of a corrupt or truncated "+
			"log. Segments below the log start offset stay on disk until a retry succeeds. Check the disk", logged.StrayRecordsNotDeleted,
			"partition", kafka.TopicPartition{Topic: a.Topic, Partition: a.Partition}, "dir", d.File(a.Directory), "err", err)
	}
}

// watchStrays runs every strayCheckInterval. It cleans up stray logs, forgets the differences of replicas that have left this node,
// and flushes the summary of routine log messages.
func (d *logDir) watchStrays() {
	if len(d.strayLogs()) > 0 && !d.Offline() {
		d.Queue(d.cleanUpStrays).Wait()
	}
	d.pruneDifferences()
	d.routineLog.Flush(d.log)
	d.After(strayCheckInterval, d.watchStrays)
}
