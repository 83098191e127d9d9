package syslog

import (
	"bufio"
	"bytes"
	"io"
	"slices"
)

// frames splits a stream into messages (RFC 6587). A message ends with a line feed or a zero byte, or it has its length before it:
//
//	11 <13>a: text
type frames struct {
	in      *bufio.Reader
	largest int
	counted bool   // the sender has sent a length
	raw     []byte // the message that is being read
}

// read returns the next message, and whether its end is missing. It may return a message together with an error.
func (f *frames) read() (raw []byte, truncated bool, err error) {
	f.raw = nil
	if length := f.length(); length > 0 {
		const chunk = 16 << 10 // memory follows the bytes that have come, whatever the length claims
		for wanted := min(length, f.largest); len(f.raw) < wanted; {
			have, more := len(f.raw), min(wanted-len(f.raw), chunk)
			f.raw = slices.Grow(f.raw, more)
			n, err := io.ReadFull(f.in, f.raw[have:have+more])
			if f.raw = f.raw[:have+n]; err != nil {
				return f.raw, true, err
			}
		}
		_, err = f.in.Discard(length - len(f.raw))
		return f.raw, length > f.largest, err
	}
	for {
		b, err := f.in.ReadByte()
		if err != nil || b == '\n' || b == 0 {
			return bytes.TrimSuffix(f.raw, []byte("\r")), truncated, err
		}
		if len(f.raw) == f.largest {
			truncated = true
			continue
		}
		f.raw = append(f.raw, b)
	}
}

// length consumes the length of the next message, or returns 0 if it has none. Because a line may also begin with a number, the first
// length of a connection must be followed by a priority. It reads no further than it must, since the sender may pause after a short line.
func (f *frames) length() int {
	const maxDigits = 9
	length, n := 0, 0
	for ; n < maxDigits && isDigit(f.peek(n)); n++ {
		length = 10*length + int(f.peek(n)-'0')
	}
	if n == 0 || f.peek(0) == '0' || f.peek(n) != ' ' || !f.counted && (f.peek(n+1) != '<' || !isDigit(f.peek(n+2))) {
		return 0
	}
	f.counted = true
	_, _ = f.in.Discard(n + 1) // these bytes are buffered
	return length
}

// peek returns byte i of what is unread, or 0 if the stream ends before it.
func (f *frames) peek(i int) byte {
	if ahead, _ := f.in.Peek(i + 1); len(ahead) > i {
		return ahead[i]
	}
	return 0
}

func isDigit(b byte) bool { return b >= '0' && b <= '9' }
