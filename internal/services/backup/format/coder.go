package format

import (
	"encoding/binary"
	"reflect"
	"slices"
	"time"
)

// coder reads or writes fields, so that one function describes a structure for both directions.
type coder struct {
	buf     []byte // the output so far, or the rest of the input
	reading bool
	memory  int // how many more bytes the items of lists may take when they are decoded
	bad     bool
}

// require marks the data as invalid unless ok.
func (c *coder) require(ok bool) { c.bad = c.bad || !ok }

// number codes a zigzag varint.
func number[T ~int | ~int32 | ~int64 | ~uint32](c *coder, v *T) {
	if !c.reading {
		c.buf = binary.AppendVarint(c.buf, int64(*v))
		return
	}
	x, n := binary.Varint(c.buf)
	if c.require(n > 0 && int64(T(x)) == x); !c.bad {
		*v, c.buf = T(x), c.buf[n:]
	}
}

// delta codes a number as its difference from base.
func (c *coder) delta(v *int64, base int64) {
	d := *v - base
	if number(c, &d); c.reading {
		*v = base + d
	}
}

func (c *coder) flag(v *bool) {
	n := 0
	if *v {
		n = 1
	}
	if number(c, &n); c.reading {
		*v = n != 0
	}
}

func (c *coder) time(v *time.Time) {
	ms := v.UnixMilli()
	if number(c, &ms); c.reading {
		*v = time.UnixMilli(ms).UTC()
	}
}

func (c *coder) take(n int) (taken []byte) {
	if c.require(0 <= n && n <= len(c.buf)); !c.bad {
		taken, c.buf = c.buf[:n], c.buf[n:]
	}
	return taken
}

func (c *coder) fixed(v []byte) {
	if c.reading {
		copy(v, c.take(len(v)))
	} else {
		c.buf = append(c.buf, v...)
	}
}

func (c *coder) text(v *string) {
	n := len(*v)
	if number(c, &n); c.reading {
		*v = string(c.take(n))
	} else {
		c.buf = append(c.buf, *v...)
	}
}

// list codes a count and the items. A reader charges their memory before it allocates it.
func list[T any](c *coder, v *[]T, item func(*T)) {
	n, size := len(*v), int(reflect.TypeFor[T]().Size())
	number(c, &n)
	c.require(0 <= n && n <= c.memory/size && (!c.reading || n <= len(c.buf)))
	if c.bad {
		return
	}
	c.memory -= n * size
	if c.reading {
		*v = slices.Grow(*v, n)
	}
	for i := 0; i < n && !c.bad; i++ {
		if c.reading {
			var zero T
			*v = append(*v, zero)
		}
		item(&(*v)[i])
	}
}
