package avrojson

import (
	"github.com/twmb/avro"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/internal/system/work"
)

// Avro is Plain with Avro's own JSON, except that a union has only the value of its branch.
func (s *Schema) Avro(record []byte, account *work.Account) ([]byte, error) {
	return s.untagged().JSON(record, account)
}

// Tagged is Plain with Avro's own JSON, in which a union names its branch, as in {"string":"x"}.
func (s *Schema) Tagged(record []byte, account *work.Account) ([]byte, error) {
	return s.tagged().JSON(record, account)
}

// avroDecoder returns the decoder that writes the same bytes as package avro.
func (s *Schema) avroDecoder(tagged bool) *Decoder {
	all := s.nodes()
	form := Form{Quote: appendAvroString, Value: func(t avroformat.Type) Value { return avroValue(t, all[t]) }}
	if tagged {
		form.branch = func(_, branch avroformat.Type, bare Value) Value {
			opening := "{" + form.Quote.Label(tag(all[branch]))
			return func(w *Writer) {
				w.Raw(opening)
				bare(w)
				w.Byte('}')
			}
		}
	}
	return NewDecoder(s.parsed, form)
}

var bigDecimalSchema = avro.MustParse(`{"type":"bytes","logicalType":"big-decimal"}`)

func avroValue(t avroformat.Type, n *avro.SchemaNode) Value {
	switch {
	case n.Type == "float":
		return func(w *Writer) { w.B = jsonout.AppendFloat(w.B, float64(w.Float()), 'g', 32) }
	case n.Type == "double":
		return func(w *Writer) { w.B = jsonout.AppendFloat(w.B, w.Double(), 'g', 64) }
	case n.Type != "bytes" && n.Type != "fixed":
		return nil
	case logicalType(n) == "big-decimal": // with the least scale that is not negative
		return func(w *Writer) {
			if b, err := bigDecimalSchema.AppendEncodeJSON(w.B, avro.RatFromBytes(w.bigDecimal())); err != nil {
				w.Fail(err)
			} else {
				w.B = b
			}
		}
	case isDecimal(n) && n.Type == "bytes":
		return func(w *Writer) { w.B = appendAvroBytes(w.B, shortest(w.Bytes())) }
	}
	return func(w *Writer) { w.B = appendAvroBytes(w.B, w.Content(t)) }
}

// shortest returns an integer in two's complement with the fewest bytes, which is at least one.
func shortest(integer []byte) []byte {
	for len(integer) > 1 && int8(integer[0]) == int8(integer[1])>>7 {
		integer = integer[1:]
	}
	if len(integer) == 0 {
		return []byte{0}
	}
	return integer
}

// appendAvroString also escapes the two characters that end a line in JavaScript.
func appendAvroString(b []byte, text string) []byte {
	b = append(b, '"')
	for _, c := range text {
		if c == '\u2028' || c == '\u2029' {
			b = jsonout.AppendEscape(b, c)
		} else {
			b = jsonout.AppendRune(b, c)
		}
	}
	return append(b, '"')
}

// appendAvroBytes is appendBytes with short escapes such as \n.
func appendAvroBytes(b, content []byte) []byte {
	b = append(b, '"')
	for _, c := range content {
		if c > '~' {
			b = jsonout.AppendEscape(b, rune(c))
		} else {
			b = jsonout.AppendRune(b, rune(c))
		}
	}
	return append(b, '"')
}
