package binlog

import (
	"encoding/binary"
	"math/bits"
)

// cursor reads the fields of a body. After a field that does not fit, it is bad and returns zeros.
type cursor struct {
	rest []byte
	bad  bool
}

func (c *cursor) fail() { c.rest, c.bad = nil, true }

func (c *cursor) more() bool { return len(c.rest) > 0 }

func (c *cursor) err() error {
	if c.bad {
		return errMalformed
	}
	return nil
}

func (c *cursor) take(n int) []byte {
	if uint(n) > uint(len(c.rest)) {
		c.fail()
		return nil
	}
	taken := c.rest[:n:n]
	c.rest = c.rest[n:]
	return taken
}

// uint reads a little-endian number of up to 8 bytes.
func (c *cursor) uint(size int) (v uint64) {
	if len(c.rest) >= 8 {
		v = binary.LittleEndian.Uint64(c.rest) & (1<<uint(8*size) - 1)
		c.rest = c.rest[size:]
		return v
	}
	for i, b := range c.take(size) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

func (c *cursor) int(size int) int { return int(c.uint(size)) }

func (c *cursor) signed(size int) int64 {
	unused := 64 - 8*size
	return int64(c.uint(size)) << unused >> unused
}

func (c *cursor) bigEndian(size int) (v uint64) {
	for _, b := range c.take(size) {
		v = v<<8 | uint64(b)
	}
	return v
}

// packed reads a length-encoded number.
func (c *cursor) packed() uint64 {
	switch first := c.uint(1); first {
	case 0xfc:
		return c.uint(2)
	case 0xfd:
		return c.uint(3)
	case 0xfe:
		return c.uint(8)
	default:
		return first
	}
}

// below reads a length-encoded number that must be less than limit.
func (c *cursor) below(limit int) int {
	if n := c.packed(); n < uint64(limit) {
		return int(n)
	}
	c.fail()
	return 0
}

// field reads bytes that follow their length-encoded length.
func (c *cursor) field() []byte { return c.take(c.below(len(c.rest))) }

// varying reads a number of MySQL's serialization library. Each low bit that is set in its first byte announces one more byte.
func (c *cursor) varying() uint64 {
	first := c.uint(1)
	more := bits.TrailingZeros64(^first)
	if more == 8 {
		return c.uint(8)
	}
	return (c.uint(more)<<8 | first) >> (more + 1)
}

func bitmapSize(bits int) int { return (bits + 7) / 8 }

func isSet(bitmap []byte, i int) bool { return bitmap[i>>3]>>(i&7)&1 != 0 }
