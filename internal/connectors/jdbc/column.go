package jdbc

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace-io/millrace/connect"
)

// decoder turns the source's columns into schemas and values.
type decoder struct {
	numeric, granularity string // the values of the settings for numeric mapping and timestamp granularity
	zone                 *time.Location
	julian               bool
}

// schema returns what a type of PostgreSQL becomes: a string if Kafka Connect has nothing like it.
func (d *decoder) schema(oid uint32, modifier int32) *connect.Schema {
	switch oid {
	case pgtype.BoolOID:
		return connect.BoolSchema
	case pgtype.Int2OID:
		return connect.Int16Schema
	case pgtype.Int4OID:
		return connect.Int32Schema
	case pgtype.Int8OID:
		return connect.Int64Schema
	case pgtype.Float4OID:
		return connect.Float32Schema
	case pgtype.Float8OID:
		return connect.Float64Schema
	case pgtype.ByteaOID:
		return connect.BytesSchema
	case pgtype.DateOID:
		return connect.DateSchema
	case pgtype.TimeOID:
		return connect.TimeSchema
	case pgtype.NumericOID:
		return d.numericSchema(modifier)
	case pgtype.TimestampOID, pgtype.TimestamptzOID:
		return d.timestampSchema()
	}
	return connect.StringSchema
}

func (d *decoder) timestampSchema() *connect.Schema {
	switch d.granularity {
	case "connect_logical":
		return connect.TimestampSchema
	case "micros_long", "nanos_long":
		return connect.Int64Schema
	}
	return connect.StringSchema
}

func (d *decoder) floats() bool { return strings.HasPrefix(d.numeric, "best_fit") }

func (d *decoder) numericSchema(modifier int32) *connect.Schema {
	if modifier < 4 { // any scale, while a decimal has a fixed one
		if d.floats() {
			return connect.Float64Schema
		}
		return connect.StringSchema
	}
	precision, scale := (modifier-4)>>16, (modifier-4)&0x7ff
	if scale > 1000 { // negative
		scale -= 2048
	}
	return d.decimalSchema(int(precision), int(scale))
}

func (d *decoder) decimalSchema(precision, scale int) *connect.Schema {
	switch {
	case scale > 0 && d.floats() && (precision <= 18 || d.numeric == "best_fit_eager_double"):
		return connect.Float64Schema
	case d.numeric == "none" || precision > 18 || scale != 0:
		return connect.Decimal(scale)
	case precision > 9:
		return connect.Int64Schema
	case precision > 4:
		return connect.Int32Schema
	case precision > 2:
		return connect.Int16Schema
	}
	return connect.Int8Schema
}

// value reads PostgreSQL's text form. It returns null for a NUMERIC that is NaN, if the schema has no such value.
func (d *decoder) value(oid uint32, s *connect.Schema, text string) (connect.Value, error) {
	switch oid {
	case pgtype.DateOID:
		return d.date(text)
	case pgtype.TimeOID:
		return timeOfDay(text)
	case pgtype.TimestampOID, pgtype.TimestamptzOID:
		return d.timestamp(text)
	}
	return scalarValue(s, text)
}

func timeOfDay(text string) (connect.Value, error) {
	if text == "24:00:00" {
		return connect.Int32Value(secondsPerDay * 1000), nil
	}
	t, err := time.Parse(time.TimeOnly, text)
	return connect.Int32Value(int32(t.AddDate(1970, 0, 0).UnixMilli())), err
}

func scalarValue(s *connect.Schema, text string) (connect.Value, error) {
	switch s.Type() {
	case connect.TypeString:
		return connect.StringValue(text), nil
	case connect.TypeBoolean:
		return connect.BoolValue(text == "t"), nil
	case connect.TypeFloat32:
		f, err := strconv.ParseFloat(text, 32)
		return connect.Float32Value(float32(f)), err
	case connect.TypeFloat64:
		f, err := strconv.ParseFloat(text, 64)
		if errors.Is(err, strconv.ErrRange) { // a huge NUMERIC becomes infinite
			err = nil
		}
		return connect.Float64Value(f), err
	}
	switch {
	case text == "NaN":
		return connect.Value{}, nil
	case s.IsDecimal():
		return decimalValue(text, s.Scale())
	case s.Type() == connect.TypeBytes:
		b, err := hex.DecodeString(strings.TrimPrefix(text, `\x`))
		return connect.BytesValue(b), err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	switch s.Type() {
	case connect.TypeInt8:
		return connect.Int8Value(int8(n)), err
	case connect.TypeInt16:
		return connect.Int16Value(int16(n)), err
	case connect.TypeInt32:
		return connect.Int32Value(int32(n)), err
	}
	return connect.Int64Value(n), err
}

func decimalValue(text string, scale int) (connect.Value, error) {
	whole, fraction, _ := strings.Cut(text, ".")
	fraction += strings.Repeat("0", max(0, scale-len(fraction)))
	if scale < 0 {
		whole = strings.TrimSuffix(whole, strings.Repeat("0", -scale))
	}
	n, ok := new(big.Int).SetString(whole+fraction, 10)
	if !ok {
		return connect.Value{}, fmt.Errorf("%q is not a decimal", text)
	}
	return connect.DecimalValue(n), nil
}

func (d *decoder) date(text string) (connect.Value, error) {
	t, err := parseTime(text, time.UTC)
	if d.julian {
		t = fromJulian(t)
	}
	return connect.Int32Value(int32(min(max(t.Unix()/secondsPerDay, firstDay), lastDay))), err
}

func (d *decoder) timestamp(text string) (connect.Value, error) {
	t, err := parseTime(text, d.zone)
	if err != nil {
		return connect.Value{}, err
	}
	unit, form, _ := strings.Cut(d.granularity, "_")
	perSecond, layout := int64(1e6), "2006-01-02T15:04:05.000000"
	if unit == "nanos" {
		perSecond, layout = 1e9, "2006-01-02T15:04:05.000000000"
	}
	if strings.HasSuffix(form, "string") && isInfinite(t) {
		return connect.StringValue(text), nil
	}
	if form == "iso_datetime_string" {
		return connect.StringValue(t.In(d.zone).Format(layout)), nil
	}
	if d.julian {
		t = fromJulian(t)
	}
	if form == "logical" {
		return connect.Int64Value(t.UnixMilli()), nil
	}
	var n big.Int
	n.Mul(big.NewInt(t.Unix()), big.NewInt(perSecond)).Add(&n, big.NewInt(int64(t.Nanosecond())/(1e9/perSecond)))
	switch {
	case form == "string":
		return connect.StringValue(n.String()), nil
	case n.IsInt64():
		return connect.Int64Value(n.Int64()), nil
	case n.Sign() > 0:
		return connect.Int64Value(math.MaxInt64), nil
	}
	return connect.Int64Value(math.MinInt64), nil
}
