package pipeline

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/java/javadate"
)

var csvFilter = filter{"csv", "Reads one row of CSV. An empty column without quotes is null. A malformed row gives `_csvparsefailure`.", []option{
	{"source", aText, `"message"`, "The field with the row."},
	{"target", aField, "", "The object that gets the columns."},
	{"columns", anArray, "", "The names of the columns."},
	{"separator", aText, `","`, "The text between columns."},
	{"quote_char", aText, `'"'`, "The character that encloses a column; `\\x00` for none."},
	{"autodetect_column_names", aBoolean, "false", "Whether the first row that a task sees after its start has the names. That row is dropped."},
	{"autogenerate_column_names", aBoolean, "true", "Whether columns without a name are set as column1, column2 and so on."},
	{"skip_header", aBoolean, "false", "Whether a row that equals the names is dropped."},
	{"skip_empty_columns", aBoolean, "false", "Whether empty columns are left out."},
	{"skip_empty_rows", aBoolean, "false", "Whether an empty text gives `_csvskippedemptyfield` instead of a failure."},
	{"convert", aHash, "", "Types of columns: integer, float, boolean, date or date_time. A value that does not fit stays a text."},
}, newCSV}

type csv struct {
	separator, quote, target string
	names                    []value  // null for a column of a detected header that is empty
	columns                  []column // grows with the rows, up to keptMembers
	converters               map[string]func(e *event, v value) value
}

type column struct {
	*field
	named   bool
	convert func(e *event, v value) value
}

func newCSV(a *arguments) run {
	c, tags := newCSVFormat(a), a.recoverAsFailure([]string{"_csvparsefailure"})
	source, detect, generate := a.field("source"), a.flag("autodetect_column_names"), a.flag("autogenerate_column_names")
	skipHeader, skipColumns, skipRows := a.flag("skip_header"), a.flag("skip_empty_columns"), a.flag("skip_empty_rows")
	if detect && c.names == nil {
		a.caution(a.at("autodetect_column_names"), "A task takes its first row for the header, also after a restart. Set columns and skip_header.")
	}
	return func(e *event) bool {
		text := e.get(source)
		if text.isFalse() {
			return false
		}
		row, _, ok := c.row(e, text.text)
		switch {
		case !ok || text.kind != kindText:
			return e.fail("found no row", tags)
		case detect && c.names == nil:
			c.takeNames(row)
			e.dropped = true
		case skipHeader && c.names != nil && slices.EqualFunc(c.names, row, func(name value, m member) bool { return name == m.value }):
			e.dropped = true
		case text.text == "" && skipRows:
			e.tag("_csvskippedemptyfield")
		case text.text == "":
			return e.fail("found no row", tags)
		default:
			for i, m := range row {
				if column := c.column(i); (column.named || generate) && (m.text != "" || !skipColumns) {
					e.set(column.field, column.convert(e, m.value))
				}
			}
			return true
		}
		return false
	}
}

func newCSVFormat(a *arguments) *csv {
	c := &csv{separator: a.text("separator"), quote: a.text("quote_char"), target: a.text("target")}
	if c.quote == `\x00` {
		c.quote = "\x00"
	}
	if c.separator == "" {
		a.reject(a.at("separator"), "separator must not be empty.")
	}
	if len([]rune(c.quote)) != 1 {
		a.reject(a.at("quote_char"), `quote_char takes one character, or \x00.`)
	}
	for _, name := range a.texts("columns") {
		c.names = append(c.names, textValue(name))
	}
	c.converters = map[string]func(*event, value) value{}
	for _, pair := range a.pairs("convert") {
		c.converters[pair.Name] = newCSVConverter(a, pair.Value)
	}
	return c
}

func (c *csv) takeNames(row []member) {
	for _, m := range row {
		m.text = strings.Clone(m.text)
		c.names = append(c.names, m.value)
	}
	c.columns = nil
}

func (c *csv) column(i int) column {
	if i < len(c.columns) {
		return c.columns[i]
	}
	name, named := "column"+strconv.Itoa(i+1), i < len(c.names) && c.names[i].kind == kindText
	if named {
		name = c.names[i].text
	}
	made := column{fieldOf(below(c.target, name)), named, c.converters[name]}
	if made.convert == nil {
		made.convert = func(_ *event, v value) value { return v }
	}
	if i == len(c.columns) && i < max(keptMembers, len(c.names)) {
		c.columns = append(c.columns, made)
	}
	return made
}

