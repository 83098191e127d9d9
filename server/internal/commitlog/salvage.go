package commitlog

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path"
	"slices"
	"syscall"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// Salvage is a plan that makes a damaged log valid again by giving up the records that it lacks. The lost offsets become gaps, as if
// compaction had removed them, and each gap ends with an empty batch. So every other record keeps its offset, no offset is given out twice,
// and the checkpoints and the committed offsets of consumers stay true.
type Salvage struct {
	// Lost are the offsets that are given up, in order.
	Lost []Offsets
	// InterruptedProducers are the producers that had a transaction open where records are lost. Their markers may be among those.
	InterruptedProducers []int64
	// End is the log end offset afterwards.
	End int64

	c     *checker
	start int64
	edits []*segmentEdit
	// gapsBelow is the offset after the last gap. timestamp is that of the last good batch; the empty batches get it, for retention.
	gapsBelow, timestamp int64
}

// segmentEdit is the new content of a segment, which may not exist yet.
type segmentEdit struct {
	base    int64
	pieces  []filePiece
	dropped []filePiece
	changed bool
}

// filePiece is a part of a rewritten segment: a new batch, or else the byte range [from, to) of the old file.
type filePiece struct {
	from, to int64
	batch    []byte
}

// PlanSalvage reads a log that should have the offsets from start up to o.DurableFloor (the offset up to which the log is known to
// have been fsynced), and returns the plan for its repair. It changes nothing. With a negative start the log begins where its first
// segment does. The directory may be missing.
func PlanSalvage(fsys vfs.FS, dir string, start int64, o CheckOptions) (*Salvage, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !isMissing(err) {
		return nil, err
	}
	c := &checker{fs: fsys, dir: dir, o: o, txns: openTxns{}, handles: segment.NewHandles(fsys, 8)}
	c.chain = batchChain{next: max(start, 0), epoch: record.NoLeaderEpoch, gapsAllowed: o.Compacted, compactedBelow: o.CompactedTo, epochsValidBelow: math.MaxInt64}
	c.chain.copiedGapsBelow = o.CopiedGaps
	var logs []int64
	for _, e := range entries {
		switch offset, kind, state, ok := segment.ParseFileName(e.Name()); {
		case !ok:
			c.chain.copiedGapsBelow = max(c.chain.copiedGapsBelow, gapsFileOffset(e.Name()))
		case state == segment.SwapSuffix:
			return nil, fmt.Errorf("the compaction of %s was interrupted: start the node, which finishes it, and stop it again", dir)
		case kind == segment.LogSuffix && state == "":
			info, err := e.Info()
			if err != nil {
				return nil, err
			}
			logs, c.total = append(logs, offset), c.total+info.Size()
		}
	}
	slices.Sort(logs)
	c.chain.resolveEpochMismatch = func() ([]EpochEntry, bool) { return c.resolveEpochMismatch(logs) }
	if err := c.checkSmallFiles(); err != nil {
		return nil, err
	}
	s := &Salvage{c: c, start: start, timestamp: 1} // an empty batch at the beginning expires at once
	if len(logs) > 0 && start >= 0 {
		s.fillUpTo(logs[0])
	}
	for i, base := range logs {
		next := int64(math.MaxInt64)
		if i+1 < len(logs) {
			next = logs[i+1]
		}
		if err := s.planSegment(base, next); err != nil {
			return nil, err
		}
	}
	s.fillUpTo(o.DurableFloor)
	if len(s.edits) == 0 {
		s.edits = []*segmentEdit{{base: c.chain.next, changed: true}}
	}
	s.End = c.chain.next
	s.edits = slices.DeleteFunc(s.edits, func(e *segmentEdit) bool { return !e.changed })
	slices.Sort(s.InterruptedProducers)
	s.InterruptedProducers = slices.Compact(s.InterruptedProducers)
	return s, nil
}

// Needed reports whether the plan changes anything.
func (s *Salvage) Needed() bool { return len(s.edits) > 0 }

