package wire

import "io"

// Section returns a part of a range. It owns the range, and releases it.
func Section(of Range, from, length int) Range { return &section{of, from, length} }

type section struct {
	of           Range
	from, length int
}

func (s *section) Len() int { return s.length }

func (s *section) ReadAt(p []byte, off int64) (int, error) {
	if off < 0 || off > int64(s.length) {
		return 0, io.ErrUnexpectedEOF
	}
	want := len(p)
	n, err := s.of.ReadAt(p[:min(int64(want), int64(s.length)-off)], int64(s.from)+off)
	if err == nil && n < want {
		err = io.EOF
	}
	return n, err
}

func (s *section) File() (fd uintptr, pos int64, ok bool) {
	fd, pos, ok = s.of.File()
	return fd, pos + int64(s.from), ok
}

func (s *section) Intact() error { return s.of.Intact() }
func (s *section) Release()      { s.of.Release() }
