package logdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// floorFile is the name of the durable floor in a log directory.
const floorFile = "millrace-durable-floor"

// The durable floor records how far each log of a directory was flushed when records were acknowledged. After a crash, a bad batch below a
// log's floor was once good on the disk, so it is damage and must be reported. A bad batch above it may be a torn write.
//
// The file is a header and then entries of one size, appended by each round of group commit:
//
//	header   0       8         10        12                          28       32
//	         ┌───────┬─────────┬─────────┬───────────────────────────┬────────┐
//	         │ magic │ version │ size of │ zeros                     │ CRC-32C│
//	         │MRFLOOR│ = 1     │ entry=32│                           │ of 0–28│
//	         └───────┴─────────┴─────────┴───────────────────────────┴────────┘
//	entry    0                          16          20           28       32
//	         ┌──────────────────────────┬───────────┬────────────┬────────┐
//	         │ topic id                 │ partition │ flushed    │ CRC-32C│
//	         │                          │ int32     │ int64      │ of 0–28│
//	         └──────────────────────────┴───────────┴────────────┴────────┘
//
// The first of the zeros is 1 if log starts are saved before segments are deleted. With an older file, a log that begins above its saved
// start has not necessarily lost anything.
//
// All numbers are big-endian. Sixteen entries fill a sector, so a partly written file never tears an entry. Each has its own checksum, so a
// bad one affects no other. The greatest good entry of a replica applies: a drain of the journal records how far a log was flushed when the
// drain began, and rounds may have recorded more since.
//
// An entry with a negative offset ends a replica that was deleted or moved away, and cancels the entries before it. The offset is -1-run:
// what the journal has of the replica in that run and earlier ones is cancelled too, because the replica may come back under the same id
// (journal.go).
//
// An entry for partition -1-n marks partition n: its log may have records that were acknowledged from the page cache. The mark is durable
// before the first such record is appended. The offset -1 removes it, once everything is flushed in class disk. After an unclean stop a
// marked replica may lack its tail, whatever the topic's class is by then.
const (
	floorMagic      = "MRFLOOR\x00"
	floorVersion    = 1
	floorHeaderSize = 32
	floorEntrySize  = 32
	floorStarts     = 12 // where the header says that starts are saved
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// durableFloor is that file. mu keeps writes and rewrites apart.
type durableFloor struct {
	fs   vfs.FS
	path string
	// withReserve is Dir.WithReserve, or nil during Load.
	withReserve func(write func() error) error

	mu    sync.Mutex
	file  vfs.File
	size  int64
	batch []byte // the buffer of write
	// unwritten are entries that found no space on the disk. They are written before the next ones.
	unwritten []byte
	// dirty is true when size is past what was synced.
	dirty atomic.Bool
	// pendingEnds are the replicas whose end is not durable yet, which lasts only on a full disk; ends is true if there are any. A replica that
	// comes back under the same id must not be flushed until then, or a start would apply the old floor and journal to it.
	pendingEnds    map[kafka.TopicIDPartition]struct{}
	hasPendingEnds atomic.Bool
	// rewrittenSize is the size after the last rewrite.
	rewrittenSize int64
	// torn is how many entries at the end of the file a crash left incomplete.
	torn int
	// savesStarts is true if the process that wrote the file saved log starts before it deleted segments.
	savesStarts bool
	// ended are the replicas that were ended while a run of the journal had bytes of them, with that run.
	ended map[kafka.TopicIDPartition]uint64
	// cached are the replicas that are marked.
	cached map[kafka.TopicIDPartition]struct{}
	// limits are the logs whose files are being cut or replaced (rewrite.go), and held counts them.
	limits    map[*Log]*rewriteLimit
	numLimits atomic.Int32

	renamed        bool                     // the directory was not synced since the file got its name; guarded by mu
	retryOnFDLimit func(func() error) error // Dir.RetryOnFDLimit
}

// openFloor reads the floor of a directory; rewrite then opens it for writing. bad counts the entries with a wrong checksum, except the last
// ones, which a crash may have torn.
func openFloor(fsys vfs.FS, dir string) (f *durableFloor, floors map[kafka.TopicIDPartition]int64, bad int, err error) {
	f = &durableFloor{fs: fsys, path: path.Join(dir, floorFile)}
	data, err := vfs.ReadFile(fsys, f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, map[kafka.TopicIDPartition]int64{}, 0, nil
	}
	if err != nil {
		return nil, nil, 0, err
	}
	floors, bad, err = parseFloors(data)
	f.ended = parseEnded(data)
	f.cached = parseCached(data)
	_, f.torn = eachFloor(data, func(kafka.TopicIDPartition, int64) {})
	f.savesStarts = len(data) >= floorHeaderSize && crc32.Checksum(data[:28], castagnoli) == binary.BigEndian.Uint32(data[28:]) && data[floorStarts] == 1
	return f, floors, bad, err
}

// parseFloors parses the file. It ignores a partial entry at the end, which a crash may leave.
func parseFloors(data []byte) (floors map[kafka.TopicIDPartition]int64, bad int, err error) {
	floors = map[kafka.TopicIDPartition]int64{}
	if len(data) < floorHeaderSize {
		return floors, 0, nil // a crash before the first sync
	}
	header := data[:floorHeaderSize]
	// A header that has the checksum of this version is of this version, with a flipped bit.
	ours := string(header[28:]) == string(appendFloorHeader(nil)[28:])
	switch v := binary.BigEndian.Uint16(header[8:]); {
	case string(header[:8]) != floorMagic, v != floorVersion && ours:
		bad++ // the entries have their own checksums, and their size has never changed
	case v != floorVersion:
		return nil, 0, fmt.Errorf("%s has version %d and this build reads %d: start the version of Millrace that wrote it",
			floorFile, v, floorVersion)
	}
	lost, _ := eachFloor(data, func(log kafka.TopicIDPartition, flushed int64) {
		if log.Partition < 0 {
			return
		}
		if floors[log] = max(floors[log], flushed); flushed < 0 {
			delete(floors, log)
		}
	})
	return floors, bad + lost, nil
}

// parseEnded returns the replicas that the file ends, each with the last run of the journal that may have its bytes.
func parseEnded(data []byte) map[kafka.TopicIDPartition]uint64 {
	ended := map[kafka.TopicIDPartition]uint64{}
	eachFloor(data, func(log kafka.TopicIDPartition, flushed int64) {
		if flushed < -1 {
			ended[log] = uint64(-1 - flushed)
		}
	})
	return ended
}

// parseCached returns the replicas that the file marks.
func parseCached(data []byte) map[kafka.TopicIDPartition]struct{} {
	cached := map[kafka.TopicIDPartition]struct{}{}
	eachFloor(data, func(log kafka.TopicIDPartition, flushed int64) {
		if log.Partition >= 0 {
			return
		}
		log.Partition = -1 - log.Partition
		if cached[log] = struct{}{}; flushed < 0 {
			delete(cached, log)
		}
	})
	return cached
}

// eachFloor calls do for every entry with a correct checksum. bad counts the wrong ones before the last correct one, and torn those after
// it.
func eachFloor(data []byte, do func(log kafka.TopicIDPartition, flushed int64)) (bad, torn int) {
	if len(data) < floorHeaderSize {
		return 0, 0
	}
	for rest := data[floorHeaderSize:]; len(rest) >= floorEntrySize; rest = rest[floorEntrySize:] {
		e := rest[:floorEntrySize]
		if crc32.Checksum(e[:28], castagnoli) != binary.BigEndian.Uint32(e[28:]) {
			torn++
			continue
		}
		bad, torn = bad+torn, 0
		key := kafka.TopicIDPartition{TopicID: kafka.TopicID(e[:16]), Partition: int32(binary.BigEndian.Uint32(e[16:]))}
		do(key, int64(binary.BigEndian.Uint64(e[20:])))
	}
	return bad, torn
}

func appendFloorHeader(b []byte) []byte {
	at := len(b)
	b = append(b, floorMagic...)
	b = binary.BigEndian.AppendUint16(b, floorVersion)
	b = binary.BigEndian.AppendUint16(b, floorEntrySize)
	b = append(b, make([]byte, 16)...)
	b[at+floorStarts] = 1
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[at:], castagnoli))
}

