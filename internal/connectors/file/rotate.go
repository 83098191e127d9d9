package file

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/rotation"
)

// fits reports whether a file is the one that was read up to the position.
func (s *source) fits(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Size() < s.pos {
		return false
	}
	b := make([]byte, s.head.Size)
	_, err = f.ReadAt(b, 0)
	return (err == nil || errors.Is(err, io.EOF)) && s.head.Begins(b)
}

// find opens the file in which reading stopped, under its original name or under the name that a rotation has given it.
func (s *source) find() error {
	f, err := s.within.Open(s.name, os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		if !s.logged {
			s.logged = true
			s.Event("the file does not exist; the task waits for it", "file", s.name)
			s.Report(connect.Report{Findings: []string{"The file " + s.name + " does not exist. The task waits for it."}})
		}
		return io.EOF
	}
	if err != nil {
		return err
	}
	if s.logged {
		s.Report(connect.Report{})
	}
	s.logged = false
	fits := s.fits(f)
	var files []rotatedFile
	if !fits || s.head.Size > 0 && !s.modified.IsZero() {
		files = s.filesSince(f)
	}
	if fits && !slices.ContainsFunc(files, func(r rotatedFile) bool { return s.showsRotation(r, f) }) {
		if s.enter(f, false); s.head.Size == 0 { // a position of Apache Kafka's worker, or one that a user has set
			b := make([]byte, min(s.pos, rotation.FingerprintSize))
			if _, err := f.ReadAt(b, 0); err == nil {
				s.head.Extend(0, b)
			}
		}
		return nil
	}
	own := s.ownAmong(files)
	if own >= 0 {
		if old := s.openFitting(files[own]); old != nil {
			f.Close()
			s.enter(old, true)
			s.Event("reading continues in a file that was rotated", "file", files[own].name, "position", s.pos)
			return nil
		}
	}
	s.Event("another file has this name now, and the old one is not found: what was not read of it is lost", "file", s.name, "position", s.pos)
	s.goOn(files[own+1:], own >= 0, f)
	return nil
}

// goOn continues after a file was lost, with the first readable file in later, or else with the live file. placed says that the lost file was
// identified, and is not in later.
func (s *source) goOn(later []rotatedFile, placed bool, live *os.File) {
	next, lost := live, 0
	if placed {
		lost++
	}
	for _, r := range later {
		if s.modified.IsZero() || !placed && !s.isNewer(r) {
			continue
		}
		if r.readable() {
			if f, err := s.within.Open(r.name, os.O_RDONLY); err == nil {
				live.Close()
				next = f
				break
			}
		}
		s.Event(leftOut, "file", r.name)
		lost++
	}
	// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
	s.Skipped(max(lost, 1), rotation.Lost)
	s.resetPosition()
	s.enter(next, next != live)
}

// filesSince returns the rotated files that are young enough to have the text that was read, or what came after it.
func (s *source) filesSince(live *os.File) []rotatedFile {
	files := s.rotatedFiles()
	if info, err := live.Stat(); err == nil { // the name may be a link to the newest file
		files = slices.DeleteFunc(files, func(r rotatedFile) bool { return os.SameFile(r.info, info) })
	}
	oldest := s.modified.Add(-rotation.TimeSlack)
	return slices.DeleteFunc(files, func(r rotatedFile) bool { return r.info.ModTime().Before(oldest) })
}

// showsRotation reports whether a rotated file proves that the live file is a new one, although that fits: files may share a header.
// Another inode of the live file proves nothing, since a restored file has one, too.
func (s *source) showsRotation(r rotatedFile, live *os.File) bool {
	return (s.hasInode(r) || s.isNewer(r) && !s.isCopy(r, live)) && s.hasHead(r) && (!s.tailIsIn(live) || s.hasTail(r))
}

// wasCopyTruncated reports whether the open file still has its name, and a rotated file has the text that it had.
func (s *source) wasCopyTruncated() bool {
	here, errHere := s.file.Stat()
	there, errThere := os.Stat(s.name)
	if errHere != nil || errThere != nil || !os.SameFile(here, there) || s.head.Size == 0 ||
		here.ModTime().UnixMilli() <= s.modified.UnixMilli() {
		return false
	}
	return slices.ContainsFunc(s.filesSince(s.file), func(r rotatedFile) bool { return s.showsRotation(r, s.file) })
}

