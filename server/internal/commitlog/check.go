package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// This file is the offline check of a log's directory (`millrace log check`). It reads the files directly, and changes nothing.

// Severity says how serious a Finding is.
type Severity int8

// The severities.
const (
	// SeverityRebuildable marks a problem in a file that can be rebuilt from the batches. The log rebuilds the file before it relies on
	// the wrong part, unless the finding says what must be done first.
	SeverityRebuildable Severity = iota
	// SeverityTorn marks a problem at the end of the log: an incomplete write, or a corrupt last batch. The next startup truncates it if it
	// lies above the durable floor, the offset up to which the log is known to have been fsynced.
	SeverityTorn
	// SeverityDamaged marks corrupt or missing records, or a wrong partition.metadata.
	SeverityDamaged
)

// String returns the name of the severity.
func (s Severity) String() string { return [...]string{"rebuilt", "torn", "damaged"}[s] }

// Finding is one problem that Check has found.
type Finding struct {
	Severity Severity
	File     string // within the directory
	Position int64  // in the file; -1: the whole file
	Offset   int64  // the offset of the affected batch; -1 if the finding concerns no batch
	Problem  string
}

// String formats the finding as one line.
func (f Finding) String() string {
	s := fmt.Sprintf("%s: %s", f.Severity, f.File)
	if f.Position >= 0 {
		s += fmt.Sprintf(", position %d", f.Position)
	}
	if f.Offset >= 0 {
		s += fmt.Sprintf(", offset %d", f.Offset)
	}
	return s + ": " + f.Problem
}

// Offsets is a range of offsets. To is not part of it.
type Offsets struct{ From, To int64 }

// Report is what Check found in one directory.
type Report struct {
	Partition   kafka.TopicPartition
	Segments    int
	Batches     int64
	Records     int64
	Bytes       int64
	StartOffset int64 // of the first segment
	EndOffset   int64 // the offset after the last good batch
	Findings    []Finding
	Lost        []Offsets // the offsets that are missing between segments, or lie in bad batches
	Err         error     // why the check is incomplete; nil if it is complete

	// WrongTxnIndexes has the base offsets of the segments whose transaction index both fails its checksum and differs from intact batches.
	// Either sign alone is normal: a checksum may be outdated, and an index may lack entries after a crash.
	WrongTxnIndexes []int64
}

// OK reports whether the check was complete and found nothing.
func (r *Report) OK() bool { return r.Err == nil && len(r.Findings) == 0 }

// CheckOptions say how a log is verified.
type CheckOptions struct {
	Compacted bool // the topic is compacted, so gaps between offsets are normal
	// CompactedTo is the offset up to which the log was once compacted. Gaps below it are normal even if Compacted is false.
	CompactedTo int64
	CopiedGaps  int64         // gaps inside a segment below this offset were replicated from a compacted log, and are normal
	Deep        bool          // decompress and parse every record, too
	TopicID     kafka.TopicID // the id that partition.metadata must have; zero accepts any
	// DurableFloor is the durable floor: all records below it were once fsynced, so bad or missing batches there are damage. 0 means
	// unknown.
	DurableFloor int64
	// Size is the size in bytes that the log had at a clean shutdown, or 0. If the log is smaller now, a gap between segments counts
	// as a lost segment even in a compacted log.
	Size int64
	// MayBeNew says that the log may never have been flushed. If it is empty, it then needs no segment and no readable topic id.
	MayBeNew bool
	// Progress is called with the bytes read so far and the total. It may be nil.
	Progress func(read, total int64)
}

// Check verifies the log of a partition on the disk: every batch (CRC, length, offsets, epoch, and its records if Deep), every index
// entry against the batch that it points at, the aborted transactions, the producer snapshots and the small files. It changes nothing,
// and the log must not be written meanwhile. Every finding is reported with its file and position.
func Check(fsys vfs.FS, dir string, o CheckOptions) Report {
	c := &checker{fs: fsys, dir: dir, o: o, txns: openTxns{}, markerEnds: map[int64]int64{}, epochsInBatch: map[int64]struct{}{}}
	if tp, ok := ParseDirName(path.Base(dir)); ok {
		c.r.Partition = tp
	}
	if err := c.run(); err != nil {
		c.r.Err = err
	}
	return c.r
}

