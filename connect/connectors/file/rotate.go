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

	"github.com/millrace-io/millrace/connect/internal/rotation"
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

// find opens the file where reading stopped: under its name, or under one that it got since.
func (s *source) find() error {
	f, err := s.within.Open(s.name, os.O_RDONLY)
	if errors.Is(err, fs.ErrNotExist) {
		if !s.said {
			s.said = true
			s.Event("the file does not exist; the task waits for it", "file", s.name)
		}
		return io.EOF
	}
	if err != nil {
		return err
	}
	s.said = false
	if s.fits(f) {
		if s.file, s.old = f, false; s.head.Size == 0 { // a position of Apache Kafka's worker, or one that a user has set
			b := make([]byte, min(s.pos, rotation.FingerprintSize))
			if _, err := f.ReadAt(b, 0); err == nil {
				s.head.Extend(0, b)
			}
		}
		return nil
	}
	for _, r := range s.rotatedFiles() {
		if !r.readable() {
			continue
		}
		old, err := s.within.Open(r.name, os.O_RDONLY)
		if err != nil {
			continue
		}
		if s.head.Size > 0 && s.fits(old) {
			f.Close()
			s.file, s.old = old, true
			s.Event("reading continues in a file that was rotated", "file", r.name, "position", s.pos)
			return nil
		}
		old.Close()
	}
	s.Event("another file has this name now, and the old one is not found: what was not read of it is lost", "file", s.name, "position", s.pos)
	s.Skipped(1, rotation.Lost)
	s.file, s.old, s.pos, s.head = f, false, 0, rotation.Fingerprint{}
	return nil
}

// rotatedFile is a file with the source's name and the suffix or the date of a rotation.
type rotatedFile struct {
	name    string
	info    fs.FileInfo
	infixed bool // it has a date before the extension, as in app-2024-01-31.log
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
			if log, dated := rotation.CutInfix(e.Name()); log != base || !dated {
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
		case at < 0 && !r.info.ModTime().After(here.ModTime()): // the open file was compressed or removed, so only its time places it
		case live != nil && os.SameFile(r.info, live): // the name is a link to the newest file
			return nil, unread
		case !r.readable():
			unread = append(unread, r)
		case at < 0 && s.isCopy(r):
		default:
			if f, err := s.within.Open(r.name, os.O_RDONLY); err == nil {
				return f, unread
			}
		}
	}
	return nil, unread
}

// passOver reports a file that is left out, unless it has the text of the open file.
func (s *source) passOver(r rotatedFile) {
	if !s.isCopy(r) {
		s.Event("a rotated file is not read, because of its name or its compression: its lines are left out", "file", r.name)
		s.Skipped(1, rotation.Lost)
	}
}

// isCopy reports whether the open file begins with the text of a rotated one. A fingerprint would match all files that share
// a header. Of the compressed formats it reads gzip; the programs for the others keep the time of the original.
func (s *source) isCopy(r rotatedFile) bool {
	const enough = 1 << 20
	f, err := s.within.Open(r.name, os.O_RDONLY)
	if err != nil {
		return false
	}
	defer f.Close()
	text := io.Reader(f)
	if filepath.Ext(r.name) == ".gz" {
		if text, err = gzip.NewReader(f); err != nil {
			return true // it may still be written
		}
	}
	theirs, _ := io.ReadAll(io.LimitReader(text, enough)) // an unfinished file counts as far as it goes
	ours := make([]byte, len(theirs))
	n, _ := s.file.ReadAt(ours, 0)
	return bytes.Equal(ours[:n], theirs)
}
