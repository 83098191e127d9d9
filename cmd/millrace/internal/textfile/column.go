package textfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Kind is the JSON type of a column.
type Kind string

// The kinds.
const (
	String  Kind = "string"
	Number  Kind = "number"
	Boolean Kind = "boolean"
)

// Empty is the JSON value of an empty cell.
type Empty int

// An empty cell is null, a string, or no field at all.
const (
	EmptyNull Empty = iota
	EmptyString
	EmptyOmitted
)

// Declared is what a schema says of a column.
type Declared struct {
	Kind  Kind // "": the cells decide
	Empty Empty
}

// column is a column of a CSV file: what the first pass has seen in it, and the type that follows from that.
type column struct {
	name     string
	key      []byte // the name as JSON
	unnamed  bool
	declared Declared

	// Counts of the cells that are not empty.
	cells, booleans int
	withPoint       int // numbers if the decimal mark is a point
	withComma       int // numbers if it is a comma
	hasPoint        bool
	hasComma        bool
	marked, other   cell // the first number with a point or comma in it, and the first cell that is no number

	kind    Kind
	decimal byte
}

type cell struct {
	text string
	line int
}

// dropped reports whether the column has neither a name nor a value, like one after a separator at the end of each line.
func (c *column) dropped() bool { return c.unnamed && c.cells == 0 }

func (c *column) see(text string, line int) {
	if text == "" {
		return
	}
	_, withPoint := number(text, '.')
	_, withComma := number(text, ',')
	if c.declared.Kind == Number && !withPoint && !withComma {
		return // it stays a string, so the schema refuses this row and no other
	}
	c.cells++
	if isBoolean(text) {
		c.booleans++
	}
	if withPoint {
		c.withPoint++
	}
	if withComma {
		c.withComma++
	}
	switch {
	case !withPoint && !withComma && c.other.line == 0:
		c.other = cell{text, line}
	case (withPoint || withComma) && c.marked.line == 0 && strings.ContainsAny(text, ".,"):
		c.marked = cell{text, line}
	}
	c.hasPoint, c.hasComma = c.hasPoint || strings.Contains(text, "."), c.hasComma || strings.Contains(text, ",")
}

func isBoolean(text string) bool {
	return strings.EqualFold(text, "true") || strings.EqualFold(text, "false")
}

var markNames = map[byte]string{'.': "point", ',': "comma"}

// decideTypes gives each column its type, and returns notes on the guesses.
//
// Only the option or a column's own cells decide its decimal mark. The separator and the other columns prove nothing, since one
// table may have coordinates such as 52.520 next to prices such as 1,50.
func decideTypes(columns []column, options CSVOptions) (notes []string, err error) {
	for i := range columns {
		c := &columns[i]
		point := c.withPoint == c.cells && options.Decimal != ','
		// Without any comma in it, 192.168.100.200 is not taken for a number.
		comma := c.withComma == c.cells && options.Decimal != '.' && (c.hasComma || c.withPoint == c.cells || options.Decimal == ',')
		c.kind, c.decimal = Number, '.'
		switch {
		case c.cells == 0 || slices.Contains(options.Strings, c.name) || c.declared.Kind == String:
			c.kind = String
		case c.booleans == c.cells || c.declared.Kind == Boolean:
			c.kind = Boolean
		case !point && !comma:
			c.kind = String
			if c.other.line > 0 && c.withPoint+c.withComma > 0 {
				notes = append(notes, fmt.Sprintf("%s is a string, because line %d has %.40q", c.name, c.other.line, c.other.text))
			} else if options.Decimal != 0 && c.other.line == 0 {
				notes = append(notes, fmt.Sprintf("%s is a string, because not all its cells are numbers with a decimal %s",
					c.name, markNames[options.Decimal]))
			}
		case !comma || c.marked.line == 0:
		case !point:
			c.decimal = ','
		default:
			withPoint, _ := number(c.marked.text, '.')
			withComma, _ := number(c.marked.text, ',')
			return nil, fmt.Errorf("line %d: %s in the column %s may have a decimal mark or a thousands separator; "+
				"--decimal point reads it as %s, and --decimal comma as %s", c.marked.line, c.marked.text, c.name, withPoint, withComma)
		}
		if plain, _ := number(c.marked.text, c.decimal); c.kind == Number && (c.hasComma || plain != c.marked.text) {
			notes = append(notes, fmt.Sprintf("%s is read with a decimal %s: %s in line %d is %s",
				c.name, markNames[c.decimal], c.marked.text, c.marked.line, plain))
		}
	}
	return notes, nil
}

// appendValue appends a cell as JSON.
func (c *column) appendValue(b []byte, text string) []byte {
	trimmed := strings.TrimSpace(text)
	if trimmed == "" && c.declared.Empty != EmptyString {
		return append(b, "null"...)
	}
	switch c.kind {
	case Number:
		if plain, is := number(trimmed, c.decimal); is {
			return append(b, plain...)
		}
	case Boolean:
		if isBoolean(trimmed) {
			return strconv.AppendBool(b, strings.EqualFold(trimmed, "true"))
		}
	}
	return appendString(b, text)
}