// checker is the state of one Check. PlanSalvage uses it too.
type checker struct {
	fs            vfs.FS
	dir           string
	o             CheckOptions
	r             Report
	handles       *segment.Handles
	chain         batchChain
	txns          openTxns
	txnsComplete  bool               // txns includes the transactions that began before the first segment
	markerEnds    map[int64]int64    // by producer id, the offset after its last marker so far
	epochsInBatch map[int64]struct{} // the start offsets in the epoch file that lie inside a batch
	txnChecksums  txnChecksums
	total         int64
	d             record.Decompressor

	segmentRecord segmentRecord
	previous      recordedSegment // the segment that was read last
}

func (c *checker) report(s Severity, file string, position, offset int64, format string, args ...any) {
	c.r.Findings = append(c.r.Findings, Finding{s, file, position, offset, fmt.Sprintf(format, args...)})
}

// mayGapBetweenSegments reports whether compaction may have left a gap between the segment that was read last and the offset next.
func (c *checker) mayGapBetweenSegments(next int64) bool {
	lost := c.segmentRecord.lostAfter(c.previous, next)
	return c.chain.mayGap() && c.total >= c.o.Size && (lost.size == 0 || lost.base < c.chain.next)
}

func (c *checker) run() error {
	entries, err := c.fs.ReadDir(c.dir)
	if err != nil {
		return err
	}
	c.handles = segment.NewHandles(c.fs, 8)
	var logs, snapshots []int64
	indexFiles := map[string]bool{}
	c.chain.copiedGapsBelow = c.o.CopiedGaps
	for _, e := range entries {
		offset, kind, state, ok := segment.ParseFileName(e.Name())
		switch {
		case !ok:
			c.chain.copiedGapsBelow = max(c.chain.copiedGapsBelow, gapsFileOffset(e.Name()))
		case state == segment.DeletedSuffix:
		case state != "":
			c.report(SeverityRebuildable, e.Name(), -1, -1, "compaction was interrupted; the next start finishes or forgets it")
		case kind == segment.LogSuffix:
			logs = append(logs, offset)
			if info, err := e.Info(); err == nil {
				c.total += info.Size()
			}
		case kind == segment.SnapshotSuffix:
			snapshots = append(snapshots, offset)
		default:
			indexFiles[e.Name()] = true
		}
	}
	slices.Sort(logs)
	if err := c.checkSmallFiles(); err != nil {
		return err
	}
	if len(logs) == 0 {
		if !c.o.MayBeNew || len(indexFiles)+len(c.chain.epochs) > 0 {
			c.report(SeverityDamaged, ".", -1, -1, "the directory holds no segment")
		}
		return nil
	}
	c.r.StartOffset = logs[0]
	c.chain.next, c.chain.epoch, c.chain.gapsAllowed, c.chain.compactedBelow, c.chain.epochsValidBelow = logs[0], record.NoLeaderEpoch, c.o.Compacted, c.o.CompactedTo, math.MaxInt64
	c.chain.resolveEpochMismatch = func() ([]EpochEntry, bool) { return c.resolveEpochMismatch(logs) }
	if err := c.loadOpenTxns(snapshots, logs[0]); err != nil {
		return err
	}
	for i, base := range logs {
		if i > 0 && base != c.chain.next && (!c.mayGapBetweenSegments(base) || base < c.chain.next) {
			c.report(SeverityDamaged, segment.FileName(base, segment.LogSuffix), -1, base, "the segment before it ends at offset %d", c.chain.next)
			c.r.Lost = append(c.r.Lost, Offsets{min(base, c.chain.next), max(base, c.chain.next)})
			c.chain.next = base
		}
		c.chain.next = max(c.chain.next, base)
		next := int64(math.MaxInt64)
		if i+1 < len(logs) {
			next = logs[i+1]
		}
		if err := c.checkSegment(base, next, indexFiles); err != nil {
			return err
		}
	}
	c.r.EndOffset = c.chain.next
	if c.r.EndOffset < c.o.DurableFloor {
		c.report(SeverityDamaged, segment.FileName(logs[len(logs)-1], segment.LogSuffix), -1, c.r.EndOffset, "the log ends here; it was on the disk up to offset %d", c.o.DurableFloor-1)
	}
	for _, e := range c.chain.epochs {
		if _, inside := c.epochsInBatch[e.Start]; inside {
			c.report(SeverityRebuildable, EpochFile, -1, e.Start, "epoch %d begins inside a batch", e.Epoch)
		}
		if e.Start > c.r.EndOffset {
			c.report(SeverityRebuildable, EpochFile, -1, e.Start, "epoch %d begins behind the log's end, %d", e.Epoch, c.r.EndOffset)
		}
	}
	for _, offset := range snapshots {
		if err := c.checkSnapshot(offset); err != nil {
			return err
		}
	}
	for name := range indexFiles {
		offset, _, _, _ := segment.ParseFileName(name)
		if _, found := slices.BinarySearch(logs, offset); !found {
			c.report(SeverityRebuildable, name, -1, -1, "an index without its segment")
		}
	}
	sort.SliceStable(c.r.Findings, func(i, j int) bool {
		a, b := &c.r.Findings[i], &c.r.Findings[j]
		if a.File != b.File {
			return a.File < b.File
		}
		return a.Position < b.Position
	})
	return nil
}

