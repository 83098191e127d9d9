package jdbc

import (
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

// The sink sends values as text, which the database parses by the type of the column. A value that has lost its logical type may parse as
// something else: Base64 as the bytes of its letters, and microseconds as seconds. This file refuses such values.
// docs/reference/connect-types.md has the table of all cases.

// typeFamily groups the types of columns that misread the same values.
type typeFamily uint8

const (
	otherFamily typeFamily = iota
	byteString
	bitString
	decimalNumber
	calendarDay // it reads eight digits as YYYYMMDD
	otherTime
	duration
)

var postgresFamilies = map[string]typeFamily{
	"bytea": byteString, "bit": bitString, "numeric": decimalNumber, "money": decimalNumber,
	"date": calendarDay, "timestamp": calendarDay, "time": otherTime, "interval": duration,
}

func postgresFamily(declared string) typeFamily {
	if at := strings.IndexAny(declared, " (["); at >= 0 {
		declared = declared[:at]
	}
	return postgresFamilies[declared]
}

func mysqlFamily(c columnType) typeFamily {
	switch {
	case strings.HasSuffix(c.declared, "binary"), strings.HasSuffix(c.declared, "blob"):
		return byteString
	case c.declared == "bit":
		return bitString
	case c.declared == "decimal":
		return decimalNumber
	case c.time:
		return otherTime
	}
	return otherFamily
}

func (c columnType) holdsBytes() bool { return c.family == byteString && !c.array }

const schemaAdvice = "give the source and the sink a converter with schemas, such as JsonConverter with schemas.enable=true"

var (
	errBareTime     = errors.New("the value is a number without a logical type; " + schemaAdvice + ", or use the TimestampConverter transform")
	errBareDuration = errors.New("the value is a number without a logical type, so its unit is unknown; " +
		"set interval.handling.mode=string on a CDC source, or make a number of seconds a string with the Cast transform")
	errEncodedDecimal = errors.New("the value is not a finite number, and may be an encoded decimal; " + schemaAdvice +
		", or set decimal.handling.mode=string on a CDC source")
	errEncodedBits  = errors.New("the value may be the Base64 of a bit string; " + schemaAdvice)
	errEncodedBytes = errors.New("the value is a string without a schema, and may be text or the Base64 of bytes; " +
		"set binary.string.encoding to base64 or text, or " + schemaAdvice)
)

// admit refuses a value that its column could misread, unless its logical type says what it means. It decodes strings for a binary column,
// as binary.string.encoding says.
func (e *encoder) admit(f *field, c *columnType) (err error) {
	if err := f.checkUnsigned(c); err != nil {
		return err
	}
	f.fitPlainColumn(c)
	f.fitNumbers(c)
	switch {
	case f.missesManagedType(c):
		return errPlainValue
	case c.family == otherFamily || f.value.IsNull():
		return nil
	case c.array && f.value.Type() == connect.TypeArray:
		return e.admitItems(f, c)
	case c.family == byteString && f.value.Type() == connect.TypeString:
		return e.decodeBinary(f)
	}
	if err = misreading(f, c); err == nil || !f.isUnconverted() {
		return err
	}
	t := logical.Of(f.schema)
	if !c.holds(t.Kind) {
		return fmt.Errorf("a column of the type %s does not hold values of the type %s; make it a %s", c.declared, t.Name, columnTypeOf(t))
	}
	return f.convert(t, e.zone)
}

// holds reports whether a column is one for the values of a kind. A column of times would drop the date of a timestamp without an error.
func (c *columnType) holds(kind logical.Kind) bool {
	clock := c.family == otherTime && !strings.Contains(c.declared, "date") && !strings.Contains(c.declared, "timestamp")
	switch kind {
	case logical.Date, logical.Timestamp:
		return c.holdsTimes() && !clock
	case logical.Time, logical.Duration:
		return clock || c.family == duration
	case logical.Decimal:
		return c.family == decimalNumber
	}
	return kind == logical.Bits && c.family == bitString
}

// holdsTimes reports whether a column, or each item of it, is a date, a time or a timestamp.
func (c *columnType) holdsTimes() bool { return c.family == calendarDay || c.family == otherTime }

func (e *encoder) admitItems(f *field, c *columnType) error {
	items := slices.Clone(f.value.Items())
	for i := range items {
		item := field{value: items[i], logical: strings.TrimSuffix(f.logical, "[]")}
		if f.schema != nil {
			item.schema = f.schema.Values()
		}
		if err := e.admit(&item, c); err != nil {
			return err
		}
		items[i], f.fine = item.value, f.fine || item.fine
	}
	f.value = connect.ArrayValue(items...)
	return nil
}

// isUnconverted reports whether a field has a logical type whose plain value the encoder would write.
func (f *field) isUnconverted() bool {
	t := logical.Of(f.schema)
	return f.logical == "" && columnTypeOf(t) != "" && !t.IsKafka() && t.Carrier != logical.String
}

func misreading(f *field, c *columnType) error {
	switch kind := f.value.Type(); c.family {
	case decimalNumber:
		if kind == connect.TypeMap || kind == connect.TypeStruct || f.isEncoded() {
			return errEncodedDecimal
		}
	case bitString: // Debezium's bytes are little-endian
		if f.isEncoded() || (f.isUnconverted() && len(f.value.Bytes()) > 1) {
			return errEncodedBits
		}
	case calendarDay, otherTime:
		isDay := c.family == calendarDay && !f.isUnconverted() && f.value.Int() >= 1000_01_01 && f.value.Int() <= 9999_12_31
		isEpoch := f.epoch && c.time && kind == connect.TypeInt64
		if f.isBareNumber() && !isDay && !isEpoch {
			return errBareTime
		}
	case duration:
		if f.isBareNumber() {
			return errBareDuration
		}
	}
	return nil
}

// isBareNumber reports whether a value is a number that no schema declares as a date or a time.
func (f *field) isBareNumber() bool {
	if f.value.Type() == connect.TypeString {
		return false
	}
	switch sqlType(field{schema: f.schema, value: f.value}) {
	case "SMALLINT", "INT", "BIGINT", "REAL", "DOUBLE PRECISION", "DECIMAL":
		return true
	}
	return false
}

// mayBeBase64 reports whether a value is what JSON without a schema has for bytes.
func (f *field) mayBeBase64() bool {
	text := f.value.Str()
	if f.schema != nil || text == "" || len(text)%4 != 0 {
		return false
	}
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	padding := strings.TrimLeft(text, alphabet)
	return padding == "" || padding == "=" || padding == "=="
}

// isEncoded reports whether a value may be Base64, and is not the text of a number.
func (f *field) isEncoded() bool {
	text := strings.TrimPrefix(f.value.Str(), "+")
	return f.mayBeBase64() && !plainNumber.MatchString(text) && !strings.EqualFold(text, "Infinity")
}

func (e *encoder) decodeBinary(f *field) (err error) {
	var decoded []byte
	switch {
	case e.binaryStrings == "base64":
		decoded, err = base64.StdEncoding.DecodeString(f.value.Str())
	case e.binaryStrings == "hex":
		decoded, err = hex.DecodeString(f.value.Str())
	case e.binaryStrings == "unknown" && f.mayBeBase64():
		return errEncodedBytes
	default:
		return nil
	}
	if err != nil { // it may quote the value
		return fmt.Errorf("the value is not in the encoding of binary.string.encoding=%s", e.binaryStrings)
	}
	*f = field{name: f.name, key: f.key, value: connect.BytesValue(decoded)}
	return nil
}
