package avrojson

import (
	"bytes"
	"errors"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// ErrHalfPair is the error of a string with half a surrogate pair.
var ErrHalfPair = errors.New(`it has an escape from \ud800 to \udfff without its other half, which UTF-8 cannot hold`)

// HasHalfPair reports whether a JSON text has an unpaired UTF-16 surrogate. Python writes bytes that are not UTF-8 in that way, and JSON
// decoders read each such surrogate as U+FFFD.
func HasHalfPair(text []byte) bool {
	const escape = len(`\u0000`)
	for {
		i := bytes.IndexByte(text, '\\')
		if i < 0 || len(text)-i < escape {
			return false
		}
		switch c := codeUnit(text[i:]); {
		case !utf16.IsSurrogate(c):
			text = text[i+2:]
		case utf16.DecodeRune(c, codeUnit(text[i+escape:])) == utf8.RuneError:
			return true
		default:
			text = text[i+2*escape:]
		}
	}
}

// codeUnit reads \uXXXX at the start of a text. It returns 0 for anything else.
func codeUnit(text []byte) rune {
	if len(text) < 6 || text[0] != '\\' || text[1] != 'u' {
		return 0
	}
	n, _ := strconv.ParseUint(string(text[2:6]), 16, 16)
	return rune(n)
}