// resumeRotated goes to a rotated file with unread lines, while nothing of the live file was read. That is the file before, if its
// writer has added lines since the task left it. Or it is a copy of the live file, if that was filled, copied and truncated.
// Every text fits a file of which nothing was read, so only the times show such a rotation.
func (s *source) resumeRotated() {
	here, err := s.file.Stat()
	if err != nil || here.ModTime().Equal(s.seen) && time.Since(s.listedAt) < gracePeriod {
		return
	}
	files := s.filesSince(s.file)
	if here, err = s.file.Stat(); err != nil { // it may have changed during the listing
		return
	}
	since := s.seen
	if s.seen, s.listedAt = here.ModTime(), time.Now(); s.seen.Equal(since) {
		s.unrelated = files
	}
	there, err := os.Stat(s.name)
	renamed := err != nil || !os.SameFile(here, there)
	for _, r := range files {
		if renamed && r.info.ModTime().After(here.ModTime()) { // the task comes to it after the open file
			continue
		}
		if renamed && !r.readable() && s.isPrevious(r) {
			if rest, _ := s.textAt(r, s.previous.pos, 1); len(rest) > 0 { // it was compressed with late lines
				s.passOver(r)
				s.previous = readPosition{}
			}
			continue
		}
		late := r.readable() && r.info.Size() > s.previous.pos && s.isPrevious(r)
		fresh := !renamed && r.info.ModTime().After(since) && !slices.ContainsFunc(s.unrelated, r.same)
		if !late && (!fresh || s.isPrevious(r) || s.isCopy(r, s.file)) {
			continue
		}
		s.buffer = s.buffer[:0]
		if r.readable() {
			if f, err := s.within.Open(r.name, os.O_RDONLY); err == nil {
				if s.leave(); late {
					s.readPosition = s.previous
				}
				s.enter(f, true)
				return
			}
		}
		if !late { // otherwise the next check tries again
			s.passOver(r)
		}
	}
}

// isPrevious reports whether r is the file before the open one, which may get a late line or be compressed late.
func (s *source) isPrevious(r rotatedFile) bool {
	before := source{within: s.within, readPosition: s.previous}
	return before.pos > 0 && (!r.readable() || before.hasInode(r)) && before.hasHead(r) &&
		(before.tail.Size == 0 || before.hasTail(r))
}

// ownAmong returns the index of the file that was read, which may be compressed or too short by now, or -1.
// Of files that begin alike it is the oldest since the last read. The inode alone does not decide, since a later file may have it.
func (s *source) ownAmong(files []rotatedFile) int {
	if s.head.Size == 0 {
		return -1
	}
	renamed := slices.ContainsFunc(files, func(r rotatedFile) bool { return s.hasInode(r) && s.hasHead(r) })
	mayBeOwn := func(r rotatedFile) bool {
		// A file with the time of the last read may also be the one before. It is, if a plain file has the inode.
		at := r.info.ModTime().Truncate(time.Millisecond)
		unchanged := (at.Equal(s.modified) || at.Equal(s.modified.Truncate(time.Second))) && (r.packed() || !renamed)
		return (s.hasInode(r) || s.isNewer(r) || unchanged) && s.hasHead(r)
	}
	own := slices.IndexFunc(files, func(r rotatedFile) bool { return mayBeOwn(r) && s.hasTail(r) })
	if own < 0 { // the position has no tail, or a copy ends before it
		own = slices.IndexFunc(files, mayBeOwn)
	}
	if own < 0 { // the position has no time, or a copy has an inexact one
		return slices.IndexFunc(files, func(r rotatedFile) bool {
			f := s.openFitting(r)
			if f != nil {
				f.Close()
			}
			return f != nil
		})
	}
	for own+1 < len(files) && s.isOriginal(files[own+1], files[own]) {
		own++
	}
	return own
}

// isOriginal reports whether r is the file that was read, and other only a copy of it. A few equal bytes prove little.
func (s *source) isOriginal(r, other rotatedFile) bool {
	f := s.openFitting(r)
	if f == nil {
		return false
	}
	defer f.Close()
	return (s.hasInode(r) || s.pos >= rotation.FingerprintSize) && s.isCopy(other, f)
}

// openFitting opens a rotated file in which reading can continue, and returns nil for any other.
func (s *source) openFitting(r rotatedFile) *os.File {
	if !r.readable() {
		return nil
	}
	f, err := s.within.Open(r.name, os.O_RDONLY)
	if err != nil {
		return nil
	}
	if !s.fits(f) {
		f.Close()
		return nil
	}
	return f
}

// isNewer reports whether a file is known to have changed after the last read.
func (s *source) isNewer(r rotatedFile) bool {
	return !s.modified.IsZero() && r.info.ModTime().UnixMilli() > s.modified.UnixMilli()
}

func (s *source) hasInode(r rotatedFile) bool {
	inode, err := rotation.InodeOf(r.name, r.info)
	return err == nil && inode == s.inode && !r.packed()
}

func (s *source) hasHead(r rotatedFile) bool {
	text, _ := s.textAt(r, 0, rotation.FingerprintSize)
	return s.head.Begins(text)
}

// hasTail reports whether a rotated file is known to have the last lines that were read, at their position.
func (s *source) hasTail(r rotatedFile) bool {
	size := int64(s.tail.Size)
	if size == 0 || size > s.pos {
		return false
	}
	text, _ := s.textAt(r, s.pos-size, size)
	return s.tail.Begins(text)
}

