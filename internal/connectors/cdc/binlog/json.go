package binlog

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"
)

// The types in MySQL's binary JSON. A word has 2 bytes in a small container, and 4 in a large one. Offsets count from its start.
//
//	document    type (1) │ value
//	container   count (word) │ size (word) │ of an object, for each key: offset (word), length (2) │
//	            for each value: type (1), and the value if it fits, or else its offset (word) │ keys │ values
//	string      length (varint) │ UTF-8
//	opaque      type of a column (1) │ length (varint) │ bytes
const (
	jsonSmallObject = iota
	jsonLargeObject
	jsonSmallArray
	jsonLargeArray
	jsonLiteral
	jsonInt16
	jsonUint16
	jsonInt32
	jsonUint32
	jsonInt64
	jsonUint64
	jsonDouble
	jsonString
	jsonOpaque = 15
)

// jsonDepthMax is above the server's limit of 100.
const jsonDepthMax = 128

var jsonLiterals = [...]string{"null", "true", "false"}

// jsonPrinter writes binary JSON as the server prints it.
type jsonPrinter struct {
	out      []byte
	measures bool // out keeps only the last piece
	dropped  int  // the bytes before that piece
	// budget is the size of the document less the entries and strings that were printed. It ends a document whose offsets point at the
	// same bytes many times. It is negative after any fault.
	budget int
}

func (p *jsonPrinter) document(b []byte) error {
	if len(b) == 0 { // a NOT NULL column that got no value
		b = []byte{jsonLiteral, 0}
	}
	p.budget = len(b)
	p.value(int(b[0]), b[1:], 0)
	if p.budget < 0 {
		return errMalformed
	}
	return nil
}

func (p *jsonPrinter) write(text string) { p.out = append(p.out, text...) }

func (p *jsonPrinter) endPiece() {
	if p.measures {
		p.dropped += len(p.out)
		p.out = p.out[:0]
	}
}

// value prints the value at the start of b.
func (p *jsonPrinter) value(kind int, b []byte, depth int) {
	p.endPiece()
	c := cursor{rest: b}
	switch kind {
	case jsonSmallObject, jsonLargeObject, jsonSmallArray, jsonLargeArray:
		p.container(kind, b, depth)
	case jsonLiteral:
		p.write(jsonLiterals[c.below(len(jsonLiterals))])
	case jsonInt16, jsonInt32, jsonInt64:
		p.out = strconv.AppendInt(p.out, c.signed(jsonIntegerSize(kind)), 10)
	case jsonUint16, jsonUint32, jsonUint64:
		p.out = strconv.AppendUint(p.out, c.uint(jsonIntegerSize(kind)), 10)
	case jsonDouble:
		p.double(math.Float64frombits(c.uint(8)))
	case jsonString:
		p.quote(c.jsonBytes())
	case jsonOpaque:
		p.opaque(Type(c.uint(1)), c.jsonBytes())
	default:
		c.fail()
	}
	p.require(!c.bad)
}

func (p *jsonPrinter) require(valid bool) bool {
	if !valid {
		p.budget = -1
	}
	return p.budget >= 0
}

func jsonIntegerSize(kind int) int { return 2 << ((kind - jsonInt16) / 2) }

func (c *cursor) jsonBytes() []byte {
	length, size := binary.Uvarint(c.rest)
	if size <= 0 {
		c.fail()
	}
	c.take(size)
	return c.take(int(length))
}