// resolveEpochMismatch is called when the leader epoch of a batch contradicts the epoch file. It compares all batches with the file to
// decide whether the file is wrong rather than the batch (compareEpochFileWithBatches). If so, it reports a finding, and returns the
// epochs of the batches and true.
func (c *checker) resolveEpochMismatch(logs []int64) ([]EpochEntry, bool) {
	var segs []*segment.Segment
	for _, base := range logs {
		seg := segment.New(c.handles, c.dir, base)
		defer seg.Close()
		info, err := c.fs.Stat(seg.Log.Path())
		if err != nil {
			return nil, false
		}
		seg.Open(info.Size(), info.ModTime(), info.ModTime())
		segs = append(segs, seg)
	}
	file := c.chain.epochs
	batchEpochs, fileIsWrong := compareEpochFileWithBatches(segs, file, max(logs[0], file[0].Start), math.MaxInt64) // records below were deleted
	if fileIsWrong {
		c.report(SeverityRebuildable, EpochFile, -1, -1, "it has %s, and the batches have %s", epochText(file), epochText(batchEpochs))
	}
	return batchEpochs, fileIsWrong
}

// epochText formats the first epochs for a message, each with its start offset.
func epochText(entries []EpochEntry) string {
	const maxShown = 8
	var parts []string
	for _, e := range entries[:min(len(entries), maxShown)] {
		parts = append(parts, fmt.Sprintf("epoch %d from %d", e.Epoch, e.Start))
	}
	if len(entries) > maxShown {
		parts = append(parts, "…")
	}
	return strings.Join(parts, ", ")
}

// loadOpenTxns loads the transactions that were open at start, the base offset of the first segment, from the newest producer
// snapshot at or below that offset.
func (c *checker) loadOpenTxns(snapshots []int64, start int64) error {
	newest := int64(-1)
	for _, offset := range snapshots {
		if offset <= start {
			newest = max(newest, offset)
		}
	}
	if newest < 0 {
		c.txnsComplete = start == 0
		return nil
	}
	err := ReadSnapshot(c.fs, path.Join(c.dir, segment.FileName(newest, segment.SnapshotSuffix)), c.txns.restore)
	if errors.Is(err, ErrSnapshotCorrupt) {
		return nil // it is reported with the other snapshots
	}
	c.txnsComplete = err == nil
	return err
}

