package columns

import (
	"encoding/binary"
	"io"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
)

// Codec is a compression of pages.
type Codec struct {
	Extension string // of the names of files
	codec     compress.Codec
}

// Codecs has the codecs by their names.
var Codecs = map[string]Codec{
	"none": {".parquet", &parquet.Uncompressed}, "snappy": {".snappy.parquet", &parquet.Snappy},
	"gzip": {".gz.parquet", &parquet.Gzip}, "zstd": {".zstd.parquet", &parquet.Zstd},
	"lz4": {".lz4.parquet", &parquet.Lz4Raw}, "brotli": {".br.parquet", &parquet.Brotli},
}

const (
	// batchBytes is how many bytes of entries are spread over the columns at a time. An entry is never divided.
	batchBytes = 32 << 10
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
	// file has buffers for each column. It is made with the first row group, so that many small open files stay cheap.
	file *parquet.GenericWriter[any]
}

// Write adds one entry of the layout.
func (w *Writer) Write(entry []byte) (int, error) {
	if len(entry) > batchBytes {
		w.largest = max(w.largest, cost(w.Layout.cells(entry), len(entry)))
	}
	if w.pending = append(w.pending, entry...); len(w.pending) >= w.GroupBytes {
		return len(entry), w.writeGroup()
	}
	return len(entry), nil
}

// Close writes the last row group and the footer.
func (w *Writer) Close() error {
	if err := w.writeGroup(); err != nil {
		return err
	}
	return w.file.Close()
}

// open chooses pages of version 1, which all readers know.
func (w *Writer) open() {
	page := min(max(len(w.pending)/len(w.Layout.leaves)/4, 4<<10), 256<<10)
	options := []parquet.WriterOption{
		w.Layout.schema, parquet.Compression(w.Codec.codec), parquet.DataPageVersion(1), parquet.DataPageStatistics(false),
		parquet.PageBufferSize(page), parquet.ColumnPageBuffers(parquet.NewChunkBufferPool(4 << 10)),
		parquet.WriteBufferSize(0),
	}
	// The footer would keep two whole values of each row group, which can be most of a file.
	for i, path := range w.Layout.schema.Columns() {
		if w.Layout.leaves[i].column.Type().Kind() == parquet.ByteArray {
			options = append(options, parquet.SkipPageBounds(path...))
		}
	}
	if w.Layout.spark != "" {
		options = append(options, parquet.KeyValueMetadata(sparkKey, w.Layout.spark))
	}
	for key, value := range w.Metadata {
		options = append(options, parquet.KeyValueMetadata(key, value))
	}
	w.file = parquet.NewGenericWriter[any](w.Out, options...)
}

func (w *Writer) writeGroup() error {
	if w.Reserve != nil {
		if err := w.Reserve(len(w.pending) + w.largest + len(w.Layout.leaves)*columnBytes); err != nil {
			return err
		}
	}
	if w.file == nil {
		w.open()
	}
	values := make([][]parquet.Value, len(w.Layout.leaves))
	for rest := w.pending; len(rest) > 0; {
		rest = w.Layout.spread(values, rest)
		for i, column := range w.file.ColumnWriters() {
			if _, err := column.WriteRowValues(values[i]); err != nil {
				return err
			}
			values[i] = values[i][:0]
		}
	}
	w.pending, w.largest = w.pending[:0], 0
	return w.file.Flush()
}

// spread appends the cells of the first entries to their columns, and returns the other entries.
func (l *Layout) spread(values [][]parquet.Value, entries []byte) []byte {
	for enough := len(entries) - batchBytes; len(entries) > 0; {
		column, n := binary.Uvarint(entries)
		leaf, repeated, defined := l.leaves[column], entries[n], entries[n+1]
		if begins := column == 0 && repeated == 0; begins && len(entries) <= enough {
			break
		}
		var v parquet.Value
		entries = entries[n+2:]
		if defined == leaf.defined {
			size, n := binary.Uvarint(entries)
			v, entries = leaf.column.Type().Kind().Value(entries[n:][:size]), entries[n:][size:]
		}
		values[column] = append(values[column], v.Level(int(repeated), int(defined), int(column)))
	}
	return entries
}

// cells counts the cells of an entry.
func (l *Layout) cells(entry []byte) (count int) {
	for ; len(entry) > 0; count++ {
		column, n := binary.Uvarint(entry)
		defined := entry[n+1]
		entry = entry[n+2:]
		if defined == l.leaves[column].defined {
			size, n := binary.Uvarint(entry)
			entry = entry[n:][size:]
		}
	}
	return count
}
