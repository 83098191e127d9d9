package serde

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// avroModel is a type, from which the test derives a schema, values, and what a reader should make of them.
type avroModel struct {
	kind             string // record, array, map, optional, or a primitive type
	meaning          string // date, time, timestamp, decimal or ""
	logical          string
	unit             time.Duration
	precision, scale int
	inner            *avroModel
	name             string
	fields           []avroModelField
}

type avroModelField struct {
	name, alias string
	of          *avroModel
	added       bool // it is a long with the default 7
}

var avroNumbers = []avroModel{
	{kind: "int"}, {kind: "long"}, {kind: "float"}, {kind: "double"},
	{kind: "int", meaning: "date", logical: "date", unit: 24 * time.Hour},
	{kind: "int", meaning: "time", logical: "time-millis", unit: time.Millisecond},
	{kind: "long", meaning: "time", logical: "time-micros", unit: time.Microsecond},
	{kind: "long", meaning: "timestamp", logical: "timestamp-millis", unit: time.Millisecond},
	{kind: "long", meaning: "timestamp", logical: "timestamp-micros", unit: time.Microsecond},
	{kind: "long", meaning: "timestamp", logical: "timestamp-nanos", unit: time.Nanosecond},
	{kind: "long", meaning: "timestamp", logical: "local-timestamp-micros", unit: time.Microsecond},
}

func (m *avroModel) String() string {
	switch {
	case m.kind == "record":
		var fields []string
		for _, f := range m.fields {
			more := map[bool]string{true: `,"default":7`}[f.added]
			if f.alias != "" {
				more += `,"aliases":["` + f.alias + `"]`
			}
			fields = append(fields, fmt.Sprintf(`{"name":%q,"type":%s%s}`, f.name, f.of, more))
		}
		return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, m.name, strings.Join(fields, ","))
	case m.kind == "array":
		return fmt.Sprintf(`{"type":"array","items":%s}`, m.inner)
	case m.kind == "map":
		return fmt.Sprintf(`{"type":"map","values":%s}`, m.inner)
	case m.kind == "optional":
		return fmt.Sprintf(`["null",%s]`, m.inner)
	case m.meaning == "decimal":
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, m.precision, m.scale)
	case m.logical != "":
		return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, m.kind, m.logical)
	}
	return `"` + m.kind + `"`
}

type avroDice struct {
	*rand.Rand
	names int
}

func (d *avroDice) name() string {
	d.names++
	return fmt.Sprint("n", d.names)
}

func (d *avroDice) decimal() *avroModel {
	if d.IntN(5) == 0 {
		return &avroModel{kind: "string"}
	}
	scale := d.IntN(5)
	return &avroModel{kind: "bytes", meaning: "decimal", precision: scale + 1 + d.IntN(12), scale: scale}
}

func (d *avroDice) model(depth int) *avroModel {
	switch kind := d.IntN(7); {
	case depth == 3 || depth > 0 && kind == 0:
		m := &avroModel{kind: "record", name: d.name()}
		for range 1 + d.IntN(3) {
			m.fields = append(m.fields, avroModelField{name: d.name(), of: d.model(depth - 1)})
		}
		return m
	case depth > 0 && kind == 1:
		return &avroModel{kind: []string{"array", "map"}[d.IntN(2)], inner: d.model(depth - 1)}
	case kind == 2:
		return &avroModel{kind: "optional", inner: d.decimal()}
	case kind == 3:
		return d.decimal()
	}
	return &avroNumbers[d.IntN(len(avroNumbers))]
}

// change returns another version of a type, which may be incompatible.
func (d *avroDice) change(m *avroModel, inUnion bool) *avroModel {
	next := *m
	switch {
	case !inUnion && m.kind != "optional" && d.IntN(10) == 0:
		return &avroModel{kind: "optional", inner: d.change(m, true)}
	case m.kind == "record":
		next.fields = nil
		for _, f := range m.fields {
			if f.of = d.change(f.of, false); d.IntN(8) == 0 {
				f.name, f.alias = d.name(), f.name
			}
			if d.IntN(8) > 0 {
				next.fields = append(next.fields, f)
			}
		}
		if d.IntN(3) == 0 {
			next.fields = append(next.fields, avroModelField{name: d.name(), of: &avroModel{kind: "long"}, added: true})
		}
		d.Shuffle(len(next.fields), func(i, j int) { next.fields[i], next.fields[j] = next.fields[j], next.fields[i] })
	case m.inner != nil:
		next.inner = d.change(m.inner, m.kind == "optional")
	case d.IntN(2) == 0:
	case m.kind == "bytes" || m.kind == "string":
		return d.decimal()
	default:
		return &avroNumbers[d.IntN(len(avroNumbers))]
	}
	return &next
}

// integer returns a number with at most so many digits, which often ends in zeros.
func (d *avroDice) integer(digits int) int64 {
	n := d.Int64N(int64(math.Pow10(1 + d.IntN(digits))))
	n -= n % int64(math.Pow10(d.IntN(7)*d.IntN(2)))
	return n * int64(1-2*d.IntN(2))
}