func appendFloor(b []byte, id kafka.TopicID, partition int32, flushed int64) []byte {
	at := len(b)
	b = append(b, id[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(partition))
	b = binary.BigEndian.AppendUint64(b, uint64(flushed))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[at:], castagnoli))
}

// write appends the floors of the logs that were synced directly. They reach the disk with the next sync.
func (f *durableFloor) write(items []syncItem) error {
	if !slices.ContainsFunc(items, syncItem.syncedDirectly) {
		return nil
	}
	return f.append(func([]byte) []byte {
		f.batch = f.batch[:0]
		for i := range items {
			if l := items[i].log; items[i].syncedDirectly() {
				f.batch = f.appendOf(f.batch, l, l.log.Flushed())
			}
		}
		return f.batch
	})
}

// appendOf appends the floor of a log that was flushed up to an offset. It allows for a truncation since then. The caller holds mu.
func (f *durableFloor) appendOf(b []byte, l *Log, flushed int64) []byte {
	flushed = min(flushed, l.log.Flushed())
	if h := f.limits[l]; h != nil && !h.released {
		flushed = min(flushed, h.keep)
	}
	if flushed < 0 {
		return b
	}
	return appendFloor(b, l.id, l.name.Partition, flushed)
}

// bounded lowers an offset to what may be saved while the files of the log are being changed. It returns false if nothing may be saved.
func (f *durableFloor) bounded(l *Log, offset int64) (int64, bool) {
	if f == nil || f.numLimits.Load() == 0 {
		return offset, true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if h := f.limits[l]; h != nil && !h.released {
		offset = min(offset, h.keep)
	}
	return offset, offset >= 0
}

// beginRewrite ends a replica for all runs of the journal up to run, and gives it a floor of at most keep, in one durable write. Until release, no
// later floor is higher. Here a full disk is an error, but the entries still apply.
func (f *durableFloor) beginRewrite(l *Log, keep int64, run uint64) error {
	if err := f.lockWithDurableName(); err != nil {
		return err
	}
	defer f.mu.Unlock()
	old := f.limits[l]
	if old != nil && !old.released {
		return errChanging
	}
	if f.limits == nil {
		f.limits = map[*Log]*rewriteLimit{}
	}
	f.limits[l] = &rewriteLimit{keep: keep, done: make(chan struct{})}
	if run > 0 {
		f.noteEnded(l.key(), run)
	}
	entries := appendFloor(nil, l.id, l.name.Partition, -1-int64(run))
	if err := f.put(f.appendOf(entries, l, l.log.Flushed()), true); err != nil {
		if delete(f.limits, l); old != nil {
			f.limits[l] = old
		}
		return err
	}
	f.numLimits.Store(int32(len(f.limits)))
	return nil
}

// release reports that the files of a log have been changed. The journal may take the log again from the next round on, which has not seen
// the old files.
func (f *durableFloor) release(l *Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if h := f.limits[l]; h != nil && !h.released {
		h.released = true
		close(h.done)
	}
}

// forgetReleased is called before a full round looks at any log.
func (f *durableFloor) forgetReleased() {
	if f.numLimits.Load() == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.limits, func(_ *Log, h *rewriteLimit) bool { return h.released })
	f.numLimits.Store(int32(len(f.limits)))
}

