package decode

import (
	"math"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/schema/protobufjson"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/supplement"
	"github.com/millrace-io/millrace/registry/format"
)

// protobufRows reads the records of one Protobuf schema into a row.
type protobufRows struct {
	*Decoder
	schema *schema
	json   *protobufjson.Decoder
	w      protobufjson.Writer
	needs  func(f protoreflect.FieldDescriptor, outermost bool) bool
	rows   map[*protoread.Message]*protobufRow // nil for a message of which no row can be made
}

// protobufRow has what depends on the message of a record.
type protobufRow struct {
	targets   *plan.Targets
	columns   []protobufColumn
	op, after *protoread.Field // for captured()
}

// protobufColumn reads a field into a column.
type protobufColumn struct {
	plan.Target
	field   *protoread.Field
	json    *protobufjson.Member
	isSplit bool // see plan.Target.Split
	members []protobufColumn
}

// marks is what the header of ProtobufConverter says about a message or a field.
type marks struct{ types, nulls *supplement.Mark }

func (m marks) of(f *protoread.Field) marks {
	if m == (marks{}) {
		return m
	}
	number := int(f.Descriptor.Number())
	return marks{m.types.Of(number), m.nulls.Of(number)}
}

func (d *Decoder) protobufRowCodec(s *schema, json func() *protobufjson.Decoder) rowCodec {
	r := &protobufRows{Decoder: d, schema: s, rows: make(map[*protoread.Message]*protobufRow)}
	r.needs = func(f protoreflect.FieldDescriptor, outermost bool) bool {
		return !outermost || d.Source.Reads(string(f.Name()))
	}
	return func(value *plan.Datum, index []int, payload []byte) (bool, error) {
		message, err := s.file.At(index)
		if err != nil {
			return false, err
		}
		row, known := r.rows[message]
		if !known {
			r.json = json()
			row = r.compile(message)
			r.rows[message] = row
		}
		if row == nil {
			return false, nil
		}
		header := s.supplements.read(d, string(message.Descriptor.FullName()), payload)
		s.declareMessage(index, header.types, d.supplement != nil)
		row.targets.Fill(value, payload)
		return true, r.message(value, message, row, header)
	}
}

func (r *protobufRows) compile(message *protoread.Message) *protobufRow {
	row := new(protobufRow)
	if r.Source.Captured {
		for i := range message.Fields {
			switch f := &message.Fields[i]; {
			case f.List || f.Map:
			case f.Descriptor.Name() == "op" && f.Kind == protoreflect.StringKind:
				row.op = f
			case f.Descriptor.Name() == "after" && f.Message != nil:
				row.after = f
			}
		}
		if row.op == nil || row.after == nil {
			return nil
		}
		message = row.after.Message
	}
	if r.json.Members(message) == nil {
		return nil
	}
	row.targets = r.Source.Targets(protobufNames(message))
	row.columns = r.columns(message, row.targets.ByField)
	return row
}

func protobufNames(message *protoread.Message) (names []string) {
	for i := range message.Fields {
		names = append(names, string(message.Fields[i].Descriptor.Name()))
	}
	return names
}

func (r *protobufRows) columns(message *protoread.Message, byField [][]plan.Target) (all []protobufColumn) {
	for i, targets := range byField {
		for _, target := range targets {
			c := protobufColumn{Target: target, field: &message.Fields[i], json: &r.json.Members(message)[i]}
			if inner := c.field.Message; inner != nil && !c.field.List && !c.field.Map && r.json.Members(inner) != nil {
				byMember := target.Split(protobufNames(inner))
				c.isSplit, c.members = byMember != nil, r.columns(inner, byMember)
			}
			all = append(all, c)
		}
	}
	return all
}

func (r *protobufRows) message(value *plan.Datum, message *protoread.Message, row *protobufRow, header marks) error {
	w := &r.w
	w.Begin(&r.Account, format.MaxDepth)
	w.Needs, row.targets.Row = r.needs, r.row
	o := w.Open(message, protoread.Value{Bytes: value.Bytes})
	if row.after == nil {
		r.fill(row.columns, &o, header)
	} else {
		op, _ := w.Get(&o, row.op)
		after, hasAfter := r.inner(&o, row.after, header)
		if hasAfter {
			r.fillFrom(row.columns, row.after, after, header)
		}
		*value = value.LeftBy(string(op.Bytes), hasAfter)
	}
	w.Close(&o)
	return w.Finish()
}

// inner returns the message that a field holds, unless it is null.
func (r *protobufRows) inner(o *protoread.Opened, f *protoread.Field, header marks) (_ protoread.Value, present bool) {
	v, present := r.w.Get(o, f)
	return v, present && !header.of(f).nulls.IsNull()
}

// fillFrom is fill for the result of inner.
func (r *protobufRows) fillFrom(columns []protobufColumn, f *protoread.Field, v protoread.Value, header marks) {
	o := r.w.Open(f.Message, v)
	r.fill(columns, &o, header.of(f))
	r.w.Close(&o)
}

func (r *protobufRows) fill(columns []protobufColumn, o *protoread.Opened, header marks) {
	for i := 0; i < len(columns) && !r.w.Failed(); i++ {
		switch c := &columns[i]; {
		case c.isSplit:
			v, present := r.inner(o, c.field, header)
			if c.SetRecord(!present); present {
				r.fillFrom(c.members, c.field, v, header)
			}
		case !r.set(c.Target, o, c.field, header.of(c.field)):
			r.setJSON(c.Target, r.w.JSON(c.json, o, &r.Account), c.field, header.of(c.field))
		}
	}
}

func (r *protobufRows) setJSON(target plan.Target, json []byte, f *protoread.Field, header marks) {
	if r.w.Failed() {
		return
	}
	if header != (marks{}) {
		r.written = 0
		w := markWriter{Decoder: r.Decoder, text: json}
		w.field(f.Descriptor, header.types, header.nulls)
		json = w.out
		r.w.Fail(r.Account.Err())
	}
	if !r.w.Failed() {
		target.SetJSON(json)
	}
}

// set writes a scalar into a column. If it reports false, the field is read again as JSON.
func (r *protobufRows) set(target plan.Target, o *protoread.Opened, f *protoread.Field, header marks) bool {
	if f.List || f.Message != nil {
		return false
	}
	meaning := logical.Plain
	if header.types != nil && header.types.Type != nil {
		meaning = header.types.Type
	}
	v, present := r.w.Get(o, f)
	if header.nulls.IsNull() || !present && protobufUnset(f) == protobufjson.Null {
		target.SetNull()
		return true
	}
	switch f.Kind {
	case protoreflect.BoolKind:
		target.SetBool(v.Bits != 0)
		return true
	case protoreflect.StringKind:
		return !changesText(meaning) && target.SetText(v.Bytes)
	case protoreflect.BytesKind:
		return meaning == logical.Plain && target.SetBytes(v.Bytes)
	case protoreflect.FloatKind:
		return meaning == logical.Plain && target.SetFloat(v.Float(), 32)
	case protoreflect.DoubleKind:
		return meaning == logical.Plain && target.SetFloat(v.Float(), 64)
	case protoreflect.EnumKind:
		symbol, known := f.Symbol(v)
		start := len(r.texts)
		r.texts = append(r.texts, symbol...)
		return known && meaning == logical.Plain && target.SetText(r.texts[start:])
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return v.Bits <= math.MaxInt64 && r.setCount(target, meaning, v.Int())
	}
	return r.setCount(target, meaning, v.Int())
}
