package decode

import (
	"slices"
	"sync"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
)

// avroRow reads the records of one Avro schema into a row.
type avroRow struct {
	*Decoder
	json    avrojson.Compiler
	w       avrojson.Writer
	targets *plan.Targets
	root    func()

	// These are about the change event that is being read.
	op       []byte
	hasAfter bool
}

// setter reads a value into a column. If it reports false, the value is read again as JSON.
type setter func() bool

func (d *Decoder) avroRowCodec(schema *avroformat.Schema) rowCodec {
	compiled := sync.OnceValue(func() *avroRow {
		r := &avroRow{Decoder: d, json: avrojson.NewCompiler(d.avroForm())}
		if d.Source.Captured {
			r.root = r.event(schema.Root())
		} else if hasFields(schema.Root()) {
			r.root = r.fields(schema.Root())
		}
		return r
	})
	return func(value *plan.Datum, _ []int, payload []byte) (bool, error) {
		r := compiled()
		if r.root == nil {
			return false, nil
		}
		r.w.Reset(payload)
		r.targets.Row, r.op, r.hasAfter = d.row, nil, false
		r.root()
		if r.targets.Fill(value, payload); d.Source.Captured {
			*value = value.LeftBy(string(r.op), r.hasAfter)
		}
		return true, r.w.Finish()
	}
}

func hasFields(t avroformat.Type) bool { return t.Kind() == "record" && !isVariableDecimal(t) }

// record returns the reader of a record, given those of its fields. A field without one is skipped.
func (r *avroRow) record(fields []avroformat.Field, readers []func()) func() {
	return func() {
		if !r.w.Enter(len(fields)) {
			return
		}
		for i := range fields {
			switch f, read := &fields[i], readers[i]; {
			case read != nil && f.Added:
				position := r.w.Detour(f)
				read()
				r.w.Return(position)
			case read != nil:
				read()
			case !f.Added:
				r.w.Skip(f.Type)
			}
			if r.w.Failed() {
				r.w.InField(fields[i].Name)
				return
			}
		}
		r.w.Leave()
	}
}

// event returns the reader of a change event, or nil if the type is none.
func (r *avroRow) event(t avroformat.Type) func() {
	fields := t.FieldList()
	readers, found := make([]func(), len(fields)), 0
	for i, f := range fields {
		switch only, isNull := r.optional(f.Type); {
		case isNull == nil:
		case f.Name == "op" && only.Kind() == "string":
			found++
			readers[i] = func() {
				if !isNull() {
					r.op = r.w.Bytes()
				}
			}
		case f.Name == "after" && hasFields(only):
			found++
			row := r.fields(only)
			readers[i] = func() {
				if r.hasAfter = !isNull(); r.hasAfter {
					row()
				}
			}
		}
	}
	if found != 2 {
		return nil
	}
	return r.record(fields, readers)
}

// optional returns the only type of a union besides null, or the type itself if it is no union. isNull reads what precedes the value.
// It is nil for a union of several types.
func (r *avroRow) optional(t avroformat.Type) (only avroformat.Type, isNull func() bool) {
	if t.Kind() != "union" {
		return t, func() bool { return false }
	}
	branches := t.Branches()
	null := slices.IndexFunc(branches, func(b avroformat.Type) bool { return b.Kind() == "null" })
	if len(branches) != 2 || null < 0 {
		return t, nil
	}
	return branches[1-null], func() bool { return r.w.Index(2) != 1-null }
}

// fields returns the reader of the record whose fields are the columns.
func (r *avroRow) fields(t avroformat.Type) func() {
	r.targets = r.Source.Targets(avroNames(t))
	return r.columns(t, r.targets.ByField)
}

func avroNames(record avroformat.Type) (names []string) {
	for name := range record.Fields() {
		names = append(names, name)
	}
	return names
}

// columns returns the reader of a record into the columns of its fields.
func (r *avroRow) columns(t avroformat.Type, byField [][]plan.Target) func() {
	fields := t.FieldList()
	readers := make([]func(), len(fields))
	for i, targets := range byField {
		for _, target := range targets {
			readers[i] = r.both(readers[i], r.column(fields[i].Type, target))
		}
	}
	return r.record(fields, readers)
}

// both returns a reader that gives one value to two others, of which the first may be nil.
func (r *avroRow) both(first, second func()) func() {
	if first == nil {
		return second
	}
	return func() {
		start := r.w.Cursor
		if first(); !r.w.Failed() {
			r.w.Cursor = start
			second()
		}
	}
}

// column returns the reader of a value into a column.
func (r *avroRow) column(t avroformat.Type, target plan.Target) func() {
	if only, isNull := r.optional(t); isNull != nil && hasFields(only) {
		if byMember := target.Split(avroNames(only)); byMember != nil {
			members := r.columns(only, byMember)
			return func() {
				null := isNull()
				if target.SetRecord(null); !null {
					members()
				}
			}
		}
	}
	set, write := r.setter(t, target), r.json.Compile(t, target.Members())
	return func() {
		start := r.w.Cursor
		if set() {
			return
		}
		r.w.Cursor = start
		if json := r.w.JSON(write, &r.Account); !r.w.Failed() {
			target.SetJSON(json)
		}
	}
}

func (r *avroRow) setter(t avroformat.Type, target plan.Target) setter {
	switch c, kind, meaning := &r.w.Cursor, t.Kind(), t.Meaning(); {
	case kind == "union":
		var branches []setter
		for _, branch := range t.Branches() {
			branches = append(branches, r.setter(branch, target))
		}
		return func() bool {
			i := c.Index(len(branches))
			return i < 0 || branches[i]()
		}
	case kind == "null":
		return func() bool { target.SetNull(); return true }
	case kind == "boolean":
		return func() bool { target.SetBool(c.Bool()); return true }
	case kind == "int":
		return func() bool { return r.setCount(target, meaning.Type, c.Int()) }
	case kind == "long":
		return func() bool { return r.setCount(target, meaning.Type, c.Long()) }
	case kind == "float":
		return func() bool { return target.SetFloat(float64(c.Float()), 32) }
	case kind == "double":
		return func() bool { return target.SetFloat(c.Double(), 64) }
	case kind == "string" && !changesText(meaning.Type):
		return func() bool { return target.SetText(c.Bytes()) }
	case kind == "enum":
		symbols := make([][]byte, len(t.Symbols()))
		for i, symbol := range t.Symbols() {
			symbols[i] = []byte(symbol)
		}
		return func() bool {
			i := c.Index(len(symbols))
			return i < 0 || target.SetText(symbols[i])
		}
	case kind != "bytes" && kind != "fixed", meaning.BigDecimal, meaning.Duration, meaning.Kind == logical.UUID:
		return func() bool { return false }
	case meaning.Kind == logical.Decimal:
		return func() bool {
			n, fits := smallUnscaled(c.Content(t))
			return fits && target.SetExact(n, meaning.Scale)
		}
	default:
		return func() bool { return target.SetBytes(c.Content(t)) }
	}
}
