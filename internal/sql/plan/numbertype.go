package plan

import (
	"slices"

	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// numberType is the type that PostgreSQL gives a numeric expression. It follows from the statement alone, and decides whether a division is
// an integer division: least(amount, 100) is a numeric even in a row where it is 100. An expression has the widest type of its operands,
// unless typeAs says otherwise.
type numberType struct {
	width width // with each field as a numeric, which is how a statement computes
	// A field may be an integer in PostgreSQL. There, the expression has the widest of minWidth and the declared types of its fields.
	minWidth width
	fields   []summedField
}

// width orders the types of numbers.
type width uint8

const (
	widthInt     width = iota // also of a date, since the difference of two is an int
	widthBigint               // its sum is a numeric
	widthNumeric              // or a double precision
)

var (
	typeInt     = numberType{}
	typeBigint  = numberType{width: widthBigint, minWidth: widthBigint}
	typeNumeric = numberType{width: widthNumeric, minWidth: widthNumeric}
)

// summedField is a field in an expression, with the number of sums around it. Each sum has the next wider type.
type summedField struct {
	*namedField
	sums width
}

// maxSummedFields bounds the work for a long expression. Further fields count as integers, which can only cause a refusal.
const maxSummedFields = 32

// typeOfFields returns the type of a number in a record. It has no fields if no schema can declare it.
func typeOfFields(all ...*namedField) numberType {
	t := numberType{width: widthNumeric}
	for _, f := range all[:min(len(all), maxSummedFields)] {
		t.fields = append(t.fields, summedField{f, 0})
	}
	return t
}

// with returns the wider of two types.
func (t numberType) with(other numberType) numberType {
	t.width, t.minWidth = max(t.width, other.width), max(t.minWidth, other.minWidth)
	for _, f := range other.fields {
		if len(t.fields) < maxSummedFields && !slices.Contains(t.fields, f) {
			t.fields = append(slices.Clip(t.fields), f)
		}
	}
	return t
}

// summed returns the type of a sum.
func (t numberType) summed() numberType {
	sum := numberType{width: min(t.width+1, widthNumeric), minWidth: min(t.minWidth+1, widthNumeric)}
	for _, f := range t.fields {
		sum.fields = append(sum.fields, summedField{f.namedField, min(f.sums+1, widthNumeric)})
	}
	return sum
}

// mayBeInteger reports whether PostgreSQL may have an integer, as far as the schemas so far say.
func (t numberType) mayBeInteger() bool {
	return t.minWidth < widthNumeric && !slices.ContainsFunc(t.fields, func(f summedField) bool { return f.width+f.sums >= widthNumeric })
}

const ambiguousQuotient ambiguity = "PostgreSQL drops the remainder when it divides integers, and `millrace sql` keeps it. " +
	"Write A::bigint / B::bigint to drop it, or A::numeric / B to keep it"

// division compiles a / b. A strict plan refuses a fraction that PostgreSQL may drop.
func (s scope) division(e *syntax.Expr, args []node) node {
	operands, refuses := args[0].number.with(args[1].number), s.isStrict
	return s.strict(e, args, func(v []Value) (Value, error) {
		q, err := arithmetic('/', v[0], v[1])
		if refuses && q.Kind == Decimal && q.scale > 0 && operands.mayBeInteger() && writtenAsInteger(v[0]) && writtenAsInteger(v[1]) {
			return Value{}, ambiguousQuotient
		}
		return q, err
	})
}

func writtenAsInteger(v Value) bool {
	n, _ := asNumber(v)
	return n.scale == 0
}

func (c *column) numberType() numberType {
	switch {
	case c.part == partPartition:
		return typeInt
	case c.part == partOffset:
		return typeBigint
	case c.source.Inner != nil:
		return c.source.numbers[c.index]
	case c.field != nil:
		return typeOfFields(c.field)
	}
	return typeOfFields(c.source.elements...)
}

// typeAs takes the node of an expression with the widest type of its operands, and returns it with the type of that expression.
func typeAs(e *syntax.Expr, n node) node {
	switch e.Kind {
	case syntax.Case:
		return n.widened()
	case syntax.Operator:
		switch e.Text {
		case "[]":
		case "->>":
			n.number = typeOfFields()
		case "^":
			n.number = typeNumeric
		}
	case syntax.Cast, syntax.Call:
		switch e.Text {
		case "abs", "mod", "min", "max", "percentile_disc", "mode", "first_value", "last_value", "nth_value":
		case "coalesce", "ifnull", "nullif", "greatest", "least", "lag", "lead":
			return n.widened()
		case "sum":
			n.number = n.number.summed()
			return n.widened()
		case "sign":
			n.number = typeNumeric
			return n.widened()
		case "count", "bigint", "int8", "row_number", "rank", "dense_rank":
			n.number = typeBigint
		case "int", "integer", "smallint", "int2", "int4", "date", "length", "char_length", "len", "octet_length", "strpos",
			"jsonb_array_length", "json_array_length", "cardinality", "ntile", "width_bucket", "grouping":
			n.number = typeInt
		default:
			n.number = typeNumeric
		}
	}
	return n
}

// widened returns a node that gives no Int if its type is numeric.
func (n node) widened() node {
	if n.number.width != widthNumeric {
		return n
	}
	eval, fields := n.eval, n.number.fields
	n.eval = func(row []Value) (Value, error) {
		v, err := eval(row)
		if v.origin == fromQuotes {
			v.origin = durationOrigin(fields, v.s)
		}
		return v.widened(), err
	}
	n.constant = n.constant.widened()
	return n
}

// durationOrigin gives a constant the type of the field that it stands in for, as in coalesce(delay, '1 day'). It returns 0 for other types.
func durationOrigin(fields []summedField, constant string) origin {
	for _, f := range fields {
		if f.origin != fromTimeColumn && f.origin != fromIntervalColumn {
			continue
		}
		if _, ok := intervalOf(constant); ok {
			return f.origin
		}
	}
	return 0
}

// widened returns a value that a division does not take as an integer.
func (v Value) widened() Value {
	if v.Kind == Int {
		v.Kind = Decimal
	} else if v.origin == fromQuotes {
		v.origin = 0
	}
	return v
}

// asOperand is asNumber for arithmetic. PostgreSQL gives a constant in quotes the type of the other operand, so 7 / '2' is 3.
// Beside a numeric, an integer is computed as a numeric.
func asOperand(v Value) (Value, error) {
	n, err := asNumber(v)
	if v.origin == fromQuotes && n.Kind == Decimal && n.scale == 0 {
		n.Kind = Int
	}
	return n, err
}
