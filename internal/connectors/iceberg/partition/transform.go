package partition

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/murmur3"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

// transform maps a value that is not null to a new slice with the value of its partition.
type transform func(value []byte) ([]byte, error)

var errOutOfRange = errors.New("the value's partition is outside the range of its type")

// transformOf returns a transform by its name in the metadata, and the type of its results.
func transformOf(name string, source schema.Type) (transform, schema.Type, error) {
	var apply transform
	result := schema.Type{Kind: schema.Int}
	function, argument, _ := strings.Cut(strings.TrimSuffix(name, "]"), "[")
	width, err := strconv.ParseInt(argument, 10, 32)
	hasWidth := err == nil && width > 0
	switch {
	case !source.IsPrimitive():
	case name == "void":
		apply, result = func([]byte) ([]byte, error) { return nil, nil }, source
	case name == "identity":
		apply, result = identity(source), source
	case name == "day":
		apply, result = calendar(name, source), schema.Type{Kind: schema.Date}
	case name == "year", name == "month", name == "hour":
		apply = calendar(name, source)
	case function == "bucket" && hasWidth:
		apply = bucket(uint32(width), source)
	case function == "truncate" && hasWidth:
		apply, result = truncate(width, source), source
	default:
		return nil, result, fmt.Errorf("the transform %s is unknown", name)
	}
	if apply == nil {
		return nil, result, fmt.Errorf("the transform %s does not apply to the type %s", name, source)
	}
	return apply, result, nil
}

func identity(source schema.Type) transform {
	return func(value []byte) ([]byte, error) {
		if source.Kind == schema.Decimal {
			value = schema.TrimDecimal(value)
		}
		return bytes.Clone(value), nil
	}
}

// floorDiv rounds down, so that the times before 1970 are in the right partition.
func floorDiv(n, divisor int64) int64 {
	if n%divisor < 0 {
		return n/divisor - 1
	}
	return n / divisor
}

// calendar counts the years, months, days or hours since 1970.
func calendar(unit string, source schema.Type) transform {
	var perDay int64
	switch source.Kind {
	case schema.Date:
		perDay = 1
	case schema.Timestamp, schema.Timestamptz:
		perDay = (24 * time.Hour).Microseconds()
	case schema.TimestampNs, schema.TimestamptzNs:
		perDay = (24 * time.Hour).Nanoseconds()
	}
	if perDay == 0 || perDay == 1 && unit == "hour" {
		return nil
	}
	return func(value []byte) ([]byte, error) {
		n := floorDiv(schema.Integer(value), perDay)
		switch unit {
		case "hour":
			n = floorDiv(schema.Integer(value), perDay/24)
		case "year":
			n = int64(time.Unix(n*86400, 0).UTC().Year() - 1970)
		case "month":
			year, month, _ := time.Unix(n*86400, 0).UTC().Date()
			n = int64(year-1970)*12 + int64(month) - 1
		}
		if n != int64(int32(n)) {
			return nil, errOutOfRange
		}
		return schema.IntegerValue(n, 4), nil
	}
}

// bucket hashes as the specification's appendix B says. A value keeps its bucket when its type is widened.
func bucket(buckets uint32, source schema.Type) transform {
	if source.Kind == schema.Boolean || source.Kind == schema.Float || source.Kind == schema.Double {
		return nil
	}
	return func(value []byte) ([]byte, error) {
		switch source.Kind {
		case schema.Int, schema.Date:
			value = schema.IntegerValue(schema.Integer(value), 8)
		case schema.TimestampNs, schema.TimestamptzNs:
			value = schema.IntegerValue(floorDiv(schema.Integer(value), 1000), 8)
		case schema.Decimal:
			value = schema.TrimDecimal(value)
		}
		return schema.IntegerValue(int64(murmur3.Sum32(value)&math.MaxInt32%buckets), 4), nil
	}
}

func truncate(width int64, source schema.Type) transform {
	switch source.Kind {
	case schema.Int, schema.Long:
		return func(value []byte) ([]byte, error) {
			n := schema.Integer(value)
			truncated := schema.IntegerValue(floorDiv(n, width)*width, len(value))
			if schema.Integer(truncated) > n { // it has wrapped around, and a filter would miss the row
				return nil, errOutOfRange
			}
			return truncated, nil
		}
	case schema.Decimal:
		return func(value []byte) ([]byte, error) { return truncateDecimal(value, width, source.Precision) }
	case schema.String:
		return func(value []byte) ([]byte, error) {
			var characters int64
			for i := range string(value) {
				if characters == width {
					return bytes.Clone(value[:i]), nil
				}
				characters++
			}
			return bytes.Clone(value), nil
		}
	case schema.Binary:
		return func(value []byte) ([]byte, error) { return bytes.Clone(value[:min(int64(len(value)), width)]), nil }
	}
	return nil
}

func truncateDecimal(value []byte, width int64, precision int) ([]byte, error) {
	value = schema.PadDecimal(value, 17) // a byte more than any decimal has, so that the result fits
	modulus := new(big.Int).Lsh(big.NewInt(1), uint(8*len(value)))
	n := new(big.Int).SetBytes(value)
	if value[0] >= 0x80 {
		n.Sub(n, modulus)
	}
	n.Sub(n, new(big.Int).Mod(n, big.NewInt(width)))
	if len(new(big.Int).Abs(n).String()) > precision {
		return nil, errOutOfRange
	}
	return schema.TrimDecimal(n.Mod(n, modulus).FillBytes(value)), nil
}
