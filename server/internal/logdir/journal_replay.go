package logdir

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/commitlog"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// After a crash, a start replays the journal, the directory's write-ahead log: it copies each entry to its position in a segment
// file, before the logs are opened. The journal has two files, called halves, which are used in turn. A run is one use of a half, and
// consists of numbered frames, which are checksummed blocks of entries. journal.go describes the format.

// journalFrameView is a parsed frame of the journal. sequence is its number within the run.
type journalFrameView struct {
	run      uint64
	sequence uint32
	entries  []journalEntry
}

// journalEntry is a range of bytes that belongs at position in the segment with the base offset base. end is the offset up to which
// the log was flushed with it. bytes is a slice of the frame, and begins at the frame's position inFrame.
type journalEntry struct {
	id             kafka.TopicID
	partition      kafka.TopicPartition
	base, position int64
	end            int64
	bytes          []byte
	inFrame        int
}

func (e *journalEntry) key() kafka.TopicIDPartition {
	return kafka.TopicIDPartition{TopicID: e.id, Partition: e.partition.Partition}
}

// replayJournal replays the journal of the directory dir. It writes to the logs of the directory named by the argument into, which
// may be the same. The caller closes the result. The result bad counts the corrupt frames, without those that a crash may have torn
// (journal_missing.go).
func replayJournal(fsys vfs.FS, dir, into string, log *slog.Logger) (r *replay, bad int, err error) {
	r, bad, err = readJournal(fsys, dir, into)
	if err != nil {
		return nil, bad, err
	}
	if bad > 0 {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		log.Warn("ignoring corrupt frames of the write-ahead journal during log recovery; if a partition loses flushed records as a "+
			"result, a separate error names it. Check the disk", "dir", dir, "frames", bad)
	}
	r.log = log
	written, err := r.apply()
	if err != nil {
		r.close()
		return nil, bad, fmt.Errorf("replay the write-ahead journal of %s: %w", dir, err)
	}
	if written > 0 {
		log.Info("log recovery has replayed the write-ahead journal: records that were missing from the log segments have been written "+
			"to them (what the journal alone had)",
			"dir", dir, "bytes", written, "segments", len(r.files))
	}
	return r, bad, nil
}

// readJournal lists the entries in the journal of the directory dir. They apply to the logs of the directory named by the argument
// into, which may be the same. The caller closes the result.
func readJournal(fsys vfs.FS, dir, into string) (r *replay, bad int, err error) {
	if r, err = newReplay(fsys, dir, into); err != nil {
		return nil, 0, err
	}
	if err = r.readPreservedFiles(dir); err == nil {
		bad, err = r.readHalves(dir)
	}
	if err != nil {
		r.close()
		return nil, bad, err
	}
	return r, bad, nil
}

