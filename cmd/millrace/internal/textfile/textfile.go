// Package textfile reads the text files that people hand to a tool, as Windows, editors and spreadsheets save them.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// errUTF16 is the error of records in the encoding that PowerShell's > and Excel's "Unicode Text" write.
var errUTF16 = errors.New("it is saved as UTF-16; save it as UTF-8, for example with `iconv -f UTF-16 -t UTF-8`, or with `Set-Content -Encoding utf8` in PowerShell")

// Read returns the text of a file of any size that has no comments, such as JSON or a list of offsets.
func Read(file string) (string, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	text, err := smallfile.Text(data, smallfile.NoComments)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return text, nil
}

// ReadAll returns a stream of records of at most this many bytes, without a byte-order mark.
func ReadAll(stream io.Reader, maxBytes int) (string, error) {
	in := bufio.NewReader(stream)
	if err := Begin(in); err != nil {
		return "", err
	}
	data, err := io.ReadAll(io.LimitReader(in, int64(maxBytes)+1))
	switch {
	case err != nil:
		return "", err
	case len(data) > maxBytes:
		return "", fmt.Errorf("it has more than %d bytes", maxBytes)
	case !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0:
		return "", ErrNotUTF8
	}
	return string(data), nil
}

// Begin passes over the byte-order mark at the beginning of a stream of records. It waits for no more bytes than it needs.
func Begin(in *bufio.Reader) error {
	first, err := in.Peek(1)
	if err != nil {
		return nil // the first read reports it
	}
	switch first[0] {
	case smallfile.MarkUTF8[0]:
		if three, _ := in.Peek(3); string(three) == smallfile.MarkUTF8 {
			in.Discard(len(three))
		}
	case smallfile.MarkUTF16LE[0], smallfile.MarkUTF16BE[0]:
		if two, _ := in.Peek(2); string(two) == smallfile.MarkUTF16LE || string(two) == smallfile.MarkUTF16BE {
			return errUTF16
		}
	}
	return nil
}

// JSON reads a text into a value. The error names the line.
func JSON(text string, into any) error { return unmarshal(text, 1, into) }

// unmarshal is JSON for a text that begins in some line of its file.
func unmarshal(text string, line int, into any) error {
	err := json.Unmarshal([]byte(text), into)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		at := min(int(syntax.Offset), len(text))
		before := strings.TrimRight(text[:max(at-1, 0)], " \t\r\n")
		why := syntax.Error()
		if strings.HasSuffix(before, ",") && strings.ContainsAny(text[max(at-1, 0):at], "]}") {
			why = "there is a comma after the last entry"
		}
		return fmt.Errorf("line %d: %s", line+strings.Count(text[:at], "\n"), why)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("line %d: %s is a %s; it must be a %s", line+strings.Count(text[:min(int(wrong.Offset), len(text))], "\n"), wrong.Field,
			wrong.Value, kinds[wrong.Type.Kind().String()])
	}
	return err
}

var kinds = map[string]string{"string": "string", "int32": "whole number", "int64": "whole number", "int": "whole number", "slice": "list", "struct": "object"}

// Int32 and Int64 are integers in JSON. They may be in quotes, which spreadsheets and shells add.
type (
	Int32 int32
	Int64 int64
)

// UnmarshalJSON reads 5 and "5".
func (n *Int32) UnmarshalJSON(data []byte) error {
	v, err := integer(data, 32)
	*n = Int32(v)
	return err
}

// UnmarshalJSON reads 5 and "5".
func (n *Int64) UnmarshalJSON(data []byte) error {
	v, err := integer(data, 64)
	*n = Int64(v)
	return err
}

func integer(data []byte, bits int) (int64, error) {
	v, err := strconv.ParseInt(strings.TrimSpace(strings.Trim(string(data), `"`)), 10, bits)
	if errors.Is(err, strconv.ErrRange) {
		return 0, fmt.Errorf("%s is too large", data)
	}
	if err != nil {
		return 0, fmt.Errorf("%s is not a whole number", data)
	}
	return v, nil
}
