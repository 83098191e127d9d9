package transform

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// This file converts between the values of Connect and those of SQL.

// operandOf returns a column as a value of its type in SQL. Whatever has no case here is read from the JSON that `millrace sql` has for it.
func operandOf(d connect.Datum, as *plan.Type) plan.Value {
	switch t, kind := logical.Of(d.Schema), d.Type(); {
	case kind == connect.TypeNull:
		return plan.Value{}
	case t == logical.KafkaDecimal && len(d.Bytes()) <= 8:
		if scale := d.Schema.Scale(); 0 <= scale && scale < plan.MaxDigits {
			return plan.DecimalOf(signedOf(d.Bytes()), scale)
		}
	case t != logical.Plain:
	case kind == connect.TypeBoolean:
		return plan.BoolOf(d.Bool())
	case kind == connect.TypeString:
		return plan.TextOf(d.Str())
	case connect.TypeInt8 <= kind && kind <= connect.TypeInt64:
		return as.Adopt(plan.DecimalOf(d.Int(), 0))
	}
	return as.Read(decode.AppendDatum(nil, d))
}

// signedOf reads at most 8 bytes in two's complement.
func signedOf(bytes []byte) (n int64) {
	for i, b := range bytes {
		if n = n<<8 | int64(b); i == 0 {
			n = int64(int8(b))
		}
	}
	return n
}

// resultType is the type of a computed column.
type resultType struct {
	schema  *connect.Schema
	convert func(plan.Value) (connect.Value, error) // takes a result of the cast that is not null
}

// resultTypeOf returns the type that a valid cast gives. The times with microseconds have the schemas that CDC gives such columns.
func resultTypeOf(cast *syntax.Expr) (resultType, error) {
	total := func(s *connect.Schema, f func(plan.Value) connect.Value) (resultType, error) {
		return resultType{s, func(v plan.Value) (connect.Value, error) { return f(v), nil }}, nil
	}
	named := func(s *connect.Schema, t *logical.Type) *connect.Schema { return s.Named(t.Name).WithVersion(1) }
	text := func(v plan.Value) connect.Value { return connect.StringValue(strings.Clone(v.String())) }
	micros := func(v plan.Value) connect.Value { return connect.Int64Value(v.Int64()) }
	finite := func(s *connect.Schema, f func(plan.Value) connect.Value) (resultType, error) {
		return resultType{s, func(v plan.Value) (connect.Value, error) {
			if v.IsInfinite() {
				return connect.Value{}, errors.New("a computed column cannot hold an infinite time")
			}
			return f(v), nil
		}}, nil
	}
	switch cast.Text {
	case "text", "varchar", "string":
		return total(connect.StringSchema, text)
	case "bool", "boolean":
		return total(connect.BoolSchema, func(v plan.Value) connect.Value { return connect.BoolValue(v.Int64() != 0) })
	case "smallint", "int2":
		return integerResult(connect.Int16Schema), nil
	case "int", "integer", "int4":
		return integerResult(connect.Int32Schema), nil
	case "bigint", "int8":
		return integerResult(connect.Int64Schema), nil
	case "float", "double", "float8":
		return total(connect.Float64Schema, func(v plan.Value) connect.Value { return connect.Float64Value(v.Float64()) })
	case "numeric", "decimal":
		return decimalResult(cast.Args[1:])
	case "date":
		return finite(connect.DateSchema, func(v plan.Value) connect.Value {
			return connect.Int32Value(int32(v.Int64() / logical.Day.Microseconds()))
		})
	case "time":
		return total(named(connect.Int64Schema, logical.MicroTime), micros)
	case "timestamp":
		return finite(named(connect.Int64Schema, logical.MicroTimestamp), micros)
	case "timestamptz":
		return total(named(connect.StringSchema, logical.ZonedTimestamp), text)
	case "json", "jsonb":
		return total(named(connect.StringSchema, logical.DebeziumJSON), func(v plan.Value) connect.Value {
			return connect.StringValue(string(v.AppendJSON(nil)))
		})
	}
	return resultType{}, fmt.Errorf("a computed column cannot have the type %s; cast it to text, or extract a number from it", cast.Text)
}

func integerResult(s *connect.Schema) resultType {
	return resultType{s, func(v plan.Value) (connect.Value, error) {
		n := integer(v.Int64(), s.Type())
		if n.Int() != v.Int64() {
			return connect.Value{}, fmt.Errorf("the number is out of range for the type %s", s.Type())
		}
		return n, nil
	}}
}

// decimalResult takes the precision and the scale of a cast.
func decimalResult(args []*syntax.Expr) (resultType, error) {
	var size [2]int
	for i, arg := range args {
		var err error
		if size[i], err = strconv.Atoi(arg.Text); err != nil || arg.Kind != syntax.Number {
			size[i] = -1
		}
	}
	precision, scale := size[0], size[1]
	if precision < 1 || precision > plan.MaxDigits || scale < 0 || scale > precision {
		return resultType{}, fmt.Errorf("a computed numeric needs a precision from 1 to %d and a scale within it, as in numeric(12,2)", plan.MaxDigits)
	}
	schema := connect.Decimal(scale).WithParam("connect.decimal.precision", strconv.Itoa(precision))
	return resultType{schema, func(v plan.Value) (connect.Value, error) {
		if v.Kind == plan.Float {
			return connect.Value{}, errors.New("a decimal cannot hold NaN")
		}
		small, large := v.Unscaled()
		if large != nil {
			return connect.DecimalValue(large), nil
		}
		length := bits.Len64(uint64(small^small>>63))/8 + 1
		return connect.BytesValue(binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(small))[8-length:]), nil
	}}, nil
}
