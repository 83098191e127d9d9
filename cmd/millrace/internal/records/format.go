package records

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/schema/avrojson"
)

const formatHelp = `A format has these placeholders for the parts of a record:

  %t  the topic
  %p  the partition
  %o  the offset
  %k  the key
  %K  the length of the key, -1 for null
  %v  the value; also %s
  %V  the length of the value, -1 for null; also %S
  %h  the headers, as name=value with commas between
  %T  the timestamp, in milliseconds since 1970
  %e  the leader epoch
  %d  how often a share group has delivered the record, 0 elsewhere
  %%  a percent sign

%k, %v and %h take an encoding, as in %v{hex}: {hex}, {base64} or {json}. For numbers as Kafka's serializers write them
(big-endian) there are {int16}, {int32}, {int64}, {float32} and {float64}; a field of another length prints as 0x and hex.
%T takes {rfc3339} or a Go time layout, such as {2006-01-02 15:04:05}. The escapes are \n, \t, \r, \0, \\ and \xHH.`

// part prints one element of the output format for a record.
type part func(b []byte, r *kgo.Record) []byte

// parseFormat reads a format into the parts that write it, one after the other. null is the text that is printed for a
// null key or value.
func parseFormat(format, null string) ([]part, error) {
	var parts []part
	literal := []byte{}
	flush := func() {
		if len(literal) > 0 {
			text := literal
			parts = append(parts, func(b []byte, _ *kgo.Record) []byte { return append(b, text...) })
			literal = []byte{}
		}
	}
	for rest := format; rest != ""; {
		switch {
		case rest[0] == '\\':
			text, n, err := unescape(rest)
			if err != nil {
				return nil, err
			}
			literal, rest = append(literal, text...), rest[n:]
		case rest[0] != '%':
			literal, rest = append(literal, rest[0]), rest[1:]
		case len(rest) == 1:
			return nil, command.Usagef("the format %q ends in a lone %%; write %%%% for a percent sign", format)
		case rest[1] == '%':
			literal, rest = append(literal, '%'), rest[2:]
		default:
			verb, how := rest[1], ""
			rest = rest[2:]
			if strings.HasPrefix(rest, "{") {
				end := strings.IndexByte(rest, '}')
				if end < 0 {
					return nil, command.Usagef("the format %q has a { that is not closed", format)
				}
				how, rest = rest[1:end], rest[end+1:]
			}
			p, err := formatPart(verb, how, null)
			if err != nil {
				return nil, err
			}
			flush()
			parts = append(parts, p)
		}
	}
	flush()
	return parts, nil
}

// formatPart returns what writes %verb{how}.
func formatPart(verb byte, how, null string) (part, error) {
	if how != "" && !strings.ContainsRune("kvshT", rune(verb)) {
		return nil, command.Usagef("%%%c takes no {%s}", verb, how)
	}
	number := func(n func(r *kgo.Record) int64) part {
		return func(b []byte, r *kgo.Record) []byte { return strconv.AppendInt(b, n(r), 10) }
	}
	length := func(b []byte) int64 {
		if b == nil {
			return -1
		}
		return int64(len(b))
	}
	switch verb {
	case 't':
		return func(b []byte, r *kgo.Record) []byte { return append(b, r.Topic...) }, nil
	case 'p':
		return number(func(r *kgo.Record) int64 { return int64(r.Partition) }), nil
	case 'o':
		return number(func(r *kgo.Record) int64 { return r.Offset }), nil
	case 'e':
		return number(func(r *kgo.Record) int64 { return int64(r.LeaderEpoch) }), nil
	case 'd':
		return number(func(r *kgo.Record) int64 { return int64(r.DeliveryCount()) }), nil
	case 'K':
		return number(func(r *kgo.Record) int64 { return length(r.Key) }), nil
	case 'V', 'S':
		return number(func(r *kgo.Record) int64 { return length(r.Value) }), nil
	case 'T':
		switch {
		case how == "":
			return number(func(r *kgo.Record) int64 { return r.Timestamp.UnixMilli() }), nil
		case how == "rfc3339":
			how = "2006-01-02T15:04:05.000Z07:00"
		}
		return func(b []byte, r *kgo.Record) []byte { return r.Timestamp.AppendFormat(b, how) }, nil
	case 'k', 'v', 's', 'h':
		encode, err := encoding(verb, how, null)
		if err != nil {
			return nil, err
		}
		switch verb {
		case 'k':
			return func(b []byte, r *kgo.Record) []byte { return encode(b, r.Key) }, nil
		case 'h':
			return func(b []byte, r *kgo.Record) []byte {
				for i, h := range r.Headers {
					if i > 0 {
						b = append(b, ',')
					}
					b = encode(append(append(b, h.Key...), '='), h.Value)
				}
				return b
			}, nil
		}
		return func(b []byte, r *kgo.Record) []byte { return encode(b, r.Value) }, nil
	}
	return nil, command.Usagef("the format has %%%c, which is not a placeholder; `millrace consume --help` lists them", verb)
}

