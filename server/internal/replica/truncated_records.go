package replica

import (
	"slices"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
)

// A follower gives up records on its leader's word. Below its own watermark they were committed, and it may have the last copy. So it
// sets them aside (stray_logs.go), unless the leader has deleted them or the disk lacks space. It does the same above the watermark for a
// leader in doubt (unverified_leader.go):
//
//	StepTruncate   the end is copied into a directory of its own                                           strayTruncated
//	StepRestart    the log's directory is renamed, and the replica gets an empty log                       strayFallback
//	               elected uncleanly before the new log has as much: the replica takes the old one back
//	               in sync again                                                                           strayTruncated

// maxUsageForStrays is the used part of a disk from which nothing is kept for safety's sake. The balancer begins to relieve a disk there.
const maxUsageForStrays = 0.85

// hasFreeSpace measures the disk, and reports whether that many more bytes leave it below scarce.
func (d *logDir) hasFreeSpace(bytes int64) bool {
	d.measureSpace()
	u := d.space.get()
	return !d.Full() && (u.Total == 0 || float64(u.Total-u.Free+bytes) < maxUsageForStrays*float64(u.Total))
}

// discardRecords carries out StepTruncate or StepRestart. The leader has deleted the records below leaderStart.
func (p follower) discardRecords(epoch int32, do replication.FollowerAction, leaderStart int64, hint replication.DivergenceHint) error {
	from, whole := max(p.log.StartOffset(), leaderStart), do.Step == replication.StepRestart
	if !whole {
		from = max(from, do.To)
	}
	high := p.highWatermark.Load()
	// A replica gives up a seam one batch at a time, which the leader has saved (link.cut).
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
		return p.restart(epoch, do.To)
	}
	return p.truncate(epoch, do.To)
}

// saveUncommittedTail sets records above the watermark aside, before they are cut for a leader that may be on an older copy of its disk.
func (p *Partition) saveUncommittedTail(from int64) {
	kept := "no: the disk lacks space"
	if p.dir.hasFreeSpace(p.bytesFrom(from)) && !p.dir.manager.hasPlantedBug(KeepsNoStrayLogs) {
		kept = p.saveTailAsStray(from)
	}
	p.dir.strays.truncations.Add(1)
	p.dir.log.Warn("truncated the log to follow a leader that had just restarted. The removed records were above the high watermark. "+
		"No action is needed, unless the leader's disk was restored from a snapshot: in that case the records may have been "+
		"acknowledged. The attribute set_aside names the directory with a copy of the records, or says why there is none",
		"partition", p.tp(), "leader", p.currentRole().leader, "from", from,
		"to", p.log.EndOffset(), "set_aside", kept)
}

// bytesFrom estimates the size of the records from an offset on.
func (p *Partition) bytesFrom(from int64) int64 {
	start, end := p.log.Bounds()
	return int64(float64(p.log.Size()) * float64(end-from) / float64(max(end-start, 1)))
}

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
	p.dir.log.Warn(what, "partition", p.tp(), "leader", p.currentRole().leader, "why", do.Cause.String(), "from", from, "committed", high,
		"set_aside", kept)
}

// newTruncatedStray describes records of this replica that stay for strayRetention.
func (p *Partition) newTruncatedStray() strayLog {
	a := p.strayEntry()
	a.Kind, a.UntilMs = strayTruncated, p.dir.manager.wall().Add(strayRetention).UnixMilli()
	return a
}

// saveTailAsStray copies the records from an offset on, and returns their directory or the reason why there is none.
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

// startReReplication sets the log aside, and replaces the replica by an empty one. The records below from are deleted.
func (p follower) startReReplication(epoch int32, do replication.FollowerAction, from int64) error {
	m, firstDirty := p.dir.manager, p.disk.FirstDirty()
	release, err := p.prepareTruncation(-1) // or a crash would make the missing directory count as damage
	if err != nil {
		return err
	}
	defer release()
	m.changeReplicaSet(func(wake *wakeList) {
		r, meta := p.currentRole(), m.image.Load().TopicByID(p.topic.id)
		if r.removed || r.leading || r.epoch != epoch || p.electable() || meta.Partition(p.index) == nil {
			return // the next answer decides again
		}
		a := p.newTruncatedStray()
		// The leader of a copy or of a tiered partition gets its records elsewhere.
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

// changeReplicaSet runs a change of the replicas that no image has caused, and waits for its files.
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

// closeAsStray sets a removed log aside.
func (p *Partition) closeAsStray(a strayLog, start, firstDirty int64) {
	s, err := p.disk.CloseAsStray(firstDirty)
	if err != nil {
		p.dir.log.Warn("the broker could not close a replica's old log before re-replicating the partition. If the leader fails before "+
			"the replica has caught up, the broker cannot fall back to the old log. Check the disk (a quarantined log did not close "+
			"cleanly)", "partition", p.tp(), "err", err)
		a.endFallback(p.dir.manager.wall())
		s.End = p.log.EndOffset()
	}
	s.Start, a.Log = max(s.Start, start), &s
	if p.dir.renameToStray(p, a) {
		p.dir.trimStray(&a, s.Start)
	}
}

// fallbackFor returns the log that a replica must take back before it leads, and its directory; nil for none.
//
// Only an unclean election picks a replica that has not been in sync since. After a clean one the new log has all committed records,
// although the old one may be longer, on a branch that was dropped.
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
			if a.Kind == strayFallback && a.key() == p.key() && a.Generation == part.Copy().Generation && hasMore(*a.Log, has) && !d.Offline() {
				best, in, has = &a, d, *a.Log
			}
		}
	}
	return best, in
}

