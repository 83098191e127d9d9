package commitlog

import "github.com/millrace-io/millrace/server/internal/commitlog/segment"

// Readers hold no lock during I/O, so retention, compaction or a truncation may remove files between two steps of one answer. That need
// not cause an error: a transaction index that was removed looks like that of a segment without aborts. So a reader notes the log's layout
// first, and reads again if the part that it has used was changed meanwhile. An error of such a read is no sign of damage either.

// fileLayout identifies the files of a log at one moment. Appends and rolls do not change it.
type fileLayout struct {
	logVersion
	start int64
}

func (l *Log) layout() fileLayout { return fileLayout{l.version(), l.start.Load()} }

// changedSince reports whether records from an offset on may have been removed or replaced. It waits for a removal that is in progress.
func (l *Log) changedSince(was fileLayout, from int64) bool {
	if l.removals.Load() > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
	}
	now := l.layout()
	return now.generation != was.generation ||
		now.swaps != was.swaps && from < l.compactedBelow.Load() ||
		now.start != was.start && from < now.start
}

// beginRemoval marks a change that removes or cuts files before it counts a generation. The caller holds mu until it has called done.
func (l *Log) beginRemoval() (done func()) {
	l.removals.Add(1)
	return func() { l.removals.Add(-1) }
}

// readConsistently repeats a read of the offsets from one on, until it has seen a single layout. The caller does not hold mu.
func (l *Log) readConsistently(from int64, read func() error) error {
	for attempt := 0; ; {
		was := l.layout()
		err := read()
		if l.changedSince(was, from) {
			continue
		}
		if err == nil || !l.shouldRetryRead(attempt, err) {
			return err
		}
		attempt++
	}
}

// segmentsFrom returns the segments from the one that an offset belongs to on.
func (l *Log) segmentsFrom(offset int64) ([]*segment.Segment, error) {
	h, err := l.wake()
	if err != nil {
		return nil, err
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return h.segs[find(h.segs, offset):], nil
}
