package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// strayListFile lists the logs that were set aside in a log directory, so that a restart finds them again: damaged ones (rebuild.go), and
// committed records that a follower has given up (truncated_records.go).
//
//	{"version":0,"logs":[{"directory":"t-0.5f…c1-stray","topic":"t","topicId":"dPqR…","partition":0,"epoch":5,"committed":120}]}
//
// An entry is durable before the log's directory is renamed, and is ignored while there is no directory of that name. Strays that the
// file does not list belong to the operator. Earlier releases take every entry for a damaged log.
const strayListFile = "millrace-set-aside"

// strayKind says why a log was set aside, and so when it goes.
type strayKind string

const (
	strayCorrupt   strayKind = ""        // it goes when the replica has all its records again
	strayFallback  strayKind = "standby" // the replica copies it anew, and takes it back if it is elected before
	strayTruncated strayKind = "cut"     // it goes at UntilMs
)

// strayLog is a log that was set aside.
type strayLog struct {
	Directory string        `json:"directory"` // its name in the log directory
	Topic     string        `json:"topic"`
	TopicID   kafka.TopicID `json:"topicId"`
	Partition int32         `json:"partition"`
	// Committed is the high watermark that the log had, and Epoch the leader epoch of the last record below it, -1 when that is not known.
	Epoch     int32 `json:"epoch"`
	Committed int64 `json:"committed"`

	Kind    strayKind `json:"kind,omitempty"`
	UntilMs int64     `json:"untilMs,omitempty"`
	// Log is nil for a damaged log. Generation is that of a standby's partition (link_generation.go).
	Log        *logdir.StrayState `json:"log,omitempty"`
	Generation int64              `json:"generation,omitempty"`

	// placed is true once an image has had this replica on this node.
	placed bool
}

func (a *strayLog) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: a.TopicID, Partition: a.Partition}
}

type strayListJSON struct {
	Version int        `json:"version"`
	Logs    []strayLog `json:"logs"`
}

// strayList lists the logs that were set aside in a directory.
type strayList struct {
	saveMu sync.Mutex // held while the file is written; taken before mu
	mu     sync.Mutex
	logs   []strayLog
	// truncations counts how often a follower has given up committed records.
	truncations atomic.Int64
}

// strayLogs returns a copy of the list.
func (d *logDir) strayLogs() []strayLog {
	d.strays.mu.Lock()
	defer d.strays.mu.Unlock()
	return slices.Clone(d.strays.logs)
}

// unlistedStrays returns the paths of the stray logs that belong to the operator.
func (d *logDir) unlistedStrays() (paths []string, err error) {
	entries, err := d.FS().ReadDir(d.Path)
	listed := d.strayLogs()
	for _, e := range entries {
		isEntry := func(a strayLog) bool { return a.Directory == e.Name() }
		if strings.HasSuffix(e.Name(), commitlog.StrayDirSuffix) && !slices.ContainsFunc(listed, isEntry) {
			paths = append(paths, d.File(e.Name()))
		}
	}
	return paths, err
}

