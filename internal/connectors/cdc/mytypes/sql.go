package mytypes

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// Session has the variables under which the expressions and the conditions of this package are right.
const Session = "character_set_results = binary, time_zone = '+00:00', sql_mode = 'ALLOW_INVALID_DATES'"

// Select returns the expression whose value is the canonical text of the column.
func (a Attribute) Select() string {
	name := mywire.Quote(a.Name)
	switch {
	case a.Type == "float" || a.Type == "double":
		return name + " * 1e0" // the server rounds a FLOAT to six digits, and a DOUBLE(M,D) to D
	case a.Type == "decimal" && a.Zerofill:
		return name + " + 0"
	case a.Type == "bit":
		return "CAST(" + name + " AS UNSIGNED)"
	case fixedTypes[a.Type] > 0:
		return fmt.Sprintf("CAST(%s AS BINARY(%d))", name, fixedTypes[a.Type])
	}
	return name
}

// Bound returns the expression whose value marks a row's position in the order of the column. The value is in ASCII.
func (a Attribute) Bound() string {
	switch {
	case a.Labels != nil: // they sort by their numbers, but compare with a text as texts
		return "CAST(" + mywire.Quote(a.Name) + " AS UNSIGNED)"
	case a.isString():
		return "HEX(" + a.Select() + ")"
	}
	return a.Select()
}

func (a Attribute) isString() bool {
	return a.Labels == nil && a.Charset != "" || strings.HasSuffix(a.Type, "binary") || fixedTypes[a.Type] > 0
}

// Sortable reports whether Bound and Compare serve the column's type.
func (a Attribute) Sortable(mariaDB bool) bool {
	// MariaDB's index sorts a CHAR with its padding, and NO PAD compares it without. So "a\t" comes before "a", and is greater.
	if mariaDB && a.Type == "char" && (strings.Contains(a.Collation, "_nopad_") || strings.Contains(a.Collation, "_0900_")) {
		return false
	}
	return !slices.Contains(shapeTypes, a.Type) && !strings.HasSuffix(a.Type, "blob") && a.Type != "vector"
}

// Order describes how the column sorts. A value of Bound holds only while this stays the same.
func (a Attribute) Order() string {
	order := fmt.Sprintf("%s:%s(%d,%d)%s", a.Name, a.typeName(), max(a.Length, 0), max(a.Scale, 0), a.Collation)
	if a.Labels != nil {
		order += fmt.Sprintf(":%x", crc32.ChecksumIEEE([]byte(strings.Join(a.Labels, "\x00"))))
	}
	return order
}

const number = `-?\d+(?:\.\d+)?(?:e[-+]?\d+)?`

var (
	numberBound = regexp.MustCompile(`^` + number + `$`)
	stringBound = regexp.MustCompile(`^([[:xdigit:]]{2})*$`)
	timeBound   = regexp.MustCompile(`^[-\d :.]+$`)
)

// Compare returns the condition that the column is less than ("<"), equal to ("=") or greater than (">") a value of Bound.
// It checks the value, because users can edit stored offsets.
func (a Attribute) Compare(operator, bound string) (string, error) {
	column := mywire.Quote(a.Name)
	form, literal := numberBound, bound
	switch {
	case a.Type == "enum":
		operator, literal = "IN", a.labelNumbers(operator, declared(bound))
	case a.Type == "set":
		column = a.Bound()
	case a.isString(): // the column's collation applies to a literal of its character set
		form, literal = stringBound, "_"+cmp.Or(a.Charset, "binary")+" X'"+bound+"'"
	case a.Type == "time":
		form, literal = timeBound, "TIME'"+bound+"'"
	case a.temporal():
		form, literal = timeBound, "'"+bound+"'"
	case (a.Type == "float" || a.Type == "double") && !strings.Contains(bound, "e"):
		literal += "e0"
	}
	if !form.MatchString(bound) {
		return "", fmt.Errorf("it has no value of the key's column %s", a.Name)
	}
	return column + " " + operator + " " + literal, nil
}

// labelNumbers lists the values of an ENUM that pass a comparison, because the server uses its index only for equality.
func (a Attribute) labelNumbers(operator string, bound int) string {
	var numbers []string
	for n := range len(a.Labels) + 1 {
		if operator == "<" && n < bound || operator == "=" && n == bound || operator == ">" && n > bound {
			numbers = append(numbers, strconv.Itoa(n))
		}
	}
	return "(" + cmp.Or(strings.Join(numbers, ", "), "NULL") + ")"
}

// KeyText returns a value of a key as a database prints it, but bytes as \x and hexadecimal digits.
func (a Attribute) KeyText(canonical []byte) string {
	var v connect.Value
	switch {
	case a.Type == "uuid":
		v, _ = uuid.Decode(canonical) // the record of the row reports an error
	case fixedTypes[a.Type] > 0:
		v, _ = inet.Decode(canonical)
	case strings.HasSuffix(a.Type, "binary"):
		return `\x` + hex.EncodeToString(canonical)
	default:
		return a.Text(canonical)
	}
	return v.Str()
}

// KeyLiteral returns the SQL for a value of KeyText, or for the same value as a sink's database prints it in UTC.
func (a Attribute) KeyLiteral(text string) string {
	switch digits := strings.TrimPrefix(text, `\x`); {
	case strings.HasSuffix(a.Type, "binary") && stringBound.MatchString(digits):
		return "X'" + digits + "'"
	case a.temporal():
		return mywire.String(strings.TrimSuffix(text, "+00"))
	case a.isString() || a.Labels != nil:
		return mywire.String(text)
	case numberBound.MatchString(text), text == "true", text == "false":
		return text
	}
	return "NULL"
}
