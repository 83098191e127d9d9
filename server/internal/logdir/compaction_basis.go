package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/internal/kafka"
)

// basisFile stores the compaction basis of each log that has one, as a line
// `topic-id partition epoch offset clean purged complete-end`. The file is created when the first log gets a basis. Earlier releases
// read and write only the first four fields.
const basisFile = "millrace-compaction-basis"

// CompactionBasis records what compaction has removed from a log, on this broker or on the replicas from which the log was fetched.
// Followers use it to decide whether they can continue their logs from a leader's. replication.CompactionBasis explains the fields.
// The zero value means that nothing was removed.
type CompactionBasis struct {
	Epoch       int32 `json:"epoch"`
	Offset      int64 `json:"offset"`
	Clean       int64 `json:"clean"`
	Purged      int64 `json:"purged"`
	CompleteEnd int64 `json:"whole,omitempty"`
}

// basisCheckpoint has the compaction bases of all logs of a directory, and tracks whether basisFile is up to date.
type basisCheckpoint struct {
	saveMu sync.Mutex // held while the file is written; taken before mu

	mu sync.Mutex
	// current has the bases in memory. changes counts the changes to them, and saved is the count that the file reflects.
	current        map[kafka.TopicIDPartition]*CompactionBasis
	changes, saved uint64
}

// of returns the compaction basis of a replica, or nil.
func (b *basisCheckpoint) of(log kafka.TopicIDPartition) *CompactionBasis {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.current[log]
}

// Basis returns the compaction basis of the log. It takes no lock.
func (l *Log) Basis() CompactionBasis {
	if b := l.basis.Load(); b != nil {
		return *b
	}
	return CompactionBasis{}
}

// UpdateCompactionBasis changes the log's compaction basis in memory. The caller must call SaveCompactionBases before it makes the change
// to the log that the new basis describes. change runs under a lock, and must not do I/O.
func (l *Log) UpdateCompactionBasis(change func(CompactionBasis) CompactionBasis) {
	b := &l.dir.compactionBases
	b.mu.Lock()
	defer b.mu.Unlock()
	old := l.Basis()
	now := change(old)
	if now == old || l.Removed() {
		return
	}
	if now.Offset == 0 {
		b.put(l, nil)
	} else {
		b.put(l, &now)
	}
	b.changes++
	l.dir.HighWatermarkMoved()
}

// put sets the compaction basis of a log, or removes it if basis is nil. The caller holds mu.
func (b *basisCheckpoint) put(l *Log, basis *CompactionBasis) {
	l.basis.Store(basis)
	if basis == nil {
		delete(b.current, l.key())
		return
	}
	if b.current == nil {
		b.current = map[kafka.TopicIDPartition]*CompactionBasis{}
	}
	b.current[l.key()] = basis
}

// restoreCompactionBasis gives a log that Load has found its saved compaction basis. This release always saves the basis before the cleaner
// checkpoint (FirstDirty). So if that checkpoint is further than the basis, an earlier release or Apache Kafka has compacted the log.
// The basis is then raised, because any tombstone may have been removed.
func (l *Log) restoreCompactionBasis() {
	b, firstDirty := &l.dir.compactionBases, l.FirstDirty()
	b.mu.Lock()
	l.basis.Store(b.current[l.key()])
	b.mu.Unlock()
	if l.log == nil || firstDirty > l.log.EndOffset() {
		return
	}
	l.UpdateCompactionBasis(func(basis CompactionBasis) CompactionBasis {
		if firstDirty > basis.Offset {
			return CompactionBasis{Epoch: max(l.log.LastEpoch(), 0), Offset: firstDirty, Clean: firstDirty, Purged: firstDirty}
		}
		if firstDirty > basis.Clean {
			basis.Clean, basis.Purged = firstDirty, firstDirty
		}
		return basis
	})
}

