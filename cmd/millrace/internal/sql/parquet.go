package sql

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/values/columns"
)

// parquetFormat writes the answer as one Parquet file. Only the last row settles the type of a column, so the rows wait in a
// temporary file. There, each value is a varint with the length of its text, or -1 for null, and the text.
type parquetFormat struct {
	spool    *os.File
	out      io.Writer
	columns  []columnType
	rows     int64
	metadata map[string]string
}

const rowGroupBytes = 32 << 20

func newParquetFormat(stdout io.Writer) (*parquetFormat, error) {
	if command.Terminal(stdout) {
		return nil, command.Usagef("--output parquet writes a binary file; add > FILE.parquet")
	}
	spool, err := os.CreateTemp("", "millrace-sql-")
	if err != nil {
		return nil, fmt.Errorf("--output parquet needs a temporary file: %w", err)
	}
	os.Remove(spool.Name()) // so that a kill leaves nothing; Windows allows it only in close
	return &parquetFormat{spool: spool, out: stdout}, nil
}

func (p *parquetFormat) close() {
	p.spool.Close()
	os.Remove(p.spool.Name())
}

// header adds a numeric suffix to duplicate column names. It compares them case-insensitively, as Parquet readers do.
func (p *parquetFormat) header(b []byte, names []string) []byte {
	uses := map[string]int{}
	for _, name := range names {
		for base, folded := name, strings.ToLower(name); uses[strings.ToLower(name)] > 0; {
			uses[folded]++
			name = fmt.Sprintf("%s_%d", base, uses[folded])
		}
		uses[strings.ToLower(name)] = 1
		p.columns = append(p.columns, columnType{name: name})
	}
	return b
}

func (p *parquetFormat) row(b []byte, row query.Row) []byte {
	p.rows++
	for i, v := range row {
		if v.Kind == plan.Null {
			b = binary.AppendVarint(b, -1)
			continue
		}
		text := v.String()
		p.columns[i].observe(v.Kind, text)
		b = append(binary.AppendVarint(b, int64(len(text))), text...)
	}
	return b
}

func (p *parquetFormat) incomplete(b []byte, why string) []byte {
	p.metadata = map[string]string{"millrace.incomplete": "The answer is incomplete. " + why}
	return b
}

// finish turns the temporary file into the answer.
func (p *parquetFormat) finish(notes io.Writer) error {
	fields, rows := make([]connect.Field, len(p.columns)), spoolReader{in: bufio.NewReader(io.NewSectionReader(p.spool, 0, 1<<62))}
	for i, c := range p.columns {
		schema, convert := c.settle()
		if schema == nil {
			fmt.Fprintf(notes, "millrace: no type of Parquet holds all values of the column %q, so it is text.\n", c.name)
			schema, convert = connect.StringSchema, connect.StringValue
		}
		fields[i], rows.converters = connect.Field{Name: c.name, Schema: schema.Optional()}, append(rows.converters, convert)
	}
	row := connect.Struct(connect.StructOf("", fields...))
	layout, err := columns.NewLayout(row.Schema, "", columns.ByName)
	if err != nil {
		return err
	}
	w := columns.Writer{Out: p.out, Layout: layout, Codec: columns.Codecs["snappy"], GroupBytes: rowGroupBytes, Metadata: p.metadata}
	var entry []byte
	for range p.rows {
		if err := rows.read(row.StructFields()); err != nil {
			return err
		}
		if entry, err = layout.Append(entry[:0], row.Value); err != nil {
			return err
		}
		if _, err := w.Write(entry); err != nil {
			return err
		}
	}
	return w.Close()
}

type spoolReader struct {
	in         *bufio.Reader
	converters []converter
	text       []byte
}

func (r *spoolReader) read(row []connect.Value) error {
	clear(row)
	for i, convert := range r.converters {
		size, err := binary.ReadVarint(r.in)
		if err != nil {
			return err
		}
		if size < 0 {
			continue
		}
		r.text = slices.Grow(r.text[:0], int(size))[:size]
		if _, err := io.ReadFull(r.in, r.text); err != nil {
			return err
		}
		row[i] = convert(string(r.text))
	}
	return nil
}