// tailIsIn is hasTail for an open file.
func (s *source) tailIsIn(f *os.File) bool {
	b := make([]byte, s.tail.Size)
	n, _ := f.ReadAt(b, s.pos-int64(len(b)))
	return n > 0 && s.tail.Begins(b[:n])
}

// rotatedFile is a file with the source's name and the suffix or the date of a rotation.
type rotatedFile struct {
	name    string
	info    fs.FileInfo
	infixed bool // it has a date before the extension, as in app-2024-01-31.log
}

// same reports whether two listings show one file without a change.
func (r rotatedFile) same(other rotatedFile) bool {
	return os.SameFile(r.info, other.info) && r.info.ModTime().Equal(other.info.ModTime())
}

func (r rotatedFile) packed() bool { return rotation.IsCompressed(r.name) }

// readable reports whether the source reads the file. A name with a date inside may as well be that of an archived copy.
func (r rotatedFile) readable() bool { return !r.packed() && !r.infixed }

// number returns the 2 of app.log.2 and of app.log.2.gz.
func (r rotatedFile) number() (int, error) {
	name := r.name
	if r.packed() {
		name = strings.TrimSuffix(name, filepath.Ext(name))
	}
	return strconv.Atoi(strings.TrimPrefix(filepath.Ext(name), "."))
}

// rotatedFiles are the files that had this name before, the oldest first.
func (s *source) rotatedFiles() []rotatedFile {
	dir, base := filepath.Split(s.name)
	entries, err := os.ReadDir(filepath.Clean(dir + "."))
	if err != nil {
		return nil
	}
	var files []rotatedFile
	for _, e := range entries {
		rest, found := strings.CutPrefix(e.Name(), base)
		suffixed := found && rotation.IsSuffix(rest)
		if !suffixed {
			if log, dated := rotation.TrimInfix(e.Name()); log != base || !dated {
				continue
			}
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			files = append(files, rotatedFile{filepath.Join(dir, e.Name()), info, !suffixed})
		}
	}
	slices.SortFunc(files, func(a, b rotatedFile) int {
		if age := a.info.ModTime().Compare(b.info.ModTime()); age != 0 {
			return age
		}
		x, errX := a.number()
		y, errY := b.number()
		if errX == nil && errY == nil { // .2 was .1 before
			return y - x
		}
		return strings.Compare(a.name, b.name)
	})
	return files
}

// after opens the rotated file that came after the open one, and nil if that is the one with the name itself. It also returns the
// files between the two that the source does not read.
func (s *source) after(here fs.FileInfo) (next *os.File, unread []rotatedFile) {
	files := s.rotatedFiles()
	at := slices.IndexFunc(files, func(r rotatedFile) bool { return os.SameFile(r.info, here) })
	live, _ := os.Stat(s.name)
	for _, r := range files[at+1:] {
		switch {
		case at < 0 && !r.info.ModTime().After(here.ModTime()): // the open file was compressed or removed, so only its time gives its order
		case live != nil && os.SameFile(r.info, live): // the name is a link to the newest file
			return nil, unread
		case !r.readable():
			unread = append(unread, r)
		case at < 0 && s.isCopy(r, s.file):
		default:
			if f, err := s.within.Open(r.name, os.O_RDONLY); err == nil {
				return f, unread
			}
		}
	}
	return nil, unread
}

const leftOut = "a rotated file is not read, because of its name or its compression: its lines are left out"

// passOver reports a file that is left out, unless it has the text of the open file.
func (s *source) passOver(r rotatedFile) {
	if !s.isCopy(r, s.file) {
		s.Event(leftOut, "file", r.name)
		// Verdict: elsewhere: The file was rotated away, damaged or compressed, or the sender does not wait.
		s.Skipped(1, rotation.Lost)
	}
}

// isCopy reports whether a file begins with the text of a rotated one. A fingerprint would match all files that share a header.
func (s *source) isCopy(r rotatedFile, of *os.File) bool {
	const enough = 1 << 20
	theirs, err := s.textAt(r, 0, enough)
	if err != nil {
		return false
	}
	ours := make([]byte, len(theirs))
	n, _ := of.ReadAt(ours, 0)
	return bytes.Equal(ours[:n], theirs)
}

// textAt returns some bytes of a rotated file's text. An unfinished file counts as far as it goes.
// Of the compressed formats it reads gzip; the programs for the others keep the time of the original.
func (s *source) textAt(r rotatedFile, offset, limit int64) ([]byte, error) {
	f, err := s.within.Open(r.name, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text := io.Reader(io.NewSectionReader(f, offset, limit))
	if filepath.Ext(r.name) == ".gz" {
		if text, err = gzip.NewReader(f); err != nil {
			return nil, nil // it may still be written
		}
		if _, err := io.CopyN(io.Discard, text, offset); err != nil {
			return nil, nil
		}
	}
	b, _ := io.ReadAll(io.LimitReader(text, limit))
	return b, nil
}
