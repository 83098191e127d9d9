// Package syntax has SQL statements as text and as trees.
//
// The statements are ksqlDB's and the expressions are PostgreSQL's. The parser knows no topic, field or function; package plan does.
package syntax

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Select is a statement.
type Select struct {
	Source   string // the text that was parsed; places count its bytes
	Explain  bool
	Describe bool // describe TOPIC: only From is set
	Distinct bool
	Items    []Item
	From     []Table // none, one, or the two of a join
	Join     Join
	On       *Expr
	Using    []*Expr  // names, in place of On
	Unnests  []Unnest // apply to the rows of From, in this order
	Where    *Expr
	GroupBy  []*Expr
	Having   *Expr
	OrderBy  []Order
	Limit    int64 // -1: none
	Offset   int64

	// A name of with counts at each use, since each use is planned and run.
	inner  int // the number of selects below this one
	length int // of its text
	copied int // the length of the selects of with that it uses, at any depth
}

// Item is a column of the answer, or a star.
type Item struct {
	Expr  *Expr
	Alias string
}

// Table is a topic or a select in from.
type Table struct {
	Topic  string
	Select *Select // in place of Topic. The parser replaces each name of with by its select.
	Alias  string
	Latest bool // table(topic): the last record of each key
	At     int

	KeyFormat KeyFormat // "": each key decides its format
}

// KeyFormat is the format of a topic's keys, as in: from orders with (key_format = 'int64').
type KeyFormat string

// The formats of keys.
const (
	KeyText    KeyFormat = "text"
	KeyBytes   KeyFormat = "bytes"
	KeyInt16   KeyFormat = "int16"
	KeyInt32   KeyFormat = "int32"
	KeyInt64   KeyFormat = "int64"
	KeyFloat32 KeyFormat = "float32"
	KeyFloat64 KeyFormat = "float64"
)

// Unnest makes a row of each element of an array.
type Unnest struct {
	Array       *Expr
	Table, Name string // as Table(Name); Table is "" for as Name
	AsText      bool   // the elements are strings, as ->> gives them
	Outer       bool   // a row without elements counts, too
}

// Join is the kind of a join.
type Join string

// The kinds of joins.
const (
	Inner Join = "inner"
	Left  Join = "left"
	Right Join = "right"
	Full  Join = "full"
)

// Order is a key of order by.
type Order struct {
	Expr       *Expr
	Descending bool
	NullsFirst bool
}

// Kind is what a node of an expression is.
type Kind uint8

// The kinds of nodes, and what they have in Text and Args.
const (
	Number   Kind = iota // Text: the digits
	String               // Text: without quotes
	Constant             // Text: true, false or null
	Name                 // Text
	Member               // Args[0].Text
	Star                 // Text: the table, or ""
	Operator             // Text: such as +, ->>, and, not, like, in, between, is null, = any; Args: the operands
	Call                 // Text: the function in lower case; Args
	Cast                 // Text: the type; Args[0], then the precision and the scale if they are given
	Case                 // Text: "of" if Args[0] is compared, else ""; then pairs of when and then; then the else
)

// Expr is a node of an expression.
type Expr struct {
	Kind     Kind
	Text     string
	Args     []*Expr
	Quoted   bool  // of a name or a member: the case of its letters counts
	Distinct bool  // of a call
	Filter   *Expr // of a call
	At, End  int   // the place in the text

	depth int
}

// Walk calls visit for the node and for all below it, until visit returns false. It reports whether visit never did.
func (e *Expr) Walk(visit func(*Expr) bool) bool {
	if e == nil {
		return true
	}
	if !visit(e) {
		return false
	}
	for _, a := range e.Args {
		if !a.Walk(visit) {
			return false
		}
	}
	return e.Filter.Walk(visit)
}

// Error is a mistake in a statement, and its place.
type Error struct {
	Line, Column int // from 1, in characters
	Message      string
}

func (e *Error) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Message)
}

// Errorf returns the error of the place at, in bytes of the source.
func Errorf(source string, at int, format string, args ...any) *Error {
	before := source[:at]
	line := before[strings.LastIndexByte(before, '\n')+1:]
	return &Error{1 + strings.Count(before, "\n"), 1 + utf8.RuneCountInString(line), fmt.Sprintf(format, args...)}
}
