package file

import (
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
	for _, name := range s.rotatedFiles() {
		old, err := s.within.Open(name, os.O_RDONLY)
		if err != nil {
			continue
		}
		if s.head.Size > 0 && s.fits(old) {
			f.Close()
			s.file, s.old = old, true
			s.Event("reading continues in a file that was rotated", "file", name, "position", s.pos)
			return nil
		}
		old.Close()
	}
	s.Event("another file has this name now, and the old one is not found: what was not read of it is lost", "file", s.name, "position", s.pos)
	s.Skipped(1, rotation.Lost)
	s.file, s.old, s.pos, s.head = f, false, 0, rotation.Fingerprint{}
	return nil
}

// rotatedFiles are the files that had this name before, the oldest first. Those that are compressed are left out.
func (s *source) rotatedFiles() []string {
	dir, base := filepath.Split(s.name)
	entries, err := os.ReadDir(filepath.Clean(dir + "."))
	if err != nil {
		return nil
	}
	type aged struct {
		name string
		info fs.FileInfo
	}
	var files []aged
	for _, e := range entries {
		rest, found := strings.CutPrefix(e.Name(), base)
		if !found || !rotation.IsSuffix(rest) || rotation.IsCompressed(rest) {
			continue
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			files = append(files, aged{filepath.Join(dir, e.Name()), info})
		}
	}
	slices.SortFunc(files, func(a, b aged) int {
		if age := a.info.ModTime().Compare(b.info.ModTime()); age != 0 {
			return age
		}
		x, errX := strconv.Atoi(strings.TrimPrefix(filepath.Ext(a.name), "."))
		y, errY := strconv.Atoi(strings.TrimPrefix(filepath.Ext(b.name), "."))
		if errX == nil && errY == nil { // .2 was .1 before
			return y - x
		}
		return strings.Compare(a.name, b.name)
	})
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.name
	}
	return names
}

// after opens the rotated file that came after this one, and nil if that is the one with the name itself.
func (s *source) after(here fs.FileInfo) *os.File {
	found := false
	for _, name := range s.rotatedFiles() {
		info, err := os.Stat(name)
		switch {
		case err != nil:
		case os.SameFile(info, here):
			found = true
		case found:
			if f, err := s.within.Open(name, os.O_RDONLY); err == nil {
				return f
			}
		}
	}
	return nil
}
