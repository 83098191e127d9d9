package decode

import (
	"sync"
	"unicode/utf8"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace-io/millrace/internal/schema/protobufjson"
	"github.com/millrace-io/millrace/internal/schema/protoread"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/registry/format"
)

func (d *Decoder) protobufCodecs(s *schema) (codec, rowCodec) {
	compile := func(lossless bool) func() *protobufjson.Decoder {
		return sync.OnceValue(func() *protobufjson.Decoder {
			return protobufjson.NewDecoder(s.file, protobufjson.Form{
				Lossless: lossless, Quote: plan.AppendQuoted, MaxDepth: format.MaxDepth, SortQuoted: true,
				Name:  func(f *protoread.Field) string { return string(f.Descriptor.Name()) },
				Unset: protobufUnset, Scalar: protobufScalar, Special: d.protobufSpecial,
			})
		})
	}
	lenient, lossless := compile(false), compile(true)
	return func(index []int, payload []byte) ([]byte, error) {
		message, err := s.file.At(index)
		switch {
		case err != nil:
			return nil, err
		case d.isForRow: // a sample of the records needs their schema in any case
			return lossless().JSON(message, payload, &d.Account)
		}
		return lenient().JSON(message, payload, &d.Account)
	}, d.protobufRowCodec(s, lenient)
}

func protobufUnset(f *protoread.Field) protobufjson.Unset {
	if f.Presence && !f.Descriptor.HasDefault() && !f.Descriptor.ContainingMessage().IsMapEntry() {
		return protobufjson.Null
	}
	return protobufjson.Default
}

func protobufScalar(f *protoread.Field) protobufjson.Value {
	switch f.Kind {
	case protoreflect.StringKind:
		editions := f.Descriptor.Syntax() == protoreflect.Editions
		return func(w *protobufjson.Writer, v protoread.Value) {
			if editions && !utf8.Valid(v.Bytes) {
				w.Fail(protoread.InvalidUTF8(f))
			}
			w.Quoted(v.Bytes, plan.AppendQuoted)
		}
	case protoreflect.BytesKind:
		return func(w *protobufjson.Writer, v protoread.Value) { w.B = appendBytes(w.B, v.Bytes) }
	case protoreflect.FloatKind:
		return func(w *protobufjson.Writer, v protoread.Value) { w.B = plan.AppendFloat(w.B, v.Float(), 32) }
	case protoreflect.DoubleKind:
		return func(w *protobufjson.Writer, v protoread.Value) { w.B = plan.AppendFloat(w.B, v.Float(), 64) }
	case protoreflect.EnumKind: // an unknown number is a text like the symbols, so that they can be compared
		return protobufjson.Enum(f, protobufjson.InQuotes(protobufjson.Literal(f)))
	}
	return protobufjson.Literal(f)
}
