package columns

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// everyType has each type of column as a required and an optional field, and each kind of group.
func everyType() *connect.Schema {
	scalars := []*connect.Schema{
		connect.BoolSchema, connect.Int8Schema, connect.Int16Schema, connect.Int32Schema, connect.Int64Schema, connect.Float32Schema,
		connect.Float64Schema, connect.StringSchema, connect.BytesSchema, connect.Decimal(2), connect.DateSchema, connect.TimeSchema,
		connect.TimestampSchema,
	}
	for _, name := range []string{"Timestamp", "MicroTimestamp", "NanoTimestamp", "MicroTime", "NanoTime"} {
		scalars = append(scalars, connect.Int64Schema.Named("io.debezium.time."+name))
	}
	pair := connect.StructOf("", connect.Field{Name: "z", Schema: connect.BoolSchema.Optional()},
		connect.Field{Name: "a", Schema: connect.ArrayOf(connect.Float64Schema.Optional())})
	var fields []connect.Field
	for i, s := range append(scalars, pair, connect.ArrayOf(pair.Optional()), connect.MapOf(connect.Int32Schema, pair)) {
		fields = append(fields, connect.Field{Name: fmt.Sprint("r", i), Schema: s}, connect.Field{Name: fmt.Sprint("o", i), Schema: s.Optional()})
	}
	return connect.StructOf("", fields...)
}

func draw(dice *rand.Rand, s *connect.Schema) connect.Value {
	if s.IsOptional() && dice.IntN(4) == 0 {
		return connect.Value{}
	}
	n := dice.Int64() >> dice.IntN(63) * int64(dice.IntN(3)-1)
	var parts []connect.Value
	switch s.Type() {
	case connect.TypeBoolean:
		return connect.BoolValue(n > 0)
	case connect.TypeInt8:
		return connect.Int8Value(int8(n))
	case connect.TypeInt16:
		return connect.Int16Value(int16(n))
	case connect.TypeInt32:
		return connect.Int32Value(int32(n))
	case connect.TypeInt64:
		return connect.Int64Value(n)
	case connect.TypeFloat32:
		return connect.Float32Value(float32(n) / 8)
	case connect.TypeFloat64:
		return connect.Float64Value(float64(n) / 8)
	case connect.TypeString:
		return connect.StringValue(strings.Repeat("é", dice.IntN(9)))
	case connect.TypeBytes:
		return connect.DecimalValue(big.NewInt(n))
	case connect.TypeArray:
		for range dice.IntN(4) {
			parts = append(parts, draw(dice, s.Values()))
		}
		return connect.ArrayValue(parts...)
	case connect.TypeMap:
		var entries []connect.Entry
		for range dice.IntN(3) {
			entries = append(entries, connect.Entry{Key: draw(dice, s.Keys()), Value: draw(dice, s.Values())})
		}
		return connect.MapValue(entries...)
	}
	for _, f := range s.Fields() {
		parts = append(parts, draw(dice, f.Schema))
	}
	return connect.StructValue(s, parts...)
}

