package plan

// An input is what one row gives to an aggregate: the argument, and then the second operand or the keys of ORDER BY. Inputs let a caller
// evaluate a row in one goroutine and add it in another, or keep it to add it again.

// leftOut stands in place of the argument of a row that does not count. It differs from the null that array_agg takes.
var leftOut = Value{n: -1}

// Width returns the number of values in an input.
func (a *Aggregate) Width() int { return 1 + len(a.others) }

// Collects reports whether a state keeps all inputs. Such states cannot be merged.
func (a *Aggregate) Collects() bool { return a.collect != nil }

// Input writes the input of a row. It fails for every row that AddInput could not add to an empty state.
func (a *Aggregate) Input(row, input []Value) error {
	clear(input)
	input[0] = leftOut
	if holds, err := a.Filter.Holds(row); !holds {
		return err
	}
	v, err := a.Argument(row)
	if err != nil || !a.Counts(v) {
		return err
	}
	if a.fold == nil && a.keeps == 0 && a.collect == nil && !a.Distinct {
		v = boolean(true) // count needs no more
	} else if _, err := a.takes(v); err != nil {
		return a.placed(err)
	}
	input[0] = v
	copy(input[1:], a.others)
	return nil
}

// Counted reports whether the row of an input counts.
func Counted(input []Value) bool { return input[0].Kind != Null || input[0].n != leftOut.n }

// AddInput is Add for an input that counts, and that some rows have given.
func (a *Aggregate) AddInput(s *State, input []Value, rows int64) (err error) {
	if rows == 1 || a.collect != nil {
		for ; rows > 0 && err == nil; rows-- {
			copy(a.others, input[1:])
			_, err = a.Add(s, input[0])
		}
		return err
	}
	var power State // has the input 1, 2, 4, … times
	for _, err = a.Add(&power, input[0]); err == nil && rows > 0; rows /= 2 {
		if rows%2 == 1 {
			*s, err = a.Merge(*s, power)
		}
		if err == nil && rows > 1 {
			power, err = a.Merge(power, power)
		}
	}
	return err
}

// dependenceOnOrder says why the result depends on the order of the rows, or returns "".
func (a *Aggregate) dependenceOnOrder() string {
	switch {
	case a.ordered && a.order == nil:
		return a.call.Text + " without order by in its parentheses depends on the order in which records are read"
	case a.fold != nil && a.result.ID == TypeReal:
		return "a sum of reals, unlike one of double precision, depends on the order in which records are read"
	}
	return ""
}