// planSegment plans the edit of one segment, which keeps its good batches. next is the base offset of the following segment, or
// math.MaxInt64 for the last one.
func (s *Salvage) planSegment(base, next int64) error {
	ch, e := &s.c.chain, &segmentEdit{base: base}
	s.edits, ch.next = append(s.edits, e), base
	seg := segment.New(s.c.handles, s.c.dir, base)
	defer seg.Close()
	info, err := s.c.fs.Stat(seg.Log.Path())
	if err != nil {
		return err
	}
	seg.Open(info.Size(), info.ModTime(), info.ModTime())
	s.c.previous = recordedSegment{base, info.Size()}
	f, err := seg.Log.Acquire()
	if err != nil {
		return err
	}
	defer seg.Log.Release()
	kept, beyond := int64(0), 0
	err = eachIntact(f, seg, func(b *segment.Batch, bytes []byte) {
		if b.LastOffset() >= next {
			beyond++
			return
		}
		if !s.hasValidHeader(f, seg, b, b.Position > kept) {
			return
		}
		if b.BaseOffset > ch.next && (b.Position > kept || b.Magic == 2 && !ch.mayGapInside()) {
			s.fill(e, b.BaseOffset)
		}
		e.drop(kept, b.Position)
		e.keep(b.Position, b.End())
		s.c.txns.step(b, bytes)
		kept, ch.next, ch.epoch, s.timestamp = b.End(), b.NextOffset(), max(ch.epoch, b.LeaderEpoch), b.MaxTimestamp
	})
	if err != nil {
		return err
	}
	if beyond > 1 { // a single such batch may just have a flipped bit in its offset
		return fmt.Errorf("%s and the next segment both have offset %d, so the directory mixes two copies: restore one copy into an "+
			"empty directory", seg.Log.Path(), next)
	}
	e.drop(kept, seg.Size())
	if next < math.MaxInt64 && (kept < seg.Size() || !s.c.mayGapBetweenSegments(next)) {
		s.fillUpTo(next)
	}
	return nil
}

// eachIntact visits the batches of a segment whose checksums are right. After a bad batch it continues where that batch's length
// field points, or else at the next entry of the offset index. It does not search for a header, since the value of a record may look
// like one.
func eachIntact(f io.ReaderAt, seg *segment.Segment, visit func(*segment.Batch, []byte)) error {
	sc := segment.Inspect(f, 0, seg.Size(), segment.BatchWindow)
	defer func() { sc.Close() }()
	for intact := int64(0); intact < seg.Size(); {
		position := sc.Position()
		b, bytes, err := sc.Next()
		if err == nil {
			err = segment.CheckCRC(bytes)
		}
		switch {
		case err == nil:
			visit(&b, bytes)
			intact = b.End()
		case err != io.EOF && !segment.IsBadBatch(err) && !errors.Is(err, syscall.EIO):
			return err
		case sc.Position() == position:
			at, _, ok := nextIndexedBatch(f, seg, intact)
			if !ok || at.Position <= intact {
				return nil
			}
			sc.Close()
			sc, intact = segment.Inspect(f, at.Position, seg.Size(), segment.BatchWindow), at.Position
		}
	}
	return nil
}

// hasValidHeader validates the base offset and the leader epoch of a batch, which its checksum does not cover. afterLoss says that
// bad bytes precede the batch.
func (s *Salvage) hasValidHeader(f io.ReaderAt, seg *segment.Segment, b *segment.Batch, afterLoss bool) bool {
	ch := &s.c.chain
	if b.BaseOffset < ch.next || b.LastOffset()-seg.Base > math.MaxInt32 {
		return false
	}
	if b.Magic < 2 {
		return true
	}
	if b.BaseOffset > ch.next { // either records are missing before the batch, or its base offset is too high
		sc := segment.Inspect(f, b.End(), seg.Size(), record.HeaderLen)
		following, _, err := sc.Next()
		sc.Close()
		overlaps := err == nil && ch.next < following.BaseOffset && following.BaseOffset <= b.LastOffset()
		if overlaps || !afterLoss && ch.next < s.c.o.DurableFloor && s.c.o.DurableFloor <= b.LastOffset() {
			return false
		}
	}
	return ch.wrongEpoch(b) == ""
}

// fillUpTo records as lost the offsets between the end of the segments so far and the given offset. It puts the empty batches into
// new segments, so that an intact segment need not be rewritten.
func (s *Salvage) fillUpTo(to int64) {
	for ch := &s.c.chain; ch.next < to; {
		if n := len(s.edits); n == 0 || s.edits[n-1].base != ch.next {
			s.edits = append(s.edits, &segmentEdit{base: ch.next})
		}
		s.fill(s.edits[len(s.edits)-1], ch.next+min(to-ch.next, math.MaxInt32))
	}
}

// fill records the missing offsets up to the given one as lost, and ends the gap with an empty batch. That batch has only the last of
// the offsets, because the log of a follower may end at any of the others.
func (s *Salvage) fill(e *segmentEdit, to int64) {
	ch := &s.c.chain
	ch.epoch = max(ch.epoch, epochAt(ch.epochs, to-1), 0)
	empty := record.Emptied(nil, &record.Header{
		BaseOffset: to - 1, LeaderEpoch: ch.epoch, MaxTimestamp: s.timestamp,
		ProducerID: record.NoProducerID, ProducerEpoch: record.NoProducerEpoch, BaseSequence: record.NoSequence,
	})
	e.pieces, e.changed = append(e.pieces, filePiece{batch: empty}), true
	if n := len(s.Lost); n > 0 && s.Lost[n-1].To == ch.next {
		s.Lost[n-1].To = to
	} else if to > s.start {
		s.Lost = append(s.Lost, Offsets{max(ch.next, s.start), to})
	}
	for producer := range s.c.txns {
		s.InterruptedProducers = append(s.InterruptedProducers, producer)
	}
	ch.next, s.gapsBelow = to, to
}

