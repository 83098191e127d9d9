package avrojson

import (
	"strconv"
	"sync"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Writer reads one record, and writes its JSON. Errors are reported to its cursor.
type Writer struct {
	avroformat.Cursor
	jsonout.Text
	lastMap []jsonout.Member // the members of the map that has just been written
}

// Value reads a value, and writes its JSON.
type Value func(w *Writer)

// Form says what JSON a decoder writes.
type Form struct {
	Quote jsonout.Quote
	// Value returns the writer of a type. It must have one for floats, doubles, bytes and fixed types. If it returns nil for another
	// type, that is written as the JSON of the same name, and an enum as its symbol.
	Value func(t avroformat.Type) Value
	// SortQuoted orders a map by its keys as they are written, instead of their bytes.
	SortQuoted bool

	// branch returns the writer of a branch of a union, given that of its bare value. If it is nil, unions have no tags.
	branch func(union, branch avroformat.Type, bare Value) Value
}

// Decoder makes JSON of the records of one schema. A map is sorted, and has the last value of each key. It is safe for concurrent use.
type Decoder struct{ root Value }

// NewDecoder does all the work that depends only on the schema.
func NewDecoder(schema *avroformat.Schema, form Form) *Decoder {
	return &Decoder{NewCompiler(form).Compile(schema.Root(), nil)}
}

var writers = sync.Pool{New: func() any { return new(Writer) }}

// JSON returns the JSON of a record, and charges the account for it.
func (d *Decoder) JSON(record []byte, account *work.Account) ([]byte, error) {
	w := writers.Get().(*Writer)
	defer writers.Put(w)
	return w.Write(account, func() error {
		w.Reset(record)
		d.root(w)
		return w.Finish()
	})
}

// JSON returns the JSON of the value at the cursor, and charges the account for it. It is not valid if the cursor has failed.
func (w *Writer) JSON(value Value, account *work.Account) []byte {
	start := w.Cursor
	json, err := w.Write(account, func() error {
		w.Cursor = start
		value(w)
		return nil
	})
	if err != nil {
		w.Fail(err)
	}
	return json
}

// proceeds charges the JSON so far, and reports whether the cursor may read another value.
func (w *Writer) proceeds() bool {
	if !w.Charge() {
		w.Fail(w.Account.Err())
	}
	return !w.Failed()
}

// Compiler makes the writers of the types of one schema.
type Compiler struct {
	Form
	named map[avroformat.Type]*Value // records, which may contain themselves, and enums
}

// NewCompiler returns a compiler for a form.
func NewCompiler(form Form) Compiler { return Compiler{form, make(map[avroformat.Type]*Value)} }

// Compile returns the writer of a type. If that is a record, or a union with records, wanted says which of their fields are written, and
// the others are skipped. It is nil for all.
func (c Compiler) Compile(t avroformat.Type, wanted func(string) bool) Value {
	if known := c.named[t]; known != nil && wanted == nil {
		return func(w *Writer) { (*known)(w) }
	}
	if own := c.Value(t); own != nil {
		return own
	}
	switch quote := c.Quote; t.Kind() {
	case "null":
		return func(w *Writer) { w.Raw("null") }
	case "boolean":
		return func(w *Writer) { w.B = strconv.AppendBool(w.B, w.Bool()) }
	case "int":
		return func(w *Writer) { w.B = strconv.AppendInt(w.B, w.Int(), 10) }
	case "long":
		return func(w *Writer) { w.B = strconv.AppendInt(w.B, w.Long(), 10) }
	case "string":
		return func(w *Writer) { w.Quoted(w.Bytes(), quote) }
	case "union":
		return c.union(t, wanted)
	case "array":
		return c.array(t)
	case "map":
		return c.members(t)
	}
	value := new(Value)
	if wanted == nil {
		c.named[t] = value
	}
	if t.Kind() == "enum" {
		*value = c.enum(t)
	} else {
		*value = c.record(t, wanted)
	}
	return *value
}

func (c Compiler) enum(t avroformat.Type) Value {
	quoted := make([]string, len(t.Symbols()))
	for i, symbol := range t.Symbols() {
		quoted[i] = string(c.Quote(nil, symbol))
	}
	return func(w *Writer) {
		if i := w.Index(len(quoted)); i >= 0 {
			w.Raw(quoted[i])
		}
	}
}

func (c Compiler) union(t avroformat.Type, wanted func(string) bool) Value {
	var branches []Value
	for _, branch := range t.Branches() {
		value := c.Compile(branch, wanted)
		if c.branch != nil && branch.Kind() != "null" {
			value = c.branch(t, branch, value)
		}
		branches = append(branches, value)
	}
	return func(w *Writer) {
		if i := w.Index(len(branches)); i >= 0 {
			branches[i](w)
		}
	}
}

func (c Compiler) array(t avroformat.Type) Value {
	item := c.Compile(t.Items(), nil)
	return func(w *Writer) {
		if !w.Enter(0) {
			return
		}
		w.Byte('[')
		for count := w.Block(); count > 0; count = w.Block() {
			for ; count > 0 && w.proceeds(); count-- {
				w.Comma()
				item(w)
			}
		}
		w.Byte(']')
		w.Leave()
	}
}

func (c Compiler) members(t avroformat.Type) Value {
	value, quote, sortQuoted := c.Compile(t.Items(), nil), c.Quote, c.SortQuoted
	return func(w *Writer) {
		if !w.Enter(0) {
			return
		}
		opened := w.OpenMap()
		for count := w.Block(); count > 0; count = w.Block() {
			for ; count > 0 && w.proceeds(); count-- {
				w.Comma()
				start, key := len(w.B), w.Bytes()
				w.Quoted(key, quote)
				if sortQuoted {
					key = nil
				}
				w.Member(start, key)
				value(w)
			}
		}
		if w.proceeds() {
			w.lastMap = w.CloseMap(opened)
			w.Leave()
		}
	}
}

func (c Compiler) record(t avroformat.Type, wanted func(string) bool) Value {
	type field struct {
		avroformat.Field
		label string // has the comma before it
		value Value  // nil if the field is skipped
	}
	var fields []field
	comma := ""
	for _, of := range t.FieldList() {
		f := field{Field: of}
		if wanted == nil || wanted(f.Name) {
			f.label, f.value = comma+c.Quote.Label(f.Name), c.Compile(f.Type, nil)
			comma = ","
		} else if f.Added {
			continue
		}
		fields = append(fields, f)
	}
	return func(w *Writer) {
		if !w.Enter(len(fields)) {
			return
		}
		w.Byte('{')
		for i := range fields {
			f := &fields[i]
			if f.value == nil {
				w.Skip(f.Type)
			} else if w.proceeds() {
				w.Raw(f.label)
				position := w.Detour(&f.Field)
				if f.value(w); f.Added {
					w.Return(position)
				}
			}
			if w.Failed() {
				w.InField(f.Name)
				return
			}
		}
		w.Byte('}')
		w.Leave()
	}
}
