package binlog

import (
	"fmt"
	"slices"
)

const (
	tableIDSize = 6
	columnsMax  = 1 << 13 // twice what the servers allow
	// mappedBytesMax bounds the remembered tables, for an application that keeps making new ones.
	mappedBytesMax = 16 << 20
)

// tables has the table maps. The server repeats one before each statement, so it is parsed only if its bytes have changed.
//
//	table id (6) │ flags (2) │ length (1) │ database │ 0 │ length (1) │ table │ 0 │ description
type tables struct {
	mariaDB  bool
	captures func(database, table string) bool
	byID     map[uint64]*Table // of this transaction; nil for a table that is not captured
	byName   map[string]*mapped
	bytes    int // an estimate of all that was put into byName
}

type mapped struct {
	database, name string
	description    string
	table          *Table // nil until it is captured
}

func (t *tables) add(c *cursor) error {
	const overhead = 100 // of a table or a column
	id := c.uint(tableIDSize)
	c.take(2)
	start := c.rest
	database := c.take(c.int(1))
	c.take(1)
	name := c.take(c.int(1))
	c.take(1)
	if c.bad {
		return errMalformed
	}
	key := start[:len(start)-len(c.rest)]
	m := t.byName[string(key)]
	if m == nil {
		if t.bytes > mappedBytesMax {
			t.byName, t.bytes = map[string]*mapped{}, 0
		}
		m = &mapped{database: string(database), name: string(name)}
		t.byName[string(key)] = m
		t.bytes += overhead + 2*len(key)
	}
	if t.captures != nil && !t.captures(m.database, m.name) {
		t.byID[id] = nil
		return nil
	}
	if m.table == nil || m.description != string(c.rest) {
		m.description = string(c.rest)
		m.table = &Table{Database: m.database, Name: m.name}
		m.table.describe(c, t.mariaDB)
		t.bytes += overhead*len(m.table.Columns) + 2*len(m.description)
	}
	t.byID[id] = m.table
	return c.err()
}

// describe reads the description. Lengths are length-encoded.
//
//	columns │ a type for each │ length │ parameters of the types │ bitmap: nullable │ for each attribute: kind (1) │ length │ value
func (t *Table) describe(c *cursor, mariaDB bool) {
	types, parameters := c.field(), cursor{rest: c.field()}
	nullable := c.take(bitmapSize(len(types)))
	if c.bad || len(types) == 0 || len(types) > columnsMax {
		c.fail()
		return
	}
	t.Columns = make([]Column, len(types))
	for i := range t.Columns {
		column := &t.Columns[i]
		column.Type, column.Nullable = Type(types[i]), isSet(nullable, i)
		if problem := column.readParameters(&parameters); problem != "" {
			t.Unreadable = fmt.Sprintf("column %d has %s", i+1, problem)
			return
		}
	}
	for c.more() {
		kind, value := c.int(1), cursor{rest: c.field()}
		t.readAttribute(kind, &value, mariaDB)
		if value.bad || value.more() {
			c.fail()
		}
	}
	if parameters.bad || parameters.more() {
		c.fail()
	}
	if t.Columns[0].Name == "" {
		t.Unreadable = "its rows were logged without the names of the columns; set binlog_row_metadata=FULL"
	}
}