// readStrayList returns the entries of the strayListFile in a log directory.
func readStrayList(fsys vfs.FS, dir string) ([]strayLog, error) {
	text, err := vfs.ReadFile(fsys, path.Join(dir, strayListFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var found strayListJSON
	if err == nil {
		err = json.Unmarshal(text, &found)
	}
	if err == nil && found.Version != 0 {
		err = fmt.Errorf("version %d is unknown", found.Version)
	}
	return found.Logs, err
}

// loadStrayList reads which logs were set aside before the node started.
func (d *logDir) loadStrayList() {
	found, err := readStrayList(d.FS(), d.Path)
	if err != nil {
		d.log.Warn("the list of quarantined logs cannot be read, so these copies of corrupt or truncated logs are not deleted "+
			"automatically; delete the directories that end with "+commitlog.StrayDirSuffix+" when nothing in them is needed",
			"file", d.File(strayListFile), "err", err)
		return
	}
	d.strays.logs = slices.DeleteFunc(found, func(a strayLog) bool {
		_, err := d.FS().Stat(d.File(a.Directory))
		return err != nil || path.Base(a.Directory) != a.Directory || !strings.HasSuffix(a.Directory, commitlog.StrayDirSuffix) ||
			a.Kind != strayCorrupt && a.Log == nil
	})
}

// changeStrayList replaces the list, durably.
func (d *logDir) changeStrayList(change func([]strayLog) []strayLog) error {
	d.strays.saveMu.Lock()
	defer d.strays.saveMu.Unlock()
	d.strays.mu.Lock()
	logs := change(slices.Clone(d.strays.logs))
	d.strays.logs = slices.Clone(logs)
	d.strays.mu.Unlock()
	if len(logs) == 0 {
		if err := d.FS().Remove(d.File(strayListFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil // an entry without a directory does no harm after a crash
	}
	text, err := json.Marshal(strayListJSON{Logs: logs})
	if err != nil {
		return err
	}
	return d.WithReserve(func() error { return vfs.WriteFileAtomic(d.FS(), d.File(strayListFile), text) })
}

// forgetStray removes one log from the list.
func (d *logDir) forgetStray(directory string) {
	err := d.changeStrayList(func(logs []strayLog) []strayLog {
		return slices.DeleteFunc(logs, func(a strayLog) bool { return a.Directory == directory })
	})
	if err != nil {
		d.log.Warn("the broker cannot write the file that tracks stray directories, which hold saved copies of corrupt or truncated "+
			"logs. Those directories may not be removed automatically. Check the disk and its free space (the list of quarantined logs "+
			"could not be written)", "file", d.File(strayListFile), "err", err)
	}
}

func (d *logDir) addStray(a strayLog) error {
	return d.changeStrayList(func(logs []strayLog) []strayLog { return append(logs, a) })
}

// updateStray changes one entry. If the file cannot be written, the change lasts until the node stops.
func (d *logDir) updateStray(directory string, change func(*strayLog)) {
	err := d.changeStrayList(func(logs []strayLog) []strayLog {
		if i := slices.IndexFunc(logs, func(a strayLog) bool { return a.Directory == directory }); i >= 0 {
			change(&logs[i])
		}
		return logs
	})
	if err != nil {
		d.log.Warn("the broker cannot write the file that tracks stray directories, which hold saved copies of corrupt or truncated "+
			"logs. Those directories may not be removed automatically. Check the disk and its free space (the list of quarantined logs "+
			"could not be written)", "file", d.File(strayListFile), "err", err)
	}
}

// strayEntry returns an entry for the log of this replica, with a new directory.
func (p *Partition) strayEntry() strayLog {
	a := strayLog{Directory: commitlog.StrayDirName(p.tp()), Topic: p.topic.name, TopicID: p.topic.id, Partition: p.index, placed: true}
	a.Epoch, a.Committed = p.lastCommitted()
	return a
}

// renameToStray lists a removed log, and renames its directory. It returns false if there is none.
func (d *logDir) renameToStray(p *Partition, a strayLog) bool {
	if err := d.addStray(a); err != nil {
		d.log.Warn("a quarantined log could not be recorded for cleanup, so its directory is not deleted automatically. It is the "+
			"saved copy of a corrupt or truncated replica. Check the disk, and delete the directory only when all replicas are in "+
			"sync and none of its records is needed",
			"partition", p.tp(), "dir", d.File(a.Directory), "err", err)
	}
	_, ok := p.disk.Rename(a.Directory)
	if !ok {
		d.forgetStray(a.Directory)
	}
	return ok
}

// quarantineCorruptLog renames the directory of a damaged log, which stays until the new one is in sync.
func (d *logDir) quarantineCorruptLog(p *Partition) {
	if a := p.strayEntry(); d.renameToStray(p, a) {
		d.log.Warn("a corrupt log was quarantined in a stray directory, and the replica is re-replicated from its leader; the directory "+
			"is deleted once the replica is in sync. Check the disk", "partition", p.tp(), "dir", d.File(a.Directory))
	}
}

// lastCommitted returns the high watermark, and the leader epoch of the record before it; -1 when that is not known.
func (p *Partition) lastCommitted() (epoch int32, high int64) {
	high = p.highWatermark.Load()
	if p.log != nil {
		return p.log.EpochAt(high - 1), high
	}
	epoch = -1
	entries, _ := commitlog.ReadEpochs(p.dir.FS(), p.dir.File(path.Join(p.tp().String(), commitlog.EpochFile)))
	for _, e := range entries {
		if e.Start < high {
			epoch = e.Epoch
		}
	}
	return epoch, high
}

// strayAction is what becomes of a log that was set aside.
type strayAction uint8

const (
	strayRetain          strayAction = iota // for now: it may be the only copy
	strayDelete                             // the replica is in sync again, or was removed
	strayLeaveToOperator                    // the cluster has not placed it here since the node started, so it is left to the operator
	strayEndFallback                        // a standby is not taken back any more
)

// actionFor decides by the newest image. While the partition has no leader, it is unknown which replicas will survive.
func (a *strayLog) actionFor(part *metadata.Partition, self int32) strayAction {
	switch {
	case a.Kind != strayCorrupt:
		return a.actionForTruncated(part, self)
	case part != nil && part.Leader == kafka.NoNode:
		return strayRetain
	case part != nil && part.HasReplica(self):
		if !slices.Contains(part.ISR, self) {
			return strayRetain
		}
	case !a.placed:
		return strayLeaveToOperator
	}
	return strayDelete
}

// isContainedIn reports whether a log has all that was committed of the damaged one. It lacks some after an unclean election.
func (a *strayLog) isContainedIn(log *commitlog.Log) bool {
	end := log.EndOffset()
	if a.Epoch >= 0 && a.Committed > log.StartOffset() {
		_, end = log.EndOffsetForEpoch(a.Epoch)
	}
	return a.Committed <= end
}

// queueStrayCleanup queues cleanUpStrays if an image changes the fate of a log that was set aside. The caller holds shape.
func (m *Manager) queueStrayCleanup(image *metadata.Image) {
	for _, d := range m.dirs {
		due := false
		d.strays.mu.Lock()
		for i := range d.strays.logs {
			a := &d.strays.logs[i]
			part := image.TopicByID(a.TopicID).Partition(a.Partition)
			due = a.actionFor(part, m.nodeID) != strayRetain || due
			a.placed = a.placed || part != nil && part.HasReplica(m.nodeID)
		}
		d.strays.mu.Unlock()
		if due && !d.Offline() {
			m.jobs = append(m.jobs, d.Queue(d.cleanUpStrays))
		}
	}
}

// cleanUpStrays deletes the logs that were set aside and are not needed any more.
func (d *logDir) cleanUpStrays() {
	m := d.manager
	for _, a := range d.strayLogs() {
		action, why := d.evaluateStray(&a)
		tp, what := kafka.TopicPartition{Topic: a.Topic, Partition: a.Partition}, "the saved copy of a truncated log"
		if a.Kind == strayCorrupt {
			what = "a damaged log that was set aside"
		}
		switch action {
		case strayDelete:
			doomed := d.File(commitlog.DeleteDirName(tp)) // a crash may leave half of it
			if err := d.FS().Rename(d.File(a.Directory), doomed); err != nil && !errors.Is(err, fs.ErrNotExist) {
				d.log.Warn(what+" could not be deleted; will retry", "partition", tp, "dir", d.File(a.Directory), "err", err)
				continue
			}
			d.log.Info(what+" is deleted", "partition", tp, "dir", d.File(a.Directory), "why", why)
			d.Discard(doomed, 0)
			d.forgetStray(a.Directory)
		case strayLeaveToOperator:
			d.log.Warn(what+" may have records that its partition lacks. The broker keeps this stray directory, does not serve it, and "+
				"will not remove it. The directory may be the only copy of those records. Inspect the records first, and only delete "+
				"the directory when nothing in it is needed",
				"partition", tp, "dir", d.File(a.Directory), "committed", a.Committed)
			d.forgetStray(a.Directory)
		case strayEndFallback:
			d.updateStray(a.Directory, func(a *strayLog) { a.endFallback(m.wall()) })
		}
	}
}

// evaluateStray adds to the fate by the image what only the disk and the replica can tell. why belongs to strayDelete.
func (d *logDir) evaluateStray(a *strayLog) (action strayAction, why string) {
	m := d.manager
	part := m.image.Load().TopicByID(a.TopicID).Partition(a.Partition)
	action = a.actionFor(part, m.nodeID)
	if action == strayRetain && a.Kind != strayCorrupt {
		if why = d.strayExpiryReason(a); why != "" {
			return strayDelete, why
		}
	}
	if action != strayDelete || part == nil || !part.HasReplica(m.nodeID) {
		return action, "the replica is no longer on this node"
	}
	p, err := m.find("", a.TopicID, a.Partition)
	switch {
	case err != nil || p.isCorrupt():
		return strayRetain, ""
	case !a.isContainedIn(p.log):
		return strayLeaveToOperator, ""
	}
	return strayDelete, "the replica is in sync again"
}
