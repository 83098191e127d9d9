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

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/logdir"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// When a replica has to discard records that may be the last copy, the broker does not delete them at once. It keeps them in a
// directory whose name ends in "-stray", as Kafka does with logs that do not belong on the broker. This file tracks the stray logs
// that the broker has created in this way, and deletes each one when it is no longer needed.

// strayListFile lists the stray logs that the broker manages in a log directory, so that it finds them again after a restart. They
// are corrupt logs (rebuild.go), and committed records that a follower has truncated (truncated_records.go).
//
//	{"version":0,"logs":[{"directory":"t-0.5f…c1-stray","topic":"t","topicId":"dPqR…","partition":0,"epoch":5,"committed":120}]}
//
// An entry is made durable before the log's directory is renamed, and is ignored while no directory of that name exists. The broker
// never deletes a stray log that the file does not list; that is left to the operator. Earlier releases treat every entry as a
// corrupt log.
const strayListFile = "millrace-set-aside"

// strayKind says why a log became a stray log, which determines when the broker deletes it.
type strayKind string

const (
	// strayCorrupt is a corrupt log. It is deleted when the rebuilt replica has all its records again.
	strayCorrupt strayKind = ""
	// strayFallback is the previous log of a replica that is being re-replicated. The replica goes back to this log if an unclean
	// election makes it the leader while the new log has less data than this one.
	strayFallback strayKind = "standby"
	// strayTruncated holds records that a follower has truncated. It is deleted at UntilMs.
	strayTruncated strayKind = "cut"
)

// strayLog is one entry of strayListFile.
type strayLog struct {
	Directory string        `json:"directory"` // the name of the stray directory within the log directory
	Topic     string        `json:"topic"`
	TopicID   kafka.TopicID `json:"topicId"`
	Partition int32         `json:"partition"`
	// Committed is the high watermark that the log had. Epoch is the leader epoch of the last record below it, or -1 if unknown.
	Epoch     int32 `json:"epoch"`
	Committed int64 `json:"committed"`

	Kind    strayKind `json:"kind,omitempty"`
	UntilMs int64     `json:"untilMs,omitempty"`
	// Log is nil for a corrupt log. Generation is set for a fallback log: it is the link generation of the partition, a number
	// that changes when a linked topic is re-replicated from scratch (link_generation.go).
	Log        *logdir.StrayState `json:"log,omitempty"`
	Generation int64              `json:"generation,omitempty"`

	// wasAssigned is true once a metadata image has assigned this replica to this node since the node started.
	wasAssigned bool
}

func (a *strayLog) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: a.TopicID, Partition: a.Partition}
}

// strayListJSON is the content of strayListFile.
type strayListJSON struct {
	Version int        `json:"version"`
	Logs    []strayLog `json:"logs"`
}

// strayList is the in-memory copy of a log directory's strayListFile. mu guards logs.
type strayList struct {
	saveMu sync.Mutex // held while the file is written; taken before mu
	mu     sync.Mutex
	logs   []strayLog
	// truncations counts how often a follower in this directory has truncated records that were or may have been committed.
	truncations atomic.Int64
}

// strayLogs returns a copy of the directory's list of stray logs.
func (d *logDir) strayLogs() []strayLog {
	d.strays.mu.Lock()
	defer d.strays.mu.Unlock()
	return slices.Clone(d.strays.logs)
}

// unlistedStrays returns the paths of the stray logs that strayListFile does not list. Only the operator deletes those.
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

// readStrayList returns the entries of strayListFile in a log directory, or none if the file does not exist.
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

// loadStrayList reads strayListFile at startup. It drops the entries that are invalid or whose directory does not exist.
func (d *logDir) loadStrayList() {
	found, err := readStrayList(d.FS(), d.Path)
	if err != nil {
		// Verdict: harmless.
		d.log.Warn("the list of quarantined logs cannot be read, so these copies of corrupt or truncated logs are not deleted "+
			"automatically; delete the directories that end with "+commitlog.StrayDirSuffix+" when nothing in them is needed",
			logged.QuarantineListUnreadable, "file", d.File(strayListFile), "err", err)
		return
	}
	d.strays.logs = slices.DeleteFunc(found, func(a strayLog) bool {
		_, err := d.FS().Stat(d.File(a.Directory))
		return err != nil || path.Base(a.Directory) != a.Directory || !strings.HasSuffix(a.Directory, commitlog.StrayDirSuffix) ||
			a.Kind != strayCorrupt && a.Log == nil
	})
}