// checkSmallFiles checks the leader epoch checkpoint and partition.metadata, and keeps the epochs for the check of the batches.
func (c *checker) checkSmallFiles() error {
	known, err := ReadEpochs(c.fs, path.Join(c.dir, EpochFile))
	if errors.Is(err, ErrIO) {
		return err
	}
	if err != nil {
		c.report(SeverityRebuildable, EpochFile, -1, -1, "%v", trimDir(err, c.dir))
	}
	c.chain.epochs = known
	if c.txnChecksums, err = readTxnChecksums(c.fs, path.Join(c.dir, TxnChecksumFile)); err != nil {
		return err
	}
	if c.segmentRecord, err = readSegmentRecord(c.fs, c.dir, c.o.CompactedTo); err != nil {
		return err
	}
	id, err := ReadPartitionMetadata(c.fs, c.dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case errors.Is(err, ErrIO):
		return err
	case err != nil && c.o.MayBeNew && c.total == 0:
		c.report(SeverityRebuildable, PartitionMetadataFile, -1, -1, "%v", trimDir(err, c.dir))
	case err != nil:
		c.report(SeverityDamaged, PartitionMetadataFile, -1, -1, "%v", trimDir(err, c.dir))
	case !c.o.TopicID.IsZero() && id != c.o.TopicID:
		c.report(SeverityDamaged, PartitionMetadataFile, -1, -1, "the log belongs to topic id %s, not to %s", id, c.o.TopicID)
	}
	return nil
}

// trimDir removes the directory from an error message, since the finding names the file already.
func trimDir(err error, dir string) string { return strings.ReplaceAll(err.Error(), dir+"/", "") }

