package watch

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/logthrottle"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

const (
	// spaceEvery is the time between two measurements of the disks.
	spaceEvery = 10 * time.Second
	// minFreeBytes is what the metadata log needs on a disk of any size: with less it refuses new topics.
	minFreeBytes = 512 << 10
	// A disk is slow if over a hundredth of its syncs in slowWindow took longer than slowSync, which is a bound of logdir.Latency.
	slowSync   = 500 * time.Millisecond
	slowWindow = 5 * time.Minute
)

// diskWatch watches the log directories, and the space on the disk of the metadata log.
type diskWatch struct {
	n    *observe.Parts
	dirs []watchedDir
	// metadata is the directory of the metadata log, unless that is a log directory.
	metadata string
	// listed has the log directories that were searched for stray logs. Only measure uses it.
	listed map[string]bool

	mu      sync.Mutex
	usage   map[string]vfs.Usage     // as last measured, by path
	volumes map[string]volumeHistory // by the path of a log directory
}

// watchedDir is a log directory with what the last checks have seen. Only check uses it.
type watchedDir struct {
	replica.DirWatch
	damage    int64
	syncs     []syncCount // within slowWindow, the oldest first
	saturated logthrottle.Streak
}

type syncCount struct {
	at        time.Time
	all, slow uint64
}

func newDiskWatch(n *observe.Parts) *diskWatch {
	w := &diskWatch{n: n, listed: map[string]bool{}, usage: map[string]vfs.Usage{}, volumes: map[string]volumeHistory{}}
	if n.Replicas != nil {
		for _, d := range n.Replicas.WatchDirs() {
			w.dirs = append(w.dirs, watchedDir{DirWatch: d})
		}
	}
	if n.Replicas == nil || !slices.Contains(n.LogDirs, n.MetadataLogDir) {
		w.metadata = n.MetadataLogDir
	}
	return w
}

// measure asks the file systems for their free space and their I/O. check evaluates them, so that a disk which hangs here hides nothing else.
func (w *diskWatch) measure(_ context.Context, r *finding.Round) error {
	var paths []string
	if w.metadata != "" {
		paths = append(paths, w.metadata)
	}
	for i := range w.dirs {
		if d := w.dirs[i].Dir; !d.Offline() && d.Hang() == logdir.NoHang {
			paths = append(paths, d.Path)
			w.sampleVolume(d)
			w.listStrays(w.dirs[i].DirWatch)
		}
	}
	for _, path := range paths {
		usage, err := w.n.FS.Usage(path)
		if err != nil {
			r.See(finding.CheckUnknown, w.subject(path), fmt.Sprintf("node %d cannot measure the free space of %s: %v", w.n.NodeID, path, err))
		}
		w.mu.Lock()
		w.usage[path] = usage
		w.mu.Unlock()
	}
	return nil
}

// listStrays logs the stray logs of earlier processes, once. The warning raises disk.stray_log until the directory is gone.
func (w *diskWatch) listStrays(d replica.DirWatch) {
	if w.listed[d.Path] {
		return
	}
	paths, err := d.Strays()
	w.listed[d.Path] = err == nil
	for _, path := range paths[:min(len(paths), maxStrayLogs)] {
		// Verdict: harmless.
		w.n.Log.Warn("a stray log, which belongs to no replica of this broker, uses disk space; delete the directory when nothing in it "+
			"is needed", logged.StrayDirectory, "dir", path)
	}
}

func (w *diskWatch) sampleVolume(d *logdir.Dir) {
	device := vfs.DeviceOf(w.n.FS, d.Path)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.volumes[d.Path] = w.volumes[d.Path].with(volumeSample{time.Now(), d.Syncs(), device})
}

func (w *diskWatch) subject(path string, more ...string) string {
	return finding.Subject(append([]string{"node", strconv.Itoa(int(w.n.NodeID)), "dir", path}, more...)...)
}

func (w *diskWatch) name(path string) string { return fmt.Sprintf("%s on node %d", path, w.n.NodeID) }