// changeStrayList applies change to the list of stray logs and writes the result durably. An empty list removes the file.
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
		return nil // no fsync is needed: if a crash brings the file back, entries without a directory are ignored
	}
	text, err := json.Marshal(strayListJSON{Logs: logs})
	if err != nil {
		return err
	}
	return d.WithReserve(func() error { return vfs.WriteFileAtomic(d.FS(), d.File(strayListFile), text) })
}

// forgetStray removes one entry from the list of stray logs. It does not delete the log's directory.
func (d *logDir) forgetStray(directory string) {
	err := d.changeStrayList(func(logs []strayLog) []strayLog {
		return slices.DeleteFunc(logs, func(a strayLog) bool { return a.Directory == directory })
	})
	if err != nil {
		// Verdict: harmless.
		d.log.Warn("the broker cannot write the file that tracks stray directories, which hold saved copies of corrupt or truncated "+
			"logs. Those directories may not be removed automatically. Check the disk and its free space", logged.QuarantineListNotWritten, "file", d.File(strayListFile), "err", err)
	}
}

func (d *logDir) addStray(a strayLog) error {
	return d.changeStrayList(func(logs []strayLog) []strayLog { return append(logs, a) })
}

// updateStray changes one entry in the list of stray logs. If the file cannot be written, the change lasts until the node stops.
func (d *logDir) updateStray(directory string, change func(*strayLog)) {
	err := d.changeStrayList(func(logs []strayLog) []strayLog {
		if i := slices.IndexFunc(logs, func(a strayLog) bool { return a.Directory == directory }); i >= 0 {
			change(&logs[i])
		}
		return logs
	})
	if err != nil {
		// Verdict: harmless.
		d.log.Warn("the broker cannot write the file that tracks stray directories, which hold saved copies of corrupt or truncated "+
			"logs. Those directories may not be removed automatically. Check the disk and its free space", logged.QuarantineListNotWritten, "file", d.File(strayListFile), "err", err)
	}
}

// strayEntry returns a list entry for this replica's log, with a new name for its stray directory.
func (p *Partition) strayEntry() strayLog {
	a := strayLog{Directory: commitlog.StrayDirName(p.tp()), Topic: p.topic.name, TopicID: p.topic.id, Partition: p.index, wasAssigned: true}
	a.Epoch, a.Committed = p.lastCommitted()
	return a
}

// renameToStray adds a removed log to the list of stray logs, and renames its directory. It returns false if no directory was
// renamed.
func (d *logDir) renameToStray(p *Partition, a strayLog) bool {
	if err := d.addStray(a); err != nil {
		// Verdict: harmless.
		d.log.Warn("a quarantined log could not be recorded for cleanup, so its directory is not deleted automatically. It is the "+
			"saved copy of a corrupt or truncated replica. Check the disk, and delete the directory only when all replicas are in "+
			"sync and none of its records is needed", logged.StrayDirectory,
			"partition", p.tp(), "dir", d.File(a.Directory), "err", err)
	}
	_, ok := p.disk.Rename(a.Directory)
	if !ok {
		d.forgetStray(a.Directory)
	}
	return ok
}

// quarantineCorruptLog turns a corrupt log into a stray log, which is kept until the rebuilt replica is in sync.
func (d *logDir) quarantineCorruptLog(p *Partition) {
	if a := p.strayEntry(); d.renameToStray(p, a) {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Warn("a corrupt log was quarantined in a stray directory, and the replica is re-replicated from its leader; the directory "+
			"is deleted once the replica is in sync. Check the disk", "partition", p.tp(), "dir", d.File(a.Directory))
	}
}

