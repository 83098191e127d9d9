package columns

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"

	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// chunk collects the pages of one column in one row group.
type chunk struct {
	leaf  *node
	order func(a, b []byte) int // nil: the chunk has no bounds
	open  page

	pages      [][]byte // the closed pages with their headers
	rows       int64    // in them
	statistics bounds   // of them
	nans       int64
	text       *bounds // of all values of text or bytes, which point into the entries; nil if nobody needs them
	metadata   format.ColumnMetaData
	index      format.ColumnIndex
	offsets    format.OffsetIndex // from the start of the chunk
}

// page has the cells of whole rows.
type page struct {
	repeated, defined []byte // the repetition and definition levels; each is empty if its maximum level is 0
	values            []byte // as in PLAIN, but a boolean has a byte
	cells, nulls      int
	rows              int64
	bounds
}

// bounds are Parquet's min and max statistics. They are nil if there is no value.
type bounds struct{ lowest, greatest []byte }

func (b *bounds) include(value []byte, order func(a, b []byte) int) {
	switch {
	case b.lowest == nil:
		b.lowest, b.greatest = value, value
	case order(value, b.greatest) > 0:
		b.greatest = value
	case order(value, b.lowest) < 0:
		b.lowest = value
	}
}

func (p *page) size() int { return len(p.repeated) + len(p.defined) + len(p.values) }

// add adds a cell to the open page. The value must stay unchanged until the page is closed.
func (c *chunk) add(repeated, defined byte, value []byte) {
	p := &c.open
	p.cells++
	if repeated == 0 {
		p.rows++
	}
	if c.leaf.repeated > 0 {
		p.repeated = append(p.repeated, repeated)
	}
	if c.leaf.defined > 0 {
		p.defined = append(p.defined, defined)
	}
	if defined != c.leaf.defined {
		p.nulls++
		return
	}
	if c.leaf.column.physical == format.ByteArray {
		p.values = binary.LittleEndian.AppendUint32(p.values, uint32(len(value)))
	}
	p.values = append(p.values, value...)
	if c.leaf.column.isFloat() && math.IsNaN(floatOf(value)) {
		c.nans++
		c.order = nil // readers sort NaN in different positions, and would skip it by bounds that leave it out
	}
	if c.order != nil {
		p.include(value, c.order)
	} else if c.text != nil {
		c.text.include(value, bytes.Compare)
	}
}

// pager closes pages. Its buffers serve all columns.
type pager struct {
	codec                    compress.Codec
	levels, body, compressed []byte
	header                   bytes.Buffer
}

// closePage appends the open page to the chunk. It is a data page of version 1, which all readers know:
//
//	header   length  repetition levels   length  definition levels   values
//	Thrift   uint32  RLE                 uint32  RLE                 PLAIN
//	         └────────────────────── compressed ──────────────────────────┘
func (g *pager) closePage(c *chunk) (err error) {
	p := &c.open
	g.body = g.body[:0]
	if err := g.appendLevels(p.repeated, c.leaf.repeated); err != nil {
		return err
	}
	if err := g.appendLevels(p.defined, c.leaf.defined); err != nil {
		return err
	}
	if c.leaf.column.physical == format.Boolean {
		g.body = appendBits(g.body, p.values)
	} else {
		g.body = append(g.body, p.values...)
	}
	if len(g.body) > maxPageBytes {
		return fmt.Errorf("the column %s has more than %d bytes in one record", c.leaf.name, maxPageBytes)
	}
	if g.compressed, err = g.codec.Encode(g.compressed[:0], g.body); err != nil {
		return err
	}
	g.header.Reset()
	err = encode(&g.header, &format.PageHeader{
		Type:                 format.DataPage,
		UncompressedPageSize: int32(len(g.body)),
		CompressedPageSize:   int32(len(g.compressed)),
		CRC:                  int32(crc32.ChecksumIEEE(g.compressed)),
		DataPageHeader: thrift.New(format.DataPageHeader{
			NumValues: int32(p.cells), Encoding: format.Plain, DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
			Statistics: format.Statistics{NullCount: int64(p.nulls)},
		}),
	})
	if err != nil {
		return err
	}
	c.keep(slices.Concat(g.header.Bytes(), g.compressed), g.header.Len()+len(g.body))
	return nil
}

// maxPageBytes leaves space for what compression may add to a page, whose sizes have 31 bits.
const maxPageBytes = 1 << 30

func (g *pager) appendLevels(levels []byte, highest byte) (err error) {
	if highest == 0 {
		return nil
	}
	encoding := rle.Encoding{BitWidth: bits.Len8(highest)}
	g.levels, err = encoding.EncodeLevels(g.levels, levels)
	g.body = append(binary.LittleEndian.AppendUint32(g.body, uint32(len(g.levels))), g.levels...)
	return err
}

// appendBits packs booleans, the first one into the lowest bit.
func appendBits(dst, booleans []byte) []byte {
	for i, b := range booleans {
		if i%8 == 0 {
			dst = append(dst, 0)
		}
		dst[len(dst)-1] |= b << (i % 8)
	}
	return dst
}

// keep adds the bytes of the open page to the chunk and its indexes, and opens the next page.
func (c *chunk) keep(stored []byte, uncompressedSize int) {
	p := &c.open
	c.pages = append(c.pages, stored)
	c.offsets.PageLocations = append(c.offsets.PageLocations, format.PageLocation{
		Offset: c.metadata.TotalCompressedSize, CompressedPageSize: int32(len(stored)), FirstRowIndex: c.rows,
	})
	c.rows += p.rows
	c.metadata.NumValues += int64(p.cells)
	c.metadata.Statistics.NullCount += int64(p.nulls)
	c.metadata.TotalCompressedSize += int64(len(stored))
	c.metadata.TotalUncompressedSize += int64(uncompressedSize)
	if c.order != nil {
		lowest, greatest := c.leaf.column.stored(p.bounds)
		c.index.NullPages = append(c.index.NullPages, p.lowest == nil)
		c.index.NullCounts = append(c.index.NullCounts, int64(p.nulls))
		c.index.MinValues, c.index.MaxValues = append(c.index.MinValues, lowest), append(c.index.MaxValues, greatest)
		if p.lowest != nil {
			c.statistics.include(lowest, c.order)
			c.statistics.include(greatest, c.order)
		}
	}
	*p = page{repeated: p.repeated[:0], defined: p.defined[:0], values: p.values[:0]}
}

// stored returns a copy of bounds for the file. Parquet wants a zero as -0 at the lower end, and as +0 at the upper one.
func (t columnType) stored(b bounds) (lowest, greatest []byte) {
	lowest, greatest = bytes.Clone(b.lowest), bytes.Clone(b.greatest)
	if lowest == nil || !t.isFloat() {
		return lowest, greatest
	}
	const sign = 0x80 // in the last byte
	if floatOf(lowest) == 0 {
		lowest[len(lowest)-1] = sign
	}
	if floatOf(greatest) == 0 {
		greatest[len(greatest)-1] = 0
	}
	return lowest, greatest
}
