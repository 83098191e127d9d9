package binlog

import (
	"bytes"
	"fmt"
	"io"

	"github.com/klauspost/compress/flate"
)

// deflated is a statement, rows or a value that MariaDB has compressed.
//
//	bits 1000 │ bit: without zlib's header │ 3 bits: n │ inflated size (n, big-endian) │ optional header (2) │ DEFLATE
type deflated struct {
	size int
	data []byte
}

// deflated reads the rest of c. If that is malformed, inflate fails.
func (c *cursor) deflated() deflated {
	const method, bare, ratioMax = 8, 8, 1032
	first := c.int(1)
	size := c.bigEndian(first & 7)
	if first&bare == 0 {
		c.take(2)
	}
	if first>>4 != method || size > ratioMax*uint64(len(c.rest)) {
		return deflated{}
	}
	return deflated{int(size), c.rest}
}

// inflater keeps the tables and the window of a decompressor.
type inflater struct {
	from  bytes.Reader
	flate io.Reader
}

// inflate fills dst with the first bytes of d.
func (z *inflater) inflate(dst []byte, d deflated) error {
	if len(d.data) == 0 {
		return errMalformed
	}
	z.from.Reset(d.data)
	defer z.from.Reset(nil)
	if z.flate == nil {
		z.flate = flate.NewReader(&z.from)
	} else if err := z.flate.(flate.Resetter).Reset(&z.from, nil); err != nil {
		return err
	}
	if _, err := io.ReadFull(z.flate, dst); err != nil {
		return fmt.Errorf("%w: zlib: %v", ErrCorrupt, err)
	}
	return nil
}
