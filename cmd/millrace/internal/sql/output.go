package sql

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// resultWriter prints the result of a query. An answer that is incomplete says so on stdout in every format, so that a file keeps it.
type resultWriter struct {
	rowFormat
	out     *bufio.Writer
	notes   io.Writer // the cost and the hints: below a table, else on stderr
	zones   io.Writer // the hint on a time without a zone: as notes, but never among the lines that a script reads
	table   *tableFormat
	parquet *parquetFormat
}

// rowFormat appends the lines of an answer.
type rowFormat interface {
	header(b []byte, columns []string) []byte
	row(b []byte, row query.Row) []byte
	incomplete(b []byte, why string) []byte
}

func newResultWriter(name string, stdout, stderr io.Writer) (*resultWriter, error) {
	w := &resultWriter{out: bufio.NewWriterSize(stdout, 1<<16), notes: stderr, zones: stderr}
	switch name {
	case "table":
		w.table = new(tableFormat)
		w.rowFormat, w.notes = w.table, w.out
		if command.Terminal(stdout) {
			w.zones = w.out
		}
	case "json":
		w.rowFormat = new(jsonFormat)
	case "csv":
		w.rowFormat = csvFormat{}
	case "parquet":
		file, err := newParquetFormat(stdout)
		if err != nil {
			return nil, err
		}
		w.rowFormat, w.parquet = file, file
		w.out.Reset(file.spool)
	default:
		return nil, command.Usagef("--output is %q; it is table, csv, json or parquet", name)
	}
	return w, nil
}

// run runs a query, prints it, and reports whether it is complete. Rows go out as they come if the query and the format allow that.
func (w *resultWriter) run(ctx context.Context, q *query.Query, follow bool) (complete bool, err error) {
	run := w.collect
	if q.Streams() && (follow || w.table == nil) {
		run = w.stream
	}
	a, err := run(ctx, q)
	if err != nil {
		w.out.Flush()
		return false, err
	}
	prefix := "millrace: "
	if w.table != nil {
		prefix = ""
	}
	for _, note := range a.Notes {
		to := w.notes
		if strings.Contains(note, amount.ReadAsUTC) {
			to = w.zones
		}
		fmt.Fprintln(to, prefix+oneLine(note))
	}
	why := strings.Join(a.Incomplete, " ")
	if w.table != nil {
		fmt.Fprintln(w.notes, a.Summary())
	} else if why != "" {
		fmt.Fprintf(w.notes, "millrace: the answer is incomplete. %s %s\n", oneLine(why), a.Summary())
	}
	w.warn(why)
	if err = w.out.Flush(); err == nil && w.parquet != nil {
		err = w.parquet.finish(w.notes)
	}
	if err != nil {
		return false, fmt.Errorf("cannot write the answer: %w", err)
	}
	return why == "", nil
}

// separate writes what stands between two answers: an empty line, except in JSON.
func (w *resultWriter) separate() {
	if _, json := w.rowFormat.(*jsonFormat); !json {
		w.out.WriteByte('\n')
	}
}

// warn writes the line of an incomplete answer, if there is a reason.
func (w *resultWriter) warn(why string) {
	if why == "" {
		return
	}
	if strings.Contains(why, "The budget of") {
		why += " A bound on rowtime reads less, and --budget allows more."
	}
	w.out.Write(w.incomplete(nil, why))
}

func (w *resultWriter) write(row query.Row) error {
	_, err := w.out.Write(w.row(w.out.AvailableBuffer(), row))
	return err
}

func (w *resultWriter) collect(ctx context.Context, q *query.Query) (*query.Result, error) {
	a, err := q.Collect(ctx)
	if err != nil {
		return nil, err
	}
	w.warn(strings.Join(a.Incomplete, " "))
	w.begin(q.Columns(), a.Rows)
	return a, nil
}

// begin writes the header and the first rows, which give a table its widths. The writer keeps its first error for Flush.
func (w *resultWriter) begin(columns []string, rows []query.Row) {
	if w.table != nil {
		w.table.measure(columns, rows)
	}
	w.out.Write(w.header(nil, columns))
	for _, row := range rows {
		w.write(row)
	}
}

// maxFirstRows is how many rows a table that follows a topic measures at most.
const maxFirstRows = 20

