package envelope

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// Table is one version of a table.
type Table struct {
	Schema, Name string
	Columns      []Column // in the order of the cells of a row
	Key          []string // the columns of the primary key
	WholeRows    string   // advice for messages on how to make the database log complete rows
	// WantsUnknown says that the user has not chosen to leave out the columns of unknown types, so their values count as lost.
	WantsUnknown bool
}

func (t Table) id() string { return t.Schema + "." + t.Name }

// Column says how the values of a column appear in records.
type Column struct {
	Name   string
	Former []string // see protection.go; it may have the present name too
	// Related are the column's names in the partitioned tables above its table, or in partitions whose rows its table publishes.
	Related []string
	Schema  *connect.Schema // nil: records lack the column
	Bare    *connect.Schema // Schema without a default
	// Decode converts a value that is not NULL, and keeps no reference to text. With an error it may return what is left of the value.
	Decode      func(text []byte) (connect.Value, error)
	Zero        connect.Value // replaces null where the schema forbids it, as in the old row of a deletion; otherwise null
	Unavailable connect.Value // replaces a value that the database did not send; null if the type has no placeholder
	Omitted     bool          // an old row may have null in place of the value
	Unreadable  bool          // the rows have null in place of the value, because the database user may not read it

	TypeName      string // as the database declares it
	Length, Scale int    // or Undeclared
	Collation     string // of a text in MySQL; otherwise ""
}

// Undeclared is the length or the scale of a column that has none.
const Undeclared = math.MinInt

// Writer makes the records of one version of a table.
type Writer struct {
	frame        *Frame
	id, topic    string
	schema, name string
	wholeRows    string
	columns      []Column
	used         []bool // by column: the key or the value has it
	key, value   projection
	envelope     *connect.Schema
	withheld     []string // see Withheld
	blank        []bool   // by column: a mask replaces its values with null or zero, so they are not decoded
	missed       []int    // see Misses
	maskedKey    string   // a column of the key that a mask or an exclusion hides, or ""; see KeyError
	copies       copyWatch

	warnedOfKey bool     // see oldKey
	cautioned   []int    // the columns whose Caution is logged
	noted       []int    // the columns whose zero date is reported
	lost        []string // see Lost
	zeroDates   int      // among lost
	// These are the columns of the last result of Row for LostHeader and UnchangedHeader.
	substituted, unchanged []int
	// partialKeys are the schemas of oldKey, by the columns that a row lacks. A converter asks its registry about each new pointer.
	partialKeys map[string]*connect.Schema
}

// projection makes a struct from some columns of a row.
type projection struct {
	schema *connect.Schema // nil for the key of a table that has none
	fields []field
}

type field struct {
	*Column
	at     int // in the row
	schema *connect.Schema
	mask   *mask
}

// Table returns the writer of a table.
func (f *Frame) Table(t Table) (*Writer, error) {
	w := &Writer{frame: f, id: t.id(), topic: f.TopicOf(t.Schema, t.Name), columns: t.Columns, used: make([]bool, len(t.Columns))}
	w.schema, w.name, w.blank = t.Schema, t.Name, make([]bool, len(t.Columns))
	w.partialKeys, w.wholeRows = map[string]*connect.Schema{}, t.WholeRows
	if f.Inheritance != nil {
		w.copies = copyWatch{table: t, version: f.Inheritance.Version()}
	}
	_, undecided := f.captures(t.Schema, t.Name)
	if err := errors.Join(undecided, w.projectKey(t), w.projectValue(t)); err != nil {
		return nil, fmt.Errorf("table %s: %w", w.id, err)
	}
	if f.Inheritance != nil {
		w.watchCopies()
	}
	w.value.schema = w.value.schema.Optional()
	w.envelope = connect.StructOf(f.schemaNames.schema(w.topic+".Envelope"),
		Field("before", w.value.schema), Field("after", w.value.schema), Field("source", f.source), Field("transaction", transactionBlock),
		Field("op", connect.StringSchema), Field("ts_ms", optionalInt64), Field("ts_us", optionalInt64), Field("ts_ns", optionalInt64),
	).WithVersion(2)
	return w, nil
}

// Uses reports whether the key or the value has the column at this index. Row ignores the cells of other columns.
func (w *Writer) Uses(column int) bool { return w.used[column] }

// HasDefault reports whether the schema of the column at this index has a default.
func (w *Writer) HasDefault(column int) (has bool) {
	if s := w.columns[column].Schema; s != nil {
		_, has = s.Default()
	}
	return has
}

func (w *Writer) projectKey(t Table) error {
	names, err := w.frame.KeyOf(t)
	if len(names) == 0 {
		return err
	}
	for _, name := range names {
		at := slices.IndexFunc(w.columns, func(c Column) bool { return c.Name == name })
		if at < 0 || w.columns[at].Schema == nil {
			return fmt.Errorf("the key column %s is generated or of an unknown type: "+
				"choose other columns with message.key.columns, or set include.unknown.datatypes=true", name)
		}
		f := field{Column: &w.columns[at], at: at, schema: w.columns[at].Schema}
		if captured, _ := w.frame.capturesColumn(w.id+"."+name, true); w.frame.dialect.loosensKeys && !captured { // projectValue has the error
			f.schema = f.schema.Optional()
		}
		if w.frame.hidesKey(w.id, name, w.namesOf(f.Column), true) {
			w.maskedKey = name
		} else if w.frame.hidesKey(w.id, name, w.namesOf(f.Column), false) {
			// Verdict: exception: A key cannot be hidden, and withholding a published table would lose its deletions. Validation refuses this.
			w.frame.log.Warn("a mask or an exclusion without a schema names a column of the records' key, which is published because a key "+
				"cannot be hidden. "+MaskedKeyAdvice, "table", w.id, "column", name)
		}
		w.key.fields = append(w.key.fields, f)
	}
	return w.describe(&w.key, "Key")
}

