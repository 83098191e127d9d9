package lines

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

type charset uint8

const (
	inUTF8 charset = iota
	inLatin1
	inWindows1252
	inUTF16LE
	inUTF16BE
	inTable // the first row of tabled; the others follow
)

func charsetOf(name string) charset {
	switch strings.ToUpper(name) {
	case "ISO-8859-1":
		return inLatin1
	case "WINDOWS-1252", "CP1252":
		return inWindows1252
	case "UTF-16LE":
		return inUTF16LE
	case "UTF-16BE":
		return inUTF16BE
	}
	for i, row := range tabled {
		if slices.Contains(strings.Fields(strings.ToUpper(row.names)), strings.ToUpper(name)) {
			return inTable + charset(i)
		}
	}
	return inUTF8
}

// marked returns the charset of a text that begins with a byte order mark, and the length of the mark. Without one it returns c.
func (c charset) marked(start []byte) (charset, int) {
	switch {
	case bytes.HasPrefix(start, []byte(smallfile.MarkUTF8)):
		return inUTF8, 3
	case bytes.HasPrefix(start, []byte(smallfile.MarkUTF16LE)):
		return inUTF16LE, 2
	case bytes.HasPrefix(start, []byte(smallfile.MarkUTF16BE)):
		return inUTF16BE, 2
	}
	return c, 0
}

func (c charset) ends() Ends {
	switch c {
	case inUTF16LE:
		return utf16LE
	case inUTF16BE:
		return utf16BE
	}
	return LineFeed
}

// windows1252 has the characters of the bytes 0x80 to 0x9f. The others are those of ISO 8859-1.
var windows1252 = [32]rune{'€', 0x81, '‚', 'ƒ', '„', '…', '†', '‡', 'ˆ', '‰', 'Š', '‹', 'Œ', 0x8d, 'Ž', 0x8f,
	0x90, '‘', '’', '“', '”', '•', '–', '—', '˜', '™', 'š', '›', 'œ', 0x9d, 'ž', 'Ÿ'}

// toUTF8 returns text in UTF-8: text itself if it is in UTF-8, else a copy in *buffer.
func (c charset) toUTF8(text []byte, buffer *[]byte) []byte {
	if c == inUTF8 {
		return text
	}
	out := (*buffer)[:0]
	if e := c.ends(); e != LineFeed {
		out = appendUTF16(out, text, e)
	} else if c >= inTable {
		out = c.appendTabled(out, text)
	} else {
		for _, b := range text {
			r := rune(b)
			if c == inWindows1252 && b >= 0x80 && b < 0xa0 {
				r = windows1252[b-0x80]
			}
			out = utf8.AppendRune(out, r)
		}
	}
	*buffer = out
	return out
}

func appendUTF16(out, text []byte, order Ends) []byte {
	for ; len(text) >= 2; text = text[2:] {
		r := order.unit(text)
		if utf16.IsSurrogate(r) && len(text) >= 4 {
			if pair := utf16.DecodeRune(r, order.unit(text[2:])); pair != utf8.RuneError {
				r, text = pair, text[2:]
			}
		}
		out = utf8.AppendRune(out, r) // half a pair becomes U+FFFD
	}
	if len(text) > 0 {
		out = utf8.AppendRune(out, utf8.RuneError)
	}
	return out
}

// boundary returns the start of the character that has byte n of text. n is at least 4.
func (c charset) boundary(text []byte, n int) int {
	if c >= inTable {
		return c.wholeTabled(text[:n])
	}
	switch c {
	case inUTF16LE, inUTF16BE:
		if n &^= 1; c.ends().unit(text[n-2:])&0xfc00 == 0xd800 {
			return n - 2
		}
	case inUTF8:
		for i := n; i > n-utf8.UTFMax; i-- {
			if utf8.RuneStart(text[i]) {
				return i
			}
		}
	}
	return n
}