func (d *avroDice) value(m *avroModel) any {
	switch m.kind {
	case "record":
		v := make(map[string]any)
		for _, f := range m.fields {
			v[f.name] = d.value(f.of)
		}
		return v
	case "array":
		return []any{d.value(m.inner), d.value(m.inner)}[:d.IntN(3)]
	case "map":
		return map[string]any{"k": d.value(m.inner)}
	case "optional":
		return []any{nil, d.value(m.inner)}[d.IntN(2)]
	case "bytes":
		return big.NewRat(d.integer(m.precision), int64(math.Pow10(m.scale)))
	case "string":
		return []string{"TBD", "-12.5", "1000", "0.0625"}[d.IntN(4)]
	case "float":
		return d.Float32()
	case "double":
		return d.Float64()
	case "int":
		return d.integer(9)
	}
	if m.meaning == "time" {
		return d.integer(11)
	}
	return d.integer(18)
}

// exactly prints a value that was decoded, or is expected, with all its digits. Times count nanoseconds.
func exactly(v any) string {
	switch v := v.(type) {
	case map[string]any:
		members := make(map[string]string)
		for name, member := range v {
			members[name] = exactly(member)
		}
		return fmt.Sprint(members)
	case []any:
		var items []string
		for _, item := range v {
			items = append(items, exactly(item))
		}
		return fmt.Sprint(items)
	case time.Time:
		nanos := new(big.Int).Mul(big.NewInt(v.Unix()), big.NewInt(1e9))
		return nanos.Add(nanos, big.NewInt(int64(v.Nanosecond()))).String()
	case time.Duration:
		return fmt.Sprint(int64(v))
	case float32:
		return exactly(float64(v))
	case float64:
		return new(big.Rat).SetFloat64(v).RatString()
	case *big.Rat:
		return v.RatString()
	}
	return fmt.Sprint(v)
}

// expect returns the value that a reader should get, and clears fits if its type cannot hold some part of it.
func expect(reader, writer *avroModel, v any, fits *bool) any {
	switch {
	case v == nil:
		return nil
	case writer.kind == "optional":
		return expect(reader, writer.inner, v, fits)
	case reader.kind == "optional":
		return expect(reader.inner, writer, v, fits)
	case reader.kind == "record":
		members := make(map[string]any)
		for _, f := range reader.fields {
			members[f.name] = 7
			if i := slices.IndexFunc(writer.fields, func(w avroModelField) bool { return w.name == f.name || w.name == f.alias }); i >= 0 {
				members[f.name] = expect(f.of, writer.fields[i].of, v.(map[string]any)[writer.fields[i].name], fits)
			}
		}
		return members
	case reader.kind == "map":
		return map[string]any{"k": expect(reader.inner, writer.inner, v.(map[string]any)["k"], fits)}
	case reader.kind == "array":
		var items []any
		for _, item := range v.([]any) {
			items = append(items, expect(reader.inner, writer.inner, item, fits))
		}
		return items
	case reader.kind == "string" && writer.kind == "bytes":
		return v.(*big.Rat).FloatString(writer.scale)
	case reader.kind == "string":
		return v
	}
	n, isNumber := new(big.Rat).SetString(exactly(v))
	holds := isNumber
	switch times := func(n *big.Rat, by, over int64) *big.Rat { return new(big.Rat).Mul(n, big.NewRat(by, over)) }; {
	case !isNumber:
	case reader.meaning == "decimal":
		unscaled := times(n, int64(math.Pow10(reader.scale)), 1)
		holds = unscaled.IsInt() && len(strings.TrimPrefix(unscaled.RatString(), "-")) <= reader.precision
	case reader.kind == "float":
		_, holds = n.Float32()
	case reader.kind == "double":
		_, holds = n.Float64()
	case reader.unit != 0 && writer.unit == 0: // the reader's schema says what a plain number counts
		n = times(n, int64(reader.unit), 1)
		holds = reader.meaning != "time" || n.Num().IsInt64() // time.Duration is the limit
	case reader.unit != 0:
		n = times(n, int64(writer.unit), 1)
		count := times(n, 1, int64(reader.unit))
		holds = count.IsInt() && count.Num().IsInt64() && (reader.meaning == "time") == (writer.meaning == "time")
	}
	*fits = *fits && holds
	return n
}

