package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// A null and an empty record have no bytes, so a short record can claim any number of values. A cursor reads at most freeValues, and
// valuesPerByte more for each byte of the record.
const freeValues, valuesPerByte = 4 << 20, 256

var (
	errShort  = errors.New("the record ends too early")
	errValues = errors.New("the record has too many values for its size")
)

// Cursor reads a record in Avro's binary encoding. After an error it returns zero values, and keeps that error.
type Cursor struct {
	rest   []byte
	err    error
	values int64 // that may still be read
	depth  int
}

// Reset moves the cursor to the beginning of a record.
func (c *Cursor) Reset(record []byte) {
	*c = Cursor{rest: record, values: freeValues + valuesPerByte*int64(len(record))}
}

// Fail ends the reading, unless it has ended already.
func (c *Cursor) Fail(err error) {
	if c.err == nil {
		c.rest, c.err = nil, err
	}
}

// Failed reports whether the reading has ended with an error.
func (c *Cursor) Failed() bool { return c.err != nil }

// InField adds the name of a field to the error. The cursor must have failed. Each enclosing record calls it as it returns.
func (c *Cursor) InField(name string) { c.err = inField(name, c.err) }

// Len returns how many bytes are unread.
func (c *Cursor) Len() int { return len(c.rest) }

// Finish returns the first error, or one for the bytes that follow the record.
func (c *Cursor) Finish() error {
	if len(c.rest) > 0 {
		c.Fail(fmt.Errorf("%d bytes follow the record", len(c.rest)))
	}
	return c.err
}

// Long reads a long.
func (c *Cursor) Long() int64 {
	if len(c.rest) > 0 && c.rest[0] < 0x80 { // most lengths and indexes have one byte
		n := int64(c.rest[0])
		c.rest = c.rest[1:]
		return n>>1 ^ -(n & 1)
	}
	n, size := binary.Varint(c.rest)
	switch {
	case size == 0:
		c.Fail(errShort)
	case size < 0:
		c.Fail(errors.New("a number has more than 64 bits"))
	default:
		c.rest = c.rest[size:]
	}
	return n
}

// Int reads an int.
func (c *Cursor) Int() int64 {
	n := c.Long()
	if n != int64(int32(n)) {
		c.Fail(fmt.Errorf("%d is too large for an int", n))
		return 0
	}
	return n
}

// Index reads the position of a symbol or of a branch, among this many. It returns -1 after an error.
func (c *Cursor) Index(count int) int {
	i := c.Long()
	if uint64(i) >= uint64(count) {
		c.Fail(fmt.Errorf("the index %d is beyond the %d symbols or branches of its type", i, count))
	}
	if c.err != nil {
		return -1
	}
	return int(i)
}

// Fixed reads this many bytes, and does not copy them. It returns nil after an error.
func (c *Cursor) Fixed(size int64) []byte {
	if uint64(size) > uint64(len(c.rest)) {
		c.Fail(errShort)
		return nil
	}
	b := c.rest[:size:size]
	c.rest = c.rest[size:]
	return b
}

// Bytes reads bytes or a string, and does not copy them.
func (c *Cursor) Bytes() []byte { return c.Fixed(c.Long()) }

// Content reads a fixed or bytes, whichever the type is.
func (c *Cursor) Content(t Type) []byte {
	if t.n.kind == "fixed" {
		return c.Fixed(int64(t.n.size))
	}
	return c.Bytes()
}

// Bool reads a boolean. As in Avro's libraries, only the byte 1 is true.
func (c *Cursor) Bool() bool {
	b := c.Fixed(1)
	return b != nil && b[0] == 1
}

// Float reads a float.
func (c *Cursor) Float() float32 {
	if b := c.Fixed(4); b != nil {
		return math.Float32frombits(binary.LittleEndian.Uint32(b))
	}
	return 0
}

// Double reads a double.
func (c *Cursor) Double() float64 {
	if b := c.Fixed(8); b != nil {
		return math.Float64frombits(binary.LittleEndian.Uint64(b))
	}
	return 0
}

// Block begins the next block of an array or a map, and returns the number of its items. It returns 0 at the end, and after an error.
func (c *Cursor) Block() int64 {
	count := c.Long()
	if count < 0 { // the size of the block follows
		count = -count
		c.Long()
	}
	if !c.spend(count) {
		return 0
	}
	return count
}

func (c *Cursor) spend(values int64) bool {
	if values < 0 || values > c.values {
		c.Fail(errValues)
	}
	c.values -= values
	return c.err == nil
}

// Enter begins a record with this many fields, or with 0 an array or a map. If it reports true, the caller reads that value, and calls Leave.
func (c *Cursor) Enter(fields int) bool {
	if c.depth == maxValueDepth {
		c.Fail(fmt.Errorf("values are nested more than %d deep", maxValueDepth))
	}
	c.depth++
	return c.spend(int64(fields))
}

// maxValueDepth bounds the recursion of a type that contains itself.
const maxValueDepth = 1000

// Leave ends what Enter has begun.
func (c *Cursor) Leave() { c.depth-- }

// Skip passes over a value.
func (c *Cursor) Skip(t Type) { c.skip(t.n) }

func (c *Cursor) skip(n *node) {
	switch n.kind {
	case "null":
	case "boolean":
		c.Fixed(1)
	case "int", "long", "enum":
		c.Long()
	case "float":
		c.Fixed(4)
	case "double":
		c.Fixed(8)
	case "string", "bytes":
		c.Bytes()
	case "fixed":
		c.Fixed(int64(n.size))
	case "union":
		if i := c.Index(len(n.branches)); i >= 0 {
			c.skip(n.branches[i])
		}
	case "array", "map":
		c.Enter(0) // after an error there is no block
		for count := c.Block(); count > 0; count = c.Block() {
			for ; count > 0 && c.err == nil; count-- {
				if n.kind == "map" {
					c.Bytes()
				}
				c.skip(n.items)
			}
		}
		c.Leave()
	default:
		if c.Enter(len(n.fields)) {
			for _, f := range n.fields {
				if !f.added {
					c.skip(f.schema)
				}
			}
			c.Leave()
		}
	}
}

// SplitBigDecimal returns the unscaled value and the scale that the bytes of a big-decimal hold.
func SplitBigDecimal(b []byte) (unscaled []byte, scale int, err error) {
	c := Cursor{rest: b}
	unscaled, scale = c.Bytes(), int(c.Int())
	if err := c.Finish(); err != nil {
		return nil, 0, fmt.Errorf("a big-decimal is invalid: %w", err)
	}
	return unscaled, scale, nil
}

func appendBytes(dst, b []byte) []byte { return append(binary.AppendVarint(dst, int64(len(b))), b...) }
