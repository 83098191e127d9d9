// Package samples makes schemas and records of Avro and Protobuf for the tests of their decoders.
package samples

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
)

// AvroType is a schema, and a source of its records.
type AvroType struct {
	Text   string
	Append func(b []byte) []byte // appends a random value
	kind   string                // a union has each kind once
}

// Avro returns a random schema. With mixed, a union may have several types besides null.
func Avro(rng *rand.Rand, mixed bool) AvroType {
	return (&avroMaker{Rand: rng, mixed: mixed}).record(3)
}

type avroMaker struct {
	*rand.Rand
	mixed bool
	names int
	named []AvroType // references to the types that are complete
}

func sized(b, content []byte) []byte {
	return append(binary.AppendVarint(b, int64(len(content))), content...)
}

var texts = []string{"", "a", "b", "A", "f0", "NaN", "-inf", "x y", `"\`, "\n\t\x01\x1f\x7f", "<é&>", "\u2028\ufffd", "日本", "\U0001f600"}

func text(rng *rand.Rand) []byte { return []byte(texts[rng.IntN(len(texts))]) }

func randomBytes(rng *rand.Rand, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = []byte{0, 0xff, '\n', byte(rng.Uint32()), byte(rng.Uint32())}[rng.IntN(5)]
	}
	return b
}

func integer(rng *rand.Rand) int64 { return int64(rng.Uint64()) >> rng.IntN(64) }

var floats = []float64{0, math.Copysign(0, -1), 1, 0.1, 1e-6, 1e-7, 1e15, 1e21, 123456.789, math.NaN(), math.Inf(1), math.Inf(-1)}

func float(rng *rand.Rand) float64 {
	if rng.IntN(3) == 0 {
		return math.Ldexp(rng.NormFloat64(), rng.IntN(200)-100)
	}
	return floats[rng.IntN(len(floats))]
}

func (m *avroMaker) primitive() AvroType {
	annotated := func(kind string, value func([]byte) []byte, names ...string) AvroType {
		if m.IntN(2) == 0 || names == nil {
			return AvroType{`"` + kind + `"`, value, kind}
		}
		return AvroType{fmt.Sprintf(`{"type":%q,"logicalType":%q}`, kind, names[m.IntN(len(names))]), value, kind}
	}
	switch m.IntN(11) {
	case 0:
		return annotated("boolean", func(b []byte) []byte { return append(b, byte(m.IntN(2))) })
	case 1, 2:
		return annotated("int", func(b []byte) []byte { return binary.AppendVarint(b, int64(int32(integer(m.Rand)))) }, "date", "time-millis")
	case 3, 4:
		return annotated("long", func(b []byte) []byte { return binary.AppendVarint(b, integer(m.Rand)) }, "time-micros", "unknown", "date",
			"timestamp-millis", "timestamp-micros", "timestamp-nanos", "local-timestamp-millis", "local-timestamp-micros", "local-timestamp-nanos")
	case 5:
		return annotated("float", func(b []byte) []byte {
			return binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(float(m.Rand))))
		})
	case 6:
		return annotated("double", func(b []byte) []byte { return binary.LittleEndian.AppendUint64(b, math.Float64bits(float(m.Rand))) })
	case 7:
		return annotated("string", func(b []byte) []byte { return sized(b, text(m.Rand)) }, "uuid")
	case 8:
		return annotated("bytes", func(b []byte) []byte { return sized(b, randomBytes(m.Rand, m.IntN(5))) })
	case 9:
		return AvroType{`{"type":"bytes","logicalType":"big-decimal"}`, func(b []byte) []byte {
			return sized(b, binary.AppendVarint(sized(nil, randomBytes(m.Rand, m.IntN(3))), int64(m.IntN(9)-3)))
		}, "bytes"}
	}
	return AvroType{fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":5000,"scale":%d}`, m.IntN(5)),
		func(b []byte) []byte { return sized(b, randomBytes(m.Rand, m.IntN(11))) }, "bytes"}
}