// limitOf returns the limit that applies to a log from settle until the first round after release, or nil.
func (f *durableFloor) limitOf(l *Log) *rewriteLimit {
	if f.numLimits.Load() == 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.limits[l]
}

func (f *durableFloor) noteEnded(log kafka.TopicIDPartition, run uint64) {
	if f.ended == nil {
		f.ended = map[kafka.TopicIDPartition]uint64{}
	}
	f.ended[log] = run
}

// writeWithReserve runs a write, with the help of the reserve if the disk is full.
func (f *durableFloor) writeWithReserve(write func() error) error {
	if f.withReserve != nil {
		return f.withReserve(write)
	}
	return write()
}

// append appends the entries that add returns. add runs under mu, so that no entry of a replica can follow the one that ends it. A full disk
// is not an error: deleting a topic to free space must work, and a floor that lags only detects less damage.
func (f *durableFloor) append(add func(b []byte) []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.put(add(nil), false); !isFull(err) {
		return err
	}
	return nil
}

// put writes the late entries and then these, and syncs the file if asked to. After an error all of them are late: the file may have any
// of them, and a shorter write would leave some behind its own. The caller holds mu.
func (f *durableFloor) put(entries []byte, sync bool) error {
	if len(f.unwritten) > 0 {
		entries = append(f.unwritten, entries...)
	}
	if len(entries) == 0 {
		return nil
	}
	err := f.writeWithReserve(func() error {
		if _, err := f.file.WriteAt(entries, f.size); err != nil || !sync {
			return err
		}
		return f.file.Sync()
	})
	if err != nil {
		f.unwritten = append([]byte(nil), entries...)
		return fmt.Errorf("write the flushed-offset checkpoint: %w", err)
	}
	f.unwritten = nil
	f.size += int64(len(entries))
	f.dirty.Store(true)
	if sync {
		f.synced()
	}
	return nil
}

