package jdbc

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/values/supplement"
)

// ProtobufConverter takes Debezium's types from a header. A table that was created for records without it, or by Kafka Connect or
// Millrace 0.9.0, has columns for the plain values, such as an integer for a date. Those columns keep their types and their keys.

// isFromHeader reports whether the logical type of a schema comes from that header.
func isFromHeader(s *connect.Schema) bool {
	t := logical.Of(s)
	return t != logical.Plain && t.Name == s.Param(supplement.TypeParam)
}

// fitPlainColumn undoes convertLogical for such a field if its column is one for the plain values.
func (f *field) fitPlainColumn(c *columnType) {
	if f.logical == "" || !isFromHeader(itemSchema(f.schema)) {
		return
	}
	if f.schema.Type() == connect.TypeArray && !c.array && !c.isTextOfUser() {
		return
	}
	if c.holdsPlain(logical.Of(itemSchema(f.schema))) {
		f.dropHeaderType()
	}
}

// dropHeaderType gives a converted field the schema and the value that it has in a record without the header.
func (f *field) dropHeaderType() {
	type key struct{}
	typed := f.schema
	f.schema = typed.Cached(key{}, func() any { return convert.WithoutSupplement(typed) }).(*connect.Schema)
	f.value, f.logical, f.lacksSRID = f.plain, "", false
}

// resembles reports whether a string may be a value of a type, and not what a mask has put in its place.
func resembles(t *logical.Type, text string) bool {
	switch {
	case t.Kind == logical.JSON:
		return json.Valid([]byte(text))
	case t.Kind == logical.UUID:
		return len(text) >= 32 && strings.Trim(text, "0123456789abcdefABCDEF-{}") == ""
	case t.Kind == logical.Bits:
		return strings.Trim(text, "01") == ""
	case t.IsTemporal(), t.Kind == logical.Duration:
		return strings.ContainsAny(text, "0123456789") || strings.HasSuffix(strings.ToLower(text), "infinity")
	}
	return true
}

// errPlainValue fails the task, because errors.tolerance=all would lose all records that are older than the header, or all that are masked.
var errPlainValue = errorf(fatal, "the column has a type from the header of ProtobufConverter, and the record lacks that header or has a "+
	"masked value. For a mask, set the replacement of MaskField to a value of the column's type. For older records of a CDC source, stop the "+
	"sink, run `millrace group reset connect-SINK TOPIC --to latest --execute`, resume the sink, and "+repairAdvice+". Otherwise, to store "+
	"plain values, in which each null becomes 0 or an empty string, stop the sink, set value.converter.field.headers.enable=false and "+
	"key.converter.field.headers.enable=false, name a new table in collection.name.format, and run `millrace connect reset`")

// missesManagedType reports whether the sink has created a column for a type of the header, and that column cannot read a plain value.
func (f *field) missesManagedType(c *columnType) bool {
	return c.managed && f.schema != nil && !f.epoch && (f.lacksHeaderFor(c) || f.isPlainStringFor(c)) && !f.isReadableBy(c)
}

// lacksHeader reports whether a field is the plain value of a Protobuf record. A topic can have records with and without the header.
func (f *field) lacksHeader() bool {
	return f.schema.Param(convert.ProtobufTag) != "" && logical.Of(itemSchema(f.schema)) == logical.Plain
}

// lacksHeaderFor reports whether the column of such a field has a type that the header states. Widening the column would turn it into a
// text that has both dates and counts of days.
func (f *field) lacksHeaderFor(c *columnType) bool {
	return f.lacksHeader() &&
		(c.holdsTimes() || c.family == duration || c.family == bitString || c.family == decimalNumber && itemSchema(f.schema).Type() == connect.TypeStruct)
}

