// Package columns writes values that have a Connect schema as the columns of a Parquet file.
//
// It takes two steps. A [Layout] checks a value and turns it into an entry, so that a bad value never spoils a file. A [Writer]
// collects entries and writes them as row groups. An entry exists only in memory, and is a sequence of cells:
//
//	column   repetition level   definition level   length    value
//	uvarint  byte               byte               uvarint   as in Parquet's PLAIN, without a length
//	                                               └─ only at the column's highest definition level
package columns

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/millrace-io/millrace/connect"
)

const (
	maxColumns = 10_000
	maxLevel   = 200     // a level has one byte
	maxCells   = 1 << 22 // of one value: each null in an array of structs has a cell in all their columns

	// cellBytes is the memory for a cell while its row group is written, besides its bytes in the entry.
	cellBytes = 40
	// entryCopies is the number of copies of an entry in memory: the entry itself, among the pending ones, and in the pages of its columns.
	entryCopies = 3
	// costStep is the cost up to which an entry needs no reservation, and the least that it reserves at a time.
	costStep = 256 << 10
)

// Layout maps the values of one schema to columns. It is immutable.
type Layout struct {
	root   *node
	leaves []*node
	top    []*node // the fields of the file's schema
	spark  string  // see sparkSchema
	typing Typing
}

// node is a part of the schema.
type node struct {
	name     string
	schema   *connect.Schema
	parts    []*node // the fields of a struct, the item of an array, or the key and the value of a map
	from, to int     // its columns
	defined  byte    // the definition level of a value that is not null
	repeated byte    // the repetition level of the later items of an array or a map
	scalar           // of a leaf
}

// Typing says which types the columns get. Readers refuse a data set in which a column has integers in some files, and timestamps in
// others, so a data set keeps one typing.
type Typing uint8

const (
	// ByName uses only the logical types that a schema's name states.
	ByName Typing = iota
	// ByLogicalType uses all logical types, such as Avro's timestamp-micros. The footer says so; see [TypingOf].
	ByLogicalType
	// ForIceberg writes the data files of a table: they have the ids from [WithFieldID], and [Writer.Statistics].
	ForIceberg
)

// NewLayout returns the layout in which each field of a struct is a column. Another value is one column with this name.
func NewLayout(s *connect.Schema, name string, typing Typing) (*Layout, error) {
	l := &Layout{root: &node{schema: s}, typing: typing}
	_, isScalar := typing.scalarOf(s)
	isRow := !isScalar && s.Type() == connect.TypeStruct
	if isRow {
		l.root.schema = s.Required()
	}
	if err := l.add(l.root); err != nil {
		return nil, err
	}
	l.top = l.root.parts
	if !isRow {
		l.root.name = name
		l.top = []*node{l.root}
	}
	if typing != ForIceberg { // Spark takes a table's schema from its metadata
		l.spark = l.sparkSchema(l.top...)
	}
	return l, nil
}

// add gives a node its columns. The node comes with the levels of its parent.
func (l *Layout) add(n *node) error {
	if len(l.leaves) >= maxColumns || n.defined > maxLevel {
		return fmt.Errorf("the schema has more than %d columns, or more than %d levels", maxColumns, maxLevel)
	}
	if n.schema.IsOptional() {
		n.defined++
	}
	n.from = len(l.leaves)
	if leaf, is := l.typing.scalarOf(n.schema); is {
		n.scalar, l.leaves = leaf, append(l.leaves, n)
	} else if err := l.addParts(n); err != nil {
		return err
	}
	n.to = len(l.leaves)
	return nil
}

func (l *Layout) addParts(n *node) error {
	s, fields, defined := n.schema, n.schema.Fields(), n.defined
	switch s.Type() {
	case connect.TypeMap:
		fields = []connect.Field{{Name: "key", Schema: s.Keys().Required()}}
		fallthrough
	case connect.TypeArray:
		fields = append(fields, connect.Field{Name: "value", Schema: s.Values()})
		defined++
		n.repeated++
	}
	for _, f := range fields {
		part := &node{name: f.Name, schema: f.Schema, defined: defined, repeated: n.repeated}
		if err := l.add(part); err != nil {
			return err
		}
		n.parts = append(n.parts, part)
	}
	return nil
}

// Append appends the entry of a value. An error names the field that does not fit its column.
func (l *Layout) Append(dst []byte, v connect.Value) ([]byte, error) {
	return l.AppendWithin(dst, v, nil)
}

// Reserve is told how much memory the work in hand needs in all, before that is allocated. Its error ends the work.
type Reserve func(bytes int) error

// AppendWithin is Append, and reserves what it takes to make and to write a large entry. A small value can have millions of cells.
func (l *Layout) AppendWithin(dst []byte, v connect.Value, reserve Reserve) ([]byte, error) {
	e := entry{data: dst, start: len(dst), reserve: reserve, reserved: costStep}
	err := e.add(l.root, v, 0)
	return e.data, err
}

type entry struct {
	data         []byte
	start, cells int
	reserve      Reserve // nil: there is no limit
	reserved     int
}

// cost returns the memory that an entry takes until its row group is written.
func cost(cells, size int) int { return cells*cellBytes + size*entryCopies }

// levels begins a cell in each column of a node.
func (e *entry) levels(n *node, repeated, defined byte) error {
	if e.cells += n.to - n.from; e.cells > maxCells {
		return fmt.Errorf("the record has more than %d values and nulls", maxCells)
	}
	if need := cost(e.cells, len(e.data)-e.start); need > e.reserved && e.reserve != nil {
		e.reserved = need + costStep
		if err := e.reserve(e.reserved); err != nil {
			return err
		}
	}
	for column := n.from; column < n.to; column++ {
		e.data = append(binary.AppendUvarint(e.data, uint64(column)), repeated, defined)
	}
	return nil
}

func (e *entry) add(n *node, v connect.Value, repeated byte) (err error) {
	if v.IsNull() {
		if n.schema.IsOptional() {
			return e.levels(n, repeated, n.defined-1)
		}
		v, _ = n.schema.Default()
	}
	switch kind := v.Type(); {
	case kind != n.schema.Type():
		return fmt.Errorf("a value of type %s where the schema has %s", kind, n.schema.Type())
	case n.parts == nil:
		if err = e.levels(n, repeated, n.defined); err == nil {
			e.data, err = n.append(e.data, v)
		}
		return err
	case kind == connect.TypeStruct:
		return e.addParts(n, repeated, v.StructFields()...)
	case len(v.Items())+len(v.Entries()) == 0:
		return e.levels(n, repeated, n.defined)
	}
	for _, item := range v.Items() {
		if err := e.add(n.parts[0], item, repeated); err != nil {
			return err
		}
		repeated = n.repeated
	}
	for _, pair := range v.Entries() {
		if err := e.addParts(n, repeated, pair.Key, pair.Value); err != nil {
			return err
		}
		repeated = n.repeated
	}
	return nil
}

func (e *entry) addParts(n *node, repeated byte, values ...connect.Value) error {
	if len(values) != len(n.parts) {
		return errors.New("a struct of another schema")
	}
	for i, part := range n.parts {
		if err := e.add(part, values[i], repeated); err != nil {
			return fmt.Errorf("%s: %w", part.name, err)
		}
	}
	return nil
}

// Columns returns the number of columns in a file.
func (l *Layout) Columns() int { return len(l.leaves) }