// end ends replicas, durably unless the disk is full. It also retries those that a full disk kept from being ended.
func (f *durableFloor) end(replicas []endedReplica) error {
	err := f.append(func(b []byte) []byte {
		for _, r := range replicas {
			if f.pendingEnds == nil {
				f.pendingEnds = map[kafka.TopicIDPartition]struct{}{}
			}
			f.pendingEnds[r.log] = struct{}{}
			f.hasPendingEnds.Store(true)
			b = appendFloor(b, r.log.TopicID, r.log.Partition, -1-int64(r.run))
			b = f.unmarked(b, r.log)
			if r.run > 0 {
				f.noteEnded(r.log, r.run)
			}
		}
		return b
	})
	if err != nil {
		return err
	}
	return f.sync()
}

// isEnding reports whether a replica of that id was ended, and that is not durable yet.
func (f *durableFloor) isEnding(log kafka.TopicIDPartition) bool {
	if !f.hasPendingEnds.Load() {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	_, ending := f.pendingEnds[log]
	return ending
}

// synced notes that all of the file is durable. The caller holds mu.
func (f *durableFloor) synced() {
	f.dirty.Store(false)
	if len(f.unwritten) == 0 {
		f.pendingEnds = nil
		f.hasPendingEnds.Store(false)
	}
}

// forgetEndsBefore forgets the ends for runs older than the oldest one that a start can find.
func (f *durableFloor) forgetEndsBefore(oldest uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.ended, func(_ kafka.TopicIDPartition, run uint64) bool { return run < oldest })
}

// unsynced takes no lock, because its caller may hold one that appends need.
func (f *durableFloor) unsynced() bool { return f.dirty.Load() }

// sync makes what was written so far durable.
func (f *durableFloor) sync() error {
	if err := f.lockWithDurableName(); err != nil {
		return err
	}
	defer f.mu.Unlock()
	if !f.dirty.Load() || f.file == nil {
		return nil
	}
	if err := f.file.Sync(); err != nil {
		return fmt.Errorf("fsync the flushed-offset checkpoint: %w", err)
	}
	f.synced()
	return nil
}

// rewrite replaces the file by one with the ends, the marks, and the floors that live returns. mu keeps it from overlapping a round's write.
func (f *durableFloor) rewrite(live func(b []byte) []byte) error {
	if err := f.replace(live); err != nil {
		return err
	}
	return f.sync()
}

// lockWithDurableName takes mu once the name of the file is durable: until then a sync of the file secures nothing. It does not hold mu while it
// waits for a descriptor, or after an error.
func (f *durableFloor) lockWithDurableName() error {
	f.mu.Lock()
	if !f.renamed {
		return nil
	}
	f.mu.Unlock()
	return f.retryOnFDLimit(func() error {
		f.mu.Lock()
		err := f.syncName()
		if err != nil {
			f.mu.Unlock()
		}
		return err
	})
}

// syncName makes the name of a rewritten file durable. The caller holds mu.
func (f *durableFloor) syncName() error {
	if !f.renamed {
		return nil
	}
	if err := f.fs.SyncDir(path.Dir(f.path)); err != nil {
		return fmt.Errorf("fsync the directory of the flushed-offset checkpoint: %w", err)
	}
	f.renamed = false
	return nil
}

func (f *durableFloor) replace(live func(b []byte) []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	data := appendFloorHeader(nil)
	for log, run := range f.ended {
		data = appendFloor(data, log.TopicID, log.Partition, -1-int64(run))
	}
	for _, log := range sortedKeys(f.cached) {
		data = appendFloor(data, log.TopicID, -1-log.Partition, 0)
	}
	data = live(data)
	tmp := f.path + ".tmp"
	file, err := f.fs.OpenFile(tmp, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	if _, err = file.WriteAt(data, 0); err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = f.fs.Rename(tmp, f.path)
	}
	if err != nil {
		file.Close()
		return fmt.Errorf("rewrite the flushed-offset checkpoint: %w", err)
	}
	if f.file != nil {
		f.file.Close()
	}
	f.file, f.size, f.unwritten = file, int64(len(data)), nil
	f.rewrittenSize = f.size
	f.renamed = true
	err = f.syncName()
	if vfs.IsOutOfFiles(err) {
		f.dirty.Store(true)
		return nil
	}
	if err != nil {
		return fmt.Errorf("rewrite the flushed-offset checkpoint: %w", err)
	}
	f.synced()
	return nil
}

// The file is rewritten when it exceeds both floorGrowth bytes and floorGrowthFactor times its size after the last rewrite.
const (
	floorGrowth       = 256 << 10
	floorGrowthFactor = 4
)

// grown reports whether the file is worth rewriting.
func (f *durableFloor) grown() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.size > max(int64(invariants.Threshold(floorGrowth, 256)), floorGrowthFactor*f.rewrittenSize)
}

func (f *durableFloor) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		return nil
	}
	err := f.file.Close()
	f.file = nil
	return err
}