func (w *resultWriter) stream(ctx context.Context, q *query.Query) (*query.Result, error) {
	var first []query.Row
	begun := false
	begin := func() {
		if !begun {
			w.begin(q.Columns(), first)
			first, begun = nil, true
		}
	}
	a, err := q.Stream(ctx, func(row query.Row) error {
		if !begun && w.table != nil && len(first) < maxFirstRows {
			first = append(first, query.Clone(row))
			return nil
		}
		begin()
		return w.write(row)
	}, func() error {
		if first != nil {
			begin()
		}
		return w.out.Flush()
	})
	if err == nil || begun || first != nil {
		begin()
	}
	if err != nil && begun {
		w.warn("The query failed: " + err.Error() + ".")
	}
	return a, err
}

// oneLine writes the control characters of a text as escapes, so that a record cannot add a line to a table.
func oneLine(s string) string {
	if !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' }) {
		return s
	}
	var b strings.Builder
	for i := range len(s) {
		if s[i] >= ' ' {
			b.WriteByte(s[i])
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(rune(s[i])), "'"))
		}
	}
	return b.String()
}

// tableFormat prints rows one by one, since an answer may be too large to have it in memory once more as a table.
type tableFormat struct {
	widths []int
	left   []bool // columns that have more than numbers
}

// maxWidth is the width to which a column is padded at most. A longer cell is printed whole.
const maxWidth = 120

func tableCell(v plan.Value) string {
	if v.Kind == plan.Null {
		return "null"
	}
	return oneLine(v.String())
}

func (t *tableFormat) measure(columns []string, rows []query.Row) {
	t.widths, t.left = make([]int, len(columns)), make([]bool, len(columns))
	for i, name := range columns {
		t.widths[i], t.left[i] = utf8.RuneCountInString(oneLine(name)), len(rows) == 0
		for _, row := range rows {
			t.widths[i] = max(t.widths[i], min(maxWidth, utf8.RuneCountInString(tableCell(row[i]))))
			t.left[i] = t.left[i] || row[i].Kind != plan.Null && !row[i].Kind.Numeric()
		}
	}
}

func (t *tableFormat) line(b []byte, cell func(i int) string) []byte {
	for i, width := range t.widths {
		text := cell(i)
		padding := strings.Repeat(" ", max(0, width-utf8.RuneCountInString(text)))
		switch last := i == len(t.widths)-1; {
		case !t.left[i]:
			text = padding + text
		case !last:
			text += padding
		}
		if i > 0 {
			b = append(b, "  "...)
		}
		b = append(b, text...)
	}
	return append(b, '\n')
}

func (t *tableFormat) header(b []byte, columns []string) []byte {
	return t.line(b, func(i int) string { return oneLine(strings.ToUpper(columns[i])) })
}

func (t *tableFormat) row(b []byte, row query.Row) []byte {
	return t.line(b, func(i int) string { return tableCell(row[i]) })
}

func (*tableFormat) incomplete(b []byte, why string) []byte {
	return fmt.Appendf(b, "The answer is incomplete. %s\n", oneLine(why))
}

// jsonFormat prints an object for each row. The line of an incomplete answer is a string, so that no reader takes it for a row.
type jsonFormat struct{ names [][]byte }

func (j *jsonFormat) header(b []byte, columns []string) []byte {
	j.names = nil
	for _, name := range columns {
		j.names = append(j.names, append(plan.AppendQuoted(nil, name), ':'))
	}
	return b
}

func (j *jsonFormat) row(b []byte, row query.Row) []byte {
	b = append(b, '{')
	for i, v := range row {
		b = append(v.AppendJSON(append(b, j.names[i]...)), ',')
	}
	return append(b[:len(b)-1], "}\n"...)
}

func (*jsonFormat) incomplete(b []byte, why string) []byte {
	return append(plan.AppendQuoted(b, "The answer is incomplete. "+why), '\n')
}

// csvFormat prints as PostgreSQL does: null is nothing, and an empty text is "". encoding/csv cannot tell the two apart.
type csvFormat struct{}

func (csvFormat) header(b []byte, columns []string) []byte {
	for _, name := range columns {
		b = append(transfer.AppendCell(b, name), ',')
	}
	return append(b[:len(b)-1], '\n')
}

func (csvFormat) row(b []byte, row query.Row) []byte {
	for _, v := range row {
		switch {
		case v.Kind.Numeric():
			b = append(b, v.String()...)
		case v.Kind != plan.Null:
			b = transfer.AppendCell(b, v.String())
		}
		b = append(b, ',')
	}
	return append(b[:len(b)-1], '\n')
}

func (csvFormat) incomplete(b []byte, why string) []byte {
	return append(transfer.AppendCell(b, "The answer is incomplete. "+oneLine(why)), '\n')
}
