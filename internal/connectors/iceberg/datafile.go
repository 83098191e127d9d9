package iceberg

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/manifest"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/storage"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/table"
	"github.com/millrace-io/millrace/internal/values/columns"
)

const (
	codecProperty    = "write.parquet.compression-codec"
	fileSizeProperty = "write.target-file-size-bytes"
	metricsPrefix    = "write.metadata.metrics."

	// defaultFileBytes is less than Iceberg's 512 MiB, because each open file for a bucket is on the worker's disk.
	defaultFileBytes = 128 << 20
	// groupBytes is the size of a row group before its compression.
	groupBytes = 8 << 20
)

// fileFormat is what the properties of a table say about its files.
type fileFormat struct {
	codec      columns.Codec
	bytes      int64
	properties map[string]string
}

func newFileFormat(properties map[string]string) (f fileFormat, err error) {
	f = fileFormat{bytes: defaultFileBytes, properties: properties}
	name := strings.Replace(strings.ToLower(cmp.Or(properties[codecProperty], "zstd")), "uncompressed", "none", 1)
	var known bool
	if f.codec, known = columns.Codecs[name]; !known {
		return f, fmt.Errorf("%s is %q; it is zstd, snappy, gzip, lz4, brotli or uncompressed", codecProperty, name)
	}
	if text, set := properties[fileSizeProperty]; set {
		if f.bytes, err = strconv.ParseInt(text, 10, 64); err != nil || f.bytes < 1 {
			return f, fmt.Errorf("%s is %q; it is a number of bytes", fileSizeProperty, text)
		}
	}
	return f, nil
}

// formatOf returns the format of a table, whose properties the sink's write-props replace.
func formatOf(t *table.Table, writeProps map[string]string) (fileFormat, error) {
	properties := map[string]string{}
	maps.Copy(properties, t.Metadata().Properties)
	maps.Copy(properties, writeProps)
	return newFileFormat(properties)
}

// withoutBounds returns the columns whose values the table's owner keeps out of the manifests.
func (f fileFormat) withoutBounds(s *schema.Schema) func(fieldID int) bool {
	hides := func(mode string) bool { return strings.EqualFold(mode, "none") || strings.EqualFold(mode, "counts") }
	modes := map[int]string{}
	for key, mode := range f.properties {
		if name, is := strings.CutPrefix(key, metricsPrefix+"column."); is {
			if field, found := s.Find(name); found {
				modes[field.ID] = mode
			}
		}
	}
	return func(fieldID int) bool { return hides(cmp.Or(modes[fieldID], f.properties[metricsPrefix+"default"])) }
}

// fileKind has what the files for one schema of a table share.
type fileKind struct {
	table    *table.Table
	schemaID int
	layout   *columns.Layout
	format   fileFormat
	hidden   func(fieldID int) bool
}

func newFileKind(t *table.Table, s *schema.Schema, layout *columns.Layout, writeProps map[string]string) (*fileKind, error) {
	format, err := formatOf(t, writeProps)
	return &fileKind{t, s.ID, layout, format, format.withoutBounds(s)}, err
}

// dataFile is a Parquet file that is being written. It exists only in memory until its first row group is complete.
type dataFile struct {
	*fileKind
	manifest.DataFile // complete after end
	rows              columns.Writer

	ctx context.Context // for the requests that a write causes
	out storage.Writer  // nil before the first row group
}

func (k *fileKind) newFile(ctx context.Context, reserve columns.Reserve) *dataFile {
	f := &dataFile{fileKind: k, ctx: ctx}
	f.rows = columns.Writer{Out: f, Layout: k.layout, Codec: k.format.codec, GroupBytes: groupBytes, Reserve: reserve}
	return f
}

// Write takes the bytes of the file.
func (f *dataFile) Write(b []byte) (int, error) {
	if f.out == nil {
		f.Path = f.table.NewDataLocation(f.schemaID)
		out, err := f.table.Store().Create(f.ctx, f.Path)
		if err != nil {
			return 0, err
		}
		f.out = out
	}
	f.Bytes += int64(len(b))
	return f.out.Write(b)
}

// end writes the rest of the file, which out.Commit then stores.
func (f *dataFile) end(ctx context.Context) error {
	f.ctx = ctx
	if err := f.rows.Close(); err != nil {
		return err
	}
	statistics := f.rows.Statistics()
	f.rows = columns.Writer{}
	f.Records, f.SplitOffsets = statistics.Rows, statistics.GroupOffsets
	for _, c := range statistics.Columns {
		if f.hidden(c.FieldID) {
			c.Lower, c.Upper = nil, nil
		}
		f.Columns = append(f.Columns, manifest.Column{ID: c.FieldID, Bytes: c.Bytes, Values: c.Values, Nulls: c.Nulls, NaNs: c.NaNs,
			Lower: c.Lower, Upper: c.Upper})
	}
	return nil
}

func (f *dataFile) abort() {
	if f.out != nil {
		f.out.Abort()
	}
}
