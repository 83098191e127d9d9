package columns

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	magic = "PAR1"
	// createdBy has the form that parquet-java requires before it trusts the bounds of decimals. It names no release, so that the
	// bytes of a file stay the same.
	createdBy = "millrace version 1.0.0"
	// maxGroups is what the ordinal of a row group can count. Arrow's reader for Rust refuses a file with more.
	maxGroups = math.MaxInt16
)

// file writes the parts of a Parquet file:
//
//	PAR1   row group …   column index …   offset index …   footer   length of the footer   PAR1
//	       a chunk for   bounds of pages  places of pages  Thrift   uint32
//	       each column
//
// parquet-go has the structures, the encodings and the codecs. Its writer is not used, because that package takes a twentieth of the whole build.
type file struct {
	out    io.Writer
	offset int64
	err    error // of the first write that failed; nothing is written after it

	layout *Layout
	codec  compress.Codec
	groups []format.RowGroup
	// indexes and offsets have an element for each chunk of groups, in order. An index without pages is not written.
	indexes []format.ColumnIndex
	offsets []format.OffsetIndex
	// unbounded marks each column that has a chunk without bounds. The bounds of its other chunks are then left out too. Without that: 1.
	// one row group has a NaN, 2. DataFusion takes the bounds of the others for those of the file, 3. a filter skips the file, and max() is
	// wrong.
	unbounded []bool
	totals    []totals // of each column; nil unless the layout is for Iceberg
}

func newFile(out io.Writer, layout *Layout, codec compress.Codec) *file {
	f := &file{out: out, layout: layout, codec: codec, unbounded: make([]bool, len(layout.leaves))}
	if layout.typing == ForIceberg {
		f.totals = make([]totals, len(layout.leaves))
	}
	f.write([]byte(magic))
	return f
}

func (f *file) write(b []byte) {
	if f.err == nil {
		_, f.err = f.out.Write(b)
		f.offset += int64(len(b))
	}
}

func encode(dst *bytes.Buffer, structure any) error {
	return thrift.NewEncoder(new(thrift.CompactProtocol).NewWriter(dst)).Encode(structure)
}

// writeThrift writes a Thrift structure, and returns its offset and length in the file.
func (f *file) writeThrift(structure any) (offset int64, length int32) {
	var b bytes.Buffer
	if f.err == nil {
		f.err = encode(&b, structure)
	}
	offset = f.offset
	f.write(b.Bytes())
	return offset, int32(b.Len())
}

// writeGroup writes entries as one row group.
func (f *file) writeGroup(entries []byte) error {
	if len(entries) == 0 {
		return f.err
	}
	if len(f.groups) == maxGroups {
		return fmt.Errorf("a Parquet file holds at most %d row groups; write smaller files", maxGroups)
	}
	chunks, err := f.spread(entries)
	if err != nil {
		return err
	}
	group := format.RowGroup{FileOffset: f.offset, NumRows: chunks[0].rows, Ordinal: int16(len(f.groups))}
	group.Columns = make([]format.ColumnChunk, len(chunks))
	for i := range chunks {
		m := f.writeChunk(&chunks[i])
		f.unbounded[i] = f.unbounded[i] || chunks[i].order == nil
		if f.totals != nil {
			f.totals[i].add(&chunks[i])
		}
		group.Columns[i].MetaData = m
		group.TotalByteSize += m.TotalUncompressedSize
		group.TotalCompressedSize += m.TotalCompressedSize
	}
	f.groups = append(f.groups, group)
	return f.err
}

// spread sorts the cells of entries into the pages of their columns.
func (f *file) spread(entries []byte) ([]chunk, error) {
	chunks := make([]chunk, len(f.layout.leaves))
	for i, leaf := range f.layout.leaves {
		chunks[i].leaf, chunks[i].order = leaf, leaf.column.order()
		if f.totals != nil && leaf.column.physical == format.ByteArray {
			chunks[i].text = new(bounds)
		}
	}
	pageBytes := min(max(len(entries)/len(chunks)/4, 4<<10), 256<<10)
	pages := pager{codec: f.codec}
	for len(entries) > 0 {
		var next cell
		next, entries = f.layout.nextCell(entries)
		c := &chunks[next.column]
		if beginsRow := next.repeated == 0; beginsRow && c.open.size() >= pageBytes {
			if err := pages.closePage(c); err != nil {
				return nil, err
			}
		}
		c.add(next.repeated, next.defined, next.value)
	}
	for i := range chunks {
		if err := pages.closePage(&chunks[i]); err != nil {
			return nil, err
		}
		chunks[i].open = page{}
	}
	return chunks, nil
}

func (f *file) writeChunk(c *chunk) format.ColumnMetaData {
	m := c.metadata
	m.Type, m.Codec, m.DataPageOffset = c.leaf.column.physical, f.codec.CompressionCodec(), f.offset
	m.Encoding = []format.Encoding{format.Plain, format.RLE}
	m.EncodingStats = []format.PageEncodingStats{{PageType: format.DataPage, Encoding: format.Plain, Count: int32(len(c.pages))}}
	for i, stored := range c.pages {
		c.offsets.PageLocations[i].Offset += m.DataPageOffset
		f.write(stored)
	}
	if c.order == nil {
		c.index = format.ColumnIndex{}
	} else {
		m.Statistics.MinValue, m.Statistics.MaxValue = c.leaf.column.stored(c.statistics)
	}
	f.indexes, f.offsets = append(f.indexes, c.index), append(f.offsets, c.offsets)
	return m
}

// close writes the indexes and the footer.
func (f *file) close(metadata map[string]string) error {
	elements, paths := f.layout.describe()
	footer := format.FileMetaData{Version: 2, Schema: elements, RowGroups: f.groups, CreatedBy: createdBy}
	var chunks []*format.ColumnChunk
	for _, group := range f.groups {
		footer.NumRows += group.NumRows
		for i := range group.Columns {
			m := &group.Columns[i].MetaData
			m.PathInSchema = paths[i]
			if f.unbounded[i] {
				m.Statistics.MinValue, m.Statistics.MaxValue = nil, nil
			}
			chunks = append(chunks, &group.Columns[i])
		}
	}
	for i, c := range chunks {
		if len(f.indexes[i].NullPages) > 0 {
			c.ColumnIndexOffset, c.ColumnIndexLength = f.writeThrift(&f.indexes[i])
		}
	}
	for i, c := range chunks {
		c.OffsetIndexOffset, c.OffsetIndexLength = f.writeThrift(&f.offsets[i])
	}
	footer.ColumnOrders = slices.Repeat([]format.ColumnOrder{{Value: &format.TypeDefinedOrder{}}}, len(paths))
	if f.layout.spark != "" {
		footer.KeyValueMetadata = []format.KeyValue{{Key: sparkKey, Value: f.layout.spark}}
	}
	if f.layout.typing == ByLogicalType {
		footer.KeyValueMetadata = append(footer.KeyValueMetadata, format.KeyValue{Key: typingKey, Value: "true"})
	}
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		footer.KeyValueMetadata = append(footer.KeyValueMetadata, format.KeyValue{Key: key, Value: metadata[key]})
	}
	_, length := f.writeThrift(&footer)
	f.write(append(binary.LittleEndian.AppendUint32(nil, uint32(length)), magic...))
	return f.err
}
