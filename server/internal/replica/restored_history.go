package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A broker that starts with logs and without metadata may have followed another history than the controllers have now. Its logs can
// then have other records than the leaders' at the same offsets and leader epochs, and no fetch diverges. So:
//
//  1. It registers as one that vouches for no log, and loses its places in the ISR and the ELR (controller/restored_dirs.go).
//  2. Each replica compares its last batch with the leader's before its position counts (boundary_batch.go).
//
// An empty file in each log directory keeps the duty over a crash. Its name says which step is due. Kafka ignores both names.
const (
	unregisteredFile = "millrace-without-metadata"
	uncomparedFile   = "millrace-uncompared"
)

// historyCheckInterval is how often such a broker looks whether the duty has ended.
const historyCheckInterval = 5 * time.Second

// historyCheck is what these files say.
type historyCheck struct {
	// unregistered is true if Load has found that step 1 is due.
	unregistered bool
	// uncompared is true until all partitions of this broker have had all their replicas in sync.
	uncompared atomic.Bool
}

// NoteMissingMetadata marks the directories that have logs, and returns the files that are new, also with an error. A node calls it
// before it gets metadata in the place of none.
func NoteMissingMetadata(fsys vfs.FS, dirs []Dir) (made []string, err error) {
	isLog := func(e fs.DirEntry) bool {
		tp, ok := commitlog.ParseDirName(e.Name())
		return ok && e.IsDir() && tp.Topic != kafka.MetadataTopic
	}
	for _, d := range dirs {
		entries, _ := fsys.ReadDir(d.Path) // Load takes a directory offline that cannot be listed
		if !slices.ContainsFunc(entries, isLog) {
			continue
		}
		file := path.Join(d.Path, unregisteredFile)
		_, before := fsys.Stat(file)
		if err := vfs.WriteFileAtomic(fsys, file, nil); err != nil {
			return made, fmt.Errorf("record that the logs in %s have lost their metadata: %w", d.Path, err)
		}
		if errors.Is(before, fs.ErrNotExist) {
			made = append(made, file)
		}
	}
	return made, nil
}

// hasFile reports whether the directory has a file, or cannot say.
func (d *logDir) hasFile(name string) bool {
	_, err := d.FS().Stat(d.File(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// loadHistory reads which step is due.
func (d *logDir) loadHistory() {
	h := &d.manager.history
	h.unregistered = h.unregistered || d.hasFile(unregisteredFile)
	if h.unregistered || d.hasFile(uncomparedFile) {
		h.uncompared.Store(true)
	}
}

// RegistrationEpoch returns the previous broker epoch for BrokerRegistration.
func (m *Manager) RegistrationEpoch() int64 {
	epoch := m.PreviousBrokerEpoch()
	if m.history.unregistered || epoch < 0 && m.broker.DistrustsUncleanStop {
		return replication.UntrustedBrokerEpoch
	}
	return epoch
}

// watchHistory moves the file on as the steps end. The first image has the registration, so step 1 is over when it is first called.
// A change that fails, or that a crash takes back, only has a step repeated.
func (d *logDir) watchHistory() {
	m := d.manager
	if d.Offline() {
		return
	}
	var err error
	if d.hasFile(unregisteredFile) {
		err = d.FS().Rename(d.File(unregisteredFile), d.File(uncomparedFile))
	}
	if m.history.uncompared.Load() && !allInSync(m.image.Load(), m.nodeID) {
		d.After(historyCheckInterval, d.watchHistory)
	} else {
		m.history.uncompared.Store(false)
		if d.hasFile(uncomparedFile) {
			err = errors.Join(err, d.FS().Remove(d.File(uncomparedFile)))
		}
	}
	if err != nil {
		d.log.Warn("the broker cannot rename or remove the marker file "+uncomparedFile+" in a log directory. After its next start, "+
			"the broker may needlessly repeat a check of its replicas against their leaders. Check the disk", "dir", d.Path, "err", err)
	}
}

// allInSync reports whether the partitions of a broker have all their replicas in sync. That its own are is not enough: as a leader it
// has compared nothing.
func allInSync(image *metadata.Image, broker int32) bool {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.HasReplica(broker) && len(p.ISR) < len(p.Replicas) {
				return false
			}
		}
	}
	return true
}

// mayHaveOtherHistory reports whether the log may end with records of another history.
func (p *Partition) mayHaveOtherHistory() bool {
	return p.uncompared.Load() && p.dir.manager.history.uncompared.Load()
}
