package columns

import (
	"bytes"
	"fmt"
	"io"
	"math/big"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace-io/millrace/connect"
)

func writerOf(t testing.TB, s *connect.Schema, out io.Writer, groupBytes int) *Writer {
	l, err := NewLayout(s, "value", ByName)
	if err != nil {
		t.Fatal(err)
	}
	return &Writer{Out: out, Layout: l, Codec: Codecs["snappy"], GroupBytes: groupBytes}
}

func (w *Writer) add(t testing.TB, v connect.Value) {
	entry, err := w.Layout.Append(nil, v)
	if err == nil {
		_, err = w.Write(entry)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestNestedValuesAcrossRowGroups(t *testing.T) {
	type row struct {
		Z *string          `parquet:"z"`
		A []int64          `parquet:"a,list"`
		M map[string]int64 `parquet:"m"`
	}
	s := connect.StructOf("", connect.Field{Name: "z", Schema: connect.StringSchema.Optional()},
		connect.Field{Name: "a", Schema: connect.ArrayOf(connect.Int64Schema)},
		connect.Field{Name: "m", Schema: connect.MapOf(connect.StringSchema, connect.Int64Schema)})
	var out bytes.Buffer
	var want []row
	w := writerOf(t, s, &out, 100_000)
	for i := range int64(3000) {
		w.add(t, connect.StructValue(s, connect.StringValue("aé"), connect.ValueOf([]any{i, -i}), connect.ValueOf(map[string]any{"k": i})))
		w.add(t, connect.StructValue(s, connect.Value{}, connect.ArrayValue(), connect.MapValue()))
		want = append(want, row{new("aé"), []int64{i, -i}, map[string]int64{"k": i}}, row{nil, []int64{}, map[string]int64{}})
	}
	if out.Len() == 0 {
		t.Error("a full row group stayed in memory")
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if got, err := parquet.Read[row](bytes.NewReader(out.Bytes()), int64(out.Len())); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%.300s, %v", fmt.Sprint(got), err)
	}
}

func wide(n int) connect.Datum {
	fields, values := make([]connect.Field, n), make([]connect.Value, n)
	for i := range fields {
		d := []connect.Datum{connect.Int64(int64(i)), connect.String("some text")}[i%2]
		fields[i], values[i] = connect.Field{Name: fmt.Sprint("c", i), Schema: d.Schema}, d.Value
	}
	return connect.Struct(connect.StructOf("", fields...), values...)
}

func TestRefusals(t *testing.T) {
	deep := connect.Int8Schema
	for range 256 {
		deep = connect.ArrayOf(deep)
	}
	for want, d := range map[string]connect.Datum{
		"c1: a value of type null": connect.Struct(wide(2).Schema, connect.Int64Value(1)),
		"another schema":           {Schema: wide(2).Schema, Value: wide(3).Value},
		"more than 2 digits": {Schema: connect.Decimal(0).WithParam("connect.decimal.precision", "2"),
			Value: connect.DecimalValue(big.NewInt(-100))},
		`"soon" is no time`: {Schema: connect.StringSchema.Named(InstantText), Value: connect.StringValue("soon")},
		"values and nulls":  {Schema: connect.ArrayOf(wide(1000).Schema.Optional()), Value: connect.ArrayValue(make([]connect.Value, 5000)...)},
		"10000 columns":     wide(maxColumns + 1),
		"200 levels":        {Schema: deep},
	} {
		l, err := NewLayout(d.Schema, "value", ByName)
		if err == nil {
			_, err = l.Append(nil, d.Value)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestTheMemoryOfASmallFileWithManyColumns(t *testing.T) {
	allocated := func(f func()) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	d := wide(1000)
	w := writerOf(t, d.Schema, io.Discard, 16<<20)
	open, closing := allocated(func() { w.add(t, d.Value) }), allocated(func() { w.Close() })
	if open > 200<<10 || closing > 40<<20 {
		t.Errorf("%d bytes while it is open, %d to close it", open, closing)
	}
}

func TestALongFileKeepsAboutOneRowGroup(t *testing.T) {
	live := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	const groupBytes = 4 << 20
	before, w := live(), writerOf(t, connect.StringSchema, io.Discard, groupBytes)
	for i := range 100_000 {
		w.add(t, connect.StringValue(fmt.Sprintf("%0100d", i)))
	}
	if kept := live() - before; kept > 2*groupBytes {
		t.Errorf("%d bytes", kept)
	}
	w.Close()
}

func FuzzInstants(f *testing.F) {
	f.Add("infinity", int64(-80e15))
	f.Add("-", int64(300e15))
	f.Fuzz(func(t *testing.T, text string, micros int64) {
		microsOf(text)
		micros %= 9e18
		text = time.UnixMicro(micros).In(time.FixedZone("", 3600)).Format(time.RFC3339Nano)
		if got, ok := microsOf(text); !ok || got != micros {
			t.Errorf("%s: %d, want %d", text, got, micros)
		}
	})
}

func BenchmarkRowsOfTenColumns(b *testing.B) {
	d := wide(10)
	w := writerOf(b, d.Schema, io.Discard, 12<<20)
	var entry []byte
	b.ReportAllocs()
	for b.Loop() {
		entry, _ = w.Layout.Append(entry[:0], d.Value)
		w.Write(entry)
	}
}
