package replica

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logdir/retention"
	"github.com/millrace-io/millrace/server/internal/logdir/scrub"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// logDir is a log directory together with the background work that the manager runs on it. It implements logdir.Host.
type logDir struct {
	*logdir.Dir
	logdir.Trash // implemented by janitor
	ID           kafka.DirectoryID
	manager      *Manager
	log          *slog.Logger

	janitor  *retention.Janitor
	scrubber *scrub.Scrubber
	strays   strayList
	space    diskSpace
	// A leader can compare the records of a partition's replicas with each other (verify.go). differingReplicas has the replicas
	// whose records were found to differ. incompleteComparisons has the partitions for which the scrubber, the background check for
	// corruption, requested such a comparison and got no complete result (verify_scrub.go).
	differingReplicas     differences
	incompleteComparisons omissions
	// startedAt is when the periodic work began, in the unit of Partition.createdAt. scrubBytes is the size of all logs when the
	// scrubber last began a pass.
	startedAt  int32
	scrubBytes atomic.Int64
	// routineLog summarizes the log messages about deletions and truncations. watchStrays flushes it every minute.
	routineLog logthrottle.Digest
	// linkSteps queues the pending work of the linked partitions (copies of partitions in another cluster) that this broker leads in
	// this directory.
	linkSteps batcher[*linkAction]

	cordoned atomic.Bool
	// replicas counts the replicas that are placed in this log directory.
	replicas atomic.Int32
}

func newLogDir(o *Options, m *Manager, dir Dir, handles int) *logDir {
	d := &logDir{ID: dir.ID, manager: m, log: m.log}
	d.Dir = logdir.New(logdir.Options{
		Path: dir.Path, Handles: segment.NewHandles(o.FS, handles), Host: d, Config: o.Broker.Config, Log: m.log, Budget: o.Budget, Locked: o.Locked,
	})
	d.janitor = retention.New(d.Dir, d, m.wallTime, &d.routineLog)
	d.Trash = d.janitor
	d.linkSteps.init(m, d.runLinkSteps)
	d.scrubber = scrub.New(d.Dir, func(l *logdir.Log) { m.markCorrupt(partitionOf(l)) }, d.beginScrub)
	return d
}

func (d *logDir) identity() Dir { return Dir{Path: d.Path, ID: d.ID} }

// partitionOf returns the replica that owns a log. The log must have been attached (Partition.attach).
func partitionOf(l *logdir.Log) *Partition { return l.Owner().(*Partition) }

// start begins the directory's periodic work: retention, scrubbing, compaction, and several checks.
func (d *logDir) start() {
	if d.Offline() {
		return
	}
	b := &d.manager.broker
	d.startedAt = int32(d.manager.now() / time.Second)
	d.janitor.Start(b.RetentionCheckInterval)
	d.scrubber.Start(b.ScrubBytesPerSecond, b.ScrubInterval)
	d.manager.cleaner.Start(d.Dir)
	d.After(b.ProducerExpirationCheck, d.expireProducers)
	d.After(strayCheckInterval, d.watchStrays)
	// A broker that started without its metadata keeps a marker file until its replicas are in sync (restored_history.go).
	if d.manager.history.mustRegisterUntrusted || d.manager.history.logsUnchecked.Load() {
		d.After(0, d.watchHistory)
	}
	if len(d.manager.dirs) > 1 {
		d.After(0, d.watchSpace)
	}
}

// expireProducers makes the open logs forget the producers that were idle for too long. A closed log does so when it is opened.
func (d *logDir) expireProducers() {
	m, now := d.manager, time.Now()
	if m.expiration.of != nil {
		m.expiration.now.Store(int64(m.expiration.of(m.image.Load())))
	}
	for _, l := range d.Logs() {
		if !d.Active() {
			return
		}
		if err := l.Records().ExpireProducers(now); err != nil && !l.Removed() {
			// Verdict: harmless.
			d.log.Warn("cannot expire idle producer ids; will retry", logged.ProducerIDsNotExpired, "partition", l.Name(), "err", err)
		}
	}
	d.After(m.broker.ProducerExpirationCheck, d.expireProducers)
}

// close flushes the logs, completes the requests that still wait, and closes the directory.
func (d *logDir) close() error {
	d.Stop()
	d.routineLog.Flush(d.log)
	d.forEachReplica(func(p *Partition, wake *wakeList) {
		r := *p.currentRole()
		r.leading = false
		p.setRole(r, wake)
	})
	return d.Close()
}

// forEachReplica calls the given function for every replica in the directory, and then completes the requests that these calls have
// unblocked.
func (d *logDir) forEachReplica(do func(*Partition, *wakeList)) {
	wake := newWakeList()
	for p := range d.manager.topics.replicas() {
		if p.dir == d {
			do(p, wake)
		}
	}
	wake.run()
}

