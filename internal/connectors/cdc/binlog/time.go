package binlog

import "time"

const (
	microDigits = 6
	microBits   = 24
	clockBits   = 17 + microBits
)

// packedTime is MySQL's number for a DATETIME or a TIME. A TIME has no date and more bits for its hours, and can be negative.
//
//	year * 13 + month (17 bits) │ day (5) │ hour (5) │ minute (6) │ second (6) │ microseconds (24)
type packedTime int64

// packedTime reads a column's value: one big-endian number with an inverted first bit. It has size bytes up to the seconds, and
// one more for every two digits of the scale.
func (c *cursor) packedTime(size, scale int) packedTime {
	fractionSize, unit := fractionOf(scale)
	size += fractionSize
	n, sign := int64(c.bigEndian(size)-1<<(8*size-1)), int64(1)
	if n < 0 {
		n, sign = -n, -1
	}
	whole, fraction := n>>(8*fractionSize), n&(1<<(8*fractionSize)-1)
	return packedTime(sign * (whole<<microBits | fraction*unit))
}

// fractionOf returns the bytes of a fraction of a second, and its unit in microseconds.
func fractionOf(scale int) (size int, unit int64) {
	size = (scale + 1) / 2
	return size, int64(powersOf10[microDigits-2*size])
}

// timestamp reads big-endian seconds since 1970 and their fraction. 0 is the zero date.
func (c *cursor) timestamp(scale int) packedTime {
	fractionSize, unit := fractionOf(scale)
	seconds, micros := int64(c.bigEndian(4)), int64(c.bigEndian(fractionSize))*unit
	if seconds == 0 && micros == 0 {
		return 0
	}
	t := time.Unix(seconds, 0).UTC()
	year, month, day := t.Date()
	hour, minute, second := t.Clock()
	date, clock := (year*13+int(month))<<5|day, hour<<12|minute<<6|second
	return packedTime(int64(date)<<clockBits | int64(clock)<<microBits | micros)
}

func (t packedTime) appendDateTime(dst []byte, scale int) []byte {
	clock := t & (1<<clockBits - 1)
	return clock.appendTime(append(t.appendDate(dst), ' '), scale)
}

func (t packedTime) appendDate(dst []byte) []byte {
	date := uint64(t) >> clockBits
	return appendDate(dst, date>>5/13, date>>5%13, date&31)
}

func (t packedTime) appendTime(dst []byte, scale int) []byte {
	if t < 0 {
		dst = append(dst, '-')
		t = -t
	}
	clock, micros := uint64(t)>>microBits, uint64(t)&(1<<microBits-1)
	hour := clock >> 12
	if hour >= 100 {
		dst = appendDigits(dst, hour/100, 1)
	}
	dst = append(appendPair(dst, hour%100), ':')
	dst = append(appendPair(dst, clock>>6&63), ':')
	dst = appendPair(dst, clock&63)
	if scale == 0 {
		return dst
	}
	return appendDigits(append(dst, '.'), micros/powersOf10[microDigits-scale], scale)
}

func appendDate(dst []byte, year, month, day uint64) []byte {
	dst = append(appendDigits(dst, year, 4), '-')
	dst = append(appendPair(dst, month), '-')
	return appendPair(dst, day)
}

func appendPair(dst []byte, n uint64) []byte { return append(dst, '0'+byte(n/10), '0'+byte(n%10)) }