// dropCompactionBasis drops the compaction basis of a removed log. Call it after the log's directory is renamed, because until then a crash
// brings the log back. The replica may have a new log with a basis of its own by now, which stays. With noNewerLog, the caller
// guarantees that there is no such log, and any basis of the replica is dropped.
func (l *Log) dropCompactionBasis(noNewerLog bool) {
	b := &l.dir.compactionBases
	b.mu.Lock()
	defer b.mu.Unlock()
	if known := b.current[l.key()]; known != nil && (noNewerLog || known == l.basis.Load()) {
		delete(b.current, l.key())
		b.changes++
	}
}

// SaveCompactionBases durably saves, in one write, the records of what compaction has removed from each log.
func (d *Dir) SaveCompactionBases() error {
	err := d.saveCompactionBasesNow()
	if err != nil {
		d.handleSaveError(&d.highWatermarks, err)
	}
	return err
}

// unsaved reports whether the bases have changes that the file lacks, and returns the change count. If they have, and the argument
// clone is true, it also returns a copy of the compaction bases.
func (b *basisCheckpoint) unsaved(clone bool) (now map[kafka.TopicIDPartition]*CompactionBasis, changes uint64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ok = b.changes != b.saved; ok && clone {
		now = maps.Clone(b.current)
	}
	return now, b.changes, ok
}

func (d *Dir) saveCompactionBasesNow() error {
	b := &d.compactionBases
	if _, _, unsaved := b.unsaved(false); !unsaved {
		return nil
	}
	b.saveMu.Lock()
	defer b.saveMu.Unlock()
	now, changes, unsaved := b.unsaved(true)
	if !unsaved || d.Offline() {
		return nil
	}
	var text []byte
	for _, log := range sortedKeys(now) {
		x := now[log]
		text = fmt.Appendf(text, "%s %d %d %d %d %d %d\n", log.TopicID, log.Partition, x.Epoch, x.Offset, x.Clean, x.Purged, x.CompleteEnd)
	}
	if err := d.WithReserve(func() error { return writeCheckedFile(d.fs, d.File(basisFile), text) }); err != nil {
		return fmt.Errorf("write %s: %w", basisFile, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.saved = changes
	return nil
}

// loadCompactionBases reads basisFile. A corrupt file, or a line that cannot be parsed, is skipped with a warning.
func (d *Dir) loadCompactionBases() error {
	text, err := readCheckedFile(d.fs, d.File(basisFile))
	if errors.Is(err, errChecksum) {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		d.log.Warn("ignoring an unreadable checkpoint file, "+basisFile+"; followers of compacted partitions may be re-replicated",
			"dir", d.Path, "file", d.File(basisFile), "err", err)
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	d.compactionBases.current = map[kafka.TopicIDPartition]*CompactionBasis{}
	for line := range strings.Lines(string(text)) {
		log, basis, ok := parseBasis(line)
		if !ok {
			// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps
			// a copy.
			d.log.Warn("ignoring a malformed line of a compaction checkpoint; no action is needed unless this repeats",
				"file", d.File(basisFile), "line", line)
			continue
		}
		d.compactionBases.current[log] = &basis
	}
	return err
}

// parseBasis parses a line of basisFile. A line from an earlier release does not say which tombstones were removed, so the result
// assumes that any below Offset were.
func parseBasis(line string) (log kafka.TopicIDPartition, b CompactionBasis, ok bool) {
	var id string
	n, _ := fmt.Sscan(line, &id, &log.Partition, &b.Epoch, &b.Offset, &b.Clean, &b.Purged, &b.CompleteEnd)
	if n < 4 {
		return log, b, false
	}
	if n < 6 {
		b.Clean, b.Purged = b.Offset, b.Offset
	}
	b.Clean = max(b.Clean, b.Purged)
	var err error
	log.TopicID, err = kafka.ParseUUID(id)
	return log, b, err == nil && b.Epoch >= 0 && b.Offset > 0 && b.Purged >= 0 && b.Clean <= b.Offset
}
