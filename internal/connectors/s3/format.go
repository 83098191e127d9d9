package s3

import (
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/values/columns"
	"github.com/millrace-io/millrace/internal/values/digits"
	"github.com/millrace-io/millrace/internal/values/invalidtext"
)

// layout is how one file holds its records. Avro and Parquet have a layout for each schema, and the other formats one for all.
type layout struct {
	schema *connect.Schema // nil: any
	zipped bool
	avro   bool
	// append appends the encoded form of a record, which is called its entry. An error means that this record is invalid.
	append func(dst []byte, d connect.Datum, reserve columns.Reserve) ([]byte, error)
	// open returns the writer of a file. It is nil if the entries are the content of the file.
	open       func(body io.Writer, reserve columns.Reserve) (groupWriter, error)
	groupBytes int // the writer gets the entries when they have this size
}

// fileFormat is a value of format.class.
type fileFormat struct {
	ending   string // of file names
	layoutOf func(d connect.Datum) (*layout, error)
	// typedLayoutOf takes its place in a data set with all logical types. It is nil for the formats other than Parquet.
	typedLayoutOf func(d connect.Datum) (*layout, error)
}

func needsSchema(class string) bool { return class == avroFormat || class == parquetFormat }

// digitsOf describes the precision with which a format stores numbers and timestamps.
func digitsOf(class string) digits.Format {
	class = strings.TrimSpace(class)
	return digits.Format{Doubles: needsSchema(class), MicroInstants: class == parquetFormat}
}

// newFormat returns the format for what, which is "key", "value" or "header".
func newFormat(c connect.Config, class, what string) (fileFormat, error) {
	switch class {
	case parquetFormat:
		codec := parquetCodec.Get(c)
		with := func(typing columns.Typing) func(connect.Datum) (*layout, error) {
			return bySchema(what, parquetFiles{what, codec, partSize.Get(c) / 2, typing})
		}
		return fileFormat{columns.Codecs[codec].Extension, with(columns.ByName), with(columns.ByLogicalType)}, nil
	case avroFormat:
		return fileFormat{ending: ".avro", layoutOf: bySchema(what, avroFiles{avroCodec.Get(c), avroMetaData.Get(c), partSize.Get(c) / 2})}, nil
	}
	encode, ending, err := newEncoder(c, class, what)
	l := &layout{zipped: compression.Get(c) == "gzip"}
	l.append = func(dst []byte, d connect.Datum, _ columns.Reserve) ([]byte, error) { return encode(dst, d) }
	if l.zipped {
		compressor, err := flate.NewWriter(nil, gzipLevel.Get(c))
		if err != nil {
			return fileFormat{}, err
		}
		ending += ".gz"
		l.groupBytes = gzipGroupBytes
		l.open = func(body io.Writer, _ columns.Reserve) (groupWriter, error) {
			_, err := io.WriteString(body, gzipHeader)
			return &gzipWriter{body: body, compressor: compressor}, err
		}
	}
	return fileFormat{ending: ending, layoutOf: func(connect.Datum) (*layout, error) { return l, nil }}, err
}

// schemaFiles are the settings of a format that needs a schema. They must be comparable, because they are the key under which a schema caches its
// layout.
type schemaFiles interface {
	layout(s *connect.Schema) (*layout, error)
}

func bySchema(what string, files schemaFiles) func(connect.Datum) (*layout, error) {
	type result struct {
		layout *layout
		err    error
	}
	return func(d connect.Datum) (*layout, error) {
		switch {
		case d.IsNull():
			return nil, fmt.Errorf("the record has no %s, and an Avro or Parquet file has no row for that: use JsonFormat for it", what)
		case d.Schema == nil:
			return nil, fmt.Errorf("the %s has no schema, which Avro and Parquet files need: set %[1]s.converter to AvroConverter, "+
				"ProtobufConverter, JsonSchemaConverter, or JsonConverter with schemas.enable=true; for plain JSON, add the transform "+
				"Sql with a cast for each column, or use JsonFormat", what)
		}
		made := d.Schema.Cached(files, func() any {
			l, err := files.layout(d.Schema.Required())
			return result{l, err}
		}).(result)
		return made.layout, made.err
	}
}

