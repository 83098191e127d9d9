package textfile

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// CSVOptions have the settings that cannot be inferred from the file.
type CSVOptions struct {
	Decimal byte     // the decimal mark, '.' or ','; 0 takes it from the numbers
	Strings []string // columns that stay strings whatever they hold
	MaxRow  int      // bytes
	// Declared returns what a schema says of a column. It is nil without a schema.
	Declared func(name string) Declared
}

// CSV reads a table with a header row, as spreadsheets save it, and returns each row as a JSON object.
//
// It reads the file twice. The first pass checks every row and gives each column one type, so a caller acts on no row of a file
// that has an error, and the postal codes 01067 and 10115 are both strings.
type CSV struct {
	Notes []string // what was guessed or skipped, for the user

	file      io.ReadSeeker
	options   CSVOptions
	separator rune
	width     int  // of the header in the sample; 0 for a table of one column
	bareCR    bool // lines end with \r alone
	reader    *csv.Reader
	source    *rowSource
	header    Row
	columns   []column
	object    []byte // the buffer of Next
}

// sampleSize is how much of a file decides on its separator and line ends.
const sampleSize = 64 << 10

// OpenCSV checks a whole table and returns a reader at its first row.
func OpenCSV(file io.ReadSeeker, options CSVOptions) (*CSV, error) {
	c := &CSV{file: file, options: options}
	in, err := rewind(file)
	if err != nil {
		return nil, err
	}
	sample, _ := in.Peek(sampleSize) // the passes report an error
	if bytes.HasPrefix(sample, []byte("PK\x03\x04")) || bytes.HasPrefix(sample, []byte("\xd0\xcf\x11\xe0")) {
		return nil, errors.New(`it is a workbook or an archive; save the sheet as "CSV UTF-8"`)
	}
	if text := bytes.TrimSpace(sample); bytes.HasPrefix(text, []byte("{")) || ResemblesArray(text) {
		return nil, errors.New("it is JSON, not CSV")
	}
	text := string(sample)
	if c.bareCR = endsWithBareCR(text); c.bareCR {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	c.separator = separatorOf(text)
	_, c.width = measure(text, c.separator)
	skipped, err := c.start()
	if err == io.EOF {
		c.Notes = []string{"it has no rows"}
		return c, nil
	}
	if err == nil {
		err = c.nameColumns()
	}
	if err == nil {
		err = c.survey(skipped)
	}
	if err == nil {
		_, err = c.start()
	}
	return c, err
}

// endsWithBareCR reports whether the first row of a sample ends with \r alone. A line break in quotes is part of a cell.
func endsWithBareCR(sample string) bool {
	quoted := false
	for i, c := range sample {
		switch {
		case c == '"':
			quoted = !quoted
		case !quoted && (c == '\r' || c == '\n'):
			rest := strings.TrimLeft(sample[i:], "\r")
			return rest != "" && rest[0] != '\n'
		}
	}
	return false
}

// rewind returns a reader at the start of a file, after its byte-order mark.
func rewind(file io.ReadSeeker) (*bufio.Reader, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	in := bufio.NewReaderSize(file, sampleSize)
	return in, Begin(in)
}

var separatorNames = map[rune]string{',': "commas", ';': "semicolons", '\t': "tabs", '|': "bars"}

// separatorOf returns the separator with which most rows of a sample are as wide as the first row of several cells.
func separatorOf(sample string) rune {
	if rest, named := strings.CutPrefix(sample, "sep="); named && rest != "" && separatorNames[rune(rest[0])] != "" { // Excel's line
		return rune(rest[0])
	}
	best, bestRows, bestWidth := ',', 0, 0
	for _, separator := range ",;\t|" {
		rows, width := measure(sample, separator)
		// Where semicolons or tabs divide every row evenly too, the commas are decimal marks or punctuation.
		overCommas := best == ',' && separator != '|' && rows > 1
		if rows > bestRows || rows == bestRows && (width > bestWidth || overCommas) {
			best, bestRows, bestWidth = separator, rows, width
		}
	}
	return best
}

// measure returns the width of the header of a sample, and how many rows have it. Both are 0 for a table of one column.
//
// Rows of one cell above the header are titles only if most rows below it have several. Otherwise they are the values of a single
// column, and the supposed header is a value that contains the separator.
func measure(sample string, separator rune) (rows, width int) {
	r := newReader(strings.NewReader(sample), separator)
	var above, single, several int // rows of one cell above the header; rows below it
	for range 100 {
		cells, err := r.Read()
		if err != nil {
			if err != io.EOF {
				several++ // reading the file reports it
			}
			break
		}
		switch {
		case filled(cells) == 0:
		case width == 0 && !isTitle(cells):
			width = len(cells)
		case width == 0:
			if len(cells) == 1 && !isComment(cells) && !strings.HasPrefix(cells[0], "sep=") {
				above++
			}
		case len(cells) == 1:
			single++
		default:
			several++
		}
		if len(cells) == width {
			rows++
		}
	}
	if above > 0 && several <= single {
		return 0, 0
	}
	return rows, width
}

func newReader(in io.Reader, separator rune) *csv.Reader {
	r := csv.NewReader(in)
	r.Comma, r.FieldsPerRecord, r.TrimLeadingSpace = separator, -1, separator != '\t'
	return r
}

// filled counts the cells that are not blank.
func filled(cells []string) (n int) {
	for _, cell := range cells {
		if !Blank([]byte(cell)) {
			n++
		}
	}
	return n
}

// Blank reports whether a text has only white space, or the Ctrl-Z with which DOS ends a file.
func Blank(text []byte) bool { return len(bytes.TrimSpace(bytes.TrimRight(text, "\x1a"))) == 0 }

// isTitle reports whether a row is a title or a comment, if it stands above the header of a table with several columns.
func isTitle(cells []string) bool {
	indexed := len(cells) == 2 && cells[0] == "" && filled(cells) == 1 // pandas leaves the column of its index unnamed
	return filled(cells) < 2 && !indexed || isComment(cells)
}

// isComment reports whether a row begins like a comment. "# of items" is the name of a column.
func isComment(cells []string) bool {
	return strings.HasPrefix(cells[0], "# ") && !strings.HasPrefix(cells[0], "# of ")
}

// maxTitles is how many rows may stand above the header. A file with more such rows is a table of one column.
const maxTitles = 20

// start goes to the row after the header, and returns how many titles stand above that. A file without rows gives io.EOF.
func (c *CSV) start() (titles int, err error) {
	for _, several := range []bool{c.width > 0, false} {
		in, err := rewind(c.file)
		if err != nil {
			return 0, err
		}
		c.source = &rowSource{in: in, bareCR: c.bareCR}
		c.reader = newReader(c.source, c.separator)
		var title Row // the last one
		for titles = 0; titles <= maxTitles; {
			c.header, err = c.row()
			if err == io.EOF {
				break
			}
			switch {
			case err != nil:
				return 0, err
			case c.header.Line == 1 && strings.HasPrefix(c.header.Cells[0], "sep="):
			case several && isTitle(c.header.Cells):
				title = c.header
				titles++
			case filled(title.Cells) > 1 && len(title.Cells) == len(c.header.Cells):
				return 0, fmt.Errorf("line %d may be a comment or the names of the columns; delete the line, or its #", title.Line)
			default:
				c.header.Cells, c.reader.ReuseRecord = slices.Clone(c.header.Cells), true // no later row is kept
				return titles, nil
			}
		}
	}
	return 0, io.EOF
}

// rowSource feeds a csv.Reader, and stops it within a row that is too long.
type rowSource struct {
	in     io.Reader
	bareCR bool
	left   int
}

var errLongRow = errors.New("the row is too long")

func (s *rowSource) Read(p []byte) (int, error) {
	if s.left < 0 {
		return 0, errLongRow
	}
	n, err := s.in.Read(p)
	s.left -= n
	for i := 0; s.bareCR && i < n; i++ {
		if p[i] == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// row returns the next row that is not blank.
func (c *CSV) row() (Row, error) {
	for {
		c.source.left = c.options.MaxRow + sampleSize // the reader reads ahead
		cells, err := c.reader.Read()
		parse, malformed := errors.AsType[*csv.ParseError](err)
		switch {
		case errors.Is(err, errLongRow):
			return Row{}, fmt.Errorf("a row has more than %d bytes, the limit of a record; is a quote not closed?", c.options.MaxRow)
		case malformed:
			return Row{}, fmt.Errorf(`line %d: a quote is misplaced or not closed; a cell with a quote is written as "5"" disk"`,
				parse.StartLine)
		case err != nil:
			return Row{}, err
		case filled(cells[:1]) == 0 && filled(cells) == 0: // the first cell usually decides
			continue
		}
		line, _ := c.reader.FieldPos(0)
		if slices.ContainsFunc(cells, func(cell string) bool { return !utf8.ValidString(cell) || strings.Contains(cell, "\x00") }) {
			return Row{}, fmt.Errorf("line %d: %w", line, ErrNotUTF8)
		}
		return Row{line, cells}, nil
	}
}

// ErrNotUTF8 is the error of a text in another encoding, such as Latin-1.
var ErrNotUTF8 = errors.New("it is not UTF-8; save the file as UTF-8, for example with `iconv -f WINDOWS-1252 -t UTF-8`")

var year = regexp.MustCompile(`^(19|20)\d\d$`)

// nameColumns reads the header.
func (c *CSV) nameColumns() error {
	seen := map[string]bool{}
	for i, cell := range c.header.Cells {
		name := strings.TrimSpace(cell)
		if _, isNumber := number(name, '.'); isNumber && !year.MatchString(name) {
			return fmt.Errorf("line %d has the number %s where the name of a column belongs; add a first line with the names",
				c.header.Line, name)
		}
		col := column{name: name, unnamed: name == ""}
		if col.unnamed {
			col.name = fmt.Sprint("column", i+1)
		}
		if c.options.Declared != nil {
			col.declared = c.options.Declared(col.name)
		}
		if seen[col.name] {
			return fmt.Errorf("line %d names the column %q twice; rename one", c.header.Line, col.name)
		}
		seen[col.name] = true
		col.key = appendString(nil, col.name)
		c.columns = append(c.columns, col)
	}
	for _, name := range c.options.Strings {
		if !seen[name] {
			return fmt.Errorf("it has no column %q; line %d names %s", name, c.header.Line, strings.Join(c.header.Cells, ", "))
		}
	}
	return nil
}

// repeatsHeader reports whether a row is the header again, as in files that were joined.
func (c *CSV) repeatsHeader(r Row) bool {
	return len(r.Cells) > 1 && slices.EqualFunc(r.Cells, c.header.Cells, func(a, b string) bool {
		return strings.TrimPrefix(a, smallfile.MarkUTF8) == b
	})
}

var totalLabel = regexp.MustCompile(`(?i)^(grand |sub)?(totals?|sum):?\s*$`)

// tally counts rows of some kind.
type tally struct {
	rows  int64
	first int // line
}

func (t *tally) add(line int) {
	if t.rows++; t.rows == 1 {
		t.first = line
	}
}

// survey is the first pass.
func (c *CSV) survey(titles int) error {
	named := len(c.columns)
	for c.columns[named-1].unnamed {
		named--
	}
	var short, repeated, totals tally
	for {
		r, err := c.row()
		if err == io.EOF {
			break
		}
		switch {
		case err != nil:
			return err
		case c.repeatsHeader(r):
			repeated.add(r.Line)
			continue
		case len(r.Cells) > len(c.columns) && filled(r.Cells[len(c.columns):]) > 0:
			return fmt.Errorf("line %d has %d cells, but the header in line %d has %d; put quotes around a cell that contains %q",
				r.Line, len(r.Cells), c.header.Line, len(c.columns), c.separator)
		case len(r.Cells) < named:
			short.add(r.Line)
		}
		if totalLabel.MatchString(r.Cells[0]) {
			totals.add(r.Line)
		}
		for i, cell := range r.Cells[:min(len(r.Cells), len(c.columns))] {
			c.columns[i].see(strings.TrimSpace(cell), r.Line)
		}
	}
	notes, err := decideTypes(c.columns, c.options)
	if err != nil {
		return err
	}
	var described []string
	for _, col := range c.columns {
		if !col.dropped() {
			described = append(described, fmt.Sprintf("%s (%s)", col.name, col.kind))
		}
	}
	c.note("line %d names the columns, with %s between: %s",
		c.header.Line, separatorNames[c.separator], strings.Join(described, ", "))
	c.Notes = append(c.Notes, notes...)
	if titles > 0 {
		c.note("skipped %s above the header", amount.Of(int64(titles), "line"))
	}
	if repeated.rows > 0 {
		c.note("skipped %s equal to the header, first in line %d", amount.Of(repeated.rows, "row"), repeated.first)
	}
	if totals.rows > 0 {
		c.note("line %d looks like a row of totals; it is read like any other row", totals.first)
	}
	if short.rows > 0 {
		c.note("cells are missing in %s, first in line %d; they are null", amount.Of(short.rows, "row"), short.first)
	}
	return nil
}

func (c *CSV) note(format string, args ...any) {
	c.Notes = append(c.Notes, fmt.Sprintf(format, args...))
}

// Next returns the next row as a JSON object, and its line. An empty cell is null unless its column is declared otherwise.
// After the last row it returns io.EOF.
func (c *CSV) Next() (object []byte, line int, err error) {
	r, err := c.row()
	for err == nil && c.repeatsHeader(r) {
		r, err = c.row()
	}
	if err != nil {
		return nil, 0, err
	}
	object = append(c.object[:0], '{')
	for i := range c.columns {
		col, cell := &c.columns[i], ""
		if col.dropped() {
			continue
		}
		if i < len(r.Cells) {
			cell = r.Cells[i]
		}
		if col.declared.Empty == EmptyOmitted && strings.TrimSpace(cell) == "" {
			continue
		}
		if len(object) > 1 {
			object = append(object, ',')
		}
		object = col.appendValue(append(append(object, col.key...), ':'), cell)
	}
	c.object = append(object, '}')
	return bytes.Clone(c.object), r.Line, nil
}

// appendString appends a JSON string. Unlike json.Marshal it leaves <, > and & readable.
func appendString(b []byte, text string) []byte {
	start := len(b)
	b, _ = jsontext.AppendQuote(b, text)                                      // it refuses only invalid UTF-8, as row has done
	if strings.Contains(text, "\u2028") || strings.Contains(text, "\u2029") { // they end a line in JavaScript
		b, _ = jsontext.AppendFormat(b[:start], string(b[start:]), jsontext.EscapeForJS(true))
	}
	return b
}

// columnName has no bound on its length, because compiling one over all letters would delay the start of every command.
var columnName = regexp.MustCompile(`^[\pL_][\pL\d_ .-]*$`)

func isColumnName(text string) bool {
	return utf8.RuneCountInString(text) <= 41 && columnName.MatchString(text)
}

// ResemblesCSV reports whether a text begins with a row of names and a row of as many cells, one of which is a number.
func ResemblesCSV(start []byte) bool {
	text := string(start[:min(len(start), 4096)])
	r := newReader(strings.NewReader(text), separatorOf(text))
	names, _ := r.Read()
	cells, _ := r.Read()
	return len(names) > 1 && len(cells) == len(names) &&
		!slices.ContainsFunc(names, func(name string) bool { return !isColumnName(name) }) &&
		slices.ContainsFunc(cells, func(cell string) bool { _, is := number(cell, '.'); return is })
}