func (w *diskWatch) check(_ context.Context, r *finding.Round) error {
	for path, err := range w.n.UnusableDirs {
		w.seeFailure(r, path, err)
	}
	if w.metadata != "" {
		w.checkSpace(r, w.metadata, false)
	}
	for i := range w.dirs {
		d := &w.dirs[i]
		w.checkDamage(d)
		if err := d.Failure(); err != nil {
			w.seeFailure(r, d.Path, err)
			continue
		}
		w.checkSpace(r, d.Path, d.Full())
		w.checkSyncs(r, d)
		w.checkVolume(r, d)
		if hang := d.Hang(); hang != logdir.NoHang {
			r.See(finding.DiskStalled, w.subject(d.Path), fmt.Sprintf("a %s hangs in %s", hang, w.name(d.Path)))
			continue
		}
		if position, due := d.Retention(); due {
			r.Due(finding.DiskWorkStalled, w.subject(d.Path, "work", "retention"), position,
				"retention is stalled in "+w.name(d.Path)+"; it waits for the disk or for a log")
		}
		if position, due := d.Scrub(); due {
			r.Due(finding.DiskWorkStalled, w.subject(d.Path, "work", "scrub"), position,
				"the scrubber is stalled in "+w.name(d.Path)+"; it waits for the disk or for a log")
		}
		if position, due := d.Jobs(); due {
			r.Due(finding.DiskWorkStalled, w.subject(d.Path, "work", "logs"), position,
				"the creation and deletion of logs is stalled in "+w.name(d.Path)+"; it waits for the disk or for a log")
		}
	}
	return nil
}

func (w *diskWatch) seeFailure(r *finding.Round, path string, err error) {
	r.See(finding.DiskFailed, w.subject(path), fmt.Sprintf("the log directory %s is offline: %s", w.name(path), cause(err)))
}

func (w *diskWatch) checkSpace(r *finding.Round, path string, refuses bool) {
	w.mu.Lock()
	u := w.usage[path]
	w.mu.Unlock()
	free := func() string {
		return fmt.Sprintf("%s has %s of %s free", w.name(path), amount.Bytes(u.Free), amount.Bytes(u.Total))
	}
	switch {
	case refuses:
		r.See(finding.DiskFull, w.subject(path), "the disk of "+w.name(path)+" is full, and writes are refused")
	case u.Total == 0: // it was not measured
	case u.Free < max(u.Total/100, minFreeBytes):
		r.See(finding.DiskFull, w.subject(path), free())
	case u.Free < u.Total/10:
		r.See(finding.DiskNearlyFull, w.subject(path), free())
	}
}

func (w *diskWatch) checkVolume(r *finding.Round, d *watchedDir) {
	path := d.Path
	w.mu.Lock()
	load := w.volumes[path].saturation(time.Now())
	w.mu.Unlock()
	if load == "" {
		d.saturated.End(w.n.Log, "the fsync latency of a log directory is back to normal", "dir", path)
	} else {
		d.saturated.Fail(w.n.Log, spaceEvery, "slow fsyncs in a log directory delay writes; check its volume", "dir", path, "load", load)
		r.See(finding.DiskSaturated, w.subject(path), fmt.Sprintf("the volume of %s is the bottleneck: %s", w.name(path), load))
	}
}

func (w *diskWatch) checkDamage(d *watchedDir) {
	if found := d.Damage(); found > d.damage {
		d.damage = found
		w.n.Board.Event(finding.DiskDamageFound, w.subject(d.Path),
			fmt.Sprintf("damage was found %s in %s since the node started; its log names the files", amount.Of(found, "time"), w.name(d.Path)))
	}
}

func (w *diskWatch) checkSyncs(r *finding.Round, d *watchedDir) {
	latency, now := d.Syncs(), time.Now()
	last := syncCount{now, latency.Count, latency.Count - latency.Buckets[slowSync.Seconds()]}
	d.syncs = slices.DeleteFunc(append(d.syncs, last), func(c syncCount) bool { return now.Sub(c.at) > slowWindow })
	first := d.syncs[0]
	if all, slow := int64(last.all-first.all), int64(last.slow-first.slow); slow*100 > all {
		r.See(finding.DiskSlow, w.subject(d.Path),
			fmt.Sprintf("%d of the last %d fsyncs of %s took longer than %s", slow, all, w.name(d.Path), slowSync))
	}
}
