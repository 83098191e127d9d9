package logfile

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

// memory is how long the connector remembers the position of a stream whose file has disappeared.
const memory = 24 * time.Hour

// assignFiles finds the file of each stream.
func (s *source) assignFiles(l *listing, now time.Time) {
	heads := make([]rotation.Fingerprint, len(s.streams)) // a copy, because stay extends the fingerprints
	for i, st := range s.streams {
		heads[i] = st.head
		s.stay(st, l.byInode[st.inode], now)
	}
	free := s.seekAll(l, now)
	vacated := false
	for i, st := range s.streams {
		if f := s.earlierFile(st, heads[i], free); f != nil {
			st.file.taken, vacated = false, true
			s.evict(st, now)
			st.head, st.checked = rotation.Head(f.start), f.stamp
			s.settle(st, f, now)
		}
	}
	if vacated {
		free = s.seekAll(l, now)
	}
	for _, st := range s.streams {
		if st.file == nil && st.content == nil && st.head.Size > 0 {
			s.seek(st, free, s.moveToShorter, now)
		}
	}
	s.streams = slices.DeleteFunc(s.streams, func(st *stream) bool { return st.file == nil && st.content == nil && s.expire(st, now) })
}

// stay keeps a stream assigned to its inode if the file still has the stream's content. f is nil if the scan has not found the inode.
func (s *source) stay(st *stream, f *file, now time.Time) {
	if f == nil || f.taken || !st.mayBeIn(f) {
		if st.file != nil {
			st.file, st.changed, st.more = nil, now, true
		}
		if f = nil; st.content == nil {
			return
		}
	}
	if f == nil || f.stamp != st.checked {
		switch fits, err := s.fits(st, f); {
		case err != nil: // it keeps the file, which must not count as new
			s.unreadable(st.path, err)
		case !fits:
			s.evict(st, now)
			return
		case f != nil:
			st.checked = f.stamp
		}
	}
	if f != nil {
		s.settle(st, f, now)
	}
}

// mayBeIn reports whether a file with the stream's inode can be the stream's file. The inode of a deleted file is soon reused, and a fingerprint
// of a few bytes is weak evidence.
func (st *stream) mayBeIn(f *file) bool {
	switch {
	case st.content != nil: // an open inode is not used again
		return true
	case st.head.Size == 0: // nothing of it was read, so that a rotated file with its text can begin a new stream
		return st.gone.IsZero() && f.matched != "" && !f.rotated()
	}
	return st.gone.IsZero() || st.position >= rotation.FingerprintSize || f.stamp == st.stamp
}

// fits reports whether the stream's open file, or else f, has its text. It extends the head if so.
func (s *source) fits(st *stream, f *file) (fits bool, err error) {
	compare := func(c *content) error {
		start, err := c.start(&s.start)
		if err != nil || !st.head.Begins(start) {
			return err
		}
		const large = 1 << 20 // its length and its head are proof enough, and it takes long to unpack
		if fits = c.packed && (c == st.content || st.position > large && c.endsAt(f, st.position)); !fits {
			fits, err = c.has(st.checkpoint)
		}
		if fits {
			st.head = rotation.Head(start)
		}
		return err
	}
	if st.content != nil {
		err = compare(st.content)
	} else {
		err = s.with(f, compare)
	}
	return fits, err
}

// settle gives a stream its file.
func (s *source) settle(st *stream, f *file, now time.Time) {
	if st.file == nil || st.file.path != f.path {
		st.changed, st.more = now, true
	}
	if st.content != nil && st.content.packed && f.stamp != st.stamp {
		s.close(st)
	}
	if st.content == nil {
		st.saw(f.stamp, now)
	}
	if f.matched != "" && (f.matched != st.path || f.log != st.log) {
		st.path, st.log, st.origin, st.dirty = f.matched, f.log, nil, true
	}
	st.dirty = st.dirty || st.inode != f.inode || !st.gone.IsZero()
	st.file, st.inode, st.gone, st.packed, f.taken = f, f.inode, time.Time{}, f.packed(), true
}

// evict takes a stream out of a file that was truncated, or whose inode another file has.
func (s *source) evict(st *stream, now time.Time) {
	s.close(st)
	st.file, st.inode, st.checked, st.changed, st.more, st.due = nil, inode{}, stamp{}, now, false, time.Time{}
}

// seekAll looks for the files of the streams that have lost theirs, and returns the files that were free.
// The stream with the most known text chooses first: one that knows only a header fits the files of all others.
func (s *source) seekAll(l *listing, now time.Time) (free []*file) {
	free = slices.DeleteFunc(slices.Clone(l.files), func(f *file) bool { return f.taken })
	lost := slices.DeleteFunc(slices.Clone(s.streams), func(st *stream) bool { return st.file != nil || st.head.Size == 0 })
	known := func(st *stream) int64 { return max(st.position, int64(st.head.Size)) }
	slices.SortStableFunc(lost, func(a, b *stream) int {
		return cmp.Or(cmp.Compare(known(b), known(a)), a.modified.Compare(b.modified))
	})
	for _, st := range lost {
		if st.content != nil {
			s.reserve(st, free)
		} else {
			s.seek(st, free, s.moveToFit, now)
		}
	}
	return free
}

// reserve keeps the possible copies of a stream's open file from becoming new streams.
// The stream reads the open file to its end first.
// After a whole copy, a file of another length is a later rotation with the same header.
func (s *source) reserve(st *stream, free []*file) {
	copied := false
	for _, f := range free {
		if f.taken || !st.mayMoveTo(f) {
			continue
		}
		if err := s.sampleStart(f); err != nil {
			s.unreadable(f.path, err)
			f.taken = true
		} else if st.head.Begins(f.start) {
			whole := s.isAsLong(f, st.content)
			f.taken, copied = whole || !copied, whole || copied
		}
	}
}

