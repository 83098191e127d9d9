package columns

import (
	"encoding/binary"
	"io"

	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/compress/brotli"
	"github.com/parquet-go/parquet-go/compress/gzip"
	"github.com/parquet-go/parquet-go/compress/lz4"
	"github.com/parquet-go/parquet-go/compress/snappy"
	"github.com/parquet-go/parquet-go/compress/uncompressed"
	"github.com/parquet-go/parquet-go/compress/zstd"
)

// Codec is a compression of pages.
type Codec struct {
	Extension string // of the names of files
	codec     compress.Codec
}

// Codecs has the codecs by their names.
var Codecs = map[string]Codec{
	"none":   {".parquet", &uncompressed.Codec{}},
	"snappy": {".snappy.parquet", &snappy.Codec{}},
	"gzip":   {".gz.parquet", &gzip.Codec{Level: gzip.DefaultCompression}},
	"zstd":   {".zstd.parquet", &zstd.Codec{Level: zstd.DefaultLevel}},
	"lz4":    {".lz4.parquet", &lz4.Codec{Level: lz4.DefaultLevel}},
	"brotli": {".br.parquet", &brotli.Codec{Quality: brotli.DefaultQuality, LGWin: brotli.DefaultLGWin}},
}

const (
	// smallEntryBytes is the size up to which an entry needs no memory besides the buffers of the columns.
	smallEntryBytes = 32 << 10
	// columnBytes is the memory for the buffers of a column.
	columnBytes = 32 << 10
)

// Writer writes one file. Its bytes depend only on the entries and the fields here.
type Writer struct {
	Out        io.Writer
	Layout     *Layout
	Codec      Codec
	GroupBytes int               // a row group ends when its entries have this size
	Metadata   map[string]string // for the footer
	Reserve    Reserve           // is called before a row group is written; may be nil

	pending []byte // the entries of the open row group
	largest int    // the highest cost of one of them
	file    *file  // nil before the first row group
}

// Write adds one entry of the layout.
func (w *Writer) Write(entry []byte) (int, error) {
	if len(entry) > smallEntryBytes {
		w.largest = max(w.largest, cost(w.Layout.cells(entry), len(entry)))
	}
	if w.pending = append(w.pending, entry...); len(w.pending) >= w.GroupBytes {
		return len(entry), w.writeGroup()
	}
	return len(entry), nil
}

// SetCapacity replaces the buffer of the open row group, which the writer otherwise keeps, with one of n bytes.
func (w *Writer) SetCapacity(n int) { w.pending = append(make([]byte, 0, n), w.pending...) }

// Buffered returns the memory of the open row group.
func (w *Writer) Buffered() int { return cap(w.pending) }

// Flush ends the open row group, and frees its buffer.
func (w *Writer) Flush() error {
	defer w.SetCapacity(0)
	return w.writeGroup()
}

// Close writes the last row group and the footer.
func (w *Writer) Close() error {
	if err := w.writeGroup(); err != nil {
		return err
	}
	return w.file.close(w.Metadata)
}

func (w *Writer) writeGroup() error {
	if w.Reserve != nil {
		if err := w.Reserve(len(w.pending) + w.largest + len(w.Layout.leaves)*columnBytes); err != nil {
			return err
		}
	}
	if w.file == nil {
		w.file = newFile(w.Out, w.Layout, w.Codec.codec)
	}
	err := w.file.writeGroup(w.pending)
	w.pending, w.largest = w.pending[:0], 0
	return err
}

// cell is a value or a null of an entry.
type cell struct {
	column            int
	repeated, defined byte
	value             []byte
}

// nextCell returns the first cell of entries, and what follows it.
func (l *Layout) nextCell(entries []byte) (first cell, rest []byte) {
	column, n := binary.Uvarint(entries)
	first, rest = cell{column: int(column), repeated: entries[n], defined: entries[n+1]}, entries[n+2:]
	if first.defined == l.leaves[column].defined {
		size, n := binary.Uvarint(rest)
		first.value, rest = rest[n:][:size], rest[n:][size:]
	}
	return first, rest
}

// cells counts the cells of an entry.
func (l *Layout) cells(entry []byte) (count int) {
	for ; len(entry) > 0; count++ {
		_, entry = l.nextCell(entry)
	}
	return count
}
