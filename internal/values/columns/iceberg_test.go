package columns

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

// fileOf writes one column, with a row group for each value.
func fileOf(t testing.TB, typing Typing, s *connect.Schema, values ...connect.Value) (*Writer, []byte) {
	t.Helper()
	layout, err := NewLayout(s, "v", typing)
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	w := &Writer{Out: &out, Layout: layout, Codec: Codecs["none"], GroupBytes: 1}
	for _, v := range values {
		w.add(t, v)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return w, out.Bytes()
}

func TestTheStatisticsForIceberg(t *testing.T) {
	decimalOf := func(precision string) *connect.Schema {
		return connect.Decimal(2).WithParam("connect.decimal.precision", precision)
	}
	unscaled := func(n int64) connect.Value { return connect.DecimalValue(big.NewInt(n)) }
	long, last := strings.Repeat("é", 15), strings.Repeat("\U0010FFFF", 17)
	for _, c := range []struct {
		schema       *connect.Schema
		values       []any
		physical     string
		lower, upper string // "-": none
	}{
		{connect.Int32Schema, []any{int32(3), int32(-1)}, "INT32", "\xff\xff\xff\xff", "\x03\x00\x00\x00"},
		{connect.BoolSchema, []any{true, false}, "BOOLEAN", "\x00", "\x01"},
		{connect.Float64Schema, []any{0.0}, "DOUBLE", "\x00\x00\x00\x00\x00\x00\x00\x80", "\x00\x00\x00\x00\x00\x00\x00\x00"},
		{connect.Float64Schema, []any{1.0, math.NaN()}, "DOUBLE", "-", "-"},
		{decimalOf("9"), []any{unscaled(128), unscaled(-128)}, "INT32", "\x80", "\x00\x80"},
		{decimalOf("18"), []any{unscaled(0), unscaled(-129)}, "INT64", "\xff\x7f", "\x00"},
		{decimalOf("38"), []any{unscaled(256), unscaled(-1)}, "FIXED_LEN_BYTE_ARRAY", "\xff", "\x01\x00"},
		{connect.StringSchema, []any{"b", "", "a"}, "BYTE_ARRAY", "", "b"},
		{connect.StringSchema, []any{long + "ab"}, "BYTE_ARRAY", long + "a", long + "b"},
		{connect.StringSchema, []any{long + "\uD7FFb"}, "BYTE_ARRAY", long + "\uD7FF", long + "\uE000"},
		{connect.StringSchema, []any{last}, "BYTE_ARRAY", last[4:], "-"},
		{connect.BytesSchema, []any{[]byte("a" + strings.Repeat("\xff", 16))}, "BYTE_ARRAY", "a" + strings.Repeat("\xff", 15), "b"},
		{UUID(), []any{make([]byte, 16)}, "FIXED_LEN_BYTE_ARRAY", "-", "-"},
	} {
		w, file := fileOf(t, ForIceberg, WithFieldID(c.schema.Optional(), 7), connect.ValueOf(append(c.values, nil)).Items()...)
		s, rows := w.Statistics(), int64(len(c.values)+1)
		footer, err := readFooter(bytes.NewReader(file), s.Bytes)
		if err != nil || footer.Schema[1].FieldID != 7 || footer.Schema[1].Type.V.String() != c.physical {
			t.Errorf("%s has the column %+v, %v", c.schema, footer.Schema, err)
		}
		shown := func(bound []byte) string {
			if bound == nil {
				return "-"
			}
			return string(bound)
		}
		got := s.Columns[0]
		if shown(got.Lower) != c.lower || shown(got.Upper) != c.upper {
			t.Errorf("%v has the bounds %q and %q", c.values, shown(got.Lower), shown(got.Upper))
		}
		if s.Rows != rows || len(s.GroupOffsets) != int(rows) || got.FieldID != 7 || got.Values != rows || got.Nulls != 1 {
			t.Errorf("%v has %+v", c.values, s)
		}
		if floats := c.physical == "DOUBLE"; floats != (got.NaNs != nil) || floats && *got.NaNs != rows-2 {
			t.Errorf("%v has the wrong number of NaNs", c.values)
		}
	}
}

func TestAFileTellsItsTyping(t *testing.T) {
	micros := connect.Int64Schema.WithLogicalType("timestamp-micros")
	for typing, want := range map[Typing]string{ByName: "INT(64,true)", ByLogicalType: "TIMESTAMP(isAdjustedToUTC=true,unit=MICROS)"} {
		w, file := fileOf(t, typing, micros, connect.Int64Value(1))
		if got := fmt.Sprint(w.Layout.leaves[0].column.logical); got != want {
			t.Errorf("the column is %s, want %s", got, want)
		}
		if got, err := TypingOf(bytes.NewReader(file), int64(len(file))); got != typing || err != nil {
			t.Errorf("the typing is %d, want %d: %v", got, typing, err)
		}
	}
}

func FuzzTypingOf(f *testing.F) {
	_, file := fileOf(f, ByLogicalType, connect.Int64Schema, connect.Int64Value(1))
	f.Add(file)
	f.Add(file[len(file)/2:])
	f.Add([]byte("PAR1"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if _, err := TypingOf(bytes.NewReader(file), int64(len(file))); err != nil && !errors.Is(err, ErrNotParquet) {
			t.Fatal(err)
		}
	})
}
