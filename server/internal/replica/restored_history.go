package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replication"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// A broker that starts with logs but without metadata may have followed a different history of the cluster than the one that the
// controllers have now. Its logs can then have different records than the leaders' at the same offsets and leader epochs, and no
// fetch detects the divergence. So the broker takes two steps:
//
//  1. It registers as a broker whose logs cannot be trusted, which removes it from every ISR and ELR (controller/restored_dirs.go).
//  2. Each replica compares its last batch with the leader's before its position counts (boundary_batch.go).
//
// An empty marker file in each log directory makes these steps survive a crash. Its name says which step comes next. Kafka ignores
// both names.
const (
	unregisteredFile = "millrace-without-metadata"
	uncomparedFile   = "millrace-uncompared"
)

// historyCheckInterval is how often a broker that started without metadata checks whether the comparison of its logs has finished.
const historyCheckInterval = 5 * time.Second

// historyCheck is the in-memory state of the marker files unregisteredFile and uncomparedFile.
type historyCheck struct {
	// mustRegisterUntrusted is true if Load has found unregisteredFile, so that the broker must register with untrusted logs.
	mustRegisterUntrusted bool
	// logsUnchecked is true from a start with either marker file until all partitions of this broker have had all their replicas in
	// sync. Until then, the broker's logs may differ from those of the other replicas at the same offsets and leader epochs.
	logsUnchecked atomic.Bool
}

// NoteMissingMetadata creates unregisteredFile in each log directory that has logs. It returns the files that did not exist before,
// even with an error. A node that has no metadata calls it before it obtains any.
func NoteMissingMetadata(fsys vfs.FS, dirs []Dir) (made []string, err error) {
	isLog := func(e fs.DirEntry) bool {
		tp, ok := commitlog.ParseDirName(e.Name())
		return ok && e.IsDir() && tp.Topic != kafka.MetadataTopic
	}
	for _, d := range dirs {
		entries, _ := fsys.ReadDir(d.Path) // Load takes a directory offline if it cannot be listed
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

// hasFile reports whether the log directory has a file of that name. It also returns true if that cannot be determined.
func (d *logDir) hasFile(name string) bool {
	_, err := d.FS().Stat(d.File(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// loadHistory reads the directory's marker files into Manager.history.
func (d *logDir) loadHistory() {
	h := &d.manager.history
	h.mustRegisterUntrusted = h.mustRegisterUntrusted || d.hasFile(unregisteredFile)
	if h.mustRegisterUntrusted || d.hasFile(uncomparedFile) {
		h.logsUnchecked.Store(true)
	}
}

// RegistrationEpoch returns the previous broker epoch to send in BrokerRegistration. It is replication.UntrustedBrokerEpoch if the
// controller must not assume that this broker's logs are complete.
func (m *Manager) RegistrationEpoch() int64 {
	if m.history.mustRegisterUntrusted {
		return replication.UntrustedBrokerEpoch
	}
	return m.PreviousBrokerEpoch()
}

// RegistersDistrusted reports whether the only doubt about this broker's logs is an unclean shutdown with
// unclean.shutdown.trust.enable=false. Its replicas then stay eligible (controller/distrusted.go).
func (m *Manager) RegistersDistrusted() bool {
	return !m.history.mustRegisterUntrusted && m.broker.DistrustsUncleanStop && m.PreviousBrokerEpoch() < 0
}

// BrokerEpoch returns the epoch for the marker of a clean shutdown.
func (d *logDir) BrokerEpoch() int64 { return d.manager.brokerEpoch.Load() }

// watchHistory maintains the marker file of a broker that started without metadata. It renames unregisteredFile to uncomparedFile at
// once, because it first runs after a metadata image has shown the broker's registration. It removes uncomparedFile when all replicas
// are in sync. If a change of the file fails or is lost in a crash, the next start only repeats the untrusted registration or the
// comparison of the logs.
func (d *logDir) watchHistory() {
	m := d.manager
	if d.Offline() {
		return
	}
	var err error
	if d.hasFile(unregisteredFile) {
		err = d.FS().Rename(d.File(unregisteredFile), d.File(uncomparedFile))
	}
	if m.history.logsUnchecked.Load() && !allInSync(m.image.Load(), m.nodeID) {
		d.After(historyCheckInterval, d.watchHistory)
	} else {
		m.history.logsUnchecked.Store(false)
		if d.hasFile(uncomparedFile) {
			err = errors.Join(err, d.FS().Remove(d.File(uncomparedFile)))
		}
	}
	if err != nil {
		// Verdict: harmless.
		d.log.Warn("the broker cannot rename or remove the marker file "+uncomparedFile+" in a log directory. After its next start, "+
			"the broker may needlessly repeat a check of its replicas against their leaders. Check the disk", "dir", d.Path, "err", err)
	}
}

// allInSync reports whether all partitions of a broker have all their replicas in sync. It is not enough that the broker's own
// replicas are, because where it is the leader, it has not compared its log with any other.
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

// mayHaveOtherHistory reports whether the log may end with records from a different history of the cluster: the broker has started
// without metadata, and this log has not been compared with a leader's yet.
func (p *Partition) mayHaveOtherHistory() bool {
	return p.lastBatchUnchecked.Load() && p.dir.manager.history.logsUnchecked.Load()
}
