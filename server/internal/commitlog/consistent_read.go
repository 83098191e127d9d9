package commitlog

import "github.com/millrace-io/millrace/server/internal/commitlog/segment"

// Readers hold no lock during I/O, so retention, compaction or a truncation may remove files between two steps of one read. That need
// not cause an error: a transaction index that was removed looks like that of a segment without aborted transactions. So a reader
// records the log's fileLayout first, and reads again if the part of the log that it has used has changed meanwhile. An error from
// such a read is no sign of corruption either.

// fileLayout identifies the set of files that a log has at one moment. Appends and rolls do not change it.
type fileLayout struct {
	logVersion
	start int64
}

func (l *Log) layout() fileLayout { return fileLayout{l.version(), l.start.Load()} }

// changedSince reports whether records at or above the given offset may have been removed or replaced since Log.layout returned the
// given earlier layout. It waits for a removal that is in progress.
func (l *Log) changedSince(earlier fileLayout, from int64) bool {
	if l.removalsInProgress.Load() > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
	}
	now := l.layout()
	return now.truncationGeneration != earlier.truncationGeneration ||
		now.compactionSwaps != earlier.compactionSwaps && from < l.compactedBelow.Load() ||
		now.start != earlier.start && from < now.start
}

// beginRemoval tells readers that files are about to be removed or truncated. Readers detect such a change by
// Log.truncationGeneration, which is incremented only afterwards. So until done is called, changedSince waits for mu, which the
// caller must hold for that long.
func (l *Log) beginRemoval() (done func()) {
	l.removalsInProgress.Add(1)
	return func() { l.removalsInProgress.Add(-1) }
}

// readConsistently runs read, which uses the offsets at or above from, and repeats it until that part of the log has not changed
// during a run. It also retries, at most three times, after an error from a removed file or from a corrupt index that could be
// rebuilt. An unknown range that has failed the read is recorded as damage. The caller must not hold mu.
func (l *Log) readConsistently(from int64, read func() error) error {
	for attempt := 0; ; {
		was := l.layout()
		err := read()
		if l.changedSince(was, from) {
			continue
		}
		if err == nil || !l.shouldRetryRead(attempt, err) {
			return l.reportUnknown(err)
		}
		attempt++
	}
}

// segmentsFrom returns the segment that contains offset, and all later ones.
func (l *Log) segmentsFrom(offset int64) ([]*segment.Segment, error) {
	h, err := l.ensureLoaded()
	if err != nil {
		return nil, err
	}
	l.viewMu.Lock()
	defer l.viewMu.Unlock()
	return h.segs[find(h.segs, offset):], nil
}
