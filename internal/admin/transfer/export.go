package transfer

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Line is a record in JSON, as `consume --output json` prints it and `produce --input json` reads it. Bytes that are not UTF-8 go into a
// separate field as base64.
type Line struct {
	Topic         string   `json:"topic,omitempty"`
	Partition     *int32   `json:"partition,omitempty"`
	Offset        *int64   `json:"offset,omitempty"`
	Timestamp     *int64   `json:"timestamp,omitempty"` // milliseconds since 1970
	TimestampType string   `json:"timestampType,omitempty"`
	Deliveries    int32    `json:"deliveries,omitempty"` // by a share group
	Headers       []Header `json:"headers,omitempty"`
	Key           *string  `json:"key"`
	KeyBase64     *string  `json:"keyBase64,omitempty"`
	Value         *string  `json:"value"`
	ValueBase64   *string  `json:"valueBase64,omitempty"`
}

// Header is a header in a Line.
type Header struct {
	Key         *string `json:"key"`
	KeyBase64   *string `json:"keyBase64,omitempty"`
	Value       *string `json:"value"`
	ValueBase64 *string `json:"valueBase64,omitempty"`
}

// NewLine returns the line of a record.
func NewLine(topic string, r *scan.Record) Line {
	l := Line{Topic: topic, Partition: &r.Partition, Offset: &r.Offset, Timestamp: &r.Timestamp, TimestampType: "CreateTime"}
	if r.Appended {
		l.TimestampType = "LogAppendTime"
	}
	l.Key, l.KeyBase64 = textOrBase64(r.Key)
	l.Value, l.ValueBase64 = textOrBase64(r.Value)
	l.Headers = headersOf(r.Headers)
	return l
}

func headersOf(stored []record.RecordHeader) (all []Header) {
	for _, h := range stored {
		var header Header
		header.Key, header.KeyBase64 = textOrBase64(append([]byte{}, h.Key...))
		header.Value, header.ValueBase64 = textOrBase64(h.Value)
		all = append(all, header)
	}
	return all
}

// textOrBase64 returns bytes as text, or as base64 where they are not UTF-8; both are nil for null.
func textOrBase64(b []byte) (text, base64Text *string) {
	switch {
	case b == nil:
		return nil, nil
	case utf8.Valid(b):
		return new(string(b)), nil
	}
	return nil, new(base64.StdEncoding.EncodeToString(b))
}

// File is a sink that writes whole lines.
type File struct {
	to      io.Writer
	format  func(*scan.Record) error // adds a record to the buffer
	buffer  bytes.Buffer
	held    int64 // records in the buffer
	written int64
	commits *commitColumn // nil unless MarkUncommitted was called
}

// fileBytes is how much a File collects before it writes.
const fileBytes = 256 << 10

// NewJSON returns a file with a Line for each record.
func NewJSON(to io.Writer, topic string) *File {
	f := &File{to: to}
	e := json.NewEncoder(&f.buffer)
	e.SetEscapeHTML(false)
	f.format = func(r *scan.Record) error {
		l := exportedLine{Line: NewLine(topic, r)}
		if l.KeyBase64 == nil {
			l.Key = &l.Line.Key
		}
		if l.ValueBase64 == nil {
			l.Value = &l.Line.Value
		}
		return e.Encode(l)
	}
	return f
}

// exportedLine is a Line without the null beside a key or a value in base64, which a reader would take for a tombstone.
type exportedLine struct {
	Line
	Key   **string `json:"key,omitempty"`
	Value **string `json:"value,omitempty"`
}

// NewCSV returns a table for people. show returns a record with its key and its value as text. Null is an empty cell, and an empty
// text is "".
func NewCSV(to io.Writer, show func(*scan.Record) record.Record) *File {
	f := &File{to: to}
	f.buffer.WriteString("partition,offset,time,key,value,headers\n")
	var headers bytes.Buffer
	e := json.NewEncoder(&headers)
	e.SetEscapeHTML(false)
	f.format = func(r *scan.Record) error {
		shown, b := show(r), fmt.Appendf(f.buffer.AvailableBuffer(), "%d,%d,", r.Partition, r.Offset)
		if r.Timestamp >= 0 {
			b = time.UnixMilli(r.Timestamp).UTC().AppendFormat(b, "2006-01-02T15:04:05.000Z")
		}
		b = append(AppendText(append(AppendText(append(b, ','), shown.Key), ','), shown.Value), ',')
		if len(shown.Headers) > 0 {
			headers.Reset()
			if err := e.Encode(headersOf(shown.Headers)); err != nil {
				return err
			}
			b = AppendCell(b, strings.TrimSuffix(headers.String(), "\n"))
		}
		f.buffer.Write(append(b, '\n'))
		return nil
	}
	return f
}

// MarkEncoding begins a new CSV file with a byte-order mark, without which spreadsheets do not read it as UTF-8.
func (f *File) MarkEncoding() {
	header := f.buffer.String()
	f.buffer.Reset()
	f.buffer.WriteString(smallfile.MarkUTF8 + header)
}

var (
	// numeric matches what a spreadsheet takes for a number, a date or a time, and then writes in its own way: 007, 1e5, 1-2, 1.10.
	numeric = regexp.MustCompile(`^[ .(]*\d[\d .,:/%eE+)-]*$`)
	// smallInteger matches the numbers that it shows as they are.
	smallInteger = regexp.MustCompile(`^(0|-?[1-9]\d{0,10})$`)
)

// AppendText appends a key or a value. Bytes that are no text are written as \x and hex, as SQL writes them.
func AppendText(b, text []byte) []byte {
	switch {
	case text == nil:
		return b
	case !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0:
		return fmt.Appendf(b, `\x%x`, text)
	case len(text) > 0 && text[0] <= '9' && numeric.Match(bytes.TrimPrefix(text, []byte("-"))) && !smallInteger.Match(text):
		return AppendCell(b, "'"+string(text))
	}
	return AppendCell(b, string(text))
}

// AppendCell appends a text as a cell of CSV. One that a spreadsheet would run as a formula gets an apostrophe in front.
func AppendCell(b []byte, s string) []byte {
	if s != "" && strings.IndexByte("=+-@\t\r", s[0]) >= 0 && (len(s) == 1 || strings.Trim(s[1:], "0123456789.") != "" || s[0] != '-') {
		s = "'" + s
	}
	if s == "" || strings.ContainsAny(s, "\",;\t\r\n") {
		s = `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
	}
	return append(b, s...)
}

// Write implements Sink.
func (f *File) Write(ctx context.Context, r *scan.Record) error {
	if err := f.format(r); err != nil {
		return err
	}
	f.held++
	if f.commits != nil { // the check reads the topic, so it waits until the scan has ended its round and calls Flush
		f.commits.add(positionOf(r), f.buffer.Len()-1)
		return nil
	}
	if f.buffer.Len() < fileBytes {
		return nil
	}
	return f.Flush(ctx)
}

// Flush implements Sink.
func (f *File) Flush(ctx context.Context) error {
	if f.commits != nil {
		if err := f.commits.fill(ctx, &f.buffer); err != nil {
			return fmt.Errorf("cannot tell which records are committed: %w", err)
		}
	}
	if _, err := f.buffer.WriteTo(f.to); err != nil {
		return fmt.Errorf("cannot write the records: %w", err)
	}
	f.written, f.held = f.written+f.held, 0
	return nil
}

// Written implements Sink.
func (f *File) Written() int64 { return f.written }
