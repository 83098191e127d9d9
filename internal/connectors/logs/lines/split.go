// Package lines makes events of bytes: it finds lines, joins those that belong together, and writes each event as JSON with the fields that
// Logstash's inputs give it.
//
//	bytes ─▶ lines ─▶ UTF-8 ─▶ joined lines ─▶ events ─▶ records
//	        split.go  charset.go  join.go     event.go, json.go
//
// A [Format] holds the settings of a connector and is shared. A [Reader] and a [Batch] belong to one goroutine.
package lines

import "bytes"

// Ends says how lines end.
type Ends uint8

const (
	LineFeed Ends = iota // \n or \r\n
	AsJava               // \n, \r\n or \r
	utf16LE              // \n or \r\n, in units of two bytes
	utf16BE
)

// FirstLine returns the first line of b without its end, and its length with the end. The length is 0 if b has no whole line. last: no more bytes
// follow b, so that text without an end is a line, too.
func (e Ends) FirstLine(b []byte, last bool) (line []byte, length int) {
	end, next := e.find(b, last)
	if end < 0 && last {
		return b, len(b)
	}
	if end < 0 {
		return nil, 0
	}
	return b[:end], next
}

// find returns where the first line ends and where the next begins, or -1.
func (e Ends) find(b []byte, last bool) (end, next int) {
	switch e {
	case AsJava:
		end = bytes.IndexAny(b, "\r\n")
		switch {
		case end < 0 || b[end] == '\r' && end+1 == len(b) && !last: // \n may follow
			return -1, 0
		case bytes.HasPrefix(b[end:], []byte("\r\n")):
			return end, end + 2
		}
		return end, end + 1
	case utf16LE, utf16BE:
		for i := 0; i+1 < len(b); i += 2 {
			if e.unit(b[i:]) != '\n' {
				continue
			}
			if i >= 2 && e.unit(b[i-2:]) == '\r' {
				return i - 2, i + 2
			}
			return i, i + 2
		}
		return -1, 0
	}
	end = bytes.IndexByte(b, '\n')
	if end > 0 && b[end-1] == '\r' {
		return end - 1, end + 1
	}
	return end, end + 1
}

// unit returns the first unit of a text in UTF-16.
func (e Ends) unit(b []byte) rune {
	if e == utf16BE {
		return rune(b[0])<<8 | rune(b[1])
	}
	return rune(b[1])<<8 | rune(b[0])
}