// checkSegment verifies one segment with its indexes. next is the base offset of the following segment, or math.MaxInt64 for the last
// one. indexFiles has the names of the index files in the directory.
func (c *checker) checkSegment(base, next int64, indexFiles map[string]bool) error {
	last := next == math.MaxInt64
	c.r.Segments++
	seg := segment.New(c.handles, c.dir, base)
	defer seg.Close()
	name := segment.FileName(base, segment.LogSuffix)
	f, err := seg.Log.Acquire()
	if err != nil {
		return err
	}
	defer seg.Log.Release()
	size, err := f.Size()
	if err != nil {
		return err
	}
	c.previous = recordedSegment{base, size}
	offsets, times, err := c.loadIndexes(seg, size, indexFiles, last)
	if err != nil {
		return err
	}
	var aborted []seenAbort
	sc := segment.Inspect(f, 0, size, segment.BatchWindow)
	defer sc.Close()
	greatest, indexed := int64(-1), int64(-1)
	for _, e := range times {
		indexed = max(indexed, e.Timestamp)
	}
	// A sealed time index ends with the greatest timestamp. That of the last segment may lag, as it does after a crash.
	mayLag := last || !indexFiles[segment.FileName(base, segment.TimeIndexSuffix)]
	for {
		b, bytes, err := sc.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			if !segment.IsBadBatch(err) {
				return err
			}
			severity := SeverityDamaged
			if last && c.chain.next >= c.o.DurableFloor {
				severity = SeverityTorn
			}
			c.report(severity, name, sc.Position(), c.chain.next, "%v; %d bytes from here on cannot be read", err, size-sc.Position())
			c.r.Lost = append(c.r.Lost, Offsets{c.chain.next, next})
			break
		}
		c.r.Batches++
		c.noteEpochsInBatch(&b)
		c.r.Bytes += int64(b.Length)
		c.r.Records += int64(b.Count)
		severity := SeverityDamaged
		if last && b.End() == size && b.LastOffset() >= c.o.DurableFloor {
			severity = SeverityTorn
		}
		valid, from := true, c.chain.next
		c.chain.check(&b, bytes, func(problem string) {
			valid = false
			c.r.Lost = append(c.r.Lost, Offsets{from, max(from, b.LastOffset()) + 1})
			c.report(severity, name, b.Position, b.BaseOffset, "%s", problem)
		})
		if valid {
			c.checkRecords(name, &b, bytes)
			if t, ok := c.txns.step(&b, bytes); ok {
				aborted = append(aborted, seenAbort{t, c.markerEnds[t.ProducerID]})
			}
			if b.Control() {
				c.markerEnds[b.ProducerID] = b.NextOffset()
			}
		}
		for len(offsets) > 0 && offsets[0].Position <= b.Position {
			if e := offsets[0]; e.Position != b.Position || e.Offset != b.LastOffset() {
				c.report(SeverityRebuildable, segment.FileName(base, segment.IndexSuffix), -1, e.Offset, "an entry says that a batch that ends at offset %d begins at position %d; there is one at %d that ends at %d", e.Offset, e.Position, b.Position, b.LastOffset())
			}
			offsets = offsets[1:]
		}
		for len(times) > 0 && times[0].Offset <= b.LastOffset() {
			if e := times[0]; e.Timestamp != b.MaxTimestamp || b.MaxTimestamp <= greatest || e.Offset != b.LastOffset() && !c.recordAt(bytes, e) {
				c.report(SeverityRebuildable, segment.FileName(base, segment.TimeIndexSuffix), -1, e.Offset, "an entry says that timestamp %d is the greatest up to offset %d; the batch there (offsets %d to %d) has %d, before it %d was reached", e.Timestamp, e.Offset, b.BaseOffset, b.LastOffset(), b.MaxTimestamp, greatest)
			}
			times = times[1:]
		}
		if valid && !mayLag && b.MaxTimestamp > indexed {
			mayLag = true // one finding is enough
			c.report(SeverityRebuildable, segment.FileName(base, segment.TimeIndexSuffix), -1, b.BaseOffset,
				"the index ends before the timestamp %d of this batch", b.MaxTimestamp)
		}
		greatest = max(greatest, b.MaxTimestamp)
		if c.o.Progress != nil {
			c.o.Progress(c.r.Bytes, c.total)
		}
	}
	for _, e := range offsets {
		c.report(SeverityRebuildable, segment.FileName(base, segment.IndexSuffix), -1, e.Offset, "an entry points at position %d, where no batch begins", e.Position)
	}
	for _, e := range times {
		c.report(SeverityRebuildable, segment.FileName(base, segment.TimeIndexSuffix), -1, e.Offset, "an entry (timestamp %d) names an offset that no batch has", e.Timestamp)
	}
	before := len(c.r.Findings)
	if err := c.checkTxnIndex(seg, base, aborted, indexFiles); err != nil {
		return err
	}
	c.noteWrongTxnIndex(seg, c.r.Findings[before:], indexFiles)
	return nil
}

// noteWrongTxnIndex follows up the findings of a transaction index. If the log would accept the index when it is loaded, they get the remedy.
// Beside a bad batch the index may be right, and must stay: to rebuild it, Kafka would truncate the segment at that batch.
func (c *checker) noteWrongTxnIndex(seg *segment.Segment, findings []Finding, indexFiles map[string]bool) {
	index, txnIndex := segment.FileName(seg.Base, segment.IndexSuffix), segment.FileName(seg.Base, segment.TxnIndexSuffix)
	if len(findings) == 0 || len(c.r.Lost) > 0 || !indexFiles[index] && !indexFiles[txnIndex] {
		return
	}
	seg.Txns.SetChecksum(c.txnChecksums.of(seg.Base))
	if seg.Txns.Verify() != nil {
		c.r.WrongTxnIndexes = append(c.r.WrongTxnIndexes, seg.Base)
		return
	}
	for i := range findings {
		findings[i].Problem += fmt.Sprintf("; no checksum shows this, so a start may not rebuild the index unless you delete it and %s", index)
	}
}

