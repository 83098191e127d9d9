package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli/scripts/dial/plaintext"
)

// input makes records from the input of `millrace produce`: the lines of files, the values of documents, or whole files.
type input struct {
	files     []string // "-" is stdin
	stdin     io.Reader
	delimiter byte // ends a line
	exact     bool // the delimiter was asked for: no \r before it belongs to it
	whole     bool // each file is one record
	most      int  // bytes of a line or file; more cannot be a record

	parse  func(text []byte) (*kgo.Record, error)
	opener opener       // nil unless the files are documents
	hint   bool         // say so when the lines look like another format
	note   func(string) // tells the user of a guess

	values document // of the open file, in place of in
	open   io.ReadCloser
	in     *bufio.Reader
	name   string // of the open file
	number int    // of the line in it
}

// place is where a record came from.
type place struct {
	file string
	line int // from 1; 0 is the whole file
}

func (p place) String() string {
	if p.line == 0 {
		return p.file
	}
	return fmt.Sprintf("line %d of %s", p.line, p.file)
}

// next returns the next record and its place in the input, or io.EOF after the last file.
func (i *input) next() (*kgo.Record, place, error) {
	for {
		if i.open == nil {
			if len(i.files) == 0 {
				return nil, place{}, io.EOF
			}
			if err := i.openNext(); err != nil {
				return nil, place{}, err
			}
		}
		text, err := i.text()
		at := place{i.name, i.number}
		if i.whole || err == io.EOF {
			i.Close()
		}
		if err == io.EOF {
			continue
		}
		if err != nil {
			return nil, at, fmt.Errorf("%s: %w", at, err)
		}
		record, err := i.parse(text)
		if err != nil && !i.whole && plaintext.Blank(text) { // a blank line is a record only where it can be one
			continue
		}
		if err != nil {
			return nil, at, fmt.Errorf("%s: %w", at, err)
		}
		return record, at, nil
	}
}

// ready reports whether the next record can be had without waiting for more input.
func (i *input) ready() bool {
	if i.in == nil || i.whole {
		return i.values != nil && len(i.files) == 0 // the next file may be a pipe
	}
	buffered, err := i.in.Peek(i.in.Buffered())
	end := bytes.IndexByte(buffered, i.delimiter)
	return err == nil && end >= 0 && !plaintext.Blank(buffered[:end]) // next may skip a blank line, and then wait
}

func (i *input) openNext() error {
	name := i.files[0]
	i.files, i.number = i.files[1:], 0
	if name == "-" {
		i.name, i.open = "stdin", io.NopCloser(i.stdin)
	} else {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		i.name, i.open = name, f
	}
	if i.opener != nil {
		return i.openDocument()
	}
	i.in = bufio.NewReaderSize(i.open, 1<<16)
	if i.whole || i.exact {
		return nil
	}
	if err := plaintext.Begin(i.in); err != nil {
		return fmt.Errorf("cannot read %s: %w", i.name, err)
	}
	if hint := formatHint(i.name, i.in); i.hint && hint != "" {
		i.note(hint)
	}
	return nil
}

func (i *input) openDocument() error {
	file, err := seekable(i.open)
	if err != nil {
		return fmt.Errorf("cannot read %s: %w", i.name, err)
	}
	i.open = file
	values, notes, err := i.opener(file, i.most)
	if err != nil {
		return fmt.Errorf("nothing of %s was written: %w", i.name, err)
	}
	i.values = values
	for _, note := range notes {
		i.note(i.name + ": " + note)
	}
	return nil
}

// Close closes the file that is open.
func (i *input) Close() {
	if i.open != nil {
		i.open.Close()
	}
	i.open, i.in, i.values = nil, nil, nil
}

// errTooLong is the error of a line that no record can hold. It is found before the whole of it is in memory.
var errTooLong = errors.New("it is too long")

func (i *input) tooLong() error {
	return fmt.Errorf("%w: a record has at most %d bytes here; --property max.request.size=BYTES allows more, and so must max.message.bytes of the topic", errTooLong, i.most)
}

// text returns the next line without its delimiter, or the whole file. The slice is the caller's.
func (i *input) text() ([]byte, error) {
	if i.values != nil {
		value, line, err := i.values.Next()
		i.number = line
		return value, err
	}
	if i.whole {
		text, err := io.ReadAll(io.LimitReader(i.in, int64(i.most)+1))
		if err == nil && len(text) > i.most {
			err = i.tooLong()
		}
		return text, err
	}
	var text []byte
	for {
		part, err := i.in.ReadSlice(i.delimiter)
		if len(text) == 0 {
			if err == io.EOF && len(part) == 0 {
				return nil, io.EOF
			}
			i.number++
		}
		if len(text)+len(part) > i.most+1 {
			return nil, i.tooLong()
		}
		text = append(text, part...)
		switch {
		case err == nil && i.exact:
			return text[:len(text)-1], nil
		case err == nil:
			return bytes.TrimSuffix(text[:len(text)-1], []byte("\r")), nil
		case err == io.EOF: // the last line need not end
			return text, nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return nil, err
		}
	}
}

// fields makes records of text: a key before the separator, if there is one, and a value after it. A key or
// value that reads as null is null, where null can be written.
type fields struct {
	separator []byte  // nil when there are no keys in the text
	null      *string // nil when null cannot be written
}

func (f fields) parse(text []byte) (*kgo.Record, error) {
	record := &kgo.Record{Value: text}
	if f.separator != nil {
		key, value, found := bytes.Cut(text, f.separator)
		if !found {
			return nil, fmt.Errorf("it has no key: the separator %q is not in it", f.separator)
		}
		record.Key, record.Value = f.field(key), value
	}
	record.Value = f.field(record.Value)
	return record, nil
}

func (f fields) field(b []byte) []byte {
	if f.null != nil && string(b) == *f.null {
		return nil
	}
	if b == nil {
		return []byte{} // an empty line is an empty value, not null
	}
	return b
}
