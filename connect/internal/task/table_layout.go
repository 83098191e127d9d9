package task

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/envelope"
)

// column is stored as its type, a space and its name.
type column struct{ kind, name string }

type columns []column

func (all columns) has(c column) bool {
	return slices.ContainsFunc(all, func(other column) bool { return other.name == c.name })
}

// columnsOf returns the columns of a change event, or of a row that the source has taken out of one, with the name of their schema.
func columnsOf(s *connect.Schema) (name string, all columns) {
	for _, f := range s.Fields() {
		if f.Name == "after" && f.Schema.Type() == connect.TypeStruct {
			return columnsOf(f.Schema)
		}
		all = append(all, column{f.Schema.Type().String(), f.Name})
	}
	if s.Name() != "Value" && !strings.HasSuffix(s.Name(), ".Value") {
		return "", nil
	}
	return s.Name(), all
}

// tableOf also tells apart unwrapped rows, by the fields and headers that ExtractNewRecordState and ByLogicalTableRouter add.
func tableOf(r *connect.Record) envelope.Origin {
	if table := envelope.OriginOf(r.Value.Value); table[2] != "" {
		return table
	}
	added := func(names ...string) string {
		for _, name := range names {
			if field, has := r.Value.Field(name); has {
				return field.Str()
			}
			if at := slices.IndexFunc(r.Headers, func(h connect.Header) bool { return h.Key == name }); at >= 0 {
				return r.Headers[at].Value.Str()
			}
		}
		return ""
	}
	routed, _ := r.Key.Field("__dbz__physicalTableIdentifier")
	return envelope.Origin{added("__db", "__source_db"), added("__schema", "__source_schema"),
		cmp.Or(routed.Str(), added("__table", "__source_table"))}
}

// layoutKey names the stored columns of a record's table. It is empty if nothing tells that table from others in the topic, as with the
// default schema names of Protobuf. The key of a whole change event does not depend on the converter.
func layoutKey(r *connect.Record, schema string, table envelope.Origin) string {
	switch {
	case envelope.OriginOf(r.Value.Value)[2] != "":
		schema = ""
	case schema == "Value" && table[2] == "":
		return ""
	}
	return fmt.Sprint(r.Topic, " ", plainName(schema), " ", table)
}

// plainName replaces the characters that a converter may replace.
func plainName(schema string) string {
	return strings.Map(func(c rune) rune {
		if c == '.' || unicode.IsLetter(c) || unicode.IsDigit(c) {
			return c
		}
		return '_'
	}, schema)
}

// storedTable is what the tasks of a sink share about a table. It is stored as a line with the timestamp, and a line for each column and
// each withheld name. It is one value, because a task that saw the new columns before the withheld names would write those columns.
type storedTable struct {
	sinceMs int64 // the timestamp of the first record with these columns
	columns columns
	// withheld are the columns that may be renamed hidden ones. A name outlasts its column. Without that: 1. a hidden column is renamed,
	// 2. it is dropped, 3. a replay has it, and is older than the stored columns.
	withheld []string
}

// withheldKind takes the place of a type in the line of a withheld name.
const withheldKind = "withheld"

func parseStoredTable(text string) (t storedTable) {
	lines := strings.Split(text, "\n")
	t.sinceMs, _ = strconv.ParseInt(lines[0], 10, 64)
	for _, line := range lines[1:] {
		if kind, name, _ := strings.Cut(line, " "); kind == withheldKind {
			t.withheld = append(t.withheld, name)
		} else {
			t.columns = append(t.columns, column{kind, name})
		}
	}
	return t
}

func (t storedTable) String() string {
	lines := []string{strconv.FormatInt(t.sinceMs, 10)}
	for _, c := range t.columns {
		lines = append(lines, c.kind+" "+c.name)
	}
	for _, name := range t.withheld {
		lines = append(lines, withheldKind+" "+name)
	}
	return strings.Join(lines, "\n")
}

// tableLayout is how a schema differs from the stored columns of its table.
type tableLayout struct {
	schema *connect.Schema
	key    string
	stored storedTable
	// present and timestampMs are those of the first record with the schema.
	present     columns
	timestampMs int64
	fixedOrder  bool // the database cannot move a column
	incomplete  bool // the record omits a column that is not stored
}

// replayed reports whether the record is older than the stored columns. A replay or a lagging partition shows the migrations in reverse.
func (l *tableLayout) replayed() bool { return l.timestampMs < l.stored.sinceMs }

// migrated reports whether the present columns are to replace the stored ones.
func (l *tableLayout) migrated() bool {
	return !l.replayed() && !slices.Equal(l.stored.columns, l.present)
}

// describes reports whether a later record of the table has the same layout.
func (l *tableLayout) describes(r *connect.Record) bool {
	return l.schema == r.Value.Schema && (!l.replayed() || r.Time.UnixMilli() < l.stored.sinceMs)
}

// unknownKind is the type of a column that all records have omitted so far.
const unknownKind = "unknown"

// addOmitted adds the former and the hidden columns that only this record lacks. drop.fields.header.name removes those that a header lists.
func (l *tableLayout) addOmitted(headers []connect.Header, hidden []string) {
	var listed columns
	for _, h := range headers {
		for _, item := range h.Value.Items() {
			listed = append(listed, column{unknownKind, item.Str()})
		}
	}
	for i, c := range l.stored.columns {
		if listed.has(c) && !l.present.has(c) {
			l.present = slices.Insert(l.present, min(i, len(l.present)), c)
		}
	}
	for _, c := range listed {
		switch {
		case c.name == "" || l.present.has(c):
		case namesField(hidden, anyTopic, c.name) || slices.Contains(l.stored.withheld, c.name):
			l.present = append(l.present, c)
		default:
			l.incomplete = true
		}
	}
}

// possibleRenames returns the hidden or withheld columns that have disappeared, and the new columns that can be one of them. Change events
// do not name renames. But PostgreSQL cannot move a column, so one that is appended is not one from the middle of the table, and renamed
// columns precede added ones. MySQL can, so elsewhere the types must differ too.
func (l *tableLayout) possibleRenames(hidden []string, topic string) (missing, suspects []string) {
	if !l.migrated() {
		return nil, nil
	}
	former := l.stored.columns
	var gone []int
	renames := 0 // at most
	for i, c := range former {
		if l.present.has(c) {
			continue
		}
		renames++
		if namesField(hidden, topic, c.name) || slices.Contains(l.stored.withheld, c.name) {
			gone, missing = append(gone, i), append(missing, c.name)
		}
	}
	if !l.fixedOrder {
		renames = math.MaxInt
	}
	stays := func(c column) bool { // ExtractNewRecordState puts fields such as __op after the table's columns
		return former.has(c) && l.present.has(c) && !strings.HasPrefix(c.name, "__")
	}
	for i, c := range l.present {
		last := !slices.ContainsFunc(l.present[i:], stays)
		if former.has(c) || last && renames == 0 {
			continue
		}
		if last { // an earlier one may have left its name to an added column, which hides that rename from the count
			renames--
		}
		couldBe := func(old int) bool {
			appended := last && slices.ContainsFunc(former[old:], stays)
			kind := former[old].kind
			return !appended || kind == unknownKind || !l.fixedOrder && kind == c.kind
		}
		if slices.ContainsFunc(gone, couldBe) {
			suspects = append(suspects, c.name)
		}
	}
	return missing, suspects
}
