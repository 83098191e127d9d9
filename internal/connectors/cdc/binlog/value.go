package binlog

import (
	"math"
	"math/bits"
	"strconv"
)

// values makes the texts of one row. A value that the log has as text is not copied.
type values struct {
	memory   *memory
	zlib     *inflater
	text     []byte // never nil, since nil is NULL. When it grows, earlier texts stay valid in the old array
	unpadded bool   // a deliberate bug that a test must detect; see capture.Planted
}

func (v *values) reset() {
	v.text = v.text[:0]
	v.memory.release(forRow)
}

// keep returns what was appended to v.text.
func (v *values) keep(text []byte) []byte {
	start := len(v.text)
	v.text = text
	return text[start:len(text):len(text)]
}

// allocate returns n bytes for a value.
func (v *values) allocate(n int) ([]byte, error) {
	if n <= cap(v.text)-len(v.text) {
		return v.keep(v.text[:len(v.text)+n]), nil
	}
	return v.memory.buffer(forRow, n, nil)
}

func (v *values) read(c *cursor, col *Column) ([]byte, error) {
	var stored []byte
	switch col.Type {
	case Char, VarChar:
		lengthSize := 1
		if col.Length > math.MaxUint8 {
			lengthSize = 2
		}
		stored = c.take(c.int(lengthSize))
	case Blob, JSON, Geometry, Vector:
		stored = c.take(c.int(col.Length))
	default:
		return v.keep(appendFixed(v.text, c, col)), nil
	}
	switch {
	case col.Type == JSON:
		return v.json(stored)
	case col.Compressed && len(stored) > 0:
		return v.inflate(stored)
	case col.Type == Char && col.Collation == Binary && len(stored) < col.Length && !v.unpadded: // the log drops trailing zeros
		padded, err := v.allocate(col.Length)
		clear(padded[copy(padded, stored):])
		return padded, err
	}
	return stored, nil
}

func (v *values) inflate(stored []byte) ([]byte, error) {
	if stored[0] == 0 { // compression would have saved nothing
		return stored[1:], nil
	}
	packed := (&cursor{rest: stored}).deflated()
	text, err := v.allocate(packed.size)
	if err != nil {
		return nil, err
	}
	return text, v.zlib.inflate(text, packed)
}

// json measures the text of a large document first, since it can be six times as long.
func (v *values) json(document []byte) ([]byte, error) {
	if len(v.text)+len(document) <= smallSize {
		p := jsonPrinter{out: v.text}
		err := p.document(document)
		return v.keep(p.out), err
	}
	p := jsonPrinter{measures: true}
	if err := p.document(document); err != nil {
		return nil, err
	}
	text, err := v.allocate(p.dropped + len(p.out))
	if err != nil {
		return nil, err
	}
	p = jsonPrinter{out: text[:0]}
	return text, p.document(document)
}

var integerSizes = [...]int{TinyInt: 1, SmallInt: 2, MediumInt: 3, Int: 4, BigInt: 8}

// appendFixed appends the text of a value whose size follows from its column.
func appendFixed(dst []byte, c *cursor, col *Column) []byte {
	switch col.Type {
	case Float:
		return strconv.AppendFloat(dst, float64(math.Float32frombits(uint32(c.uint(4)))), 'g', -1, 64)
	case Double:
		return strconv.AppendFloat(dst, math.Float64frombits(c.uint(8)), 'g', -1, 64)
	case Decimal:
		return appendDecimal(dst, c, col.Length, col.Scale)
	case Bit:
		return strconv.AppendUint(dst, c.bigEndian(bitmapSize(col.Length)), 10)
	case Year:
		if year := c.uint(1); year > 0 {
			return strconv.AppendUint(dst, 1900+year, 10)
		}
		return append(dst, '0')
	case Date: // year (15 bits) │ month (4) │ day (5)
		date := c.uint(3)
		return appendDate(dst, date>>9, date>>5&15, date&31)
	case Time:
		return c.packedTime(3, col.Scale).appendTime(dst, col.Scale)
	case DateTime:
		return c.packedTime(5, col.Scale).appendDateTime(dst, col.Scale)
	case Timestamp:
		return c.timestamp(col.Scale).appendDateTime(dst, col.Scale)
	case Enum:
		return appendLabel(dst, c, col, c.uint(col.Length))
	case Set:
		return appendSet(dst, c, col)
	}
	if col.Unsigned {
		return strconv.AppendUint(dst, c.uint(integerSizes[col.Type]), 10)
	}
	return strconv.AppendInt(dst, c.signed(integerSizes[col.Type]), 10)
}

// appendLabel counts labels from 1. The server stores 0 for an invalid value.
func appendLabel(dst []byte, c *cursor, col *Column, number uint64) []byte {
	if number > uint64(len(col.Labels)) {
		c.fail()
	} else if number > 0 {
		dst = append(dst, col.Labels[number-1]...)
	}
	return dst
}

func appendSet(dst []byte, c *cursor, col *Column) []byte {
	start := len(dst)
	for members := c.uint(col.Length); members != 0; members &= members - 1 {
		if len(dst) > start {
			dst = append(dst, comma(col.Collation)...)
		}
		dst = appendLabel(dst, c, col, uint64(bits.TrailingZeros64(members))+1)
	}
	return dst
}

// comma returns a comma in the character set of a collation.
func comma(collation uint16) string {
	const noPad, uca1400 = 1024, 2048 // MariaDB adds the first to an id, and has 256 ids for each character set from the second on
	id := collation
	if id < uca1400 {
		id &^= noPad
	}
	within := func(first, last uint16) bool { return id >= first && id <= last }
	switch {
	case id == 35, id == 90, within(128, 159), within(640, 671), within(2560, 2815): // ucs2
		return "\x00,"
	case id == 54, id == 55, within(101, 124), within(672, 703), within(2816, 3071): // utf16
		return "\x00,"
	case id == 56, id == 62: // utf16le
		return ",\x00"
	case id == 60, id == 61, within(160, 183), within(736, 767), within(3072, 3327): // utf32
		return "\x00\x00\x00,"
	}
	return ","
}