// noteEpochsInBatch records an entry of the epoch file whose start offset lies inside batch b, which is wrong. The first entry is
// exempt, because it begins at the log start offset, and that may lie inside a batch.
func (c *checker) noteEpochsInBatch(b *segment.Batch) {
	known := c.chain.epochs
	i := sort.Search(len(known), func(i int) bool { return known[i].Start > b.BaseOffset })
	if i > 0 && i < len(known) && known[i].Start <= b.LastOffset() {
		c.epochsInBatch[known[i].Start] = struct{}{}
	}
}

// recordAt reports whether the record at the offset of a time index entry has the entry's timestamp. Older versions of Kafka stored
// the offset of that record in the index, and not the last offset of its batch.
func (c *checker) recordAt(batch []byte, e segment.TimeEntry) bool {
	if len(batch) > 16 && batch[16] < 2 {
		return true
	}
	for r, err := range record.Batch(batch).Records(&c.d) {
		if err != nil || r.Offset > e.Offset {
			return false
		}
		if r.Offset == e.Offset {
			return r.Timestamp == e.Timestamp
		}
	}
	return false
}

// loadIndexes reads the two indexes and verifies that they are in order.
func (c *checker) loadIndexes(seg *segment.Segment, size int64, indexFiles map[string]bool, last bool) (offsets []segment.OffsetEntry, times []segment.TimeEntry, err error) {
	for _, x := range []struct {
		suffix string
		width  int64
		verify func() error
	}{
		{segment.IndexSuffix, 8, func() error { return seg.Offsets.Verify(size) }},
		{segment.TimeIndexSuffix, 12, seg.Times.Verify},
	} {
		name := segment.FileName(seg.Base, x.suffix)
		if !indexFiles[name] {
			if size > 0 && !last {
				c.report(SeverityRebuildable, name, -1, -1, "the index is missing")
			}
			continue
		}
		info, err := c.fs.Stat(path.Join(c.dir, name))
		if err != nil {
			return nil, nil, err
		}
		if info.Size()%x.width != 0 {
			c.report(SeverityRebuildable, name, info.Size()-info.Size()%x.width, -1, "%d bytes are not a whole number of entries of %d", info.Size(), x.width)
		}
		if err := x.verify(); errors.Is(err, segment.ErrIndexCorrupt) {
			c.report(SeverityRebuildable, name, -1, -1, "%s", trimDir(err, c.dir))
		} else if err != nil {
			return nil, nil, err
		}
		n := int64(0)
		if x.width == 8 {
			err = seg.Offsets.Each(func(_ int, e segment.OffsetEntry) bool { offsets = append(offsets, e); return true })
			n = int64(len(offsets))
		} else {
			err = seg.Times.Each(func(_ int, e segment.TimeEntry) bool { times = append(times, e); return true })
			n = int64(len(times))
		}
		if err != nil {
			return nil, nil, err
		}
		if empty := info.Size()/x.width - n; empty > 0 && !last {
			c.report(SeverityRebuildable, name, n*x.width, -1, "%d entries of zeros at the end of an index that is sealed", empty)
		}
	}
	return offsets, times, nil
}

// checkRecords parses the records of a batch, and checks their offsets and timestamps. It does nothing unless CheckOptions.Deep is
// set.
func (c *checker) checkRecords(name string, b *segment.Batch, bytes []byte) {
	if !c.o.Deep {
		return
	}
	if b.Magic < 2 {
		for _, err := range recordsOf(b, bytes) {
			if err != nil {
				c.report(SeverityDamaged, name, b.Position, b.BaseOffset, "a message of an old format: %v", err)
				return
			}
		}
		return
	}
	n, greatest := int32(0), record.NoTimestamp
	next := b.BaseOffset
	for r, err := range record.Batch(bytes).Records(&c.d) {
		if err != nil {
			c.report(SeverityDamaged, name, b.Position, b.BaseOffset, "record %d: %v", n, err)
			return
		}
		if r.Offset < next || r.Offset > b.LastOffset() {
			c.report(SeverityDamaged, name, b.Position, b.BaseOffset, "record %d has offset %d; its batch has %d to %d, and %d must follow", n, r.Offset, b.BaseOffset, b.LastOffset(), next)
		}
		next = r.Offset + 1
		greatest = max(greatest, r.Timestamp)
		n++
	}
	if !c.o.Compacted && b.BaseOffset >= max(c.o.CompactedTo, c.chain.copiedGapsBelow) && n > 0 && greatest != b.MaxTimestamp {
		c.report(SeverityDamaged, name, b.Position, b.BaseOffset, "the greatest timestamp of the records is %d, the batch says %d", greatest, b.MaxTimestamp)
	}
}

