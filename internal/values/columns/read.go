package columns

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"

	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

var errDamaged = errors.New("the Parquet file is damaged")

// ReadEntries calls use with the entry of each row of a file that a [Writer] has written with the same layout. The entry is valid
// during the call. It holds one compressed row group in memory, and one page of each column.
func (l *Layout) ReadEntries(r io.ReaderAt, size int64, use func(entry []byte) error) error {
	footer, err := readFooter(r, size)
	if err != nil {
		return err
	}
	if elements, _ := l.describe(); footer.CreatedBy != createdBy || !sameSchema(footer.Schema, elements) {
		return errors.New("the Parquet file has other columns than expected, or is from another program")
	}
	var entry []byte
	for _, group := range footer.RowGroups {
		chunks, err := l.openGroup(r, size, group)
		if err != nil {
			return err
		}
		for range group.NumRows {
			entry = entry[:0]
			for i := range chunks {
				if entry, err = chunks[i].appendRow(entry, i); err != nil {
					return fmt.Errorf("the column %s: %w", l.leaves[i].name, err)
				}
			}
			if err := use(entry); err != nil {
				return err
			}
		}
		for _, c := range chunks {
			if len(c.stored) > 0 || c.next < c.cells {
				return errDamaged
			}
		}
	}
	return nil
}

func sameSchema(a, b []format.SchemaElement) bool {
	var x, y bytes.Buffer
	return encode(&x, &format.FileMetaData{Schema: a}) == nil && encode(&y, &format.FileMetaData{Schema: b}) == nil && bytes.Equal(x.Bytes(), y.Bytes())
}

func (l *Layout) openGroup(r io.ReaderAt, size int64, group format.RowGroup) ([]chunkReader, error) {
	if len(group.Columns) != len(l.leaves) || len(l.leaves) == 0 {
		return nil, errDamaged
	}
	chunks := make([]chunkReader, len(l.leaves))
	for i, column := range group.Columns {
		m, c := column.MetaData, &chunks[i]
		for _, known := range Codecs {
			if known.codec.CompressionCodec() == m.Codec {
				c.codec = known.codec
			}
		}
		if c.codec == nil || m.DataPageOffset < 0 || m.TotalCompressedSize < 0 || m.TotalCompressedSize > size {
			return nil, errDamaged
		}
		size -= m.TotalCompressedSize
		c.leaf, c.stored = l.leaves[i], make([]byte, m.TotalCompressedSize)
		if n, err := r.ReadAt(c.stored, m.DataPageOffset); n < len(c.stored) {
			return nil, err
		}
	}
	return chunks, nil
}

// chunkReader reads what a chunk has written.
type chunkReader struct {
	leaf   *node
	codec  compress.Codec
	stored []byte // the pages that are still closed

	body              []byte // of the open page
	repeated, defined []byte // its levels; each is empty if its maximum level is 0
	values            []byte // those that remain
	next, cells       int
	booleans          int // that were taken from the first byte of values
}

// appendRow appends the cells of the next row. A page has whole rows.
func (c *chunkReader) appendRow(entry []byte, column int) (_ []byte, err error) {
	if c.next == c.cells {
		if err := c.openPage(); err != nil {
			return nil, err
		}
	}
	level := func(levels []byte) byte {
		if len(levels) == 0 {
			return 0
		}
		return levels[c.next]
	}
	if level(c.repeated) != 0 {
		return nil, errDamaged
	}
	for first := c.next; c.next < c.cells && (c.next == first || level(c.repeated) != 0); c.next++ {
		entry = append(binary.AppendUvarint(entry, uint64(column)), level(c.repeated), level(c.defined))
		if level(c.defined) == c.leaf.defined {
			if entry, err = c.appendValue(entry); err != nil {
				return nil, err
			}
		}
	}
	return entry, nil
}

func (c *chunkReader) appendValue(entry []byte) ([]byte, error) {
	size := c.leaf.column.length
	switch physical := c.leaf.column.physical; {
	case physical == format.Boolean && len(c.values) > 0:
		entry = append(entry, 1, c.values[0]>>c.booleans&1)
		if c.booleans++; c.booleans == 8 {
			c.values, c.booleans = c.values[1:], 0
		}
		return entry, nil
	case physical == format.Int32, physical == format.Float:
		size = 4
	case physical == format.Int64, physical == format.Double:
		size = 8
	case physical == format.ByteArray && len(c.values) >= 4:
		size, c.values = int(binary.LittleEndian.Uint32(c.values)), c.values[4:]
	case physical != format.FixedLenByteArray:
		return nil, errDamaged
	}
	if size < 0 || size > len(c.values) {
		return nil, errDamaged
	}
	entry = append(binary.AppendUvarint(entry, uint64(size)), c.values[:size]...)
	c.values = c.values[size:]
	return entry, nil
}

// openPage undoes [pager.closePage].
func (c *chunkReader) openPage() (err error) {
	var header format.PageHeader
	rest := bytes.NewReader(c.stored)
	if thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(rest)).Decode(&header) != nil {
		return errDamaged
	}
	size, page := int(header.CompressedPageSize), header.DataPageHeader.V
	if header.Type != format.DataPage || page.Encoding != format.Plain || page.NumValues <= 0 || size < 0 || size > rest.Len() {
		return errDamaged
	}
	c.stored = c.stored[len(c.stored)-rest.Len():]
	if int32(crc32.ChecksumIEEE(c.stored[:size])) != header.CRC {
		return errDamaged
	}
	if c.body, err = c.codec.Decode(c.body[:0], c.stored[:size]); err != nil {
		return err
	}
	c.stored, c.values, c.next, c.cells, c.booleans = c.stored[size:], c.body, 0, int(page.NumValues), 0
	if c.repeated, err = c.takeLevels(c.repeated, c.leaf.repeated); err != nil {
		return err
	}
	c.defined, err = c.takeLevels(c.defined, c.leaf.defined)
	return err
}

func (c *chunkReader) takeLevels(buffer []byte, highest byte) ([]byte, error) {
	if highest == 0 {
		return nil, nil
	}
	if len(c.values) < 4 || int64(binary.LittleEndian.Uint32(c.values)) > int64(len(c.values)-4) {
		return nil, errDamaged
	}
	end := 4 + int(binary.LittleEndian.Uint32(c.values))
	encoding := rle.Encoding{BitWidth: bits.Len8(highest)}
	levels, err := encoding.DecodeLevels(buffer[:0], c.values[4:end])
	if err != nil || len(levels) < c.cells {
		return nil, errDamaged
	}
	c.values = c.values[end:]
	return levels, nil
}