func closeAndOpen(t *testing.T, w *Writer) *parquet.File {
	t.Helper()
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	content := w.Out.(*bytes.Buffer).Bytes()
	file, err := parquet.OpenFile(bytes.NewReader(content), int64(len(content)))
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func shown[T any](v T, set bool) string {
	if !set {
		return "-"
	}
	return fmt.Sprint(v)
}

// The golden file is what parquet-go's own writer made of this schema.
func TestTheSchemaInTheFooter(t *testing.T) {
	var got strings.Builder
	for _, s := range []*connect.Schema{everyType(), connect.ArrayOf(connect.StringSchema.Named(InstantText)).Optional()} {
		for _, e := range closeAndOpen(t, writerOf(t, s, new(bytes.Buffer), 1<<20)).Metadata().Schema {
			fmt.Fprintln(&got, e.Name, shown(e.RepetitionType.Get()), shown(e.NumChildren.Get()), shown(e.Type.Get()),
				shown(e.ConvertedType.Get()), shown(e.Precision.Get()), shown(e.Scale.Get()), e.LogicalType.Value)
		}
	}
	if want, err := os.ReadFile("testdata/schema.txt"); err != nil || got.String() != string(want) {
		t.Errorf("%v\n%s", err, &got)
	}
}

func TestTheLibraryReadsEveryCellAndFindsTheIndexesTrue(t *testing.T) {
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	for name, codec := range Codecs {
		t.Run(name, func(t *testing.T) {
			const rows = 2000
			s := everyType()
			w := writerOf(t, s, new(bytes.Buffer), 700_000)
			w.Codec = codec
			want := make([][]cell, len(w.Layout.leaves))
			for range rows {
				entry, err := w.Layout.Append(nil, draw(dice, s))
				if err == nil {
					_, err = w.Write(entry)
				}
				if err != nil {
					t.Fatal(err)
				}
				for len(entry) > 0 {
					var c cell
					c, entry = w.Layout.nextCell(entry)
					want[c.column] = append(want[c.column], c)
				}
			}
			file := closeAndOpen(t, w)
			if file.NumRows() != rows || len(file.RowGroups()) < 2 || len(file.OffsetIndexes()) == 0 {
				t.Fatalf("%d rows in %d groups", file.NumRows(), len(file.RowGroups()))
			}
			for column, path := range file.Schema().Columns() {
				var got []cell
				for i, group := range file.RowGroups() {
					got = append(got, readChunk(t, group.ColumnChunks()[column].(*parquet.FileColumnChunk), group.NumRows())...)
					if stored := file.Metadata().RowGroups[i].Columns[column].MetaData.PathInSchema; !slices.Equal([]string(stored), path) {
						t.Errorf("the column %s has the path %s", path, stored)
					}
				}
				if !slices.EqualFunc(got, want[column], sameCell) {
					t.Errorf("the column %s has other cells", path)
				}
			}
		})
	}
}

func sameCell(a, b cell) bool {
	return a.repeated == b.repeated && a.defined == b.defined && bytes.Equal(a.value, b.value)
}

// readChunk reads each page at the row that the offset index names, and compares all bounds and counts with the values.
func readChunk(t *testing.T, chunk *parquet.FileColumnChunk, rows int64) (cells []cell) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil && !errors.Is(err, io.EOF) {
			t.Fatalf("column %d: %v", chunk.Column(), err)
		}
	}
	areBounds := func(least, greatest parquet.Value, values []parquet.Value) bool {
		order := chunk.Type().Compare
		return order(least, slices.MinFunc(values, order)) == 0 && order(greatest, slices.MaxFunc(values, order)) == 0
	}
	offsets, err := chunk.OffsetIndex()
	must(err)
	index, noIndex := chunk.ColumnIndex()
	hasBounds := chunk.Type().Kind() != parquet.ByteArray
	if hasBounds {
		must(noIndex)
	}
	pages := chunk.Pages()
	defer pages.Close()
	var all []parquet.Value
	row := int64(0)
	for i := range offsets.NumPages() {
		must(pages.SeekToRow(offsets.FirstRowIndex(i)))
		page, err := pages.ReadPage()
		must(err)
		values := make([]parquet.Value, page.NumValues())
		_, err = page.Values().ReadValues(values)
		must(err)
		for _, v := range values {
			cells = append(cells, cell{repeated: byte(v.RepetitionLevel()), defined: byte(v.DefinitionLevel()), value: v.Bytes()})
		}
		values = slices.DeleteFunc(values, parquet.Value.IsNull)
		if offsets.FirstRowIndex(i) != row {
			t.Errorf("column %d: page %d begins at row %d, not %d", chunk.Column(), i, row, offsets.FirstRowIndex(i))
		}
		if hasBounds && (index.NullCount(i) != page.NumNulls() || index.NullPage(i) != (len(values) == 0) ||
			len(values) > 0 && !areBounds(index.MinValue(i), index.MaxValue(i), values)) {
			t.Errorf("column %d: the index of page %d is wrong", chunk.Column(), i)
		}
		all, row = append(all, values...), row+page.NumRows()
	}
	least, greatest, has := chunk.Bounds()
	if has != (hasBounds && len(all) > 0) || has && !areBounds(least, greatest, all) {
		t.Errorf("column %d has the bounds %v and %v", chunk.Column(), least, greatest)
	}
	if row != rows || chunk.NumValues() != int64(len(cells)) || chunk.NullCount() != int64(len(cells)-len(all)) {
		t.Errorf("column %d: %d of %d rows, %d cells, %d nulls", chunk.Column(), row, rows, chunk.NumValues(), chunk.NullCount())
	}
	return cells
}

