package plan

import (
	"errors"
	"math"
)

// windowFunction is a function that exists only over a window.
type windowFunction struct {
	minArgs, maxArgs int
	result           TypeID // dynamic: the type of its first argument
	compute          func(*cursor) (Value, error)
}

var windowFunctions = map[string]windowFunction{
	"row_number": {0, 0, TypeBigint, func(c *cursor) (Value, error) { return integer(int64(c.at + 1)), nil }},
	"rank":       {0, 0, TypeBigint, func(c *cursor) (Value, error) { return integer(int64(c.peers.from + 1)), nil }},
	"dense_rank": {0, 0, TypeBigint, func(c *cursor) (Value, error) { return integer(int64(c.ranks)), nil }},
	"cume_dist":  {0, 0, TypeDouble, func(c *cursor) (Value, error) { return float(float64(c.peers.to) / float64(len(c.rows))), nil }},
	"percent_rank": {0, 0, TypeDouble, func(c *cursor) (Value, error) {
		return float(float64(c.peers.from) / float64(max(1, len(c.rows)-1))), nil
	}},
	"ntile":       {1, 1, TypeInt, (*cursor).ntile},
	"lag":         {1, 3, TypeDynamic, func(c *cursor) (Value, error) { return c.neighbour(-1) }},
	"lead":        {1, 3, TypeDynamic, func(c *cursor) (Value, error) { return c.neighbour(1) }},
	"first_value": {1, 1, TypeDynamic, func(c *cursor) (Value, error) { return c.inFrame(c.framed.from) }},
	"last_value":  {1, 1, TypeDynamic, func(c *cursor) (Value, error) { return c.inFrame(c.framed.to - 1) }},
	"nth_value":   {2, 2, TypeDynamic, (*cursor).nthValue},
	sessionStart:  {1, 1, TypeTimestampTZ, (*cursor).sessionStart},
}

// functionsOfPeers give the same result to all rows with equal keys.
var functionsOfPeers = []string{"rank", "dense_rank", "cume_dist", "percent_rank", sessionStart}

var errNotPositive = errors.New("the number must be greater than zero")

// count computes an argument that counts rows, for the row at an index. The result is null or an Int of 32 bits.
func (c *cursor) count(argument, at int) (Value, error) {
	v, err := c.args[argument].eval(c.rows[at])
	if err != nil || v.Kind == Null {
		return Value{}, err
	}
	v, err = asInt(v)
	return integer(max(-math.MaxInt32, min(v.n, math.MaxInt32))), c.placed(err)
}

// positive is count for a number that must be above zero.
func (c *cursor) positive(argument, at int) (Value, error) {
	n, err := c.count(argument, at)
	if err == nil && n.Kind != Null && n.n <= 0 {
		return Value{}, c.placed(errNotPositive)
	}
	return n, err
}

// ntile divides the partition into buckets. The first ones have one row more than the others.
func (c *cursor) ntile() (Value, error) {
	buckets, err := c.positive(0, 0)
	if err != nil || buckets.Kind == Null {
		return Value{}, err
	}
	at, size, larger := int64(c.at), int64(len(c.rows))/buckets.n, int64(len(c.rows))%buckets.n
	if at < larger*(size+1) {
		return integer(at/(size+1) + 1), nil
	}
	return integer((at-larger)/size + 1), nil
}

// neighbour is lag or lead.
func (c *cursor) neighbour(direction int64) (_ Value, err error) {
	distance := integer(1)
	if len(c.args) > 1 {
		if distance, err = c.count(1, c.at); err != nil || distance.Kind == Null {
			return Value{}, err
		}
	}
	switch at := int64(c.at) + direction*distance.n; {
	case 0 <= at && at < int64(len(c.rows)):
		return c.args[0].eval(c.rows[at])
	case len(c.args) > 2:
		return c.args[2].eval(c.rows[c.at])
	}
	return Value{}, nil
}

// inFrame returns the first argument of the row at an index, null if the frame lacks that row.
func (c *cursor) inFrame(at int) (Value, error) {
	if at < c.framed.from || at >= c.framed.to {
		return Value{}, nil
	}
	return c.args[0].eval(c.rows[at])
}

func (c *cursor) nthValue() (Value, error) {
	n, err := c.positive(1, c.at)
	if err != nil || n.Kind == Null {
		return Value{}, err
	}
	return c.inFrame(c.framed.from + int(n.n) - 1)
}