func newReplay(fsys vfs.FS, dir, into string) (*replay, error) {
	floor, err := vfs.ReadFile(fsys, path.Join(dir, durableFloorFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	floors, _, _ := parseFloors(floor) // a start reports an unknown version
	return &replay{
		savedFloors: floors, fs: fsys, dir: into, cancelledJournalRuns: parseEndMarkers(floor), ids: map[kafka.TopicPartition]kafka.TopicID{},
		byteRanges: map[replayFile][]byteRange{}, logEndOffsets: map[kafka.TopicIDPartition]int64{}, log: slog.New(slog.DiscardHandler),
		segmentEndOffsets: map[replayFile]int64{}, filesOf: map[kafka.TopicPartition][]int{},
	}, nil
}

// readHalves adds the entries of the journal's two files to the replay, those of the older file first. The result bad counts the
// corrupt frames, without those that a crash may have torn.
func (r *replay) readHalves(dir string) (bad int, err error) {
	var scans []*frameScanner
	for _, name := range journalFiles {
		f, err := r.fs.OpenFile(path.Join(dir, name), os.O_RDONLY, 0)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		r.sources = append(r.sources, f)
		if err := r.readEndMarkers(f); err != nil {
			return 0, err
		}
		if s := scanFrames(f, int32(len(r.sources)-1)); s.next() {
			scans = append(scans, s)
		} else if s.err != nil {
			return 0, s.err
		}
	}
	slices.SortFunc(scans, func(a, b *frameScanner) int { return cmp.Compare(a.frame.run, b.frame.run) })
	if len(scans) == 0 {
		return 0, nil
	}
	// If the newest run does not begin with frame 0, its first frames are missing. The same gap in the other half is normal, because
	// the next run may have begun to overwrite that half.
	newest := scans[len(scans)-1]
	newest.missing.skipped(int(newest.frame.sequence), 0, newest.at)
	for _, s := range scans {
		if err := r.addEntries(s, r.cancelledJournalRuns); err != nil {
			return 0, err
		}
		r.lostFrames = r.lostFrames || s.missing.corrupt+s.missing.torn > 0
		// Once the older half is drained, the journal may switch to it at any time, and a torn write can then overwrite frames there.
		if s != newest && !r.isDrained() {
			bad += s.missing.corrupt + s.missing.torn
		}
	}
	return bad + newest.missing.corrupt, nil
}

// isDrained reports whether the saved durable floors cover all entries that were added so far, as they do after a drain.
func (r *replay) isDrained() bool {
	for log, end := range r.logEndOffsets {
		if end > r.savedFloors[log] {
			return false
		}
	}
	return true
}

// readEndMarkers adds the end markers in one journal file to those from the file of durable floors. An end marker cancels the entries of a
// log that was removed or rewritten. Reading them is a separate pass, because a marker follows the entries that it cancels. A marker
// also cancels itself, so it is not replayed.
func (r *replay) readEndMarkers(f vfs.File) error {
	s := scanFrames(f, 0)
	for s.next() {
		for _, e := range s.frame.entries {
			if e.base == endMarkerBaseOffset {
				r.cancelledJournalRuns[e.key()] = max(r.cancelledJournalRuns[e.key()], s.frame.run)
			}
		}
	}
	return s.err
}

// addEntries adds the entries from the scanner's current frame on to the replay, except the cancelled ones. The map has, for each
// removed or rewritten replica, the last run whose entries are cancelled.
func (r *replay) addEntries(s *frameScanner, ended map[kafka.TopicIDPartition]uint64) error {
	for more := true; more; more = s.next() {
		for _, e := range s.frame.entries {
			if run, over := ended[e.key()]; over && s.frame.run <= run {
				continue
			}
			if err := r.addEntry(s, e); err != nil {
				return err
			}
		}
	}
	return s.err
}

// isMissing reports whether a log has no directory, and adds it to missingDirs if so.
func (r *replay) isMissing(tp kafka.TopicPartition) bool {
	if _, err := r.fs.Stat(path.Join(r.dir, tp.String())); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	r.missingDirs = append(r.missingDirs, tp)
	return true
}

func (r *replay) close() {
	for _, f := range r.sources {
		f.Close()
	}
}

// frameScanner reads the frames of one journal file, one at a time. The file is reused, so it may have frames of several runs (uses
// of the file). The scanner reads the run of the first intact frame, and skips all others. That is normally the last run. If a crash
// has torn the first write of a run, it may be the previous one. That is harmless, because the logs already have those bytes.
type frameScanner struct {
	file   io.ReaderAt
	in     *bufio.Reader
	source int32
	// frame is valid until the next one is read. It begins at position at, and has size bytes; 0 before the first.
	frame journalFrameView
	at    int64
	size  int
	// end is the position after the last intact frame and its padding.
	end     int64
	missing missingFrames
	err     error
}

func scanFrames(f io.ReaderAt, source int32) *frameScanner {
	s := &frameScanner{file: f, source: source}
	s.buffer(32 << 10)
	return s
}

// buffer continues reading with a buffer of that size. Only a journal with large frames needs a large buffer.
func (s *frameScanner) buffer(size int) {
	s.in = bufio.NewReaderSize(io.NewSectionReader(s.file, s.at, math.MaxInt64-s.at), size)
}

// next reads the next frame. It returns false at the end of the file, and after an error.
func (s *frameScanner) next() bool {
	for skip := sectors(int64(s.size)); s.err == nil; skip = journalSector {
		s.at += skip
		if _, s.err = s.in.Discard(int(skip)); s.err != nil {
			break
		}
		f, size, ok := parseFrame(s.peek())
		if !ok || s.size > 0 && (f.run != s.frame.run || f.sequence <= s.frame.sequence) {
			continue
		}
		if s.size > 0 {
			s.missing.followed(s.size, s.at+int64(size))
			s.missing.skipped(int(f.sequence-s.frame.sequence-1), s.end, s.at)
		}
		s.frame, s.size = f, size
		s.end = s.at + sectors(int64(size))
		return true
	}
	if s.err == io.EOF {
		s.err = nil
	}
	return false
}

// peek returns as many bytes as the header at the current position announces. A damaged one may announce more than the file has.
func (s *frameScanner) peek() []byte {
	b, err := s.in.Peek(journalFrameHeader)
	if err == nil && string(b[:8]) == journalMagic {
		size := journalFrameHeader + int(min(binary.BigEndian.Uint32(b[24:]), maxJournalFrameBytes))
		if size > s.in.Size() {
			s.buffer(journalFrameHeader + maxJournalFrameBytes)
		}
		b, err = s.in.Peek(size)
	}
	if err != io.EOF {
		s.err = err
	}
	return b
}

// parseFrame reads the frame at the beginning of b.
func parseFrame(b []byte) (f journalFrameView, size int, ok bool) {
	if len(b) < journalFrameHeader || string(b[:8]) != journalMagic {
		return f, 0, false
	}
	n := binary.BigEndian.Uint32(b[24:])
	if n > maxJournalFrameBytes || int(n) > len(b)-journalFrameHeader {
		return f, 0, false
	}
	b = b[:journalFrameHeader+int(n)]
	if frameSum(b) != binary.BigEndian.Uint32(b[28:]) {
		return f, 0, false
	}
	f.run, f.sequence = binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint32(b[16:])
	rest := b[journalFrameHeader:]
	for range binary.BigEndian.Uint32(b[20:]) {
		if len(rest) < journalEntryHeader {
			return f, 0, false
		}
		e := journalEntry{
			id: kafka.TopicID(rest[:16]), base: int64(binary.BigEndian.Uint64(rest[20:])),
			position: int64(binary.BigEndian.Uint64(rest[28:])), end: int64(binary.BigEndian.Uint64(rest[36:])),
		}
		length, name := int(binary.BigEndian.Uint32(rest[44:])), int(binary.BigEndian.Uint16(rest[48:]))
		partition := int32(binary.BigEndian.Uint32(rest[16:]))
		if rest = rest[journalEntryHeader:]; len(rest) < name || length > len(rest)-name {
			return f, 0, false
		}
		e.partition = kafka.TopicPartition{Topic: string(rest[:name]), Partition: partition}
		e.inFrame = len(b) - len(rest) + name
		e.bytes, rest = rest[name:name+length], rest[name+length:]
		f.entries = append(f.entries, e)
	}
	return f, len(b), len(rest) == 0
}

// replay is the state of one replay of the journal. It collects the entries by segment file, and apply then writes them.
type replay struct {
	fs                   vfs.FS
	dir                  string
	ids                  map[kafka.TopicPartition]kafka.TopicID // the topic id in each log's directory
	files                []replayFile                           // in the order of their first entry
	matched              []bool                                 // for each of files, whether matchesSegment has accepted it
	filesOf              map[kafka.TopicPartition][]int         // indexes into files
	withOtherTopicID     []replayFile                           // not in files, because their directory has another topic id
	byteRanges           map[replayFile][]byteRange
	sources              []vfs.File // the journal's two files, and the files of journal_preserved.go
	missingDirs          []kafka.TopicPartition
	cancelledJournalRuns map[kafka.TopicIDPartition]uint64 // the end markers, as in durableFloor.cancelledJournalRuns
	// logEndOffsets has the highest flushed offset that the entries of each log record.
	logEndOffsets     map[kafka.TopicIDPartition]int64
	segmentEndOffsets map[replayFile]int64 // the log's end at the last entry of each file

	// lostFrames is true if frames are missing before an intact frame. The entries may then leave holes in a segment.
	lostFrames bool
	log        *slog.Logger
	// savedFloors has the durable floors as their file has them, without the entries of the journal.
	savedFloors map[kafka.TopicIDPartition]int64
}

// byteRange locates the bytes of one journal entry: they belong at position in their segment, and are stored at the position at of
// the file replay.sources[source]. There may be millions.
type byteRange struct {
	position, at int64
	length       int32
	source       int32
}

// replayFile identifies a segment file by its log and its base offset.
type replayFile struct {
	partition kafka.TopicPartition
	id        kafka.TopicID
	base      int64
}

// addEntry adds an entry of the scanner's current frame to the replay. If the partition's directory has another topic id, the entry is
// not written to it, and its file is listed in withOtherTopicID.
func (r *replay) addEntry(s *frameScanner, e journalEntry) error {
	log := e.key()
	id, known := r.ids[e.partition]
	if !known {
		var err error
		id, err = commitlog.ReadPartitionMetadata(r.fs, path.Join(r.dir, e.partition.String()))
		if errors.Is(err, commitlog.ErrIO) {
			return err
		}
		if err != nil {
			// The directory has lost its topic id. It can only be this topic's: the entries of deleted topics were cancelled.
			id = e.id
		}
		r.ids[e.partition] = id
	}
	f := replayFile{e.partition, e.id, e.base}
	switch {
	case r.byteRanges[f] != nil:
	case id != e.id:
		r.withOtherTopicID = append(r.withOtherTopicID, f)
	default:
		r.filesOf[e.partition] = append(r.filesOf[e.partition], len(r.files))
		r.files, r.matched = append(r.files, f), append(r.matched, false)
	}
	span := byteRange{position: e.position, at: s.at + int64(e.inFrame), length: int32(len(e.bytes)), source: s.source}
	r.byteRanges[f] = append(r.byteRanges[f], span)
	r.logEndOffsets[log] = max(r.logEndOffsets[log], e.end)
	r.segmentEndOffsets[f] = max(r.segmentEndOffsets[f], e.end)
	return nil
}

// apply writes the bytes that the segment files lack. It fsyncs all the files, because even the bytes that they have may
// be only in the page cache.
func (r *replay) apply() (written int64, err error) {
	errs, counts := make([]error, len(r.files)), make([]int64, len(r.files))
	inParallel(len(r.files), syncsAtOnce, func(i int) {
		counts[i], errs[i] = r.applyFile(i)
	})
	for _, n := range counts {
		written += n
	}
	return written, errors.Join(errs...)
}

func (r *replay) applyFile(i int) (written int64, err error) {
	file := r.files[i]
	f, err := r.open(file, os.O_RDWR)
	if f == nil {
		return 0, err
	}
	defer f.Close()
	r.matched[i] = true
	written, err = r.forEachDifferingEntry(f, file, func(b []byte, position int64) error {
		_, err := f.WriteAt(b, position)
		return err
	})
	if err != nil {
		return written, err
	}
	return written, f.Sync()
}

// open opens the segment file that some entries belong to. It returns nil if the file is missing. Retention has normally deleted it
// in that case, because a segment's name is durable before the journal has bytes of it. It also returns nil if the file does not
// match the entries. The durable floor and compareWithLog then decide whether the log is complete.
func (r *replay) open(file replayFile, flag int) (vfs.File, error) {
	f, err := r.fs.OpenFile(r.name(file), flag, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	fits, err := r.matchesSegment(f, file)
	if err == nil && fits {
		return f, nil
	}
	if err == nil {
		// Verdict: elsewhere: A disk, an object store or a peer has lost or damaged data. The node refuses those reads, repairs, or keeps a
		// copy.
		r.log.Warn(segmentMismatchWarning, logged.SegmentReplaced, "file", r.name(file))
	}
	return nil, cmp.Or(err, f.Close())
}

func (r *replay) name(file replayFile) string {
	return path.Join(r.dir, file.partition.String(), segment.FileName(file.base, segment.LogSuffix))
}

// forEachDifferingEntry calls do for each journal entry whose bytes differ from those in the segment file, and returns the total size
// of these entries.
func (r *replay) forEachDifferingEntry(f vfs.File, file replayFile, do func(b []byte, position int64) error) (n int64, err error) {
	var there, want []byte
	for _, e := range r.byteRanges[file] {
		want = slices.Grow(want[:0], int(e.length))[:e.length]
		if _, err := r.sources[e.source].ReadAt(want, e.at); err != nil {
			return n, err
		}
		there = slices.Grow(there[:0], len(want))[:len(want)]
		read, err := f.ReadAt(there, e.position)
		if err != nil && err != io.EOF {
			return n, err
		}
		if bytes.Equal(there[:read], want) {
			continue
		}
		if err := do(want, e.position); err != nil {
			return n, err
		}
		n += int64(e.length)
	}
	return n, nil
}

// removeJournal deletes the files of a journal durably.
func removeJournal(fsys vfs.FS, dir string) error {
	removed := false
	for _, name := range journalFiles {
		err := fsys.Remove(path.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		removed = removed || err == nil
	}
	if !removed {
		return nil
	}
	return fsys.SyncDir(dir)
}