// hasMore compares two logs of a replica. One that ends below its basis lacks keys, however far it reaches, so it counts first up to
// where each has all.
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

// restoreFallback replaces a replica that is not published by one with its standby, and reports whether there is one. The shorter log is set
// aside in turn. The caller holds shape.
func (m *Manager) restoreFallback(p *Partition, meta *metadata.Topic) bool {
	a, d := m.fallbackFor(p, meta.Partitions[p.index])
	if a == nil {
		return false
	}
	saved := *a.Log
	m.forgetCorrupt(p)
	if p.log != nil { // what was deleted meanwhile stays deleted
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
		if removed != nil { // maybe in another directory. A start that found both logs would keep the longer one
			removed.Wait()
		}
		d.reopenStray(next, a.Directory, saved)
		m.publishCreated([]*Partition{next})
	}))
	return true
}

// reopenStray gives a replica the log in a directory that was set aside, or an empty one if that cannot be opened.
func (d *logDir) reopenStray(p *Partition, directory string, saved logdir.StrayState) {
	d.updateStray(directory, func(a *strayLog) { a.Log = &saved }) // after a crash only the entry has the start
	err := p.disk.RestoreStray(directory, saved, *p.LogConfig())
	switch {
	case err == nil:
		d.forgetStray(directory)
		d.log.Warn("a replica became leader before its re-replication finished. The broker has restored the log that the replica had "+
			"before the re-replication. Check the partition with `millrace cluster verify`", "partition", p.tp(), "end", saved.End)
	case !d.Active(): // the next start takes it back
	case p.disk.Records() != nil || logdir.IsDiskFailure(err):
		d.Fail(err)
	default:
		d.log.Error("a replica became leader before its re-replication finished, and its previous log cannot be opened, so it starts "+
			"empty and records may be lost; keep a copy of the directory, and check the disk",
			"partition", p.tp(), "dir", d.File(directory), "err", err)
		d.forgetStray(directory) // it may be the last copy, so it is left to the operator
		p.disk.ChangeBasis(func(logdir.CompactionBasis) logdir.CompactionBasis { return logdir.CompactionBasis{} })
		d.manager.createLogs(d, []*Partition{p})
	}
}

// strayRetention is how long records that a follower has cut stay. strayCheckInterval is how often their time, the disk, and their log's start are
// checked.
const (
	strayRetention     = 24 * time.Hour
	strayCheckInterval = time.Minute
)

// endFallback lets a standby stay for strayRetention, without being taken back.
func (a *strayLog) endFallback(now time.Time) {
	a.Kind, a.UntilMs = strayTruncated, now.Add(strayRetention).UnixMilli()
}

// actionForTruncated decides about records that a follower has cut, by the newest image.
func (a *strayLog) actionForTruncated(part *metadata.Partition, self int32) strayAction {
	here := part != nil && part.HasReplica(self)
	switch {
	case !here && a.placed:
		return strayDelete
	case a.Kind == strayFallback && (!here || part.RecoveryState == 0 && slices.Contains(part.ISR, self)):
		return strayEndFallback
	}
	return strayRetain
}

// strayExpiryReason returns why records that a follower has cut must go, or "". It deletes those that the replica's log has deleted.
func (d *logDir) strayExpiryReason(a *strayLog) string {
	start := a.Log.Start
	if p, err := d.manager.find("", a.TopicID, a.Partition); err == nil && p.log != nil {
		start = max(start, p.log.StartOffset())
	}
	switch {
	case start >= a.Log.End:
		return "the partition has deleted these offsets"
	case a.Kind == strayTruncated && d.manager.wall().UnixMilli() >= a.UntilMs:
		return "it was kept for a day"
	case !d.hasFreeSpace(0):
		return "the disk lacks space"
	}
	d.trimStray(a, start)
	return ""
}

// trimStray deletes the segments of a log that was set aside that lie below a start.
func (d *logDir) trimStray(a *strayLog, start int64) {
	if err := commitlog.Trim(d.FS(), d.File(a.Directory), start); err != nil {
		d.log.Warn("deleted records could not be removed from a stray directory, which holds a saved copy of a corrupt or truncated "+
			"log. Segments below the log start offset stay on disk until a retry succeeds. Check the disk",
			"partition", kafka.TopicPartition{Topic: a.Topic, Partition: a.Partition}, "dir", d.File(a.Directory), "err", err)
	}
}

// watchStrays checks the logs that were set aside, again and again.
func (d *logDir) watchStrays() {
	if len(d.strayLogs()) > 0 && !d.Offline() {
		d.Queue(d.cleanUpStrays).Wait()
	}
	d.pruneDifferences()
	d.routineLog.Flush(d.log)
	d.After(strayCheckInterval, d.watchStrays)
}