func (w *Writer) projectValue(t Table) error {
	for at, c := range w.columns {
		switch ok, err := w.frame.capturesColumn(w.id+"."+c.Name, w.InKey(at)); {
		case err != nil:
			return err
		case ok && c.Schema != nil && w.withholds(at):
		case ok && c.Schema != nil:
			f := field{Column: &w.columns[at], at: at, schema: c.Schema}
			if err := errors.Join(w.addMask(&f), w.addType(&f)); err != nil {
				return err
			}
			if w.frame.collations && c.Collation != "" { // The key lacks it, because compaction compares the id of the key's schema too.
				f.schema = f.schema.WithParam("io.millrace.collation", c.Collation)
			}
			w.value.fields = append(w.value.fields, f)
		case ok && c.TypeName != "":
			// Verdict: stops: The record names the column in a header, and sinks stop at it.
			w.frame.log.Warn("leaving out a column of an unknown type; include.unknown.datatypes=true captures it as bytes",
				"table", w.id, "column", c.Name, "type", c.TypeName)
			if t.WantsUnknown && !w.frame.ProtectsAny(w.namesOf(&c)...) {
				w.missed = append(w.missed, at)
			}
		}
	}
	return w.describe(&w.value, "Value")
}

// describe makes the schema of a projection from its fields.
func (w *Writer) describe(p *projection, suffix string) error {
	fields, columnOf := make([]connect.Field, len(p.fields)), map[string]string{}
	for i, f := range p.fields {
		name := w.frame.fieldNames.field(f.Name)
		if other, taken := columnOf[name]; taken {
			return fmt.Errorf("the columns %q and %q both become the field %s: set field.name.adjustment.mode=avro_unicode", other, f.Name, name)
		}
		fields[i], columnOf[name], w.used[f.at] = Field(name, f.schema), f.Name, true
	}
	p.schema = connect.StructOf(w.frame.schemaNames.schema(w.topic+"."+suffix), fields...)
	return nil
}

// addMask gives a field the first mask that names its column. A mask that hides has no text for a value of another type, so that value
// becomes null, or Column.Zero. The field keeps its type, which the registry and the sinks may require.
func (w *Writer) addMask(f *field) error {
	donors := w.donorsOf(f.at)
	if w.frame.names(w.id+"."+f.Name, false) {
		donors = nil
	}
	for _, m := range w.frame.masks {
		m.columns = m.columns.forKey(w.InKey(f.at))
		named, err := m.columns.Match(w.id + "." + f.Name)
		if err != nil {
			return err
		}
		named = named || !m.truncates && m.columns.matchesAny(f.Related...)
		renamed, inherited := m.columns.matchesAny(f.Former...), !m.truncates && m.columns.matchesAny(donors...)
		if !named && !renamed && !inherited || m.truncates && f.Length != Undeclared && f.Length <= m.length {
			continue
		}
		if !named && !renamed {
			w.warnOfHeir(f.Column, donors)
		} else if !named && !w.frame.names(w.id+"."+f.Name, true) {
			w.warnOfFormerName(f.Column)
		}
		t := f.Schema.Type()
		if t == connect.TypeString || m.truncates && t == connect.TypeBytes && f.Schema.Name() == "" {
			f.mask = &m
		} else {
			w.blank[f.at] = !m.truncates
		}
		if t == connect.TypeString && !m.truncates { // asterisks are no UUID, JSON or timestamp, so a sink's column of that type would refuse them
			f.schema = f.schema.Named("")
		}
		if t != connect.TypeStruct || m.truncates { // Avro has one definition of a named struct for all columns
			f.schema = f.schema.WithParams(m.param)
		}
		break
	}
	return nil
}

// InKey reports whether the key has the column at this index.
func (w *Writer) InKey(column int) bool {
	return slices.ContainsFunc(w.key.fields, func(f field) bool { return f.at == column })
}

// addType adds the column's declaration to a field's schema, if the user asks for it.
func (w *Writer) addType(f *field) error {
	byName, errName := w.frame.typedColumns.Match(w.id + "." + f.Name)
	byType, errType := w.frame.typedTypes.Match(w.id + "." + f.TypeName)
	if byName || byType {
		const prefix = "__debezium.source.column."
		f.schema = f.schema.WithParam(prefix+"type", strings.ToUpper(f.TypeName))
		if f.Length != Undeclared {
			f.schema = f.schema.WithParam(prefix+"length", strconv.Itoa(f.Length))
		}
		if f.Scale != Undeclared {
			f.schema = f.schema.WithParam(prefix+"scale", strconv.Itoa(f.Scale))
		}
		f.schema = f.schema.WithParam(prefix+"name", f.Name)
	}
	return errors.Join(errName, errType)
}
