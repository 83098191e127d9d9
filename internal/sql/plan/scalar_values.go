package plan

import "math/big"

// This file makes the inputs of a Scalar, and reads its results, for a caller whose records have types.

// BoolOf returns a boolean as a value.
func BoolOf(b bool) Value { return boolean(b) }

// DecimalOf returns unscaled divided by 10 to the power of scale, which must be from 0 to MaxDigits.
func DecimalOf(unscaled int64, scale int) Value {
	return Value{Kind: Decimal, n: unscaled, scale: int32(scale)}
}

// Int64 returns 1 or 0 for a Bool, the number of an Int, and the microseconds of a Time, a Date or a time of day.
func (v Value) Int64() int64 { return v.n }

// Float64 returns the float that is nearest to a number.
func (v Value) Float64() float64 { return v.float() }

// Unscaled returns the digits of an Int or a Decimal. If an int64 cannot hold them, they are in large, which the caller must not change.
func (v Value) Unscaled() (small int64, large *big.Int) { return v.n, v.big }
