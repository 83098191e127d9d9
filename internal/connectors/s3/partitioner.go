package s3

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/java/javadate"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// partitioner selects a record's directory below the topic's directory. With neither fields nor a pattern, each Kafka partition has one directory.
type partitioner struct {
	delim  string
	fields []string

	pattern   *javadate.Joda
	span      int64 // of a directory, in milliseconds
	zone      *time.Location
	extractor string
	timeField string

	// These fields cache the last directory of the pattern, because most records go to the same one as their predecessor.
	lastStart int64
	lastDir   []byte
}

func newPartitioner(c connect.Config, class string) (*partitioner, error) {
	p := &partitioner{delim: dirDelim.Get(c), extractor: extractorName(extractor.Get(c)), timeField: strings.TrimSpace(timeField.Get(c))}
	var err error
	if p.zone, err = time.LoadLocation(zone.Get(c)); err != nil {
		return nil, err
	}
	delim := "'" + strings.ReplaceAll(p.delim, "'", "''")
	day := "'year'=YYYY" + delim + "month'=MM" + delim + "day'=dd"
	pattern, span := strings.TrimSuffix(strings.TrimSpace(pathFormat.Get(c)), p.delim), duration.Get(c)
	switch class {
	case fieldPartitioner:
		if p.fields = partitionFields.Get(c); len(p.fields) == 0 {
			return nil, errors.New("FieldPartitioner needs partition.field.name")
		}
		return p, nil
	case dailyPartitioner:
		pattern, span = day, 24*time.Hour
	case hourlyPartitioner:
		pattern, span = day+delim+"hour'=HH", time.Hour
	case timePartitioner:
		if pattern == "" || span <= 0 {
			return nil, errors.New("TimeBasedPartitioner needs path.format and a positive partition.duration.ms")
		}
	default:
		return p, nil
	}
	if p.pattern, err = javadate.NewJoda(pattern, javadate.English()); err != nil {
		return nil, fmt.Errorf("path.format: %w; literal text goes between single quotes", err)
	}
	if p.pattern.HasZone() {
		return nil, errors.New("path.format: the letters z and Z are not supported; literal text goes between single quotes")
	}
	if language := strings.ToLower(strings.TrimSpace(locale.Get(c))); p.pattern.HasNames() && language != "" && language != "us" && !strings.HasPrefix(language, "en") {
		return nil, errors.New("path.format has names of months or days, and only English ones are supported: set locale to en, or use numbers")
	}
	p.span = span.Milliseconds()
	return p, nil
}

// time returns the time of a record, for its directory and for rotate.interval.ms.
func (p *partitioner) time(r *connect.SinkRecord) (time.Time, error) {
	switch {
	case p.pattern == nil, p.extractor == "Record":
		return r.Time, nil
	case p.extractor == "Wallclock":
		return time.Now(), nil
	}
	d, found := field(r.Value, p.timeField)
	if !found {
		return time.Time{}, fmt.Errorf("the record has no field %s, which timestamp.field names", p.timeField)
	}
	if d.IsNull() && d.Schema != nil { // the record needs a directory, and the null itself is written unchanged
		d.Value, _ = d.Schema.Default()
	}
	switch d.Type() {
	case connect.TypeInt32, connect.TypeInt64:
		return p.timeOfInteger(d), nil
	case connect.TypeFloat64:
		return time.UnixMilli(int64(d.Float())), nil
	case connect.TypeString:
		if at, ok := parseTime(d.Str(), p.zone); ok {
			return at, nil
		}
		if at, ok := d.Time(); ok && logical.Of(d.Schema).Kind != logical.Time {
			return p.inZone(d, at), nil
		}
	}
	return time.Time{}, fmt.Errorf("the field %s, which timestamp.field names, has neither milliseconds nor a time of ISO 8601", p.timeField)
}

// timeOfInteger reads milliseconds since 1970, unless the schema has another unit.
func (p *partitioner) timeOfInteger(d connect.Datum) time.Time {
	if at, ok := d.Time(); ok {
		return p.inZone(d, at)
	}
	return time.UnixMilli(d.Int())
}

// inZone lets a date begin at the midnight of the partitioner's zone.
func (p *partitioner) inZone(d connect.Datum, at time.Time) time.Time {
	if logical.Of(d.Schema).Kind == logical.Date {
		return time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, p.zone)
	}
	return at
}

// isoLayouts also match a fraction after the seconds.
var isoLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05", "2006-01-02T15:04Z07:00", "2006-01-02T15:04", time.DateOnly}

func parseTime(text string, zone *time.Location) (time.Time, bool) {
	if !strings.Contains(text[min(len(text), 1):], "-") {
		ms, err := strconv.ParseInt(text, 10, 64)
		return time.UnixMilli(ms), err == nil
	}
	for _, layout := range isoLayouts {
		if at, err := time.ParseInLocation(layout, text, zone); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// field returns a field of a struct or a map. Dots in the path select nested fields, and a null on the way gives null.
func field(d connect.Datum, path string) (connect.Datum, bool) {
	for name := range strings.SplitSeq(path, ".") {
		if d.IsNull() {
			break
		}
		v, found := d.Field(name)
		if !found {
			return connect.Datum{}, false
		}
		var schema *connect.Schema
		if s := d.StructSchema(); s != nil {
			schema = s.Fields()[s.FieldIndex(name)].Schema
		} else if d.Schema != nil {
			schema = d.Schema.Values()
		}
		d = connect.Datum{Schema: schema, Value: v}
	}
	return d, true
}

// appendDir appends the directory of a record whose time is at.
func (p *partitioner) appendDir(dst []byte, r *connect.SinkRecord, at time.Time) ([]byte, error) {
	switch {
	case p.fields != nil:
		return p.appendFields(dst, r.Value)
	case p.pattern == nil:
		return strconv.AppendInt(append(dst, "partition="...), int64(r.Mark.TopicPartition().Partition), 10), nil
	}
	// Spans count from 1970 in local time, so that a day begins at the midnight of the zone.
	_, offset := at.In(p.zone).Zone()
	local := at.UnixMilli() + int64(offset)*1000
	if start := local - (local%p.span+p.span)%p.span; start != p.lastStart || p.lastDir == nil {
		p.lastStart, p.lastDir = start, p.pattern.Append(p.lastDir[:0], time.UnixMilli(start))
	}
	return append(dst, p.lastDir...), nil
}

func (p *partitioner) appendFields(dst []byte, value connect.Datum) ([]byte, error) {
	for i, name := range p.fields {
		if i > 0 {
			dst = append(dst, p.delim...)
		}
		dst = append(append(dst, name...), '=')
		d, found := field(value, name)
		if !found {
			return nil, fmt.Errorf("the record has no field %s, which partition.field.name names", name)
		}
		switch d.Type() {
		case connect.TypeString:
			dst = appendEscaped(dst, d.Str())
		case connect.TypeNull, connect.TypeBoolean, connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64:
			dst = d.AppendJSON(dst)
		default:
			return nil, fmt.Errorf("the field %s is of type %s: only strings, integers and booleans can name a directory", name, d.Type())
		}
	}
	return dst, nil
}

// appendEscaped keeps a value within one directory. It uses the escapes of Hive, which query engines decode.
func appendEscaped(dst []byte, value string) []byte {
	valid := utf8.ValidString(value)
	for _, b := range []byte(value) {
		if b < ' ' || b == 0x7f || b == '/' || b == '\\' || b == '%' || b >= utf8.RuneSelf && !valid {
			dst = fmt.Appendf(dst, "%%%02X", b)
		} else {
			dst = append(dst, b)
		}
	}
	return dst
}