func (e *segmentEdit) keep(from, to int64) {
	if n := len(e.pieces); n > 0 && e.pieces[n-1].batch == nil && e.pieces[n-1].to == from {
		e.pieces[n-1].to = to
		return
	}
	e.pieces = append(e.pieces, filePiece{from: from, to: to})
}

func (e *segmentEdit) drop(from, to int64) {
	if from < to {
		e.dropped, e.changed = append(e.dropped, filePiece{from: from, to: to}), true
	}
}

// Rewrite carries the plan out. It first copies the bytes that it removes into the directory saveDir, which it creates if there are
// any. Each segment is replaced atomically, so after an interruption a new plan finishes the work.
func (s *Salvage) Rewrite(saveDir string) error {
	fsys, dir := s.c.fs, s.c.dir
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := WritePartitionMetadata(fsys, dir, s.c.o.TopicID); err != nil {
		return err
	}
	if s.gapsBelow > 0 {
		if err := vfs.WriteFileAtomic(fsys, path.Join(dir, segment.FileName(s.gapsBelow, gapsSuffix)), nil); err != nil {
			return err
		}
	}
	for _, e := range s.edits {
		if err := e.rewrite(fsys, dir, saveDir); err != nil {
			return err
		}
	}
	return errors.Join(fsys.SyncDir(dir), fsys.SyncDir(path.Dir(dir)))
}

func (e *segmentEdit) rewrite(fsys vfs.FS, dir, saveDir string) error {
	name := path.Join(dir, segment.FileName(e.base, segment.LogSuffix))
	old, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer old.Close()
	for _, p := range e.dropped {
		if err := fsys.MkdirAll(saveDir, 0o755); err != nil {
			return err
		}
		err := writePieces(fsys, path.Join(saveDir, fmt.Sprintf("%s.position-%d", path.Base(name), p.from)), old, p)
		if err != nil && !errors.Is(err, syscall.EIO) { // a bad sector cannot be kept
			return err
		}
		if err := errors.Join(fsys.SyncDir(saveDir), fsys.SyncDir(path.Dir(saveDir))); err != nil {
			return err
		}
	}
	if err := writePieces(fsys, name+".tmp", old, e.pieces...); err != nil {
		return err
	}
	if err := errors.Join(fsys.Rename(name+".tmp", name), fsys.SyncDir(dir)); err != nil {
		return err
	}
	// The indexes are removed last, because a new plan needs them to get past bad bytes. The next startup rebuilds stale indexes as
	// well as missing ones.
	for _, suffix := range []string{segment.IndexSuffix, segment.TimeIndexSuffix} {
		if err := fsys.Remove(path.Join(dir, segment.FileName(e.base, suffix))); err != nil && !isMissing(err) {
			return err
		}
	}
	return nil
}

// writePieces writes the pieces to a new file, and fsyncs it.
func writePieces(fsys vfs.FS, name string, old io.ReaderAt, pieces ...filePiece) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	w := io.NewOffsetWriter(f, 0)
	for _, p := range pieces {
		if p.batch != nil {
			_, err = w.Write(p.batch)
		} else {
			_, err = io.Copy(w, io.NewSectionReader(old, p.from, p.to-p.from))
		}
		if err != nil {
			return err
		}
	}
	return f.Sync()
}

// nextIndexedBatch uses the offset index to find where a segment continues after an unreadable batch at position. It returns the
// index entry, and the base offset of that entry's batch; ok is false if no later entry points to a readable batch. The bad part may
// be large, so each attempt skips twice as far as the previous one.
func nextIndexedBatch(f io.ReaderAt, seg *segment.Segment, position int64) (at segment.OffsetEntry, next int64, ok bool) {
	for skip := int64(0); ; skip = 2*skip + segment.HeaderWindow {
		at, ok, err := seg.Offsets.FirstAfter(position + skip)
		if err != nil || !ok {
			return at, 0, false
		}
		sc := segment.Inspect(f, at.Position, seg.Size(), segment.HeaderWindow)
		b, _, err := sc.Next()
		sc.Close()
		if err == nil && b.LastOffset() == at.Offset {
			return at, b.BaseOffset, true
		}
	}
}
