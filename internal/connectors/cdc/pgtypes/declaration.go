package pgtypes

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// varlenaHeader is included in the modifiers of varchar, char and numeric.
const varlenaHeader = 4

// fixedSizes has the lengths and scales that PostgreSQL's JDBC driver reports.
var fixedSizes = map[string][2]int{
	"bool": {1, 0}, "char": {1, 0}, "int2": {5, 0}, "int4": {10, 0}, "oid": {10, 0}, "int8": {19, 0},
	"float4": {8, 8}, "float8": {17, 17}, "date": {13, 0},
}

// timeLengths has the lengths of times without their fractions.
var timeLengths = map[string]int{"time": 8, "timetz": 14, "timestamp": 22, "timestamptz": 28}

var serials = map[string]string{"int2": "smallserial", "int4": "serial", "int8": "bigserial"}

func (a Attribute) typeName() string {
	if name, ok := serials[a.Type.Name]; ok && strings.HasPrefix(a.Default, "nextval(") {
		return name
	}
	return a.Type.Name
}

// size returns the length and the scale of a column.
func size(t *Type, modifier int32) (length, scale int) {
	t, modifier = root(t, modifier)
	if s, ok := fixedSizes[t.Name]; ok {
		return s[0], s[1]
	}
	switch digits := fractionDigits(modifier); {
	case t.Element != nil:
		return size(t.Element, modifier)
	case timeLengths[t.Name] > 0:
		return timeLengths[t.Name] + digits + min(digits, 1), digits
	case t.Name == "interval":
		return 49, digits
	case t.Name == "numeric" && modifier < 0:
		return 131089, 0
	case t.Name == "numeric":
		return numericSize(modifier)
	case modifier >= varlenaHeader && (t.Name == "varchar" || t.Name == "bpchar"):
		return int(modifier - varlenaHeader), 0
	case modifier > 0 && (t.Name == "bit" || t.Name == "varbit"):
		return int(modifier), 0
	}
	return math.MaxInt32, 0
}

// numericSize reads the modifier of numeric(precision, scale). Both are 0 without a modifier.
//
//	modifier - 4:  precision (16 bits) | unused (5) | scale (11, signed)
func numericSize(modifier int32) (precision, scale int) {
	if modifier -= varlenaHeader; modifier < 0 {
		return 0, 0
	}
	return int(modifier >> 16), int(modifier << 21 >> 21)
}

// fractionDigits reads the modifier of a time or an interval.
func fractionDigits(modifier int32) int { return int(min(uint16(modifier), 6)) }

var (
	constant = regexp.MustCompile(`^\(*(?:'((?:[^']|'')*)'|(-?[\d.]+|true|false))(?:\)*::[\w ."]+(?:\([\d,]+\)[\w ]*)?)*\)*$`)
	call     = regexp.MustCompile(`(?s)^\(?[\w.]+\(.*\)|^CURRENT_(TIMESTAMP|DATE|TIME)$|^LOCALTIME(STAMP)?$`)

	// typesWithDefaults are those whose defaults Debezium puts into schemas, besides enumerations.
	typesWithDefaults = strings.Fields(`bool int2 int4 int8 float4 float8 numeric bit varbit text varchar bpchar json jsonb xml uuid
		date time timestamp timestamptz interval`)

	// callResults has the defaults of calls that differ from the zero of their type.
	callResults = map[string]string{"uuid": "00000000-0000-0000-0000-000000000000", "json": "{}", "jsonb": "{}"}
)

// defaultOf returns the default of a column's schema, or null. As in Debezium, a call such as nextval() or now() gives the type's zero.
func (c codec) defaultOf(a Attribute) connect.Value {
	if !a.Type.Enum && !slices.Contains(typesWithDefaults, a.Type.Name) || c.schema == variableDecimal {
		return connect.Value{}
	}
	text := cmp.Or(callResults[a.Type.Name], c.zero)
	if parts := constant.FindStringSubmatch(a.Default); parts != nil {
		text = strings.ReplaceAll(parts[1], "''", "'") + parts[2]
	} else if a.Type.Enum || !call.MatchString(a.Default) {
		return connect.Value{}
	}
	v, _ := c.decode([]byte(text))
	return v
}