// define names a type, so that later ones can refer to it.
func (m *avroMaker) define(members string, value func([]byte) []byte) AvroType {
	m.names++
	name := fmt.Sprintf("n%d.T%d", m.IntN(2), m.names)
	m.named = append(m.named, AvroType{`"` + name + `"`, value, name})
	return AvroType{fmt.Sprintf(`{"name":%q,%s}`, name, members), value, name}
}

func (m *avroMaker) record(depth int) AvroType {
	var members []string
	var fields []AvroType
	for i := range m.IntN(2*depth + 3) {
		field := m.unionOrOther(depth - 1)
		members, fields = append(members, fmt.Sprintf(`{"name":"f%d","type":%s}`, i, field.Text)), append(fields, field)
	}
	return m.define(`"type":"record","fields":[`+strings.Join(members, ",")+`]`, func(b []byte) []byte {
		for _, field := range fields {
			b = field.Append(b)
		}
		return b
	})
}

// other returns a type that is no union.
func (m *avroMaker) other(depth int) AvroType {
	switch choice := m.IntN(12); {
	case choice == 0:
		return m.define(`"type":"enum","symbols":["A","b","NaN"]`, func(b []byte) []byte { return binary.AppendVarint(b, m.Int64N(3)) })
	case choice == 1:
		i := m.IntN(4)
		size := []int{2, 16, 12, 4}[i]
		meaning := []string{"", `,"logicalType":"uuid"`, `,"logicalType":"duration"`, `,"logicalType":"decimal","precision":9,"scale":2`}[i]
		return m.define(fmt.Sprintf(`"type":"fixed","size":%d%s`, size, meaning),
			func(b []byte) []byte { return append(b, randomBytes(m.Rand, size)...) })
	case choice == 2 && len(m.named) > 0:
		return m.named[m.IntN(len(m.named))]
	case choice == 3 && depth > 0:
		return m.record(depth)
	case choice == 4 && depth > 0:
		item := m.unionOrOther(depth - 1)
		return AvroType{`{"type":"array","items":` + item.Text + `}`, m.blocks(item.Append), "array"}
	case choice == 5 && depth > 0:
		item := m.unionOrOther(depth - 1)
		entry := func(b []byte) []byte { return item.Append(sized(b, text(m.Rand))) }
		return AvroType{`{"type":"map","values":` + item.Text + `}`, m.blocks(entry), "map"}
	}
	return m.primitive()
}

func (m *avroMaker) blocks(item func([]byte) []byte) func([]byte) []byte {
	return func(b []byte) []byte {
		for range m.IntN(3) {
			count, block := 1+m.Int64N(3), []byte(nil)
			for range count {
				block = item(block)
			}
			if m.IntN(2) == 0 {
				b = sized(binary.AppendVarint(b, -count), block)
			} else {
				b = append(binary.AppendVarint(b, count), block...)
			}
		}
		return append(b, 0)
	}
}

func (m *avroMaker) unionOrOther(depth int) AvroType {
	if m.IntN(3) > 0 {
		return m.other(depth)
	}
	null, count := AvroType{`"null"`, func(b []byte) []byte { return b }, "null"}, 2
	if m.mixed {
		count += m.IntN(3)
	}
	var members []string
	var branches []AvroType
	for has, nullAt := map[string]bool{}, m.IntN(count); len(branches) < count; {
		branch, named := null, len(m.named)
		if len(branches) != nullAt {
			branch = m.other(depth)
		}
		if has[branch.kind] {
			m.named = m.named[:named]
			continue
		}
		has[branch.kind], members, branches = true, append(members, branch.Text), append(branches, branch)
	}
	return AvroType{Text: "[" + strings.Join(members, ",") + "]", Append: func(b []byte) []byte {
		i := m.IntN(len(branches))
		return branches[i].Append(binary.AppendVarint(b, int64(i)))
	}}
}

// Damage changes a byte of every fourth record, or cuts it short.
func Damage(rng *rand.Rand, record []byte) []byte {
	if len(record) == 0 {
		return record
	}
	switch at := rng.IntN(len(record)); rng.IntN(12) {
	case 0:
		return record[:at]
	case 1, 2:
		record[at] = byte(rng.Uint32() >> (24 + rng.IntN(6)))
	}
	return record
}
