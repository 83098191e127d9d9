package binlog

import "strconv"

// A decimal is stored in big-endian groups of nine digits, counted from the point. The groups at both ends may be shorter.
// The first bit is inverted, and in a negative number then all bits.
const (
	groupDigits  = 9
	precisionMax = 81 // of a value in JSON; a column has 65
)

var (
	groupSizes = [groupDigits + 1]int{0, 1, 1, 2, 2, 3, 3, 4, 4, 4}
	powersOf10 = [groupDigits + 1]uint64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9}
)

func validDecimal(precision, scale int) bool {
	return precision > 0 && precision <= precisionMax && scale <= precision
}

func appendDecimal(dst []byte, c *cursor, precision, scale int) []byte {
	negative := c.more() && c.rest[0]&0x80 == 0
	if negative {
		dst = append(dst, '-')
	}
	signBit := uint64(1)
	group := func(digits int) uint64 {
		size := groupSizes[digits]
		n := c.bigEndian(size) ^ signBit<<(8*size-1)
		signBit = 0
		if negative {
			n ^= 1<<(8*size) - 1
		}
		if n >= powersOf10[digits] {
			c.fail()
		}
		return n
	}
	start := len(dst)
	for left := precision - scale; left > 0; {
		digits := (left-1)%groupDigits + 1
		if n := group(digits); len(dst) > start {
			dst = appendDigits(dst, n, digits)
		} else if n > 0 {
			dst = strconv.AppendUint(dst, n, 10)
		}
		left -= digits
	}
	if len(dst) == start {
		dst = append(dst, '0')
	}
	if scale > 0 {
		dst = append(dst, '.')
	}
	for left := scale; left > 0; left -= groupDigits {
		digits := min(left, groupDigits)
		dst = appendDigits(dst, group(digits), digits)
	}
	return dst
}

// appendDigits appends the last digits of n, with leading zeros. It takes nine at most.
func appendDigits(dst []byte, n uint64, digits int) []byte {
	start := len(dst)
	dst = append(dst, "000000000"[:digits]...)
	for i := len(dst) - 1; i >= start; i-- {
		dst[i] += byte(n % 10)
		n /= 10
	}
	return dst
}
