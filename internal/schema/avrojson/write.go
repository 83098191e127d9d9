package avrojson

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/twmb/avro"

	avroformat "github.com/millrace-io/millrace/internal/schema/avro"
	"github.com/millrace-io/millrace/internal/schema/jsonout"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/registry/format"
)

// Plain returns the JSON of a record as people write it, and charges the account for it. Encode turns that JSON into the same record
// again; only a plain number may move to another branch of its union.
func (s *Schema) Plain(record []byte, account *work.Account) ([]byte, error) {
	return s.plain().JSON(record, account)
}

// nodes has each type of a schema as package avro sees it. That view decides which logical types count, because Encode must agree.
type nodes map[avroformat.Type]*avro.SchemaNode

func (s *Schema) nodes() nodes {
	all := make(nodes)
	var add func(t avroformat.Type, n *avro.SchemaNode)
	add = func(t avroformat.Type, n *avro.SchemaNode) {
		if all[t] != nil { // a named type, whose definition has come before its other uses
			return
		}
		all[t] = n
		i := 0
		for _, field := range t.Fields() {
			add(field, &n.Fields[i].Type)
			i++
		}
		for i, branch := range t.Branches() {
			add(branch, &n.Branches[i])
		}
		switch t.Kind() {
		case "array":
			add(t.Items(), n.Items)
		case "map":
			add(t.Items(), n.Values)
		}
	}
	add(s.parsed.Root(), s.root)
	return all
}

func (s *Schema) plainDecoder() *Decoder {
	all := s.nodes()
	return NewDecoder(s.parsed, Form{
		Quote: format.AppendString,
		Value: func(t avroformat.Type) Value { return plainValue(t, all[t]) },
		branch: func(union, branch avroformat.Type, bare Value) Value {
			return s.plainBranch(all[union], all[branch], branch, bare)
		},
	})
}

func plainValue(t avroformat.Type, n *avro.SchemaNode) Value {
	switch {
	case n.Type == "float":
		return func(w *Writer) { w.B = appendFloat(w.B, float64(w.Float()), 32) }
	case n.Type == "double":
		return func(w *Writer) { w.B = appendFloat(w.B, w.Double(), 64) }
	case n.Type == "int" && isTime(n):
		of := meaning(n)
		return func(w *Writer) { w.B = appendTime(w.B, of, w.Int()) }
	case n.Type == "long" && isTime(n):
		of := meaning(n)
		return func(w *Writer) { w.B = appendTime(w.B, of, w.Long()) }
	case n.Type != "bytes" && n.Type != "fixed":
		return nil
	case logicalType(n) == "big-decimal":
		return writePlainBigDecimal
	case isDecimal(n):
		return func(w *Writer) {
			w.B, _ = logical.AppendDecimal(w.B, logical.Unscaled(w.decimal(w.Content(t))), n.Scale)
		}
	case logicalType(n) == "uuid":
		return func(w *Writer) {
			if id := w.Content(t); !w.Failed() {
				w.B = AppendUUID(w.B, id)
			}
		}
	}
	return func(w *Writer) { w.B = appendBytes(w.B, w.Content(t)) }
}

// The time for the digits of a decimal grows faster than its length, and a scale can ask for any number of zeros.
const maxDecimalBytes, maxDecimalScale = 32 << 10, 1 << 16

// decimal returns an unscaled value, or nil if it is too long.
func (w *Writer) decimal(unscaled []byte) []byte {
	if len(unscaled) > maxDecimalBytes {
		w.Fail(fmt.Errorf("a decimal has %d bytes, and the limit is %d", len(unscaled), maxDecimalBytes))
		return nil
	}
	return unscaled
}

// bigDecimal reads a big-decimal. It returns zero after an error.
func (w *Writer) bigDecimal() (unscaled []byte, scale int) {
	unscaled, scale, err := avroformat.SplitBigDecimal(w.Bytes())
	if err == nil && (scale < -maxDecimalScale || scale > maxDecimalScale) {
		err = fmt.Errorf("a big-decimal has the scale %d, and the limit is %d", scale, maxDecimalScale)
	}
	if err == nil && !w.Account.Take(max(scale, -scale)) { // for the zeros, which the JSON may not have
		err = w.Account.Err()
	}
	if err != nil {
		w.Fail(err)
		return nil, 0
	}
	return w.decimal(unscaled), scale
}

// writePlainBigDecimal writes no zeros at the end of a fraction.
func writePlainBigDecimal(w *Writer) {
	unscaled, scale := w.bigDecimal()
	if w.B, _ = logical.AppendDecimal(w.B, logical.Unscaled(unscaled), scale); scale > 0 {
		w.B = bytes.TrimSuffix(bytes.TrimRight(w.B, "0"), []byte("."))
	}
}

// AppendUUID appends the 16 bytes of a UUID as a JSON string.
func AppendUUID(b, id []byte) []byte {
	b = hex.AppendEncode(append(b, '"'), id[:4])
	for _, part := range [...][]byte{id[4:6], id[6:8], id[8:10], id[10:]} {
		b = hex.AppendEncode(append(b, '-'), part)
	}
	return append(b, '"')
}

// appendBytes writes a character for each byte, as Avro's JSON does.
func appendBytes(b, content []byte) []byte {
	b = append(b, '"')
	for _, c := range content {
		if c < ' ' || c > '~' {
			b = jsonout.AppendEscape(b, rune(c))
		} else {
			b = jsonout.AppendRune(b, rune(c))
		}
	}
	return append(b, '"')
}

// appendFloat appends the shortest JSON that is read back as f.
func appendFloat(b []byte, f float64, bits int) []byte {
	if size := math.Abs(f); size != 0 && (size < 1e-6 || size >= 1e15) {
		return jsonout.AppendFloat(b, f, 'e', bits)
	}
	return jsonout.AppendFloat(b, f, 'f', bits)
}

// appendTime writes a count as a number if Encode would not read its text. The texts have a fixed width, so that their order is that of
// the times, and they lose no digit.
func appendTime(b []byte, of *logical.Type, count int64) []byte {
	at := of.Time(count)
	switch year := at.Year(); {
	case year < 0 || year > 9999, of.Kind == logical.Time && (count < 0 || count >= int64(logical.Day/of.Unit)):
		return strconv.AppendInt(b, count, 10)
	case of.Kind == logical.Date:
		b = at.AppendFormat(append(b, '"'), time.DateOnly)
	case of.Kind == logical.Time:
		b = at.AppendFormat(append(b, '"'), "15:04:05.000000")
	case of.Unit == time.Nanosecond:
		b = jsonout.AppendTimestamp(append(b, '"'), at, 9)
	default:
		b = jsonout.AppendTimestamp(append(b, '"'), at, 6)
	}
	if of.Zoned {
		b = append(b, 'Z')
	}
	return append(b, '"')
}
