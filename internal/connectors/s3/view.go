package s3

import (
	"errors"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/values/columns"
)

// view is the part of each record that one file stores: the value, the key or the headers. The files of one directory have the same records in the
// same order.
type view struct {
	fileFormat
	of func(r *connect.SinkRecord) (connect.Datum, error)

	reserve columns.Reserve
	lines   bool // the parts of a split record can be concatenated into one entry

	layout *layout // of the current record
	entry  []byte
}

// newViews returns the view of values, and then the others that the configuration asks for.
func newViews(c connect.Config, reserve columns.Reserve) (views []*view, err error) {
	converter, err := convert.Simple.New(connect.Config{}, connect.ForHeader)
	if err != nil {
		return nil, err
	}
	headersClass := strings.TrimSpace(headersFormat.Get(c))
	if !needsSchema(headersClass) {
		headersClass = jsonFormat
	}
	for _, v := range []struct {
		wanted             bool
		what, infix, class string
		of                 func(r *connect.SinkRecord) (connect.Datum, error)
	}{
		{true, "value", "", format.Get(c), func(r *connect.SinkRecord) (connect.Datum, error) { return r.Value, nil }},
		{storeKeys.Get(c), "key", ".keys", keysFormat.Get(c), func(r *connect.SinkRecord) (connect.Datum, error) { return r.Key, nil }},
		{storeHeaders.Get(c), "header", ".headers", headersClass, (&headerList{converter: converter}).of},
	} {
		if !v.wanted {
			continue
		}
		f, err := newFormat(c, strings.TrimSpace(v.class), v.what)
		if err != nil {
			return nil, err
		}
		f.ending = v.infix + f.ending
		views = append(views, &view{fileFormat: f, of: v.of, reserve: reserve, lines: !needsSchema(strings.TrimSpace(v.class))})
	}
	return views, nil
}

// encode sets layout and entry for a record. The parts of a split record become one entry, so that they are in the same file, which covers their
// offset.
func (v *view) encode(r *connect.SinkRecord, typing columns.Typing) error {
	if len(r.Parts) > 0 && !v.lines {
		return errors.New("the record was split into several, which Avro and Parquet files cannot take")
	}
	layoutOf := v.layoutOf
	if typing == columns.ByLogicalType && v.typedLayoutOf != nil {
		layoutOf = v.typedLayoutOf
	}
	v.entry = v.entry[:0]
	for part := range r.Each {
		d, err := v.of(part)
		if err != nil {
			return err
		}
		if v.layout, err = layoutOf(d); err != nil {
			return err
		}
		if v.entry, err = v.layout.append(v.entry, d, v.reserve); err != nil {
			return err
		}
	}
	return nil
}

var (
	headerSchema = connect.StructOf("Header",
		connect.Field{Name: "key", Schema: connect.StringSchema}, connect.Field{Name: "value", Schema: connect.StringSchema.Optional()})
	headersSchema = connect.StructOf("RecordHeaders", connect.Field{Name: "headers", Schema: connect.ArrayOf(headerSchema)})
)

// headerList gives the values of headers as text.
type headerList struct {
	converter connect.Converter
	text      []byte
	items     []connect.Value // reused for each record
}

// of returns {"headers":[{"key":"k","value":"v"}]}, which is valid until the next call.
func (l *headerList) of(r *connect.SinkRecord) (d connect.Datum, err error) {
	for i, h := range r.Headers {
		if i == len(l.items) {
			l.items = append(l.items, connect.StructValue(headerSchema))
		}
		fields := l.items[i].StructFields()
		fields[0], fields[1] = connect.StringValue(h.Key), connect.Value{}
		if h.Value.IsNull() {
			continue
		}
		if l.text, err = l.converter.Encode(l.text[:0], r.Topic, nil, h.Value); err != nil {
			return d, err
		}
		fields[1] = connect.StringValue(string(l.text))
	}
	return connect.Struct(headersSchema, connect.ArrayValue(l.items[:len(r.Headers)]...)), nil
}