// seenAbort is an aborted transaction as the batches show it.
type seenAbort struct {
	AbortedTxn
	earliestStart int64 // the offset after the producer's previous marker, or 0
}

// checkTxnIndex compares the transaction index of a segment with want, the aborted transactions that its batches show.
func (c *checker) checkTxnIndex(seg *segment.Segment, base int64, want []seenAbort, indexFiles map[string]bool) error {
	name := segment.FileName(base, segment.TxnIndexSuffix)
	var have []AbortedTxn
	if indexFiles[name] {
		if err := seg.Txns.Verify(); errors.Is(err, segment.ErrIndexCorrupt) {
			c.report(SeverityRebuildable, name, -1, -1, "%s", trimDir(err, c.dir))
		} else if err != nil {
			return err
		}
		var err error
		if have, err = seg.Txns.All(); err != nil && !errors.Is(err, segment.ErrIndexCorrupt) {
			return err
		}
	}
	for _, w := range want {
		for len(have) > 0 && have[0].LastOffset < w.LastOffset {
			c.report(SeverityRebuildable, name, -1, have[0].LastOffset, "an entry names an abort marker that is not there")
			have = have[1:]
		}
		if len(have) == 0 || have[0].LastOffset > w.LastOffset {
			if w.FirstOffset >= 0 {
				c.report(SeverityRebuildable, name, -1, w.LastOffset, "the transaction that producer %d began at offset %d and aborted here is missing", w.ProducerID, w.FirstOffset)
			}
			continue
		}
		h := have[0]
		have = have[1:]
		wrong := h.ProducerID != w.ProducerID || h.FirstOffset < w.earliestStart || h.LastStableOffset > w.LastStableOffset
		if c.o.Compacted || w.LastOffset < c.o.CompactedTo { // compaction may have removed the first batches of a transaction
			wrong = wrong || w.FirstOffset >= 0 && h.FirstOffset > w.FirstOffset
		} else {
			wrong = wrong || c.txnsComplete && h.LastStableOffset != w.LastStableOffset || w.FirstOffset >= 0 && h.FirstOffset != w.FirstOffset
		}
		if wrong {
			c.report(SeverityRebuildable, name, -1, w.LastOffset, "an entry says %+v, the batches say %+v", h, w.AbortedTxn)
		}
	}
	for _, h := range have {
		c.report(SeverityRebuildable, name, -1, h.LastOffset, "an entry names an abort marker that is not there")
	}
	return nil
}

func (c *checker) checkSnapshot(offset int64) error {
	name := segment.FileName(offset, segment.SnapshotSuffix)
	if offset > c.r.EndOffset {
		c.report(SeverityRebuildable, name, -1, -1, "it is of offset %d, behind the log's end, %d", offset, c.r.EndOffset)
	}
	seen := map[int64]bool{}
	err := ReadSnapshot(c.fs, path.Join(c.dir, name), func(e SnapshotEntry) error {
		if seen[e.ProducerID] {
			c.report(SeverityRebuildable, name, -1, -1, "producer %d is listed twice", e.ProducerID)
		}
		seen[e.ProducerID] = true
		if e.LastOffset >= offset {
			c.report(SeverityRebuildable, name, -1, e.LastOffset, "producer %d has a batch behind the snapshot", e.ProducerID)
		}
		return nil
	})
	if errors.Is(err, ErrSnapshotCorrupt) {
		c.report(SeverityRebuildable, name, -1, -1, "%s", trimDir(err, c.dir))
		return nil
	}
	return err
}
