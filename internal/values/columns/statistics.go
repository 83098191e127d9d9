package columns

import (
	"bytes"
	"unicode"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/format"
)

// Statistics is what a manifest of Iceberg says about a file.
type Statistics struct {
	Rows, Bytes  int64
	GroupOffsets []int64 // where the row groups begin
	Columns      []ColumnStatistics
}

// ColumnStatistics describes one column that is not within a list or a map.
type ColumnStatistics struct {
	FieldID              int
	Bytes, Values, Nulls int64  // Values includes the nulls
	NaNs                 *int64 // nil unless the column has floats
	// Lower and Upper are in Iceberg's binary form for single values, and nil if they are unknown. Those of text and bytes are
	// truncated, so they need not be values of the column.
	Lower, Upper []byte
}

// boundLength is the number of characters or bytes that a bound keeps, as in Iceberg's default, truncate(16).
const boundLength = 16

// totals adds up the chunks of one column.
type totals struct {
	bytes, values, nulls, nans int64
	bounds
}

func (t *totals) add(c *chunk) {
	t.bytes += c.metadata.TotalCompressedSize
	t.values += c.metadata.NumValues
	t.nulls += c.metadata.Statistics.NullCount
	t.nans += c.nans
	switch {
	case c.text != nil && c.text.lowest != nil:
		for _, value := range [][]byte{c.text.lowest, c.text.greatest} {
			const kept = boundLength*utf8.UTFMax + 1 // enough to tell that a value is longer than its bound
			t.include(bytes.Clone(value[:min(len(value), kept)]), bytes.Compare)
		}
	case c.order != nil && c.statistics.lowest != nil:
		t.include(c.statistics.lowest, c.order)
		t.include(c.statistics.greatest, c.order)
	}
}

// Statistics describes the file of a layout for Iceberg, after Close.
func (w *Writer) Statistics() Statistics {
	f := w.file
	s := Statistics{Bytes: f.offset}
	for _, group := range f.groups {
		s.Rows += group.NumRows
		s.GroupOffsets = append(s.GroupOffsets, group.FileOffset)
	}
	for i, t := range f.totals {
		leaf := f.layout.leaves[i]
		if leaf.repeated > 0 {
			continue
		}
		c := ColumnStatistics{FieldID: fieldID(leaf.schema), Bytes: t.bytes, Values: t.values, Nulls: t.nulls}
		if leaf.column.isFloat() {
			c.NaNs = &t.nans
		}
		if t.lowest != nil && t.nans == 0 {
			c.Lower, c.Upper = leaf.column.icebergBounds(t.bounds)
		}
		s.Columns = append(s.Columns, c)
	}
	return s
}

func (t columnType) icebergBounds(b bounds) (lower, upper []byte) {
	_, isText := t.logical.(*format.StringType)
	switch {
	case t.isDecimal():
		return shortestDecimal(t.physical, b.lowest), shortestDecimal(t.physical, b.greatest)
	case isText:
		return textBounds(b)
	case t.physical == format.ByteArray:
		return bytesBounds(b)
	}
	return t.stored(b)
}

// textBounds truncates the bounds. The upper one then gets a later last character, or is nil if there is none.
func textBounds(b bounds) (lower, upper []byte) {
	first, last := bytes.Runes(b.lowest), bytes.Runes(b.greatest)
	lower = append([]byte{}, string(first[:min(len(first), boundLength)])...)
	if len(last) <= boundLength {
		return lower, b.greatest
	}
	for i := boundLength - 1; i >= 0; i-- {
		for last[i] < unicode.MaxRune {
			if last[i]++; utf8.ValidRune(last[i]) {
				return lower, []byte(string(last[:i+1]))
			}
		}
	}
	return lower, nil
}

// bytesBounds is textBounds for bytes.
func bytesBounds(b bounds) (lower, upper []byte) {
	lower = b.lowest[:min(len(b.lowest), boundLength)]
	if len(b.greatest) <= boundLength {
		return lower, b.greatest
	}
	for i := boundLength - 1; i >= 0; i-- {
		if b.greatest[i] < 0xff {
			return lower, append(bytes.Clone(b.greatest[:i]), b.greatest[i]+1)
		}
	}
	return lower, nil
}