// row reads the first row as Ruby's CSV does. The first line break in the text, also one in quotes, shows how rows end.
func (c *csv) row(e *event, text string) (row []member, rest string, ok bool) {
	values, rowEnd := e.node(), "\n"
	if i := strings.IndexAny(text, "\r\n"); i >= 0 {
		if rowEnd = text[i : i+1]; strings.HasPrefix(text[i:], "\r\n") {
			rowEnd = "\r\n"
		}
	}
	for more := text != "" && !strings.HasPrefix(text, rowEnd); more; text, more = strings.CutPrefix(text, c.separator) {
		v := null
		if inner, quoted := strings.CutPrefix(text, c.quote); quoted {
			if v, text, ok = c.quoted(e, inner); !ok {
				return nil, "", false
			}
		} else {
			bare, _, _ := strings.Cut(text, c.separator)
			if i := strings.IndexAny(bare, "\r\n"); i >= 0 {
				bare = bare[:i]
			}
			if strings.Contains(bare, c.quote) {
				return nil, "", false
			}
			if text = text[len(bare):]; bare != "" {
				v = textValue(bare)
			}
		}
		values.add(v)
	}
	rest, ended := strings.CutPrefix(text, rowEnd)
	return values.members, rest, ended || rest == ""
}

// quoted reads up to the closing quote. Two quotes mean one.
func (c *csv) quoted(e *event, text string) (v value, rest string, ok bool) {
	for b := e.bytes; ; b = append(b, c.quote...) {
		part, after, closed := strings.Cut(text, c.quote)
		if !closed {
			return v, "", false
		}
		b = append(b, part...)
		if text, ok = strings.CutPrefix(after, c.quote); !ok {
			return textValue(e.keep(b)), after, true
		}
	}
}

func newCSVConverter(a *arguments, l Literal) func(e *event, v value) value {
	var convert func(string) (value, bool)
	switch name := a.textOf(l); name {
	case "boolean":
		return csvBoolean
	case "integer":
		convert = strictInteger
	case "float":
		convert = strictFloat
	case "date":
		convert = csvTime(a, `\d{4}-\d\d-\d\d|(?:\w+,?\s+)?\w+\s+\d\d?,?\s+\d{2,4}`, "MMM d yy", a.settings.Zone)
	case "date_time":
		const iso = `\d{4}-\d\d-\d\d(?:[T\s]\d\d:\d\d(?::\d\d(?:\.\d+)?(?:[+-]\d\d:\d\d|Z)?)?)?`
		const worded = `(?:\w+,?\s+)?\w+\s+\d\d?\s+\d\d?:\d\d?:\d\d?,?\s+\d{2,4}`
		convert = csvTime(a, iso+"|"+worded, "MMM d H:m:s yy", time.UTC)
	default:
		a.reject(l.Start, "convert takes one of integer, float, boolean, date, date_time, not %s.", name)
	}
	return func(_ *event, v value) value {
		if converted, ok := convert(v.text); ok {
			return converted
		}
		return v
	}
}

func csvBoolean(e *event, v value) value {
	if v.kind == kindNull {
		e.raise("an empty column is no boolean")
	}
	s := e.recase(strip(v.text), "lowercase")
	if s == "true" || s == "false" {
		return boolValue(s == "true")
	}
	return textValue(s)
}

// csvTime reads the forms that Ruby's CSV takes for times: ISO 8601, and one that names the month, perhaps after a weekday.
func csvTime(a *arguments, forms, worded string, zone *time.Location) func(string) (value, bool) {
	re := a.regexpAt(a.plugin.Start, `\A(?:`+forms+`)\z`)
	joda, _ := javadate.NewJoda(worded, javadate.English())
	century := time.Date(1969+80, 1, 1, 0, 0, 0, 0, time.UTC) // Ruby reads two digits as 1969 to 2068
	return func(s string) (value, bool) {
		if !re.MatchString(s) {
			return value{}, false
		}
		if len(s) >= 10 && s[4] == '-' {
			_, exists := javadate.ParseISO(s[:10], time.UTC)
			t, ok := javadate.ParseInstant(strings.Replace(s, " ", "T", 1), zone)
			return timeValue(t), exists && ok
		}
		words := strings.Fields(strings.ToLower(strings.ReplaceAll(s, ",", "")))
		t, ok := joda.Parse(strings.Join(words[len(words)-len(strings.Fields(worded)):], " "), zone, century)
		return timeValue(t), ok
	}
}