// The following methods implement logdir.Host, through which a log directory reads settings and reports failures.

func (d *logDir) Notices() logdir.Notices { return newWakeList() }

func (d *logDir) ProducerExpiration() time.Duration {
	return time.Duration(d.manager.expiration.now.Load())
}

func (d *logDir) DefaultLogConfig() commitlog.Config {
	config, _ := d.manager.config(d.manager.image.Load(), "")
	return config
}

func (d *logDir) Failed(cause error) {
	d.forEachReplica(func(p *Partition, wake *wakeList) { p.failWaiters(kafka.KafkaStorageError, wake) })
	if m := d.manager; m.cluster != nil {
		m.cluster.DirFailed(d.identity(), len(m.OnlineDirs()), cause)
	}
}

func (d *logDir) Damaged(l *logdir.Log) { partitionOf(l).repairIfCorrupt() }

func (d *logDir) Stalled(limit time.Duration) {
	if c := d.manager.cluster; c != nil {
		c.SyncStalled(d.identity(), limit)
	}
}

func (d *logDir) Resumed(took time.Duration) {
	if c := d.manager.cluster; c != nil {
		c.SyncResumed(d.identity(), took)
	}
}

// The following methods implement logdir.Notices, through which a log directory reports that logs were fsynced or lost. A wakeList
// collects waiting requests, which its method run completes after the locks are released.

func (w *wakeList) Flushed(l *logdir.Log) { partitionOf(l).onLogAdvanced(w) }
func (w *wakeList) Deliver()              { w.run() }

func (w *wakeList) Lost(l *logdir.Log) {
	p := partitionOf(l)
	p.failWaiters(kafka.KafkaStorageError, w)
	p.dir.manager.markCorrupt(p)
}

// The following methods implement retention.Replicas, through which retention learns how much of a log it may delete, and reports
// deletions.

func (d *logDir) Retainable(l *logdir.Log, now time.Time) (int64, error) {
	p := partitionOf(l)
	p.repairIfCorrupt()
	return p.retainable(now)
}

func (d *logDir) Trimmed(l *logdir.Log) { partitionOf(l).wakeFetchesNow() }

// chooseDirectory picks the log directory of a new replica. In order of preference, that is:
//
//  1. the directory that MoveReplica has requested for it,
//  2. the directory that the metadata assigns to it,
//  3. the online, uncordoned directory with the fewest replicas, among those whose disk usage is within usageTolerance of the lowest.
//     The first by path wins a tie.
//
// If all directories are cordoned, the one with the fewest replicas is used anyway, because the controller knew about the cordons
// when it placed the replica here. If all are offline, any is used, and the replica is offline too.
func (m *Manager) chooseDirectory(p *Partition, part *metadata.Partition) {
	best := m.moves.takeRequested(p.tp())
	assigned, _ := part.Directory(m.nodeID)
	if i := slices.IndexFunc(m.dirs, func(d *logDir) bool { return d.ID == assigned }); best == nil && i >= 0 {
		best = m.dirs[i]
	}
	if best == nil {
		best = m.dirs[0]
		maxUsed := m.minUsage() + usageTolerance
		for _, d := range m.dirs {
			if d.isBetterThan(best, maxUsed) {
				best = d
			}
		}
	}
	p.assignLog(best, best.NewLog(p.tp(), p.topic.id))
}

// usageTolerance is a difference in disk usage, as a fraction of the disk. A log directory gets its share of new replicas as long as
// its usage exceeds that of the emptiest directory by no more than this.
const usageTolerance = 0.2

// minUsage returns the lowest disk usage, as a fraction, among the directories that accept new replicas.
func (m *Manager) minUsage() float64 {
	lowest := 1.0
	for _, d := range m.dirs {
		if !d.Offline() && !d.cordoned.Load() {
			lowest = min(lowest, d.space.usedFraction())
		}
	}
	return lowest
}

// isBetterThan reports whether d is a better place for a new replica than other. A disk has enough free space if its usage, as a
// fraction, is at most maxUsed.
func (d *logDir) isBetterThan(other *logDir, maxUsed float64) bool {
	switch {
	case d.Offline() || other.Offline():
		return !d.Offline()
	case d.cordoned.Load() != other.cordoned.Load():
		return other.cordoned.Load()
	case (d.space.usedFraction() > maxUsed) != (other.space.usedFraction() > maxUsed):
		return other.space.usedFraction() > maxUsed
	}
	return d.replicas.Load() < other.replicas.Load()
}

// updateCordons reads from the image which log directories are cordoned, and so accept no new replicas (KIP-1066).
func (m *Manager) updateCordons(image *metadata.Image) {
	if self := image.Broker(m.nodeID); self != nil {
		for _, d := range m.dirs {
			d.cordoned.Store(slices.Contains(self.CordonedDirs, d.ID))
		}
	}
}
