package commitlog

import (
	"errors"
	"os"
	"slices"

	"github.com/millrace-io/millrace/internal/record"
	"github.com/millrace-io/millrace/server/internal/commitlog/segment"
)

// pendingFile is the snapshot that is being written. A start removes one that a crash left.
const pendingFile = "snapshot.tmp"

// pendingSnapshot is a snapshot of a table that has spilled. Such a table may have millions of producers, and an append must not
// wait for all of them: each append writes a part, and a checkpoint the rest.
//
// Its offset is in hotState.snapshots and hotState.unsyncedSnapshots from the beginning, but its file has its name only when it is complete. The recovery
// point stays where it is until then, so a start after a crash would not have trusted the file anyway.
type pendingSnapshot struct {
	offset int64
	file   *segment.Handle
	writer *snapshotWriter
	walk   *producerWalk
}

func (l *Log) snapshotPath(offset int64) string {
	return l.path(segment.FileName(offset, segment.SnapshotSuffix))
}

// snapshot writes the producers as they are at the end of the log, or begins to. mu is held.
func (l *Log) snapshot(h *hotState, offset int64) error {
	if n := len(h.snapshots); n > 0 && h.snapshots[n-1] == offset {
		return nil
	}
	if h.pending != nil && h.pending.offset == h.interimSnapshot { // this one replaces it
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
	h.sinceSnap = 0
	return nil
}

func (l *Log) dropInterimSnapshot(h *hotState) {
	if h.interimSnapshot >= 0 {
		l.dropSnapshots(h, func(o int64) bool { return o == h.interimSnapshot })
		h.interimSnapshot = -1
	}
}

// writeSnapshot writes a table that is all in memory.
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
	if stays := l.fs().Remove(name); stays != nil && !isMissing(stays) { // it is not listed, so a truncation would miss it
		return l.failPermanently("remove a producer snapshot", errors.Join(err, stays))
	}
	return err
}

// beginSnapshot reserves the whole file, so that a full disk refuses the snapshot now and not halfway.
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
	h.pending = p
	return nil
}

// continueSnapshot writes the next part of the pending snapshot. After an error it may be called again. mu is held.
func (l *Log) continueSnapshot(h *hotState) error {
	p := h.pending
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
	h.pending = nil
	return nil
}

// completeSnapshot writes the rest of the pending snapshot, if there is one. mu is held.
func (l *Log) completeSnapshot(h *hotState) error {
	for h.pending != nil {
		if err := l.continueSnapshot(h); err != nil {
			return err
		}
	}
	return nil
}

// awaitSnapshot is completeSnapshot that releases mu between its steps, so that appends can run. The caller holds mu.
func (l *Log) awaitSnapshot(h *hotState) error {
	for p := h.pending; p != nil && h.pending == p; l.yield() {
		if err := l.continueSnapshot(h); err != nil {
			return err
		}
	}
	return l.completeSnapshot(h) // of a roll meanwhile: a log that rolls all the time must not keep the caller for ever
}

// advanceSnapshot is an append's share of the pending snapshot. The share grows with the append, so that the snapshot is complete
// when the segment is half full, and the next roll does not wait for it. An opened record discards the table, so it takes all.
// mu is held.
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
		if err != nil || h.pending == nil {
			return err
		}
	}
	return nil
}

// abandonSnapshot gives up the pending snapshot, if there is one. mu is held.
func (h *hotState) abandonSnapshot() {
	if p := h.pending; p != nil {
		p.walk.end()
		p.file.Remove()
		h.pending = nil
	}
}

// dropSnapshots removes the .snapshot files that which says yes to. One that cannot be removed stays listed, so that a truncation finds it.
// A caller may ignore the error only if these snapshots match the log's records.
func (l *Log) dropSnapshots(h *hotState, which func(offset int64) bool) (failed error) {
	if h.pending != nil && which(h.pending.offset) {
		h.abandonSnapshot()
	}
	h.snapshots = slices.DeleteFunc(h.snapshots, func(o int64) bool {
		if !which(o) {
			return false
		}
		if err := l.fs().Remove(l.snapshotPath(o)); err != nil && !isMissing(err) {
			failed = err
			return false
		}
		return true
	})
	h.unsyncedSnapshots = slices.DeleteFunc(h.unsyncedSnapshots, func(o int64) bool { return which(o) && !slices.Contains(h.snapshots, o) })
	return failed
}