// isAsLong reports whether the text of f is known to have the length of an open file.
func (s *source) isAsLong(f *file, open *content) (same bool) {
	info, err := open.Stat()
	if err != nil || open.packed {
		return false
	}
	if !f.packed() {
		return f.stamp.size == info.Size()
	}
	return s.with(f, func(c *content) error { same = c.endsAt(f, info.Size()); return nil }) == nil && same
}

// earlierFile returns the file in which a stream began, if the one that it has now only shares a header with it; or else nil.
// That happens when a file is truncated or its inode is used again. The proof is a rotated file that was written since the last read,
// has all that was read, and is no copy. Between two rotated files, it is enough that the older has just the few bytes that were
// read. head is that of the stream before this scan.
func (s *source) earlierFile(st *stream, head rotation.Fingerprint, free []*file) (oldest *file) {
	read := st.modified.UnixMilli()
	if st.file == nil || st.position == 0 || head.Size == 0 || st.file.info.ModTime().UnixMilli() <= read ||
		st.content != nil && !st.current() || !s.wants(st.file) {
		return nil
	}
	for _, f := range free {
		written := f.info.ModTime().UnixMilli()
		if f.taken || !f.rotated() || f.log != st.log || f.stamp.modified > st.file.stamp.modified || beingPacked(f) ||
			written < read && written != st.modified.Truncate(time.Second).UnixMilli() {
			continue
		}
		if s.sampleStart(f) != nil || !head.Begins(f.start) || f.misfits[st] { // adopt reports the errors
			continue
		}
		fits := false
		if s.with(f, func(c *content) (err error) { fits, err = c.has(st.checkpoint); return err }) != nil {
			return nil
		}
		if f.misfits[st] = !fits; !fits {
			continue
		}
		oldest = cmp.Or(oldest, f)
		if !st.current() && st.position < rotation.FingerprintSize && int64(len(f.start)) == st.position {
			return oldest
		}
		if written > read && s.wants(f) {
			if own, _ := s.hasOwnText(f); own {
				return oldest
			}
		}
	}
	return nil
}

// seek looks for another file of a stream that has lost its own.
func (s *source) seek(st *stream, free []*file, move func(*stream, *file) (bool, error), now time.Time) {
	for _, f := range free {
		if f.taken || !st.mayMoveTo(f) {
			continue
		}
		moved, err := false, s.sampleStart(f)
		switch {
		case err != nil || !st.head.Begins(f.start):
		case beingPacked(f): // the copy is not whole yet
			f.taken = true
		default:
			moved, err = move(st, f)
		}
		if err != nil {
			s.unreadable(f.path, err)
			f.taken = true
		}
		if moved {
			s.settle(st, f, now)
			st.checked = f.stamp
			return
		}
	}
}

// mayMoveTo reports whether the name and the age of a file allow that it has the text of a stream.
func (st *stream) mayMoveTo(f *file) bool {
	switch {
	case f.info.ModTime().Before(st.modified.Add(-rotation.TimeSlack)):
		return false
	case f.path == st.log: // the device has another number, or the file was replaced by a longer copy
		return st.inode != inode{} && (f.inode.Number == st.inode.Number && f.inode.Device != st.inode.Device || st.position >= rotation.FingerprintSize)
	case f.log == st.log:
		return true
	}
	// Log4j and Logback make app-2024-01-31.log.gz of app.log.
	return f.packed() && strings.HasPrefix(f.path, strings.TrimSuffix(st.log, filepath.Ext(st.log)))
}

// beingPacked reports whether a compressed file still has its original, which is deleted when the compressed one is whole.
func beingPacked(f *file) bool {
	if !f.packed() {
		return false
	}
	_, err := os.Lstat(strings.TrimSuffix(f.path, ".gz"))
	return err == nil
}

func (s *source) moveToFit(st *stream, f *file) (bool, error) {
	if f.misfits[st] {
		return false, nil
	}
	fits, err := s.fits(st, f)
	f.misfits[st] = err == nil && !fits
	return fits, err
}

// moveToShorter is for a stream that was read beyond the end of its copy: copytruncate drops what is written between the copy and the truncation.
func (s *source) moveToShorter(st *stream, f *file) (bool, error) {
	if st.inode != (inode{}) || !f.rotated() || !s.writtenSinceStart(f) {
		return false, nil
	}
	if err := s.sampleEnd(f); err != nil || f.end.position >= st.position {
		return false, err
	}
	st.checkpoint = *f.end
	return true, nil
}

// passed reports whether a later stream of the same log was read, which waits for the end of the earlier ones.
func (s *source) passed(st *stream) bool {
	return slices.ContainsFunc(s.streams, func(later *stream) bool {
		return later.log == st.log && later.position > 0 && later.modified.After(st.modified)
	})
}

// expire notes that a stream has no file, and reports whether it is forgotten.
func (s *source) expire(st *stream, now time.Time) bool {
	if st.gone.IsZero() {
		st.gone, st.dirty = now, true
		unread, unseen := st.unread || !st.packed && st.stamp.size > st.position, st.stamp == (stamp{}) && st.head.Size > 0
		if unread || unseen && !s.passed(st) {
			// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
			s.Skipped(1, rotation.Lost)
		}
		if unread || unseen {
			s.Event("a file was deleted, cut or moved away, and no rotated file has its text: what came after the position is not read",
				"file", st.path, "position", st.position)
		}
	}
	if now.Sub(st.gone) < memory {
		return false
	}
	s.Forget(st.from)
	return true
}
