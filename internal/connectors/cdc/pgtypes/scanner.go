package pgtypes

import (
	"bytes"

	"github.com/millrace-io/millrace/connect"
)

// scanner reads a text from its start. The caller reads all parts, and asks done once.
type scanner struct {
	rest   []byte
	failed bool
}

func (s *scanner) done() bool { return !s.failed && len(s.rest) == 0 }
func (s *scanner) more() bool { return !s.failed && len(s.rest) > 0 }

// skip reads a prefix if it is there.
func (s *scanner) skip(prefix string) bool {
	if len(s.rest) < len(prefix) || string(s.rest[:len(prefix)]) != prefix {
		return false
	}
	s.rest = s.rest[len(prefix):]
	return true
}

func (s *scanner) expect(prefix string) { s.failed = !s.skip(prefix) || s.failed }

// sign reads an optional sign, and returns 1 or -1.
func (s *scanner) sign() int64 {
	if !s.skip("+") && s.skip("-") {
		return -1
	}
	return 1
}

// number reads 1 to 18 digits.
func (s *scanner) number() (n int64) {
	i := 0
	for ; i < len(s.rest) && s.rest[i]-'0' <= 9; i++ {
		n = n*10 + int64(s.rest[i]-'0')
	}
	s.rest, s.failed = s.rest[i:], s.failed || i == 0 || i > 18
	return n
}

// after reads a prefix and a number.
func (s *scanner) after(prefix string) int64 {
	s.expect(prefix)
	return s.number()
}

// item reads a text in double quotes with backslashes, or a bare text up to one of ends. It returns nil for a bare NULL.
func (s *scanner) item(ends string) []byte {
	if s.skip(`"`) {
		text := []byte{}
		for s.more() && s.rest[0] != '"' {
			s.skip(`\`)
			if s.more() {
				text, s.rest = append(text, s.rest[0]), s.rest[1:]
			}
		}
		s.expect(`"`)
		return text
	}
	n := bytes.IndexAny(s.rest, ends)
	if n < 0 {
		n = len(s.rest)
	}
	text := s.rest[:n]
	s.rest, s.failed = s.rest[n:], s.failed || n == 0
	if string(text) == "NULL" {
		return nil
	}
	return text
}

// value reads an item that is not NULL, and decodes it.
func (s *scanner) value(c codec, ends string) connect.Value {
	v, err := c.decode(s.item(ends))
	s.failed = s.failed || err != nil
	return v
}

// list reads items between open and end, by calling item for each.
func (s *scanner) list(open, delimiter, end string, item func()) {
	s.expect(open)
	if s.skip(end) {
		return
	}
	for item(); s.more() && s.skip(delimiter); {
		item()
	}
	s.expect(end)
}
