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
	members   []protobufjson.Member // of the message whose fields are the columns
	op, after *protoread.Field      // for captured()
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
	if row.members = r.json.Members(message); row.members == nil {
		return nil
	}
	names := make([]string, len(message.Fields))
	for i := range names {
		names[i] = string(message.Fields[i].Descriptor.Name())
	}
	row.targets = r.Source.Targets(names)
	return row
}

func (r *protobufRows) message(value *plan.Datum, message *protoread.Message, row *protobufRow, header marks) error {
	w := &r.w
	w.Begin(&r.Account, format.MaxDepth)
	w.Needs, row.targets.Row = r.needs, r.row
	o := w.Open(message, protoread.Value{Bytes: value.Bytes})
	if row.after == nil {
		r.fields(&o, row, header)
	} else {
		op, _ := w.Get(&o, row.op)
		after, hasAfter := w.Get(&o, row.after)
		if hasAfter = hasAfter && !header.of(row.after).nulls.IsNull(); hasAfter {
			inner := w.Open(row.after.Message, after)
			r.fields(&inner, row, header.of(row.after))
			w.Close(&inner)
		}
		*value = value.LeftBy(string(op.Bytes), hasAfter)
	}
	w.Close(&o)
	return w.Finish()
}

func (r *protobufRows) fields(o *protoread.Opened, row *protobufRow, header marks) {
	for i, targets := range row.targets.ByField {
		for _, target := range targets {
			f := &o.Fields[i]
			if marks := header.of(f); !r.w.Failed() && !r.set(target, o, f, marks) {
				r.setJSON(target, r.w.JSON(&row.members[i], o, &r.Account), f, marks)
			}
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