// isPlainStringFor reports whether such a field is a string for a column of UUIDs or JSON. A text keeps the meaning of their values, so the
// column is widened, but only for a string that it cannot read.
func (f *field) isPlainStringFor(c *columnType) bool {
	return (c.holdsUUIDs() || c.holdsJSON()) && f.lacksHeader() && itemSchema(f.schema).Type() == connect.TypeString &&
		c.array == (f.schema.Type() == connect.TypeArray)
}

func (c *columnType) holdsUUIDs() bool {
	return strings.TrimSuffix(c.declared, "[]") == "uuid" || strings.EqualFold(c.declaration, "char(36)")
}

func (c *columnType) holdsJSON() bool {
	return strings.TrimSuffix(c.declared, "[]") == "jsonb" || strings.EqualFold(c.declaration, "json")
}

// isReadableBy reports whether the plain value of a field is also one of the type of its column.
func (f *field) isReadableBy(c *columnType) bool { return f.unavailable || c.reads(f.value) }

// These are the forms in which CDC sources write strings.
var (
	uuidText     = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	clockText    = regexp.MustCompile(`^(([01]\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d+)?)?|24:00(:00(\.0+)?)?)(Z|[+-](0\d|1[0-5])(:[0-5]\d){0,2})?$`)
	durationText = regexp.MustCompile(`^(P(-?\d+[YMD])*(-?\d+[YMD]|T(-?\d+(\.\d+)?[HMS])+)|-?infinity)$`)
)

func (c *columnType) reads(v connect.Value) bool {
	switch {
	case v.IsNull():
		return true
	case v.Type() == connect.TypeArray:
		return c.array && !slices.ContainsFunc(v.Items(), func(item connect.Value) bool { return !c.reads(item) })
	case v.Type() != connect.TypeString:
		return v.Type() == connect.TypeBoolean && c.family == bitString
	}
	switch text := v.Str(); {
	case c.holdsUUIDs():
		return uuidText.MatchString(text)
	case c.holdsJSON():
		return json.Valid([]byte(text)) && !c.refusesNUL(text)
	case c.family == bitString:
		return strings.Trim(text, "01") == ""
	case c.family == duration:
		return durationText.MatchString(text) || clockText.MatchString(text)
	case c.holds(logical.Timestamp):
		_, err := parseTime(strings.Replace(strings.TrimSuffix(text, "Z"), "T", " ", 1), time.UTC)
		return err == nil && !strings.HasPrefix(text, "0000")
	default:
		return clockText.MatchString(text)
	}
}

var postgresNumbers = []string{"smallint", "integer", "bigint", "numeric", "real", "double precision"}

// holdsPlain reports whether a column, or each item of it, is one for the plain values of a type. A column that the sink has not created may
// have got them before the header existed, so it counts as one wherever it takes the plain value, and would store the converted one differently.
func (c *columnType) holdsPlain(t *logical.Type) bool {
	name := c.declared
	if at := strings.IndexAny(name, "(["); at >= 0 {
		name = name[:at]
	}
	isText := strings.Contains(name, "text") || strings.Contains(name, "char")
	if c.isTextOfUser() {
		return true
	}
	switch t.Carrier {
	case logical.String: // the plain text of a time is in UTC, and the converted one in use.time.zone
		return isText || !c.managed && c.holdsTimes() && t.Zoned != strings.Contains(c.declared, "with time zone")
	case logical.Bytes:
		return c.family == byteString
	case logical.Struct: // MariaDB calls its JSON a longtext
		return strings.HasPrefix(name, "json") || c.holdsJSON() || isText && t.Kind == logical.Decimal
	}
	return slices.Contains(postgresNumbers, name) || slices.Contains(mysqlNumbers, name) || isText && t.IsTemporal()
}

// isTextOfUser reports whether a column holds text or JSON, and was not created by the sink.
func (c *columnType) isTextOfUser() bool {
	return !c.managed && (strings.Contains(c.declared, "text") || strings.Contains(c.declared, "char") || strings.HasPrefix(c.declared, "json"))
}