// lastCommitted returns the high watermark, and the leader epoch of the record before it. The epoch is -1 if it is unknown.
func (p *Partition) lastCommitted() (epoch int32, high int64) {
	high = p.highWatermark.Load()
	if p.log != nil {
		if epoch, err := p.log.EpochAt(high - 1); err == nil { // the epoch file of a log that cannot be loaded is read below
			return epoch, high
		}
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

// strayAction is what the broker does with a listed stray log.
type strayAction uint8

const (
	strayRetain          strayAction = iota // keep the log for now, because it may be the only copy of its records
	strayDelete                             // delete the log, for example because the replica is in sync again or was removed
	strayLeaveToOperator                    // keep the log but drop it from the list, so that only the operator deletes it
	strayEndFallback                        // the replica no longer needs this fallback log, which becomes strayTruncated
)

// actionFor decides from the partition's metadata what to do with this stray log. part is nil if the partition does not exist.
// A corrupt log is retained while the partition has no leader, because it is then unknown which replicas will survive. It is left
// to the operator if no image has assigned the replica to this node since the node started.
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
	case !a.wasAssigned:
		return strayLeaveToOperator
	}
	return strayDelete
}

// isContainedIn reports whether log has all records that were committed in this stray log. After an unclean election it may not.
func (a *strayLog) isContainedIn(log *commitlog.Log) (contained bool, err error) {
	end := log.EndOffset()
	if a.Epoch >= 0 && a.Committed > log.StartOffset() {
		_, end, err = log.EndOffsetForEpoch(a.Epoch)
	}
	return a.Committed <= end, err
}

// queueStrayCleanup queues cleanUpStrays in each log directory that has a stray log which, according to the image, need not be
// retained as it is. The caller holds replicaSetMu.
func (m *Manager) queueStrayCleanup(image *metadata.Image) {
	for _, d := range m.dirs {
		needsCleanup := false
		d.strays.mu.Lock()
		for i := range d.strays.logs {
			a := &d.strays.logs[i]
			part := image.TopicByID(a.TopicID).Partition(a.Partition)
			needsCleanup = a.actionFor(part, m.nodeID) != strayRetain || needsCleanup
			a.wasAssigned = a.wasAssigned || part != nil && part.HasReplica(m.nodeID)
		}
		d.strays.mu.Unlock()
		if needsCleanup && !d.Offline() {
			m.jobs = append(m.jobs, d.Queue(d.cleanUpStrays))
		}
	}
}

// cleanUpStrays carries out the strayAction of each listed stray log in the directory.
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
			doomed := d.File(commitlog.DeleteDirName(tp)) // rename first, because a crash may interrupt the deletion
			if err := d.FS().Rename(d.File(a.Directory), doomed); err != nil && !errors.Is(err, fs.ErrNotExist) {
				// Verdict: harmless.
				d.log.Warn(what+" could not be deleted; will retry",
					logged.DeletionFailed, "partition", tp, "dir", d.File(a.Directory), "err", err)
				continue
			}
			d.log.Info(what+" is deleted", "partition", tp, "dir", d.File(a.Directory), "why", why)
			d.Discard(doomed, 0)
			d.forgetStray(a.Directory)
		case strayLeaveToOperator:
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			d.log.Warn(what+" may have records that its partition lacks. The broker keeps this stray directory, does not serve it, and "+
				"will not remove it. The directory may be the only copy of those records. Inspect the records first, and only delete "+
				"the directory when nothing in it is needed", logged.StrayDirectory,
				"partition", tp, "dir", d.File(a.Directory), "committed", a.Committed)
			d.forgetStray(a.Directory)
		case strayEndFallback:
			d.updateStray(a.Directory, func(a *strayLog) { a.endFallback(m.wallTime()) })
		}
	}
}

// evaluateStray decides what to do with a stray log. It refines the result of actionFor, which knows only the metadata, with the
// state of the disk and of the replica. why is the reason to log, and is meaningful only with strayDelete.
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
	if err != nil || p.isCorrupt() {
		return strayRetain, ""
	}
	switch contained, err := a.isContainedIn(p.log); {
	case err != nil:
		return strayRetain, ""
	case !contained:
		return strayLeaveToOperator, ""
	}
	return strayDelete, "the replica is in sync again"
}
