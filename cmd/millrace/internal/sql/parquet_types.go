package sql

import (
	"encoding/hex"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/values/columns"
)

// class is a set of value types.
type class uint16

const (
	booleans class = 1 << iota
	integers       // of 64 bits
	decimals
	floats
	instants
	localTimes
	dates
	blobs
	texts
	farTimes // outside of the years 0 to 9999
)

const localLayout = "2006-01-02T15:04:05.999999"

// columnType finds the type that holds all values of a column.
type columnType struct {
	name         string
	seen         class
	whole, scale int  // the most digits before and after the point
	rounds       bool // a double would change one of the exact numbers
}

// converter reads the text of a value that its column has observed, so it cannot fail.
type converter func(text string) connect.Value

func (c *columnType) observe(kind plan.Kind, text string) {
	c.seen |= classOf(kind, text)
	if kind == plan.Int || kind == plan.Decimal {
		whole, fraction, _ := strings.Cut(strings.TrimLeft(text, "-0"), ".")
		c.whole, c.scale = max(c.whole, len(whole)), max(c.scale, len(fraction))
		c.rounds = c.rounds || !fitsDouble(whole, strings.TrimRight(fraction, "0"))
	}
}

// fitsDouble reports whether the double nearest to a number prints with the number's digits.
func fitsDouble(whole, fraction string) bool {
	const exactDigits = 15
	if len(whole)+len(fraction) <= exactDigits {
		return true
	}
	text := whole + "." + fraction
	f, _ := strconv.ParseFloat(text, 64)
	return len(whole) <= exactDigits && strings.TrimPrefix(strconv.FormatFloat(f, 'f', -1, 64), "0") == text
}

func classOf(kind plan.Kind, text string) class {
	switch kind {
	case plan.Bool:
		return booleans
	case plan.Int, plan.Decimal:
		if strings.Contains(text, ".") {
			return decimals
		} else if _, err := strconv.ParseInt(text, 10, 64); err != nil {
			return decimals
		}
		return integers
	case plan.Float:
		return floats
	case plan.Bytes:
		return blobs
	case plan.Time, plan.Date:
		switch {
		case strings.IndexByte(text, '-') != 4:
			return farTimes
		case len(text) > len("2006-01-02T15:04:05.000000Z"): // it has nanoseconds, or the offset that its record has
			return texts
		case kind == plan.Date:
			return dates
		case strings.HasSuffix(text, "Z"):
			return instants
		}
		return localTimes
	}
	return texts
}

// settle returns the type of the column, and nil if no type holds its values.
func (c columnType) settle() (*connect.Schema, converter) {
	switch c.seen {
	case 0, texts:
		return connect.StringSchema, connect.StringValue
	case booleans:
		return connect.BoolSchema, func(text string) connect.Value { return connect.BoolValue(text == "true") }
	case integers:
		return connect.Int64Schema, func(text string) connect.Value {
			n, _ := strconv.ParseInt(text, 10, 64)
			return connect.Int64Value(n)
		}
	case decimals, decimals | integers:
		if c.whole+c.scale <= columns.MaxDigits {
			return connect.Decimal(c.scale), c.decimal
		}
	case floats, floats | integers, floats | decimals, floats | decimals | integers:
		if !c.rounds {
			return connect.Float64Schema, func(text string) connect.Value {
				f, _ := strconv.ParseFloat(text, 64)
				return connect.Float64Value(f)
			}
		}
	case instants:
		return connect.StringSchema.Named(columns.InstantText), connect.StringValue
	case localTimes:
		return connect.Int64Schema.Named(columns.LocalMicros), func(text string) connect.Value {
			at, _ := time.Parse(localLayout, text)
			return connect.Int64Value(at.UnixMicro())
		}
	case dates:
		return connect.DateSchema, func(text string) connect.Value {
			day, _ := time.Parse(time.DateOnly, text)
			return connect.Int32Value(int32(day.Unix() / (24 * 60 * 60)))
		}
	case blobs:
		return connect.BytesSchema, func(text string) connect.Value {
			b, _ := hex.DecodeString(strings.TrimPrefix(text, `\x`))
			return connect.BytesValue(b)
		}
	}
	return nil, nil
}

func (c columnType) decimal(text string) connect.Value {
	whole, fraction, _ := strings.Cut(text, ".")
	unscaled, _ := new(big.Int).SetString(whole+fraction+strings.Repeat("0", c.scale-len(fraction)), 10)
	return connect.DecimalValue(unscaled)
}