// readParameters returns what is wrong with a type that the reader does not support.
func (col *Column) readParameters(c *cursor) (problem string) {
	switch col.Type {
	case compressedBlob:
		col.Type, col.Compressed = Blob, true
	case compressedVarChar:
		col.Type, col.Compressed = VarChar, true
	}
	valid := true
	switch col.Type {
	case TinyInt, SmallInt, MediumInt, Int, BigInt, Year, Date:
	case Float, Double:
		c.take(1)
	case Decimal:
		col.Length, col.Scale = c.int(1), c.int(1)
		valid = validDecimal(col.Length, col.Scale)
	case Bit:
		col.Length = c.int(1) + 8*c.int(1)
		valid = col.Length <= 64
	case Time, DateTime, Timestamp:
		col.Scale = c.int(1)
		valid = col.Scale <= microDigits
	case VarChar:
		col.Length = c.int(2)
	case Blob, JSON, Geometry, Vector:
		col.Length = c.int(1)
		valid = col.Length >= 1 && col.Length <= 4
	case Char: // the real type, of which two bits are the inverted high bits of the length │ the low bits
		const high = 0x30
		first := c.int(1)
		col.Type, col.Length = Type(first|high), (^first&high)<<4|c.int(1)
		valid = col.Type == Char || (col.Type == Enum || col.Type == Set) && col.Length <= 8
	case oldTime, oldDateTime, oldTimestamp:
		return "a time format from before MySQL 5.6; rebuild the table with ALTER TABLE ... FORCE"
	default:
		return fmt.Sprintf("the unknown type %d", col.Type)
	}
	if !valid {
		c.fail()
	}
	return ""
}

// The kinds of attributes. Each has entries only for the columns of certain types.
const (
	signsAttribute = iota + 1
	usualCollationAttribute
	collationsAttribute
	namesAttribute
	setLabelsAttribute
	enumLabelsAttribute
	geometryAttribute
	keyAttribute
	prefixKeyAttribute
	usualLabelCollationAttribute
	labelCollationsAttribute
)

func (t *Table) readAttribute(kind int, c *cursor, mariaDB bool) {
	switch kind {
	case signsAttribute:
		readSigns(c, t.columnsOf(TinyInt, SmallInt, MediumInt, Int, BigInt, Year, Float, Double, Decimal))
	case usualCollationAttribute, collationsAttribute:
		texts := []Type{Char, VarChar, Blob, Vector}
		if mariaDB {
			texts = append(texts, Geometry)
		}
		readCollations(c, t.columnsOf(texts...), kind == usualCollationAttribute)
	case usualLabelCollationAttribute, labelCollationsAttribute:
		readCollations(c, t.columnsOf(Enum, Set), kind == usualLabelCollationAttribute)
	case namesAttribute:
		for i := range t.Columns {
			t.Columns[i].Name = string(c.field())
		}
	case setLabelsAttribute:
		readLabels(c, t.columnsOf(Set))
	case enumLabelsAttribute:
		readLabels(c, t.columnsOf(Enum))
	case geometryAttribute:
		for _, column := range t.columnsOf(Geometry) {
			column.Geometry = int(c.packed())
		}
	case keyAttribute, prefixKeyAttribute:
		for c.more() {
			t.Key = append(t.Key, c.below(len(t.Columns)))
			if kind == prefixKeyAttribute {
				c.packed()
			}
		}
	default:
		c.rest = nil
	}
}

func (t *Table) columnsOf(types ...Type) (columns []*Column) {
	for i := range t.Columns {
		if slices.Contains(types, t.Columns[i].Type) {
			columns = append(columns, &t.Columns[i])
		}
	}
	return columns
}

// readSigns reads a bitmap that begins with the highest bit of each byte.
func readSigns(c *cursor, columns []*Column) {
	for eight := range slices.Chunk(columns, 8) {
		signs := c.uint(1)
		for i, column := range eight {
			column.Unsigned = signs<<i&0x80 != 0
		}
	}
}

// readCollations reads a collation for each column, or the usual one and then pairs of an index and an exception.
func readCollations(c *cursor, columns []*Column, withUsual bool) {
	if !withUsual {
		for _, column := range columns {
			column.Collation = uint16(c.packed())
		}
		return
	}
	usual := uint16(c.packed())
	for _, column := range columns {
		column.Collation = usual
	}
	for c.more() {
		if i := c.below(len(columns)); !c.bad {
			columns[i].Collation = uint16(c.packed())
		}
	}
}

func readLabels(c *cursor, columns []*Column) {
	for _, column := range columns {
		column.Labels = make([]string, c.below(len(c.rest)))
		for i := range column.Labels {
			column.Labels[i] = string(c.field())
		}
	}
}