func TestTheBoundsOfFloats(t *testing.T) {
	for want, values := range map[string][]float64{
		"-0 0 true":           {0},
		"-Inf 0 true":         {math.Copysign(0, -1), math.Inf(-1)},
		"<null> <null> false": append(make([]float64, 2000), math.NaN()), // in a later page
	} {
		w := writerOf(t, connect.Float64Schema, new(bytes.Buffer), 1<<20)
		for _, v := range values {
			w.add(t, connect.Float64Value(v))
		}
		chunk := closeAndOpen(t, w).RowGroups()[0].ColumnChunks()[0].(*parquet.FileColumnChunk)
		least, greatest, has := chunk.Bounds()
		_, noIndex := chunk.ColumnIndex()
		if got := fmt.Sprint(least, greatest, has); got != want || has != (noIndex == nil) {
			t.Errorf("%s, want %s; the index: %v", got, want, noIndex)
		}
	}
}

func TestANaNTakesTheBoundsOfItsColumnInAllRowGroups(t *testing.T) {
	s := connect.StructOf("", connect.Field{Name: "a", Schema: connect.Float64Schema}, connect.Field{Name: "b", Schema: connect.Float64Schema})
	w := writerOf(t, s, new(bytes.Buffer), 1)
	for _, a := range []float64{1, math.NaN(), 3} {
		w.add(t, connect.StructValue(s, connect.Float64Value(a), connect.Float64Value(1)))
	}
	var got []bool
	for _, group := range closeAndOpen(t, w).RowGroups() {
		for _, chunk := range group.ColumnChunks() {
			_, _, has := chunk.(*parquet.FileColumnChunk).Bounds()
			got = append(got, has)
		}
	}
	if want := slices.Repeat([]bool{false, true}, 3); !slices.Equal(got, want) {
		t.Errorf("these chunks have bounds: %v, want %v", got, want)
	}
}

func TestAColumnOfNullsHasNoBounds(t *testing.T) {
	w := writerOf(t, connect.Float64Schema.Optional(), new(bytes.Buffer), 1<<20)
	w.add(t, connect.Value{})
	readChunk(t, closeAndOpen(t, w).RowGroups()[0].ColumnChunks()[0].(*parquet.FileColumnChunk), 1)
}

func TestAFileHasNoMoreRowGroupsThanReadersTake(t *testing.T) {
	w := writerOf(t, connect.BoolSchema, io.Discard, 1)
	for range maxGroups {
		w.add(t, connect.BoolValue(true))
	}
	entry, err := w.Layout.Append(nil, connect.BoolValue(true))
	if err == nil {
		_, err = w.Write(entry)
	}
	if !strings.Contains(fmt.Sprint(err), "at most 32767 row groups") {
		t.Error(err)
	}
}

// failing refuses its nth write, and takes all others.
type failing struct{ n int }

func (f *failing) Write(b []byte) (int, error) {
	f.n--
	if f.n == 0 {
		return 0, io.ErrClosedPipe
	}
	return len(b), nil
}

func TestCloseReportsAnyWriteThatFailed(t *testing.T) {
	d := wide(2)
	for n := 1; ; n++ {
		out := &failing{n}
		w := writerOf(t, d.Schema, out, 1<<20)
		w.add(t, d.Value)
		err := w.Close()
		if out.n > 0 {
			return
		}
		if !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("write %d fails, and Close returns %v", n, err)
		}
	}
}
