package mytypes

import (
	"encoding/hex"
	"math"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Declaration is a row of information_schema.COLUMNS.
type Declaration struct {
	Name               string
	Type               string // COLUMN_TYPE, such as decimal(10,2) unsigned
	Charset, Collation string
	Nullable           bool
	Default            []byte // nil: NULL
	Extra              string
	MariaDB            bool
	// Table is MySQL's answer to SHOW CREATE TABLE, or "". Its constants are exact, while Default has a TIMESTAMP in the zone of the
	// session that declared it, ends at a zero byte, and lacks characters of four bytes.
	Table string
}

const quotedText = `'(?:[^'\\]|''|\\.)*'`

var (
	columnType  = regexp.MustCompile(`(?s)^(\w*)(?:\((?:(\d{1,9})(?:,(\d\d?))?|(.*))\))?(.*)$`)
	label       = regexp.MustCompile(`(?s)` + quotedText + `|x'[[:xdigit:]]*'`)
	constant    = regexp.MustCompile(`(?s)^(?:` + quotedText + `|[bx]'[[:xdigit:]]*'|` + number + `)$`)
	createdWith = regexp.MustCompile(`^(?:` + quotedText + `|[^'\n])*? DEFAULT (?:(` + quotedText + `)|0x([[:xdigit:]]+))`)
	currentTime = regexp.MustCompile(`(?i)^current_timestamp(\(\d?\))?$`)
	escapes     = strings.NewReplacer(`''`, `'`, `\'`, `'`, `\\`, `\`, `\0`, "\x00", `\n`, "\n", `\r`, "\r", `\Z`, "\x1A")
)

// Attribute returns the column that is declared. Its Type is unknown to Mapping if the log's form of it cannot be read.
func (d Declaration) Attribute() Attribute {
	parts := columnType.FindStringSubmatch(d.Type)
	a := Attribute{
		Name: d.Name, Type: parts[1], Length: declared(parts[2]), Scale: declared(parts[3]), Charset: d.Charset, Collation: d.Collation,
		Nullable: d.Nullable, Unsigned: strings.Contains(parts[5], "unsigned"), Zerofill: strings.Contains(parts[5], "zerofill"),
		Unnumbered: !strings.Contains(d.Extra, "auto_increment"),
	}
	for _, quoted := range label.FindAllString(parts[4], -1) {
		a.Labels = append(a.Labels, shown(unquote(quoted)))
	}
	switch {
	case a.temporal() && strings.Contains(parts[5], "/*"):
		a.Type = oldTime
	case a.Type == "geomcollection":
		a.Type = "geometrycollection"
	case a.Labels != nil && a.Charset == "":
		a.Charset = "binary"
	}
	if a.Charset == "utf8" {
		a.Charset = "utf8mb3"
	}
	a.Default = d.defaultOf(a)
	return a
}

// oldTime stands for the types of time in their formats from before MySQL 5.6.
const oldTime = "old time"

func declared(digits string) int {
	if n, err := strconv.Atoi(digits); err == nil {
		return n
	}
	return envelope.Undeclared
}

// unquote reads 'text' and x'00ff'. It returns anything else as it is.
func unquote(constant string) string {
	if digits, ok := strings.CutPrefix(constant, "x'"); ok {
		return unhex(strings.TrimSuffix(digits, "'"))
	}
	if text, ok := strings.CutPrefix(constant, "'"); ok {
		return escapes.Replace(strings.TrimSuffix(text, "'"))
	}
	return constant
}

// defaultOf returns Attribute.Default. MariaDB shows a default as SQL. MySQL shows a constant bare, and marks an expression.
// As in Debezium, CURRENT_TIMESTAMP gives the epoch, and other expressions give none.
func (d Declaration) defaultOf(a Attribute) []byte {
	text := string(d.Default)
	switch now := currentTime.MatchString(text); {
	case now && (a.Type == "datetime" || a.Type == "timestamp" && !a.Nullable):
		return []byte(epoch)
	case d.Default == nil, strings.Contains(d.Extra, "DEFAULT_GENERATED"), d.MariaDB && !constant.MatchString(text):
		return nil
	case a.Type == "bit":
		n, _ := strconv.ParseUint(strings.Trim(text, "b'"), 2, 64)
		return strconv.AppendUint(nil, n, 10)
	case d.MariaDB:
		text = unquote(text)
	default:
		text = d.constantOfMySQL(a)
	}
	switch a.Type {
	case "binary":
		text += zeros(min(max(a.Length, len(text))-len(text), math.MaxUint8))
	case "uuid":
		text = unhex(strings.ReplaceAll(text, "-", ""))
	case "inet4", "inet6":
		address, _ := netip.ParseAddr(text)
		return address.AsSlice()
	case "decimal":
		for len(text) > 1 && text[0] == '0' && text[1] != '.' { // ZEROFILL
			text = text[1:]
		}
	}
	return []byte(text)
}

func (d Declaration) constantOfMySQL(a Attribute) string {
	_, line, _ := strings.Cut(d.Table, "\n  "+mywire.Quote(d.Name)+" ")
	parts := createdWith.FindStringSubmatch(line)
	switch digits, inHex := strings.CutPrefix(string(d.Default), "0x"); {
	case parts == nil && inHex && a.Charset == "":
		return unhex(digits)
	case parts == nil:
		return string(d.Default)
	case parts[1] != "":
		return unquote(parts[1])
	case a.Charset != "":
		return a.Text([]byte(unhex(parts[2])))
	}
	return unhex(parts[2])
}

func unhex(digits string) string {
	b, _ := hex.DecodeString(digits)
	return string(b)
}
