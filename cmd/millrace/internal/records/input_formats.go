package records

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
)

// inputFormats are the values of `produce --input`.
var inputFormats = []string{"lines", "csv", "json-array", "json", "files"}

// document is a file that holds JSON values: the rows of a table, or the elements of an array.
type document interface {
	// Next returns a value and the line in which it begins, or io.EOF.
	Next() (value []byte, line int, err error)
}

// opener checks a whole file, and returns its document with notes for the user. maxBytes is the size limit of a record.
type opener func(file io.ReadSeeker, maxBytes int) (d document, notes []string, err error)

// opener returns how the files of --input are opened, nil for formats that are read as a stream.
func (o *produceOptions) opener() (opener, error) {
	decimal, known := map[string]byte{"": 0, "point": '.', ".": '.', "comma": ',', ",": ','}[o.decimal]
	switch {
	case !known:
		return nil, command.Usagef("--decimal is %q; it is point or comma", o.decimal)
	case o.input != "csv" && (decimal != 0 || o.stringColumns != nil):
		return nil, command.Usagef("--decimal and --string-columns need --input csv")
	case o.input != "csv" && o.input != "json-array":
		return nil, nil
	case o.hasSeparator || o.hasDelimiter || o.hasNull:
		return nil, command.Usagef("--key-separator, --delimiter and --null are for lines; with --input %s, --key-field names the key", o.input)
	case o.input == "csv":
		return func(file io.ReadSeeker, maxBytes int) (document, []string, error) {
			options := textfile.CSVOptions{Decimal: decimal, Strings: o.stringColumns, Declared: o.schemas.columns, MaxRow: maxBytes}
			table, err := textfile.OpenCSV(file, options)
			if err != nil {
				return nil, nil, err
			}
			return table, table.Notes, nil
		}, nil
	}
	return func(file io.ReadSeeker, maxBytes int) (document, []string, error) {
		array, err := textfile.OpenArray(file, maxBytes)
		if errors.Is(err, textfile.ErrNoArray) {
			err = fmt.Errorf("%w; for one value in each line leave --input out, and for a single record use --input files", err)
		}
		return array, nil, err
	}, nil
}

// seekable returns a stream as a file that can be read twice. A pipe is copied to a temporary file.
func seekable(stream io.ReadCloser) (io.ReadSeekCloser, error) {
	if f, is := stream.(*os.File); is {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f, nil
		}
	}
	defer stream.Close()
	f, err := os.CreateTemp("", "millrace-input-")
	if err != nil {
		return nil, err
	}
	os.Remove(f.Name()) // on Unix nothing is left behind even if the process is killed
	if _, err := io.Copy(f, stream); err != nil {
		temporary{f}.Close()
		return nil, err
	}
	return temporary{f}, nil
}

// temporary is a file that is removed when it is closed.
type temporary struct{ *os.File }

func (t temporary) Close() error {
	defer os.Remove(t.Name())
	return t.File.Close()
}

// formatHint returns a hint for input that is read as lines but looks like another format, and "" for other input.
// It looks only at what has been read, so it does not wait for a pipe.
func formatHint(name string, in *bufio.Reader) string {
	start, _ := in.Peek(in.Buffered())
	const hint = "%s looks like %s, but each line is written as it is; " +
		"--input %s writes a record for each %s, --input lines silences this hint"
	switch extension := strings.ToLower(filepath.Ext(name)); {
	case exportLine.Match(start):
		return fmt.Sprintf(hint, name, "an export", "json", "exported record")
	case textfile.ResemblesArray(start):
		return fmt.Sprintf(hint, name, "a JSON array", "json-array", "element")
	case indentedObject.Match(start):
		return fmt.Sprintf(hint, name, "pretty-printed JSON", "files", "file (`jq -c .` makes a line of each object)")
	case extension == ".csv" || extension == ".tsv" || textfile.ResemblesCSV(start):
		return fmt.Sprintf(hint, name, "CSV", "csv", "row")
	}
	return ""
}

// indentedObject matches the start of a JSON object that continues in the second line.
var indentedObject = regexp.MustCompile(`^\s*\{(\s*".*[,{\[])?[ \t\r]*\n\s*["{]`)

// exportLine matches the start of what `export` writes.
var exportLine = regexp.MustCompile(`^\{"topic":"[^"]+","partition":\d+,"offset":\d+,`)

// keyField returns a field of a JSON object as the key of its record. A string loses its quotes, unless the key is to be JSON.
func keyField(value []byte, name string, asJSON bool) ([]byte, error) {
	var object map[string]json.RawMessage
	if json.Unmarshal(value, &object) != nil {
		return nil, errors.New("it is not a JSON object, which --key-field needs")
	}
	field, has := object[name]
	if !has {
		return nil, fmt.Errorf("it has no field %q for --key-field; its fields are %s", name, strings.Join(command.SortedKeys(object), ", "))
	}
	switch text := jsonText(field); {
	case text == nil:
		return nil, nil
	case !utf8.Valid(field): // package json has replaced those bytes, so different keys would become one
		return nil, textfile.ErrNotUTF8
	case hasHalfPair(field):
		return nil, avrojson.ErrHalfPair
	case asJSON:
		return field, nil
	default:
		return []byte(*text), nil
	}
}

// hasHalfPair reports whether a JSON value is a string with half a surrogate pair. Other values are written with their escapes.
func hasHalfPair(value json.RawMessage) bool {
	return bytes.HasPrefix(value, []byte(`"`)) && avrojson.HasHalfPair(value)
}

// headersHaveHalfPair reports whether the headers of a record in JSON have half a surrogate pair.
func headersHaveHalfPair(line []byte) bool {
	var record struct{ Headers json.RawMessage }
	return avrojson.HasHalfPair(line) && json.Unmarshal(line, &record) == nil && avrojson.HasHalfPair(record.Headers)
}

// jsonText returns a JSON string without its quotes, any other value as it is written, and nil for null or a missing value.
func jsonText(value json.RawMessage) (text *string) {
	if len(value) > 0 && json.Unmarshal(value, &text) != nil {
		return new(string(value))
	}
	return text
}
