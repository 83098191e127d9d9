package smallfile

import (
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// The byte-order marks, for readers of records and logs, which do not decode a whole file with [Text].
const (
	MarkUTF8    = "\ufeff"
	MarkUTF16LE = "\xff\xfe"
	MarkUTF16BE = "\xfe\xff"
)

// TrimMark removes the byte-order mark from a text that did not pass through [Text], such as a record or the body of a request.
func TrimMark(text string) string { return strings.TrimPrefix(text, MarkUTF8) }

// Comments describes the comment syntax of a file format. It is a regular expression whose only group matches a comment. Its other
// alternatives match text in which a comment cannot start, such as a quoted string.
type Comments string

const (
	quoted       = `"(?:[^"\\]|\\(?s:.))*"|'(?:[^'\\]|\\(?s:.))*'`
	blockComment = `/\*(?s:.*?)\*/`
)

// The formats that Millrace reads.
const (
	// NoComments is for a format without comments, and for a caller whose parser finds them.
	NoComments Comments = ""
	// Properties is for Java's properties, where a line that continues a value is no comment.
	Properties Comments = `[ \t\f]*([#!][^\r\n]*)|(?:\\\r\n|\\(?s:.)|[^\\\r\n])+`
	// INI is for files with sections, such as krb5.conf, where a comment is a whole line.
	INI Comments = `(?m)^[ \t]*([#;].*)`
	// Slashes is for JSON as people write it, and for schemas.
	Slashes Comments = quoted + `|(//[^\r\n]*|` + blockComment + `)`
	// JAAS is Slashes for a format whose unquoted values may contain slashes.
	JAAS Comments = Slashes + `|[^\s;={}]+`
	// Pipeline is for Logstash's language, whose conditions may have a regular expression between slashes.
	Pipeline Comments = quoted + `|[=!]~\s*/(?:[^/\\]|\\(?s:.))*/|(#[^\r\n]*)`
	// SQL is for statements.
	SQL Comments = `'[^']*'|"[^"]*"|` + "`[^`]*`" + `|(--[^\r\n]*|` + blockComment + `)`
)

// EncodingError is the error of a text that has an invalid byte outside its comments. It does not show the line, which may have a password.
type EncodingError struct {
	Line int
	NUL  bool // the byte is a NUL
}

func (e *EncodingError) Error() string {
	text := fmt.Sprintf("line %d: the text is not UTF-8; save the file as UTF-8", e.Line)
	if e.NUL {
		text += ", without NUL bytes"
	}
	return text
}

// ReadText is [Read] and [Text]. Its errors name the file.
func ReadText(path string, comments Comments) (string, error) {
	data, err := Read(path)
	if err != nil {
		return "", err
	}
	text, err := Text(data, comments)
	if err != nil {
		return text, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// Text decodes configuration, a schema or a statement, which is UTF-8, or UTF-16 with a byte-order mark. The result is UTF-8 without a mark,
// and has U+FFFD in place of invalid bytes. That is harmless in a comment, but would alter a password. So such a byte or a NUL
// anywhere else is an [*EncodingError], which is returned together with the text.
func Text(data []byte, comments Comments) (string, error) {
	encoded := string(data)
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), encoded)
	if err != nil {
		return "", err
	}
	if strings.HasPrefix(encoded, MarkUTF16LE) || strings.HasPrefix(encoded, MarkUTF16BE) {
		text = strings.ReplaceAll(text, "\ufffd", "\xff") // the decoder has substituted the invalid units
	}
	if firstInvalid(text) < 0 {
		return text, nil
	}
	if at := firstInvalid(comments.blank(text)); at >= 0 {
		before := text[:at]
		err = &EncodingError{Line: 1 + strings.Count(before, "\n") + strings.Count(before, "\r") - strings.Count(before, "\r\n"), NUL: text[at] == 0}
	}
	return strings.ToValidUTF8(text, "\ufffd"), err
}

// firstInvalid returns the index of the first NUL or invalid byte, or -1. UTF-16 without a mark is valid UTF-8 with NULs.
func firstInvalid(text string) int {
	for at, r := range text {
		if r == 0 || r == utf8.RuneError && !strings.HasPrefix(text[at:], "\ufffd") {
			return at
		}
	}
	return -1
}

// blank returns a text of the same length with spaces in place of the comments.
func (c Comments) blank(text string) string {
	if c == NoComments {
		return text
	}
	blanked := []byte(text)
	for _, match := range regexp.MustCompile(string(c)).FindAllStringSubmatchIndex(text, -1) {
		for at := match[2]; at < match[3]; at++ {
			blanked[at] = ' '
		}
	}
	return string(blanked)
}
