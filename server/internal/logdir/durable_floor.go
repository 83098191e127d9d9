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

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/invariants"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// durableFloorFile is the name of the file that has the durable floors of all logs in a log directory.
const durableFloorFile = "millrace-durable-floor"

// The durable floor of a log is the offset up to which the log was fsynced when records were acknowledged. It lets log recovery tell
// corruption from an incomplete write. After a crash, a bad batch below the durable floor was once intact on the disk, so it is
// damage and must be reported. A bad batch above the durable floor may be a torn write, and can be truncated.
//
// The file has a header, followed by entries of a fixed size. Each round of group commit appends to it:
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
// The first of the header's zero bytes is 1 if the writer saves log start offsets before it deletes segments. With an older file that
// lacks this flag, a log that begins above its saved start offset has not necessarily lost anything.
//
// All numbers are big-endian. Sixteen entries fill a sector, so a partly written file never tears an entry. Each entry has its own
// checksum, so a corrupt one affects no other. The highest valid entry of a replica applies, not the last one. The reason is that a
// drain of the journal records how far a log was flushed when the drain began, and rounds may have recorded more since.
//
// An entry with a negative offset is an end marker. It cancels the earlier entries of a replica that was deleted or moved away, or
// whose files are rewritten (rewrite.go). Its offset is -1-run, where run numbers one use of a file of the journal, the directory's
// write-ahead log (journal.go). The replica's journal entries in that run and earlier ones are cancelled too, because the replica may
// come back under the same topic id.
//
// An entry for partition -1-n is the cache mark of partition n (cache_mark.go). It says that the log may have records that were
// acknowledged from the page cache. The mark is durable before the first such record is appended. Such an entry with the offset -1
// removes the mark, once everything is flushed with durability=disk. After an unclean shutdown, a marked replica may lack its last
// records, whatever durability its topic has by then.
const (
	floorMagic      = "MRFLOOR\x00"
	floorVersion    = 1
	floorHeaderSize = 32
	floorEntrySize  = 32
	floorStarts     = 12 // the position of the header's flag for saved log start offsets
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// durableFloor is the open file of durable floors (durableFloorFile). mu keeps appends and rewrites from overlapping.
type durableFloor struct {
	fs   vfs.FS
	path string
	// withReserve retries a write that finds the disk full, after freeing reserved space (Dir.WithReserve). It is nil during Load.
	withReserve func(write func() error) error

	mu    sync.Mutex
	file  vfs.File
	size  int64
	batch []byte // the buffer of write
	// unwritten has the entries whose write has failed, as on a full disk. They are written before the next entries.
	unwritten []byte
	// dirty is true while the file has entries that are not fsynced.
	dirty atomic.Bool
	// pendingEndMarkers has the removed replicas whose end marker, the entry that cancels their earlier entries, is not durable yet. That
	// state persists only on a full disk. hasPendingEndMarkers is true if there are any. A replica that comes back under the same topic id
	// must not be flushed until then, or a start would apply the old durable floor and the old journal entries to it.
	pendingEndMarkers    map[kafka.TopicIDPartition]struct{}
	hasPendingEndMarkers atomic.Bool
	// rewrittenSize is the size of the file after the last rewrite.
	rewrittenSize int64
	// torn is how many entries a power loss left incomplete or unwritten.
	torn int
	// savesStarts is true if the process that wrote the file saved log start offsets before it deleted segments.
	savesStarts bool
	// cancelledJournalRuns has the replicas that were removed or rewritten while the journal (the write-ahead log) had entries of
	// them. The value is the last run (one use of a journal file) whose entries of that replica must not be replayed.
	cancelledJournalRuns map[kafka.TopicIDPartition]uint64
	// cacheMarks has the replicas with a cache mark, which may have records that were acknowledged from the page cache (cache_mark.go).
	cacheMarks map[kafka.TopicIDPartition]struct{}
	// limits has the logs whose files are being truncated or replaced (rewrite.go). numLimits is their number, and is
	// read without mu.
	limits    map[*Log]*rewriteLimit
	numLimits atomic.Int32

	renameUnsynced bool                     // the rename of the last rewrite is not durable yet; guarded by mu
	retryOnFDLimit func(func() error) error // Dir.RetryOnFDLimit
}

// readDurableFloorFile reads the durable floors of a directory. It does not open the file for writing; the method rewrite does that. The
// result bad counts the entries with a wrong checksum, except those that a power loss may have torn.
func readDurableFloorFile(fsys vfs.FS, dir string) (f *durableFloor, floors map[kafka.TopicIDPartition]int64, bad int, err error) {
	f = &durableFloor{fs: fsys, path: path.Join(dir, durableFloorFile)}
	data, err := vfs.ReadFile(fsys, f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, map[kafka.TopicIDPartition]int64{}, 0, nil
	}
	if err != nil {
		return nil, nil, 0, err
	}
	floors, bad, err = parseFloors(data)
	f.cancelledJournalRuns = parseEndMarkers(data)
	f.cacheMarks = parseCacheMarks(data)
	_, f.torn = eachFloor(data, func(kafka.TopicIDPartition, int64) {})
	f.savesStarts = len(data) >= floorHeaderSize && crc32.Checksum(data[:28], castagnoli) == binary.BigEndian.Uint32(data[28:]) && data[floorStarts] == 1
	return f, floors, bad, err
}

// parseFloors returns the durable floor of each replica in the file's content, and the number of corrupt entries. It ignores a
// partial entry at the end, which a crash may leave.
func parseFloors(data []byte) (floors map[kafka.TopicIDPartition]int64, bad int, err error) {
	floors = map[kafka.TopicIDPartition]int64{}
	if len(data) < floorHeaderSize {
		return floors, 0, nil // a crash before the first sync
	}
	header := data[:floorHeaderSize]
	// If the header has the checksum of this version's header, a different version number is a flipped bit and not a newer format.
	ours := string(header[28:]) == string(appendFloorHeader(nil)[28:])
	switch v := binary.BigEndian.Uint16(header[8:]); {
	case string(header[:8]) != floorMagic, v != floorVersion && ours:
		bad++ // the entries have their own checksums, and their size has never changed
	case v != floorVersion:
		return nil, 0, fmt.Errorf("%s has version %d and this build reads %d: start the version of Millrace that wrote it",
			durableFloorFile, v, floorVersion)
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

// parseEndMarkers returns the replicas whose end markers cancel journal entries, each with the last run of the journal that is cancelled.
func parseEndMarkers(data []byte) map[kafka.TopicIDPartition]uint64 {
	ended := map[kafka.TopicIDPartition]uint64{}
	eachFloor(data, func(log kafka.TopicIDPartition, flushed int64) {
		if flushed < -1 {
			ended[log] = uint64(-1 - flushed)
		}
	})
	return ended
}

// parseCacheMarks returns the replicas that have a cache mark in the file (cache_mark.go).
func parseCacheMarks(data []byte) map[kafka.TopicIDPartition]struct{} {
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

// eachFloor calls do for every entry with a correct checksum. The result torn counts the invalid entries that a power loss can leave:
// those after the last valid one, and those of zeros, because a later page of the file may reach the disk before an earlier one. The
// result bad counts the other invalid entries.
func eachFloor(data []byte, do func(log kafka.TopicIDPartition, flushed int64)) (bad, torn int) {
	if len(data) < floorHeaderSize {
		return 0, 0
	}
	zeros := 0
	for rest := data[floorHeaderSize:]; len(rest) >= floorEntrySize; rest = rest[floorEntrySize:] {
		e := rest[:floorEntrySize]
		if [floorEntrySize]byte(e) == [floorEntrySize]byte{} {
			zeros++
			continue
		}
		if crc32.Checksum(e[:28], castagnoli) != binary.BigEndian.Uint32(e[28:]) {
			torn++
			continue
		}
		bad, torn = bad+torn, 0
		key := kafka.TopicIDPartition{TopicID: kafka.TopicID(e[:16]), Partition: int32(binary.BigEndian.Uint32(e[16:]))}
		do(key, int64(binary.BigEndian.Uint64(e[20:])))
	}
	return bad, torn + zeros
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

func appendDurableFloor(b []byte, id kafka.TopicID, partition int32, flushed int64) []byte {
	at := len(b)
	b = append(b, id[:]...)
	b = binary.BigEndian.AppendUint32(b, uint32(partition))
	b = binary.BigEndian.AppendUint64(b, uint64(flushed))
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[at:], castagnoli))
}

// write appends the durable floors of the logs whose own files were fsynced. The entries become durable with the next call of sync.
func (f *durableFloor) write(items []syncItem) error {
	if !slices.ContainsFunc(items, syncItem.syncedDirectly) {
		return nil
	}
	return f.append(func([]byte) []byte {
		f.batch = f.batch[:0]
		for i := range items {
			if l := items[i].log; items[i].syncedDirectly() {
				f.batch = f.appendEntryOf(f.batch, l, l.log.Flushed())
			}
		}
		return f.batch
	})
}

// appendEntryOf appends to b the entry for a log that was flushed up to an offset. It lowers the offset if the log has been truncated
// since, or is about to be. The caller holds mu.
func (f *durableFloor) appendEntryOf(b []byte, l *Log, flushed int64) []byte {
	flushed = min(flushed, l.log.Flushed())
	if h := f.limits[l]; h != nil && !h.released {
		flushed = min(flushed, h.maxOffset)
	}
	if flushed < 0 {
		return b
	}
	return appendDurableFloor(b, l.id, l.name.Partition, flushed)
}

// clampToRewriteLimit lowers an offset to what a checkpoint may save while the log's files are being truncated or replaced. It returns
// false if no offset may be saved.
func (f *durableFloor) clampToRewriteLimit(l *Log, offset int64) (int64, bool) {
	if f == nil || f.numLimits.Load() == 0 {
		return offset, true
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if h := f.limits[l]; h != nil && !h.released {
		offset = min(offset, h.maxOffset)
	}
	return offset, offset >= 0
}

// beginRewrite prepares for a truncation or replacement of a log's files. In one durable write, it appends an end marker and a new
// durable floor. The marker cancels the log's journal entries in the given run and earlier ones. The new durable floor is at most
// the offset keep, and so is every later one until release is called. Unlike the method append, it returns an error on a full disk,
// although the entries are still written later.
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
	f.limits[l] = &rewriteLimit{maxOffset: keep, done: make(chan struct{})}
	if run > 0 {
		f.noteCancelledJournalRun(l.key(), run)
	}
	entries := appendDurableFloor(nil, l.id, l.name.Partition, -1-int64(run))
	if err := f.put(f.appendEntryOf(entries, l, l.log.Flushed()), true); err != nil {
		if delete(f.limits, l); old != nil {
			f.limits[l] = old
		}
		return err
	}
	f.numLimits.Store(int32(len(f.limits)))
	return nil
}

// release records that the truncation or replacement of a log's files is over. The log may use the journal again from the next round
// on, because that round cannot have seen the old files.
func (f *durableFloor) release(l *Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if h := f.limits[l]; h != nil && !h.released {
		h.released = true
		close(h.done)
	}
}

// dropReleasedRewriteLimits drops the rewriteLimit of each log whose truncation or replacement is over. A group commit calls it while no
// flush is in progress, before it flushes any log.
func (f *durableFloor) dropReleasedRewriteLimits() {
	if f.numLimits.Load() == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.limits, func(_ *Log, h *rewriteLimit) bool { return h.released })
	f.numLimits.Store(int32(len(f.limits)))
}

// rewriteLimitOf returns the limit on the offsets that may be saved for a log whose files are being truncated or replaced, or nil. A limit
// exists from beginRewrite until dropReleasedRewriteLimits drops it.
func (f *durableFloor) rewriteLimitOf(l *Log) *rewriteLimit {
	if f.numLimits.Load() == 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.limits[l]
}

func (f *durableFloor) noteCancelledJournalRun(log kafka.TopicIDPartition, run uint64) {
	if f.cancelledJournalRuns == nil {
		f.cancelledJournalRuns = map[kafka.TopicIDPartition]uint64{}
	}
	f.cancelledJournalRuns[log] = run
}

// writeWithReserve runs a write. If the disk is full, it deletes the directory's reserve file and tries again.
func (f *durableFloor) writeWithReserve(write func() error) error {
	if f.withReserve != nil {
		return f.withReserve(write)
	}
	return write()
}

// append writes the entries that add returns to the file of durable floors (the offsets up to which the logs are fsynced). add runs
// under mu, so that no entry of a replica can follow its end marker, the entry that cancels all its earlier ones. A full disk is not an
// error: deleting a topic to free space must work, and a durable floor that lags behind only detects less corruption.
func (f *durableFloor) append(add func(b []byte) []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.put(add(nil), false); !isFull(err) {
		return err
	}
	return nil
}

// put writes the unwritten entries and then the given ones, and fsyncs the file if sync is true. After an error it keeps
// all of them as unwritten. The file may contain any of them, and a shorter write at the same position would leave stale
// entries after its own. The caller holds mu.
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

// writeEndMarkers writes the end markers that cancel the durable floors of removed replicas, and fsyncs them unless the disk is full. It
// also retries the end markers for which there was no space earlier.
func (f *durableFloor) writeEndMarkers(replicas []endedReplica) error {
	err := f.append(func(b []byte) []byte {
		for _, r := range replicas {
			if f.pendingEndMarkers == nil {
				f.pendingEndMarkers = map[kafka.TopicIDPartition]struct{}{}
			}
			f.pendingEndMarkers[r.log] = struct{}{}
			f.hasPendingEndMarkers.Store(true)
			b = appendDurableFloor(b, r.log.TopicID, r.log.Partition, -1-int64(r.run))
			b = f.appendCacheMarkRemoval(b, r.log)
			if r.run > 0 {
				f.noteCancelledJournalRun(r.log, r.run)
			}
		}
		return b
	})
	if err != nil {
		return err
	}
	return f.sync()
}

// hasPendingEndMarker reports whether an earlier replica with this topic id and partition was removed, and the entry that records the
// removal (its end marker) is not durable yet.
func (f *durableFloor) hasPendingEndMarker(log kafka.TopicIDPartition) bool {
	if !f.hasPendingEndMarkers.Load() {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	_, ending := f.pendingEndMarkers[log]
	return ending
}

// synced records that everything written to the file is durable. The caller holds mu.
func (f *durableFloor) synced() {
	f.dirty.Store(false)
	if len(f.unwritten) == 0 {
		f.pendingEndMarkers = nil
		f.hasPendingEndMarkers.Store(false)
	}
}

// forgetEndMarkersBefore forgets the end markers that only cancel journal entries which crash recovery can no longer find. The argument is
// the number of the oldest run (one use of a journal file) that may still be on the disk.
func (f *durableFloor) forgetEndMarkersBefore(oldest uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.cancelledJournalRuns, func(_ kafka.TopicIDPartition, run uint64) bool { return run < oldest })
}

// unsynced reports whether the file has entries that are not fsynced. It takes no lock, because its caller may hold one
// that appends need.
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

// rewrite replaces the file by one that has only the end markers, the cache marks, and the entries that appendEntries adds. It holds
// mu while it does so, and therefore does not overlap the write of a round.
func (f *durableFloor) rewrite(appendEntries func(b []byte) []byte) error {
	if err := f.replace(appendEntries); err != nil {
		return err
	}
	return f.sync()
}

// lockWithDurableName takes mu, and first makes the rename of a rewritten file durable, because until then an fsync of the file
// guarantees nothing. It does not hold mu while it waits for a file descriptor, or when it returns an error.
func (f *durableFloor) lockWithDurableName() error {
	f.mu.Lock()
	if !f.renameUnsynced {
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
	if !f.renameUnsynced {
		return nil
	}
	if err := f.fs.SyncDir(path.Dir(f.path)); err != nil {
		return fmt.Errorf("fsync the directory of the flushed-offset checkpoint: %w", err)
	}
	f.renameUnsynced = false
	return nil
}

func (f *durableFloor) replace(appendEntries func(b []byte) []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	data := appendFloorHeader(nil)
	for log, run := range f.cancelledJournalRuns {
		data = appendDurableFloor(data, log.TopicID, log.Partition, -1-int64(run))
	}
	for _, log := range sortedKeys(f.cacheMarks) {
		data = appendDurableFloor(data, log.TopicID, -1-log.Partition, 0)
	}
	data = appendEntries(data)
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
	f.renameUnsynced = true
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

// needsRewrite reports whether the file has grown enough to be worth rewriting without its outdated entries.
func (f *durableFloor) needsRewrite() bool {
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
