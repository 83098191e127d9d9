// Package syntax has SQL statements as text and as trees.
//
// The statements are ksqlDB's and the expressions are PostgreSQL's. The parser knows no topic, field or function; package plan does.
package syntax

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// Select is a statement.
type Select struct {
	Source     string // the text that was parsed; positions count its bytes
	Explain    bool
	Describe   bool // describe TOPIC: only From is set
	Distinct   bool
	DistinctOn []*Expr // set instead of Distinct
	Items      []Item
	From       []Table
	// Union is set instead of From, and gives the rows of all its selects. Items is then a star, and Distinct is set unless it is UNION
	// ALL.
	Union     []*Select
	Operation Operation // of the two selects of Union; "" for a union
	Join      Join      // of the first two tables; Joins returns all
	On        *Expr
	Using     []*Expr   // column names; set instead of On
	Further   []Joining // of the third table, and of each after it
	Unnests   []Unnest  // apply to the rows of From, in this order
	Where     *Expr
	GroupBy   []*Expr
	Having    *Expr
	OrderBy   []Order
	Limit     int64 // -1: none
	Offset    int64

	// Names are the names that a table or a name of WITH gives to the first columns, as in (select 1, 2) as t(a, b).
	Names []string

	cost   cost
	length int // of its text
}

// Operation is INTERSECT or EXCEPT. Its rows are distinct.
type Operation string

// The operations.
const (
	Intersect Operation = "intersect"
	Except    Operation = "except"
)

// Joining says how a table is joined to all tables before it.
type Joining struct {
	Kind  Join
	On    *Expr
	Using []*Expr // column names; set instead of On
}

// Joins returns the join of each table but the first.
func (s *Select) Joins() []Joining {
	if len(s.From) < 2 {
		return nil
	}
	return append([]Joining{{s.Join, s.On, s.Using}}, s.Further...)
}

// Exprs returns the expressions of all clauses of a select. Those of the clauses that it lacks are nil.
func (s *Select) Exprs() []*Expr {
	exprs := slices.Concat(s.DistinctOn, s.GroupBy, []*Expr{s.Where, s.Having}, keysOf(s.OrderBy))
	for _, item := range s.Items {
		exprs = append(exprs, item.Expr)
	}
	for i, j := range s.Joins() {
		exprs = append(exprs, j.On, s.From[i+1].AsOf)
	}
	for _, u := range s.Unnests {
		exprs = append(exprs, u.Array)
	}
	return exprs
}

// Subqueries returns the selects in the expressions of a select, without those below them.
func (s *Select) Subqueries() (all []*Select) {
	for _, e := range s.Exprs() {
		e.Walk(func(e *Expr) bool {
			if e.Select != nil && !slices.Contains(all, e.Select) {
				all = append(all, e.Select)
			}
			return true
		})
	}
	return all
}

// Item is a column of the answer, or a star.
type Item struct {
	Expr  *Expr
	Alias string
}

// Table is a topic or a select in from.
type Table struct {
	Topic  string
	Select *Select // set instead of Topic; the parser replaces each name defined by WITH with its select
	Alias  string
	Latest bool // table(topic) or captured(topic): the last record of each key
	// Captured is captured(topic): the records are change events, and each stands for the row that it leaves.
	Captured bool
	// PartialHistory is with (history = 'partial'): the user accepts that the first records of the topic were deleted.
	PartialHistory bool
	At             int

	KeyFormat KeyFormat // "": each key decides its format
	// KeySchema and ValueSchema name the schema of keys and values that have no id in front; "" for none.
	KeySchema, ValueSchema string

	// Lateness is the interval for which a view accepts the records of a stream out of order, and EventTime is the column that has their
	// time. Each is "" unless it is given.
	EventTime, Lateness string
	// AsOf is the time of: join table(topic) for system_time as of …. It is an expression of the tables before this one, or nil.
	AsOf *Expr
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
	Cross Join = "cross" // also a comma
)

// Order is a key of order by.
type Order struct {
	Expr       *Expr
	Descending bool
	NullsFirst bool
}

func keysOf(order []Order) (keys []*Expr) {
	for _, o := range order {
		keys = append(keys, o.Expr)
	}
	return keys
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
	Subquery             // Select. Text: "" for its value, "exists", or a comparison of Args[0] with its rows; in is "= any"
	List                 // Args: two or more in parentheses
)

// Expr is a node of an expression.
type Expr struct {
	Kind     Kind
	Text     string
	Args     []*Expr
	Quoted   bool    // of a name or a member: the case of its letters counts
	Arrow    bool    // of a subscript: it is written a->1, and not a[1]; of a member: a->'b' or a['b'], and not a.b
	Distinct bool    // of a call
	Filter   *Expr   // of a call
	Order    []Order // of a call of an aggregate
	Over     *Window // of a call
	Select   *Select // of a subquery
	At, End  int     // the position in the text

	depth int
}

// Walk calls visit for the node and for all below it, until visit returns false. It reports whether visit never did.
// It does not enter the select of a subquery.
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
	for _, a := range append(keysOf(e.Order), e.Over.exprs()...) {
		if !a.Walk(visit) {
			return false
		}
	}
	return e.Filter.Walk(visit)
}

// Error is a mistake in a statement, and its position.
type Error struct {
	Line, Column int // from 1, in characters
	Message      string
}

func (e *Error) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Message)
}

// Errorf returns the error of the position at, in bytes of the source.
func Errorf(source string, at int, format string, args ...any) *Error {
	before := source[:at]
	line := before[strings.LastIndexByte(before, '\n')+1:]
	return &Error{1 + strings.Count(before, "\n"), 1 + utf8.RuneCountInString(line), fmt.Sprintf(format, args...)}
}
