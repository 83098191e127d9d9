package mytypes

import (
	"cmp"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// Attribute is a column of a table.
type Attribute struct {
	Name               string
	Type               string // as information_schema names it, such as varchar
	Charset            string // of text and labels; otherwise ""
	Nullable, Unsigned bool
	// Length and Scale are the numbers in the parentheses of the type, or envelope.Undeclared. A time's Length counts its fraction's digits.
	Length, Scale int
	Labels        []string // of ENUM and SET, as the catalog shows them: see shown

	// The binlog lacks the following fields.
	Collation  string
	Zerofill   bool
	Unnumbered bool   // the catalog has shown it without AUTO_INCREMENT
	Default    []byte // canonical, but text is in UTF-8; nil: none
}

var (
	typeNames = map[binlog.Type]string{
		binlog.TinyInt: "tinyint", binlog.SmallInt: "smallint", binlog.MediumInt: "mediumint", binlog.Int: "int", binlog.BigInt: "bigint",
		binlog.Float: "float", binlog.Double: "double", binlog.Decimal: "decimal", binlog.Bit: "bit", binlog.Year: "year",
		binlog.Date: "date", binlog.Time: "time", binlog.DateTime: "datetime", binlog.Timestamp: "timestamp", binlog.Char: "char",
		binlog.VarChar: "varchar", binlog.Enum: "enum", binlog.Set: "set", binlog.JSON: "json", binlog.Vector: "vector",
	}
	textTypes   = map[int]string{1: "tinytext", 2: "text", 3: "mediumtext", 4: "longtext"} // by the bytes of a value's length
	binaryTypes = map[string]string{
		"char": "binary", "varchar": "varbinary", "tinytext": "tinyblob", "text": "blob", "mediumtext": "mediumblob", "longtext": "longblob",
	}
	shapeTypes = []string{ // by their numbers in the log
		"geometry", "point", "linestring", "polygon", "multipoint", "multilinestring", "multipolygon", "geometrycollection",
	}

	// fixedTypes has the types that MariaDB logs as BINARY, with their lengths.
	fixedTypes = map[string]int{"uuid": 16, "inet6": 16, "inet4": 4}
)

// Logged returns what a table map says about a column.
func Logged(c binlog.Column) Attribute {
	a := Attribute{Name: c.Name, Type: typeNames[c.Type], Nullable: c.Nullable, Length: envelope.Undeclared, Scale: envelope.Undeclared}
	a.Unsigned = c.Unsigned && c.Type != binlog.Year && c.Type != binlog.Bit
	switch c.Type {
	case binlog.Decimal:
		a.Length, a.Scale = c.Length, c.Scale
	case binlog.Bit:
		a.Length = c.Length
	case binlog.Time, binlog.DateTime, binlog.Timestamp:
		a.Length = cmp.Or(c.Scale, envelope.Undeclared)
	case binlog.Char, binlog.VarChar:
		if c.Compressed {
			c.Length-- // MariaDB counts the header
		}
		set := charsetOf(c.Collation)
		a.Charset, a.Length = set.name, c.Length/set.width
	case binlog.Blob:
		a.Charset, a.Type = charsetOf(c.Collation).name, textTypes[c.Length]
	case binlog.Enum, binlog.Set:
		a.Charset = charsetOf(c.Collation).name
		for _, label := range c.Labels {
			a.Labels = append(a.Labels, shown(UTF8(c.Collation, []byte(label))))
		}
	case binlog.Geometry:
		if uint(c.Geometry) < uint(len(shapeTypes)) {
			a.Type = shapeTypes[c.Geometry]
		}
	}
	if name, ok := binaryTypes[a.Type]; ok && a.Charset == "binary" {
		a.Type, a.Charset = name, ""
	}
	return a
}

// shown returns a label as the catalog shows it, which has no characters of four bytes. So a copy and the log give the same schema.
// Values have the true labels.
func shown(label string) string {
	return strings.Map(func(r rune) rune {
		if r >= utf8.RuneError {
			return '?'
		}
		return r
	}, label)
}

// Complete adds what the log lacks from the catalog's column of the same name, which may be older or newer.
// It does nothing, and returns false, if the types differ.
func (a *Attribute) Complete(known Attribute) bool {
	switch {
	case a.Type == "binary" && a.Length > 0 && fixedTypes[known.Type] == a.Length,
		a.Type == "varbinary" && known.Type == "vector" && a.Length == 4*known.Length:
		a.Type, a.Length = known.Type, known.Length
	case a.Type != known.Type || a.Unsigned != known.Unsigned:
		return false
	case a.Length == envelope.Undeclared && !a.temporal():
		a.Length, a.Scale = known.Length, known.Scale
	}
	a.Collation, a.Zerofill, a.Unnumbered, a.Default = known.Collation, known.Zerofill, known.Unnumbered, known.Default
	return true
}

func (a Attribute) temporal() bool {
	return a.Type == "date" || a.Type == "time" || a.Type == "datetime" || a.Type == "timestamp"
}
