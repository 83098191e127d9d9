package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// basisFile has a line `topic-id partition epoch offset clean purged whole` for each log with a Basis. It exists once a log has had one.
// Earlier releases read and write the first four fields.
const basisFile = "millrace-compaction-basis"

// CompactionBasis says what compaction has removed from a log, here or on the replicas that it was copied from. replication.CompactionBasis explains it.
// The zero value means nothing.
type CompactionBasis struct {
	Epoch       int32 `json:"epoch"`
	Offset      int64 `json:"offset"`
	Clean       int64 `json:"clean"`
	Purged      int64 `json:"purged"`
	CompleteEnd int64 `json:"whole,omitempty"`
}

// basisCheckpoint are those of a directory's logs.
type basisCheckpoint struct {
	saveMu sync.Mutex // held while the file is written; taken before mu

	mu sync.Mutex
	// current is what applies. changes counts what SaveBases must write, and saved what it has written.
	current        map[kafka.TopicIDPartition]*CompactionBasis
	changes, saved uint64
}

// of returns the basis of a replica, or nil.
func (b *basisCheckpoint) of(log kafka.TopicIDPartition) *CompactionBasis {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.current[log]
}

// Basis returns the basis of the log. It takes no lock.
func (l *Log) Basis() CompactionBasis {
	if b := l.basis.Load(); b != nil {
		return *b
	}
	return CompactionBasis{}
}

// ChangeBasis changes the basis in memory. SaveBases must precede the change of the log that it describes. change must read memory only.
func (l *Log) ChangeBasis(change func(CompactionBasis) CompactionBasis) {
	b := &l.dir.bases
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

// put gives a log a basis, or none. The caller holds mu.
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

// claimBasis gives a log that Load found its basis. This release saves Clean before FirstDirty. So if the log is compacted
// further, an earlier release or Apache Kafka has done that, and any tombstone may be gone.
func (l *Log) claimBasis() {
	b, firstDirty := &l.dir.bases, l.FirstDirty()
	b.mu.Lock()
	l.basis.Store(b.current[l.key()])
	b.mu.Unlock()
	if l.log == nil || firstDirty > l.log.EndOffset() {
		return
	}
	l.ChangeBasis(func(basis CompactionBasis) CompactionBasis {
		if firstDirty > basis.Offset {
			return CompactionBasis{Epoch: max(l.log.LastEpoch(), 0), Offset: firstDirty, Clean: firstDirty, Purged: firstDirty}
		}
		if firstDirty > basis.Clean {
			basis.Clean, basis.Purged = firstDirty, firstDirty
		}
		return basis
	})
}

// forgetBasis follows the renaming of a log's directory: until then a crash brings the log back. The next log of the replica may have a
// basis already. unclaimed says that there is none.
func (l *Log) forgetBasis(unclaimed bool) {
	b := &l.dir.bases
	b.mu.Lock()
	defer b.mu.Unlock()
	if known := b.current[l.key()]; known != nil && (unclaimed || known == l.basis.Load()) {
		delete(b.current, l.key())
		b.changes++
	}
}

// SaveBases makes the changes of all logs durable, in one write.
func (d *Dir) SaveBases() error {
	err := d.saveBasesNow()
	if err != nil {
		d.handleSaveError(&d.highWatermarks, err)
	}
	return err
}

// unsaved returns the bases and the count of their changes, or false if the file has them.
func (b *basisCheckpoint) unsaved(clone bool) (now map[kafka.TopicIDPartition]*CompactionBasis, changes uint64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ok = b.changes != b.saved; ok && clone {
		now = maps.Clone(b.current)
	}
	return now, b.changes, ok
}

func (d *Dir) saveBasesNow() error {
	b := &d.bases
	if _, _, due := b.unsaved(false); !due {
		return nil
	}
	b.saveMu.Lock()
	defer b.saveMu.Unlock()
	now, changes, due := b.unsaved(true)
	if !due || d.Offline() {
		return nil
	}
	var text []byte
	for _, log := range sortedKeys(now) {
		x := now[log]
		text = fmt.Appendf(text, "%s %d %d %d %d %d %d\n", log.TopicID, log.Partition, x.Epoch, x.Offset, x.Clean, x.Purged, x.CompleteEnd)
	}
	if err := d.WithReserve(func() error { return vfs.WriteFileAtomic(d.fs, d.File(basisFile), text) }); err != nil {
		return fmt.Errorf("write %s: %w", basisFile, err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.saved = changes
	return nil
}

// loadBases reads the file. A line that cannot be parsed is left out with a warning.
func (d *Dir) loadBases() error {
	text, err := vfs.ReadFile(d.fs, d.File(basisFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	d.bases.current = map[kafka.TopicIDPartition]*CompactionBasis{}
	for line := range strings.Lines(string(text)) {
		log, basis, ok := parseBasis(line)
		if !ok {
			d.log.Warn("ignoring a malformed line of a compaction checkpoint; no action is needed unless this repeats",
				"file", d.File(basisFile), "line", line)
			continue
		}
		d.bases.current[log] = &basis
	}
	return err
}

// parseBasis reads a line. One of an earlier release does not say which tombstones are gone, so any may be.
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