func TestWhatTheRegistryAcceptsOfAvroIsReadExactlyOrRefusedByValue(t *testing.T) {
	d := &avroDice{Rand: rand.New(rand.NewPCG(testrun.Seed(t), 0))}
	outcomes := make(map[bool]int)
	for range testrun.Size(1000, 20_000) {
		first := d.model(3)
		second := d.change(first, false)
		writer, reader := mustAvro(t, first.String()), mustAvro(t, second.String())
		if len(reader.parsed.Differences(writer.parsed, false)) > 0 {
			continue
		}
		for range 5 {
			v, fits := d.value(first), true
			record, _, err := writer.encode(nil, v)
			if err != nil {
				t.Fatalf("%v as %s: %v", v, first, err)
			}
			var got any
			want := expect(second, first, v, &fits)
			if err := reader.decode(writer, nil, record, &got); (err == nil) != fits || fits && exactly(got) != exactly(want) {
				t.Fatalf("writer %s\nreader %s\n%s is read as %s, %v; want %s, which fits: %t",
					first, second, exactly(v), exactly(got), err, exactly(want), fits)
			}
			outcomes[fits]++
		}
	}
	if outcomes[true] < 500 || outcomes[false] < 50 {
		t.Errorf("the values that fit, and that do not: %v", outcomes)
	}
}

func mustAvro(t testing.TB, text string) *avroCodec {
	t.Helper()
	c, err := avroOf(text, nil)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return c.(*avroCodec)
}

func TestAvroChanges(t *testing.T) {
	record := func(fields string) string { return `{"type":"record","name":"R","fields":[` + fields + `]}` }
	field := func(of string) string { return record(`{"name":"v","type":` + of + `}`) }
	fixed := func(scale int) string {
		return fmt.Sprintf(`{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4,"scale":%d}`, scale)
	}
	const millis, big = `{"type":"long","logicalType":"timestamp-millis"}`, `{"type":"bytes","logicalType":"big-decimal"}`
	const micros = `{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`
	const invalid = `{"type":"bytes","logicalType":"decimal","precision":3,"scale":5}`
	const defaults = `{"name":"v","type":"float"},{"name":"b","type":"bytes","default":"\u00ff"},
		{"name":"u","type":["null","string"],"default":"x"},{"name":"m","type":{"type":"map","values":"boolean"},"default":{"k":true}},
		{"name":"r","default":{},"type":{"type":"record","name":"I","fields":[
			{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]},"default":"B"}]}}`
	for _, c := range []struct{ writer, reader, record, want string }{
		{field(micros), field(millis), "\xd0\x0f", "map[v:1000000]"},
		{field(micros), field(millis), "\x02", "the field v: the reader's timestamp-millis cannot hold 1970-01-01T00:00:00.000001"},
		{field(micros), field(`"long"`), "\x02", "map[v:1]"},
		{fixed(0), fixed(2), "\xff\xff", "-1"},
		{fixed(0), fixed(2), "\x00\x64", "decimal(4,2) cannot hold 100"},
		{invalid, big, "\x02\x7b", "123/100000"},
		{big, invalid, "\x06\x02\x7b\x02", "123/10"},
		{`"long"`, `["float","double","null"]`, "\x82\x80\x80\x10", "16777217"},
		{`"int"`, `["float","int"]`, "\x82\x80\x80\x10", "16777217"},
		{`{"type":"enum","name":"E","symbols":["A","B"]}`, `["int","null",{"type":"enum","name":"E","symbols":["C","A"],"default":"C"}]`,
			"\x02", "C"},
		{field(`"int"`), record(defaults), "\x02", "map[b:[255] m:map[k:true] r:map[e:B] u:x v:1]"},
		{record(`{"name":"n","type":["null","R"]},{"name":"v","type":"int"}`),
			record(`{"name":"v","type":"double"},{"name":"n","type":["R","null"]}`), "\x02\x00\x04\x02", "map[n:map[n:<nil> v:2] v:1]"},
		{field(`"int"`), field(`"string"`), "\x02", "the reader's schema has string where the writer's has int"},
		{field(`"int"`), field(`"float"`), "\x02\x02", "1 bytes follow"},
	} {
		var got any
		err := mustAvro(t, c.reader).decode(mustAvro(t, c.writer), nil, []byte(c.record), &got)
		if err == nil && exactly(got) != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q of %s is read by %s as %s, %v; want %s", c.record, c.writer, c.reader, exactly(got), err, c.want)
		}
	}
}

func TestAnInvalidDecimalIsReadButNotWritten(t *testing.T) {
	for attributes, want := range map[string]string{
		`"precision":3,"scale":5`: "0.00123", `"scale":1`: "12.3", `"precision":"3","scale":1`: "12.3", `"precision":3,"scale":"1"`: `"{"`,
	} {
		c := mustAvro(t, `{"type":"bytes","logicalType":"decimal",`+attributes+`}`)
		if got, err := toJSON(t.Context(), plain(c), nil, []byte("\x02\x7b")); string(got) != want {
			t.Errorf("%s: %s, %v; want %s", attributes, got, err, want)
		}
		if _, err := toJSON(t.Context(), c, nil, []byte("\x02\x7b")); err != nil {
			t.Errorf("%s: %v", attributes, err)
		}
		_, _, ofText := fromJSON(t.Context(), plain(c), nil, []byte("0"))
		_, ofValue := (&Serde{codec: c}).Encode(t.Context(), "t", new(big.Rat)) // it has no registry to ask
		if ofText == nil || ofValue == nil {
			t.Errorf("%s is written: %v, %v", attributes, ofText, ofValue)
		}
	}
}