func (p *jsonPrinter) container(kind int, b []byte, depth int) {
	word, lastInline := 2, jsonUint16
	if kind == jsonLargeObject || kind == jsonLargeArray {
		word, lastInline = 4, jsonUint32
	}
	entries := cursor{rest: b}
	count, size := entries.int(word), entries.int(word)
	brackets, keys := "[]", cursor{}
	if kind <= jsonLargeObject {
		brackets = "{}"
		keys.rest = entries.take(count * (word + 2))
	}
	entries.rest = entries.take(count * (1 + word))
	p.budget -= len(entries.rest)
	if !p.require(!entries.bad && uint(size) <= uint(len(b)) && depth < jsonDepthMax) {
		return
	}
	from := func(offset int) []byte { return b[min(uint(offset), uint(size)):size] }
	p.write(brackets[:1])
	for i := 0; i < count && p.budget >= 0; i++ {
		if i > 0 {
			p.write(", ")
		}
		if keys.more() {
			key := cursor{rest: from(keys.int(word))}
			p.quote(key.take(keys.int(2)))
			p.require(!key.bad)
			p.write(": ")
		}
		if kind := entries.int(1); kind >= jsonLiteral && kind <= lastInline {
			p.value(kind, entries.take(word), depth+1)
		} else {
			p.value(kind, from(entries.int(word)), depth+1)
		}
	}
	p.write(brackets[1:])
}

func (p *jsonPrinter) quote(text []byte) {
	p.budget -= len(text)
	p.write(`"`)
	for piece := range slices.Chunk(text, smallSize) {
		p.endPiece()
		p.out = appendEscaped(p.out, piece)
	}
	p.write(`"`)
}

func appendEscaped(dst, text []byte) []byte {
	start := 0
	for i, b := range text {
		if b >= ' ' && b != '"' && b != '\\' {
			continue
		}
		dst = append(dst, text[start:i]...)
		start = i + 1
		if short := strings.IndexByte("\"\\\b\f\n\r\t", b); short >= 0 {
			dst = append(dst, '\\', `"\bfnrt`[short])
		} else {
			dst = hex.AppendEncode(append(dst, `\u00`...), text[i:i+1])
		}
	}
	return append(dst, text[start:]...)
}

// double prints a number that never looks like an integer.
func (p *jsonPrinter) double(f float64) {
	size, whole := math.Abs(f), f == math.Trunc(f)
	if !p.require(size <= math.MaxFloat64) {
		return
	}
	if size == 0 || size >= 1e-15 && (size < 1e15 || !whole) {
		p.out = strconv.AppendFloat(p.out, f, 'f', -1, 64)
		if whole {
			p.write(".0")
		}
		return
	}
	var buffer [32]byte
	before, after, _ := bytes.Cut(strconv.AppendFloat(buffer[:0], f, 'e', -1, 64), []byte("+"))
	p.out = append(append(p.out, before...), after...)
}

// opaque prints a value of an SQL type.
func (p *jsonPrinter) opaque(kind Type, b []byte) {
	c := cursor{rest: b}
	switch kind {
	case Decimal:
		p.budget -= len(b)
		if precision, scale := c.int(1), c.int(1); p.require(validDecimal(precision, scale)) {
			p.out = appendDecimal(p.out, &c, precision, scale)
		}
	case Date:
		p.out = append(packedTime(c.uint(8)).appendDate(append(p.out, '"')), '"')
	case oldTime:
		p.out = append(packedTime(c.uint(8)).appendTime(append(p.out, '"'), microDigits), '"')
	case oldDateTime, oldTimestamp:
		p.out = append(packedTime(c.uint(8)).appendDateTime(append(p.out, '"'), microDigits), '"')
	case oldVarChar:
		p.quote(b)
	default:
		p.base64(kind, b)
	}
	p.require(!c.bad)
}

func (p *jsonPrinter) base64(kind Type, b []byte) {
	const lineSize = 57 // 76 characters
	p.budget -= len(b)
	p.write(`"base64:type`)
	p.out = append(strconv.AppendUint(p.out, uint64(kind), 10), ':')
	separator := ""
	for line := range slices.Chunk(b, lineSize) {
		p.endPiece()
		p.out = base64.StdEncoding.AppendEncode(append(p.out, separator...), line)
		separator = `\n`
	}
	p.write(`"`)
}
