package logdir

import (
	"cmp"
	"errors"
	"io"
	"log/slog"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/budget"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Host is the part of the broker that uses a directory. Its methods are called from any goroutine, and must not wait for a disk.
type Host interface {
	Trash
	// Notices returns an empty batch, in which the directory reports flushed and lost logs to their replicas.
	Notices() Notices
	// Failed reports that the directory has gone offline until the node restarts. It is called once.
	Failed(cause error)
	// Stalled reports that an fsync or a write has been hanging for the given time. Resumed reports that nothing hangs any more.
	Stalled(time.Duration)
	Resumed(time.Duration)
	// SpaceChanged reports that the disk has become full, or has free space again (Dir.Full).
	SpaceChanged()
	// Damaged reports that a replica's log has corrupt or missing records.
	Damaged(*Log)
	// BrokerEpoch returns the epoch of the broker's registration, or -1 before there is one.
	BrokerEpoch() int64
	// DefaultLogConfig returns the settings for a log whose topic is not known yet.
	DefaultLogConfig() commitlog.Config
	// ProducerExpiration returns how long a log remembers an idle producer.
	ProducerExpiration() time.Duration
}

// Trash deletes files that are no longer needed.
type Trash interface {
	// Discard deletes a directory after a delay, during which responses may still read from it.
	Discard(path string, delay time.Duration)
	// UnlinkLater unlinks the segments that a log has dropped, when their delay is over.
	UnlinkLater(*Log)
	// SkipDelays deletes the pending files without waiting for their delays, because the disk is full.
	SkipDelays()
}

// Notices is a batch of events about logs. Flushed and Lost only update memory, and collect the requests that the event completes.
// Deliver sends their responses and ends the batch. A round of group commit calls Deliver after it has let the next round start, so
// that sending responses does not delay the next fsync.
type Notices interface {
	// Flushed reports that more of a log is durable.
	Flushed(*Log)
	// Lost reports that files of a log were removed from outside the broker, and that the log is offline.
	Lost(*Log)
	Deliver()
}

// Options are the arguments of New.
type Options struct {
	Path    string
	Handles *segment.Handles // the open files of this directory, and their file system
	Host    Host
	Config  Config
	Log     *slog.Logger
	// Budget is the memory budget for the small appends that logs buffer in memory. With nil, every append is written at once.
	Budget *budget.Budget
	// Locked says that the caller holds the directory's lock file already. Otherwise Load takes it.
	Locked bool
}

// Dir is one log directory. The calls in its lifecycle are New, Set.Load, Set.Claim for each replica, Set.Start, and
// finally Stop and Close.
type Dir struct {
	Path string

	host      Host
	config    Config
	fs        vfs.FS
	log       *slog.Logger
	handles   *segment.Handles
	locked    bool
	lock      io.Closer
	createdAt time.Time
	// producerExpiration is Host.ProducerExpiration as a method value, which is created once and shared by all logs.
	producerExpiration func() time.Duration

	offline     atomic.Bool           // set once, by Fail
	failure     atomic.Pointer[error] // the cause that was passed to Fail
	damageCount atomic.Int64          // how often corrupt or missing records were found

	recovery recovery

	// logs are the attached logs. While logsChanged is set the slice is unsorted and may contain removed logs.
	logsMu      sync.Mutex
	logs        []*Log
	logsChanged bool

	tasks         tasks
	fileJobs      jobQueue
	sync          syncer
	stall         stallWatch
	durableFloors *durableFloor // nil until Load has succeeded
	journal       journal
	space         spaceMonitor
	futureLogs    futureLogs

	durableFloorQueue durableFloorQueue
	writer            backgroundWriter

	// The checkpoint files. The first change after a save arms the timer of the next one, so an idle directory has no timer.
	highWatermarks, recoveryPoints, logStarts checkpoint
	cleanerOffsets                            cleanerCheckpoint
	compactionBases                           basisCheckpoint
	lastUsed                                  lastUsedTimestamp

	// startWaiters are the callbacks of SaveLogStartOffsetsAsync that share the next save. savingStarts is true while a goroutine saves for
	// them. Both are guarded by startsMu.
	startsMu     sync.Mutex
	startWaiters []func(error)
	savingStarts bool

	// unopened has the logs that could not be opened, each with its durable floor (the offset up to which it was fsynced). While
	// there are any, no shutdown counts as clean, because the next start must check them again.
	unopenedMu sync.Mutex
	unopened   map[kafka.TopicIDPartition]int64

	// memoryBudgetBytes is the directory's part of the memory budget.
	memoryBudgetBytes int64

	startup
}

// New returns a directory without touching the disk.
func New(o Options) *Dir {
	d := &Dir{Path: o.Path, host: o.Host, config: o.Config, fs: o.Handles.FS(), log: o.Log, handles: o.Handles, locked: o.Locked, createdAt: time.Now()}
	d.handles.OnDescriptorShortage(func(err error) {
		// Verdict: harmless.
		d.log.Error("no file descriptor is left: operations that need one fail or wait, and no data is lost. Raise ulimit -n, or "+
			"fs.file-max if the error is \"too many open files in system\"", logged.LogFileDescriptorsExhausted, "dir", d.Path, "err", err)
	})
	d.producerExpiration = o.Host.ProducerExpiration
	d.lastUsed.now = time.Now
	d.tasks.init()
	d.sync.init(d)
	d.journal.init(d)
	d.stall.init(d)
	d.space.dir, d.fileJobs.dir = d, d
	if o.Budget != nil {
		d.memoryBudgetBytes = o.Budget.Limit()
		// Logs buffer no appends until the reserve file exists, which guarantees the space to write them.
		d.handles.EnableAppendBuffering(segment.AppendBufferConfig{Budget: o.Budget, AtLimit: d.space.createBufferReserve, WithReservedSpace: d.WithReserve, AfterFunc: d.After})
	}
	d.highWatermarks.name, d.highWatermarks.interval = highWatermarkFile, o.Config.HighWatermarkCheckpointInterval
	d.recoveryPoints.name, d.recoveryPoints.interval = recoveryPointFile, o.Config.OffsetCheckpointInterval
	d.logStarts.name, d.logStarts.interval = startOffsetFile, o.Config.StartOffsetCheckpointInterval
	d.highWatermarks.save, d.recoveryPoints.save, d.logStarts.save = d.saveHighWatermarks, d.Checkpoint, func() { d.SaveLogStartOffsets() }
	return d
}

// FS returns the file system of the directory.
func (d *Dir) FS() vfs.FS { return d.fs }

// Logger returns the broker's logger.
func (d *Dir) Logger() *slog.Logger { return d.log }

// File returns the path of a file in the directory.
func (d *Dir) File(name string) string { return path.Join(d.Path, name) }

// RetryOnFDLimit runs f, and repeats it for as long as it fails for lack of a file descriptor.
func (d *Dir) RetryOnFDLimit(f func() error) error { return d.handles.RetryOnFDLimit(f) }

// Logs returns the open logs that belong to a replica (Log.Attach), ordered by topic and partition. The caller must not change the
// slice.
func (d *Dir) Logs() []*Log {
	d.logsMu.Lock()
	defer d.logsMu.Unlock()
	if d.logsChanged {
		d.logsChanged = false
		d.logs = slices.DeleteFunc(slices.Clone(d.logs), (*Log).Removed)
		slices.SortFunc(d.logs, func(a, b *Log) int { return compareNames(a.name, b.name) })
	}
	return slices.Clip(d.logs)
}

func compareNames(a, b kafka.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Offline reports whether the directory has failed.
func (d *Dir) Offline() bool { return d.offline.Load() }

// Fail takes the directory offline until the node restarts, because the content of the disk is unknown after a failed fsync or write.
func (d *Dir) Fail(cause error) {
	if d.offline.Swap(true) {
		return
	}
	d.failure.Store(&cause)
	// Verdict: harmless.
	d.log.Error("log directory failed and is offline; its partitions are not available on this node until it is repaired and the node restarted",
		logged.HasOwnFinding, "dir", d.Path, "err", cause)
	d.host.Failed(cause)
}

// CountDamage adds one to Stats.Damage, for corrupt or missing records that the caller has found.
func (d *Dir) CountDamage() { d.damageCount.Add(1) }

// IsDiskFailure reports whether an error means that the disk failed, as opposed to damaged content or a lack of file descriptors.
func IsDiskFailure(err error) bool {
	return errors.Is(err, commitlog.ErrIO) && !vfs.IsOutOfFiles(err)
}

// affectsOneLog reports whether an error means that files of one log are missing, while the log directory itself still exists. The
// disk works in that case, so the other logs can stay online.
func (d *Dir) affectsOneLog(err error) bool {
	if commitlog.DamageOf(err) == nil {
		return false
	}
	_, err = d.fs.Stat(d.Path)
	return err == nil
}

// Stats are the metrics of a directory.
type Stats struct {
	Path          string
	Offline, Full bool
	// SyncRounds counts the rounds of group commit, and SyncedLogs the logs that they flushed.
	SyncRounds, SyncedLogs int64
	// Damage counts how often log recovery, readers and the scrubber have found corrupt or missing records.
	Damage int64
	// BufferedBytes is the memory, in bytes, for appends that are durable in the journal (the write-ahead log) and not yet written
	// to their segments.
	BufferedBytes int64
	// Syncs is a histogram of the time spent in fsyncs: those of segments and those of the journal. Time in which both ran counts
	// once.
	Syncs Latency
	// Free and Total are the bytes of the file system, or -1 if they are unknown.
	Free, Total int64
}

// Stats returns the metrics. It queries the size of the file system, unless the directory is offline.
func (d *Dir) Stats() Stats {
	s := Stats{
		Path: d.Path, Offline: d.Offline(), Full: d.Full(), SyncRounds: d.sync.roundsDone.Load(), SyncedLogs: d.sync.logsSynced.Load(),
		Damage: d.damageCount.Load(), BufferedBytes: d.handles.BufferedBytes(), Syncs: d.sync.syncLatency.read(), Free: -1, Total: -1,
	}
	if !s.Offline {
		if usage, err := d.fs.Usage(d.Path); err == nil {
			s.Free, s.Total = usage.Free, usage.Total
		}
	}
	return s
}

// Stop ends the background tasks and flushes every log one last time.
func (d *Dir) Stop() {
	d.tasks.stop()
	if d.durableFloors == nil {
		return
	}
	for _, l := range d.Logs() {
		if l.unflushed() && !d.Offline() {
			l.QueueSync()
		}
	}
	d.sync.close()
}

// Close closes the logs after Stop. It writes the files that let the next start skip log recovery: producer snapshots, checkpoints,
// the manifest (a summary of all logs), and last the clean-shutdown marker.
func (d *Dir) Close() (err error) {
	if d.durableFloors != nil {
		err = d.closeLogs(time.Now())
		if err == nil && !d.Offline() {
			err = d.space.close()
		}
		err = errors.Join(err, d.journal.close(false), d.durableFloors.close())
	}
	if d.lock != nil {
		err = errors.Join(err, d.lock.Close())
		d.lock = nil
	}
	return err
}