type parquetFiles struct {
	column, codec string
	groupBytes    int
	typing        columns.Typing
}

func (p parquetFiles) layout(s *connect.Schema) (*layout, error) {
	l, err := columns.NewLayout(s, p.column, p.typing)
	if err != nil {
		return nil, err
	}
	return &layout{
		schema: s, groupBytes: p.groupBytes,
		append: func(dst []byte, d connect.Datum, reserve columns.Reserve) ([]byte, error) {
			return l.AppendWithin(dst, d.Value, reserve)
		},
		open: func(body io.Writer, reserve columns.Reserve) (groupWriter, error) {
			return parquetWriter{&columns.Writer{Out: body, Layout: l, Codec: columns.Codecs[p.codec], GroupBytes: p.groupBytes, Reserve: reserve}}, nil
		},
	}, nil
}

type avroFiles struct {
	codec      string
	metaData   bool
	groupBytes int
}

// zstandard is shared by all files, because an encoder takes megabytes.
var zstandard = sync.OnceValue(func() ocf.Codec { return ocf.NopCloser(ocf.MustZstdCodec(nil, nil)) })

func (a avroFiles) layout(s *connect.Schema) (*layout, error) {
	text := convert.AvroFileSchema(s, a.metaData)
	parsed, err := avro.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("the schema is not valid in Avro: %w", err)
	}
	options := []ocf.WriterOpt{ocf.WithSchema(text)}
	switch a.codec {
	case "deflate":
		options = append(options, ocf.WithCodec(ocf.DeflateCodec(flate.DefaultCompression)))
	case "snappy":
		options = append(options, ocf.WithCodec(ocf.SnappyCodec()))
	case "zstandard":
		options = append(options, ocf.WithCodec(zstandard()))
	}
	return &layout{
		schema: s, groupBytes: a.groupBytes, avro: true,
		append: func(dst []byte, d connect.Datum, _ columns.Reserve) ([]byte, error) {
			return convert.AppendAvro(dst, s, d.Value)
		},
		open: func(body io.Writer, _ columns.Reserve) (groupWriter, error) {
			w, err := ocf.NewWriter(body, parsed, options...)
			return avroWriter{w}, err
		},
	}, nil
}

var errJSONNotUTF8 = errors.New("a string is not valid UTF-8, which JSON requires")

// encoder appends a value with what ends it in a file.
type encoder func(dst []byte, d connect.Datum) ([]byte, error)

// newEncoder returns the encoder of a format and the extension of its files. what is "key" or "value".
func newEncoder(c connect.Config, class, what string) (encoder, string, error) {
	if class == bytesFormat {
		end := separator.Get(c)
		return func(dst []byte, d connect.Datum) ([]byte, error) {
			if t := d.Type(); t != connect.TypeBytes && t != connect.TypeString && t != connect.TypeNull {
				return nil, fmt.Errorf("ByteArrayFormat writes bytes and strings, and the %s is of type %s: set %[1]s.converter to ByteArrayConverter", what, t)
			}
			return append(append(append(dst, d.Bytes()...), d.Str()...), end...), nil
		}, extension.Get(c), nil
	}
	settings, err := convert.JSON.Config.Parse(map[string]string{"schemas.enable": "false", "decimal.format": "NUMERIC", "replace.null.with.default": "false"})
	if err != nil {
		return nil, "", err
	}
	converter, err := convert.JSON.New(settings, connect.ForValue)
	numeric := decimals.Get(c) == "NUMERIC"
	return func(dst []byte, d connect.Datum) (_ []byte, err error) {
		start := len(dst)
		if !numeric || d.IsNull() {
			dst = d.AppendJSON(dst)
		} else {
			dst, err = converter.Encode(dst, "", nil, d)
		}
		if err == nil && invalidtext.Replaced(dst[start:], d.Value) {
			err = fmt.Errorf("the %s: %w", what, errJSONNotUTF8)
		}
		return append(dst, '\n'), err
	}, ".json", err
}
