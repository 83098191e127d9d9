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

// basisFile has a line `topic-id partition epoch offset` for each log with a Basis. It exists once a log has had one.
const basisFile = "millrace-compaction-basis"

// Basis is what the gaps in a copied log rely on: values are missing in favour of later records, which the leader of Epoch had
// below Offset. If an unclean election drops those records, the log lacks values that the new leader has. The zero value means no
// such gaps.
type Basis struct {
	Epoch  int32
	Offset int64
}

// bases are those of a directory's logs.
type bases struct {
	saving sync.Mutex // held while the file is written; taken before mu

	mu sync.Mutex
	// now is what applies, and saved what the file has. changed says that they differ, and urgent that SaveBases must write.
	now, saved      map[kafka.TopicIDPartition]Basis
	changed, urgent bool
}

// Basis returns the basis of the log. It reads memory only.
func (l *Log) Basis() Basis {
	b := &l.dir.bases
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now[l.key()]
}

// SetBasis changes the basis in memory. It is saved with the high watermarks. SaveBases saves it at once if the saved offset lies
// below covering, or above the new offset.
func (l *Log) SetBasis(basis Basis, covering int64) {
	if l.dir.bases.set(l.key(), basis, covering) {
		l.dir.HighWatermarkMoved()
	}
}

func (b *bases) set(log kafka.TopicIDPartition, basis Basis, covering int64) (changed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	saved := b.saved[log].Offset
	b.urgent = b.urgent || saved < covering || saved > basis.Offset
	if b.now[log] == basis {
		return false
	}
	if b.now == nil {
		b.now = map[kafka.TopicIDPartition]Basis{}
	}
	if b.now[log], b.changed = basis, true; basis.Offset == 0 {
		delete(b.now, log)
	}
	return true
}

// SaveBases makes the urgent changes of all logs durable, in one write. It must precede the appends that rely on them.
func (d *Dir) SaveBases() error {
	d.bases.mu.Lock()
	urgent := d.bases.urgent
	d.bases.mu.Unlock()
	if !urgent {
		return nil
	}
	err := d.saveBasesNow()
	if err != nil {
		d.notSaved(&d.highs, err)
	}
	return err
}

func (d *Dir) saveBasesNow() error {
	b := &d.bases
	b.saving.Lock()
	defer b.saving.Unlock()
	b.mu.Lock()
	if !b.changed || d.Offline() {
		b.urgent = false
		b.mu.Unlock()
		return nil
	}
	now := maps.Clone(b.now)
	b.changed = false
	b.mu.Unlock()
	var text []byte
	for _, log := range sortedKeys(now) {
		text = fmt.Appendf(text, "%s %d %d %d\n", log.TopicID, log.Partition, now[log].Epoch, now[log].Offset)
	}
	err := d.WithReserve(func() error { return vfs.WriteFileAtomic(d.fs, d.File(basisFile), text) })
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.changed = true
		return fmt.Errorf("write %s: %w", basisFile, err)
	}
	b.saved, b.urgent = now, b.urgent && b.changed
	return nil
}

// loadBases reads the file. A line that cannot be parsed is left out with a warning.
func (d *Dir) loadBases() error {
	text, err := vfs.ReadFile(d.fs, d.File(basisFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	saved := map[kafka.TopicIDPartition]Basis{}
	for line := range strings.Lines(string(text)) {
		var id string
		var log kafka.TopicIDPartition
		var basis Basis
		_, bad := fmt.Sscan(line, &id, &log.Partition, &basis.Epoch, &basis.Offset)
		if bad == nil {
			log.TopicID, bad = kafka.ParseUUID(id)
		}
		if bad != nil || basis.Epoch < 0 || basis.Offset <= 0 {
			d.log.Warn("a line cannot be read and is left out", "file", d.File(basisFile), "line", line)
			continue
		}
		saved[log] = basis
	}
	d.bases.now, d.bases.saved = maps.Clone(saved), saved
	return err
}