// numberEncodings print the output of Kafka's ShortSerializer, IntegerSerializer, LongSerializer, FloatSerializer and DoubleSerializer.
var numberEncodings = map[string]struct {
	size   int
	append func(b, field []byte) []byte
}{
	"int16": {2, func(b, f []byte) []byte { return strconv.AppendInt(b, int64(int16(binary.BigEndian.Uint16(f))), 10) }},
	"int32": {4, func(b, f []byte) []byte { return strconv.AppendInt(b, int64(int32(binary.BigEndian.Uint32(f))), 10) }},
	"int64": {8, func(b, f []byte) []byte { return strconv.AppendInt(b, int64(binary.BigEndian.Uint64(f)), 10) }},
	"float32": {4, func(b, f []byte) []byte {
		return strconv.AppendFloat(b, float64(math.Float32frombits(binary.BigEndian.Uint32(f))), 'g', -1, 32)
	}},
	"float64": {8, func(b, f []byte) []byte {
		return strconv.AppendFloat(b, math.Float64frombits(binary.BigEndian.Uint64(f)), 'g', -1, 64)
	}},
}

// binaryFormat matches a format that reads a field as bytes or as a number. The first bytes of such a field are no schema id.
var binaryFormat = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\{(hex|base64|int\d+|float\d+)\}`)
})

// encoding returns how bytes are written.
func encoding(verb byte, how, null string) (func(b, field []byte) []byte, error) {
	var encode func(b, field []byte) []byte
	switch how {
	case "":
		encode = func(b, field []byte) []byte { return append(b, field...) }
	case "hex":
		encode = hex.AppendEncode
	case "base64":
		encode = base64.StdEncoding.AppendEncode
	case "json":
		return func(b, field []byte) []byte {
			if field == nil {
				return append(b, "null"...)
			}
			return append(b, quoteJSON(string(field))...)
		}, nil
	default:
		number, ok := numberEncodings[how]
		if !ok {
			return nil, command.Usagef("%%%c takes {hex}, {base64}, {json}, {int16}, {int32}, {int64}, {float32} or {float64}, not {%s}", verb, how)
		}
		encode = func(b, field []byte) []byte {
			if len(field) != number.size {
				return hex.AppendEncode(append(b, "0x"...), field)
			}
			return number.append(b, field)
		}
	}
	return func(b, field []byte) []byte {
		if field == nil {
			return append(b, null...)
		}
		return encode(b, field)
	}, nil
}

// quoteJSON writes a JSON string; bytes that are not UTF-8 become the replacement character.
func quoteJSON(s string) []byte {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(s); err != nil {
		panic(err) // a string can always be encoded
	}
	return []byte(strings.TrimSuffix(b.String(), "\n"))
}

// unescape reads the escape that text begins with, and returns how long it is.
func unescape(text string) (b []byte, n int, err error) {
	if len(text) < 2 {
		return nil, 0, command.Usagef("%q ends in a lone \\; write \\\\ for a backslash", text)
	}
	if c := strings.IndexByte(`ntr0\`, text[1]); c >= 0 {
		return []byte{"\n\t\r\x00\\"[c]}, 2, nil
	}
	if text[1] == 'x' && len(text) >= 4 {
		if v, err := strconv.ParseUint(text[2:4], 16, 8); err == nil {
			return []byte{byte(v)}, 4, nil
		}
	}
	return nil, 0, command.Usagef("\\%c is not an escape sequence; there are \\n, \\t, \\r, \\0, \\\\ and \\xHH", text[1])
}

// unescapeAll reads a text with escapes in it, as separators on the command line are written.
func unescapeAll(text string) ([]byte, error) {
	var b []byte
	for text != "" {
		if text[0] != '\\' {
			b, text = append(b, text[0]), text[1:]
			continue
		}
		c, n, err := unescape(text)
		if err != nil {
			return nil, err
		}
		b, text = append(b, c...), text[n:]
	}
	return b, nil
}

// bytesOf returns the bytes of a field of a transfer.Line.
func bytesOf(field string, text, base64Text *string) ([]byte, error) {
	switch {
	case text != nil && base64Text != nil:
		return nil, fmt.Errorf("it has both %s and %sBase64", field, field)
	case text != nil:
		return []byte(*text), nil
	case base64Text != nil:
		b, err := base64.StdEncoding.DecodeString(*base64Text)
		if err != nil {
			return nil, fmt.Errorf("%sBase64: %w", field, err)
		}
		return b, nil
	}
	return nil, nil
}

func newJSONRecord(r *kgo.Record) transfer.Line {
	stored := record.Record{Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value, Headers: appendHeaders(nil, r)}
	line := transfer.NewLine(r.Topic, &scan.Record{Record: stored, Partition: r.Partition, Appended: r.Attrs.TimestampType() == 1})
	line.Deliveries = r.DeliveryCount()
	if r.Attrs.TimestampType() < 0 { // the format before Kafka 0.10
		line.Timestamp, line.TimestampType = nil, ""
	}
	return line
}

// parseJSONRecord reads a line that newJSONRecord wrote, or a shorter one written by hand.
func parseJSONRecord(line []byte) (*kgo.Record, error) {
	if !utf8.Valid(line) { // package json would replace those bytes
		return nil, textfile.ErrNotUTF8
	}
	d := json.NewDecoder(strings.NewReader(string(line)))
	d.DisallowUnknownFields()
	var j struct {
		transfer.Line
		decodedFields                 // of `consume --decode`; the bytes are written, and these are ignored
		AnyKey        json.RawMessage `json:"key"` // people write objects and numbers here as well as strings
		AnyValue      json.RawMessage `json:"value"`
	}
	if err := d.Decode(&j); err != nil {
		hint := "for a file with one JSON value in each line, leave --input out"
		if bytes.HasPrefix(bytes.TrimSpace(line), []byte("[")) {
			hint = "for a JSON array, use --input json-array"
		}
		return nil, fmt.Errorf(`it is not a record in JSON, such as {"key":"k","value":"v"} (%s); %s`,
			strings.TrimPrefix(err.Error(), "json: "), hint)
	}
	if hasHalfPair(j.AnyKey) || hasHalfPair(j.AnyValue) || headersHaveHalfPair(line) {
		return nil, avrojson.ErrHalfPair
	}
	j.Key, j.Value = jsonText(j.AnyKey), jsonText(j.AnyValue)
	if _, err := d.Token(); err != io.EOF {
		return nil, fmt.Errorf("something follows the JSON object")
	}
	r := &kgo.Record{Partition: *cmp.Or(j.Partition, new(int32(-1)))}
	var err error
	if r.Key, err = bytesOf("key", j.Key, j.KeyBase64); err != nil {
		return nil, err
	}
	if r.Value, err = bytesOf("value", j.Value, j.ValueBase64); err != nil {
		return nil, err
	}
	if j.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*j.Timestamp)
	}
	for _, h := range j.Headers {
		name, err := bytesOf("key", h.Key, h.KeyBase64)
		if err != nil {
			return nil, fmt.Errorf("a header: %w", err)
		}
		value, err := bytesOf("value", h.Value, h.ValueBase64)
		if err != nil {
			return nil, fmt.Errorf("the header %s: %w", name, err)
		}
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(name), Value: value})
	}
	return r, nil
}
