package commitlog

import (
	"errors"
	"os"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// pendingFile is the name of a producer snapshot while it is being written. The next startup removes one that a crash has left.
const pendingFile = "snapshot.tmp"

// pendingSnapshot is a producer snapshot that is written incrementally, because some producers have spilled from memory to a file
// (spill.go). Such a log may have millions of producers, and an append must not wait for all of them. So each append writes a part of
// the snapshot, and a checkpoint writes the rest.
//
// Its offset is in hotState.snapshots and hotState.unsyncedSnapshots from the beginning, but its file gets its final name only when
// it is complete. The recovery point does not advance until then, so recovery after a crash would not have trusted the file anyway.
type pendingSnapshot struct {
	offset int64
	file   *segment.Handle
	writer *snapshotWriter
	walk   *producerWalk
}

func (l *Log) snapshotPath(offset int64) string {
	return l.path(segment.FileName(offset, segment.SnapshotSuffix))
}

// snapshotProducers writes the current producer state as the snapshot for offset. If producers have spilled, it only begins a
// pendingSnapshot. The caller holds mu.
func (l *Log) snapshotProducers(h *hotState, offset int64) error {
	if n := len(h.snapshots); n > 0 && h.snapshots[n-1] == offset || h.unknownProducers.from(l.start.Load()) != nil {
		return nil
	}
	if h.pendingSnapshot != nil && h.pendingSnapshot.offset == h.interimSnapshot { // the new snapshot replaces it, so do not finish it
		l.dropInterimSnapshot(h)
	}
	if err := l.completeSnapshot(h); err != nil {
		return err
	}
	write := l.writeSnapshot
	if h.producers.spilled() {
		write = l.beginSnapshot
	}
	if err := write(h, offset); err != nil {
		return err
	}
	l.dropInterimSnapshot(h)
	h.snapshots = append(h.snapshots, offset)
	h.unsyncedSnapshots = append(h.unsyncedSnapshots, offset)
	h.producers.changed = false
	h.bytesSinceSnapshot = 0
	return nil
}

// dropInterimSnapshot removes the snapshot that is not at the base offset of a segment, if there is one.
func (l *Log) dropInterimSnapshot(h *hotState) {
	if h.interimSnapshot >= 0 {
		l.dropSnapshots(h, func(o int64) bool { return o == h.interimSnapshot })
		h.interimSnapshot = -1
	}
}

// writeSnapshot writes a whole snapshot at once. All producers must be in memory.
func (l *Log) writeSnapshot(h *hotState, offset int64) error {
	name := l.snapshotPath(offset)
	f, err := l.fs().OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	w := newSnapshotWriter(h.producers.count())
	h.producers.walk(w.add)
	if err = errors.Join(w.finish(f), f.Close()); err == nil {
		return nil
	}
	// The partial file is not in h.snapshots, so a truncation would not remove it. If it cannot be removed now, the log must fail.
	if stays := l.fs().Remove(name); stays != nil && !isMissing(stays) {
		return l.failPermanently("remove a producer snapshot", errors.Join(err, stays))
	}
	return err
}

// beginSnapshot begins a pendingSnapshot. It preallocates the whole file, so that a full disk fails the snapshot now and not halfway.
func (l *Log) beginSnapshot(h *hotState, offset int64) error {
	p := &pendingSnapshot{offset: offset, file: l.handles.NewHandle(l.path(pendingFile)), writer: newSnapshotWriter(h.producers.count())}
	f, err := p.file.AcquireOrCreate()
	if err != nil {
		return err
	}
	err = f.Truncate(0)
	if err == nil {
		err = f.Preallocate(0, p.writer.size())
	}
	p.file.Release()
	if err != nil {
		p.file.Remove()
		return err
	}
	p.walk = h.producers.walk(p.writer.add)
	h.pendingSnapshot = p
	return nil
}

// continueSnapshot writes the next part of the pending snapshot. After an error it may be called again. mu is held.
func (l *Log) continueSnapshot(h *hotState) error {
	p := h.pendingSnapshot
	f, err := p.file.Acquire()
	if err != nil {
		return err
	}
	defer p.file.Release()
	if err := p.writer.flush(f); err != nil { // first, so that entries do not pile up in memory while writes fail
		return err
	}
	if err := p.walk.step(); err != nil || !p.walk.done() {
		return err
	}
	if err := p.writer.finish(f); err != nil {
		return err
	}
	if err := p.file.Rename(l.snapshotPath(p.offset)); err != nil {
		return err
	}
	p.file.Close()
	h.pendingSnapshot = nil
	return nil
}

// completeSnapshot writes the rest of the pending snapshot, if there is one. mu is held.
func (l *Log) completeSnapshot(h *hotState) error {
	for h.pendingSnapshot != nil {
		if err := l.continueSnapshot(h); err != nil {
			return err
		}
	}
	return nil
}

// awaitSnapshot writes the rest of the pending producer snapshot, if there is one. It releases mu between its steps, so that appends
// can run. The caller holds mu.
func (l *Log) awaitSnapshot(h *hotState) error {
	for p := h.pendingSnapshot; p != nil && h.pendingSnapshot == p; l.yieldLock() {
		if err := l.continueSnapshot(h); err != nil {
			return err
		}
	}
	// A roll may have begun another snapshot meanwhile. That one is completed without releasing mu, so that a log which rolls all the
	// time cannot keep the caller here forever.
	return l.completeSnapshot(h)
}

// advanceSnapshot writes a part of the pending (incrementally written) producer snapshot before batches are appended. The part is
// proportional to their size, so that the snapshot is complete when the segment is half full, and the next roll does not wait for it.
// The control record that is written when a mirror of another cluster's partition is promoted to take writes clears the producer
// state, so the snapshot is completed before such a record. The caller holds mu.
func (l *Log) advanceSnapshot(h *hotState, batches []byte) error {
	for rest := batches; len(rest) > 0; {
		header, after, err := record.Split(rest)
		if err != nil {
			return err
		}
		if header.ProducerID < 0 && header.Control() && record.Batch(rest[:header.Length]).IsOpened() {
			return l.completeSnapshot(h)
		}
		rest = after
	}
	steps := int64(len(h.producers.spill.pages) / spillStepPages)
	for range 1 + 2*steps*int64(len(batches))/l.Config().SegmentBytes {
		err := l.continueSnapshot(h)
		if isTransient(err) {
			return nil
		}
		if err != nil || h.pendingSnapshot == nil {
			return err
		}
	}
	return nil
}

// abandonSnapshot gives up the pending snapshot, if there is one. mu is held.
func (h *hotState) abandonSnapshot() {
	if p := h.pendingSnapshot; p != nil {
		p.walk.end()
		p.file.Remove()
		h.pendingSnapshot = nil
	}
}

// dropSnapshots removes the .snapshot files whose offsets shouldDrop selects. A file that cannot be removed stays in h.snapshots, so
// that a later truncation finds it. A caller may ignore the error only if these snapshots match the log's records.
func (l *Log) dropSnapshots(h *hotState, shouldDrop func(offset int64) bool) (failed error) {
	if h.pendingSnapshot != nil && shouldDrop(h.pendingSnapshot.offset) {
		h.abandonSnapshot()
	}
	h.snapshots = slices.DeleteFunc(h.snapshots, func(o int64) bool {
		if !shouldDrop(o) {
			return false
		}
		if err := l.fs().Remove(l.snapshotPath(o)); err != nil && !isMissing(err) {
			failed = err
			return false
		}
		return true
	})
	h.unsyncedSnapshots = slices.DeleteFunc(h.unsyncedSnapshots, func(o int64) bool { return shouldDrop(o) && !slices.Contains(h.snapshots, o) })
	return failed
}
