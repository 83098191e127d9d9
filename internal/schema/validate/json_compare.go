package validate

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"math"
	"math/big"
	"slices"
	"strconv"

	"github.com/millrace-io/millrace/registry/format"
)

// Numbers are compared exactly. Rounding to a float64 keeps their order, so only numbers with the same float64 need exact arithmetic.

// safeDigits is the length up to which a float64 holds every integer.
const safeDigits = 15

func (e *jsonEvaluator) nearest(number []byte) float64 {
	if !e.account.Step(stepsPerValue + 8*len(number)) {
		return 0
	}
	f, _ := strconv.ParseFloat(string(number), 64) // beyond the range it is infinite
	return f
}

// exact returns the value of a number, or 0 if the account has run out. The cost grows with the square of its digits, including the
// zeros of its exponent.
func (e *jsonEvaluator) exact(number []byte) *big.Rat {
	digits := int64(len(number))
	if at := bytes.IndexAny(number, "eE"); at >= 0 {
		exponent, _ := strconv.ParseInt(string(number[at+1:]), 10, 24) // beyond the range it is the nearest
		digits += max(exponent, -exponent)
	}
	if e.account.Step(int(min(128+digits*digits/16, math.MaxInt32))) {
		if n, ok := new(big.Rat).SetString(string(number)); ok {
			return n
		}
	}
	return new(big.Rat)
}

func onlyDigits(number []byte) bool {
	return !slices.ContainsFunc(number, func(c byte) bool { return c == '.' || c|0x20 == 'e' })
}

func (e *jsonEvaluator) isInteger(number []byte, byDigits bool) bool {
	if !e.account.Step(len(number)/4) || onlyDigits(number) {
		return true
	}
	f := e.nearest(number)
	return !byDigits && f == math.Trunc(f) && e.exact(number).IsInt()
}

func (e *jsonEvaluator) validNumber(r *numberRules, at int32) bool {
	number := e.content(at)
	f := e.nearest(number)
	small := len(number) <= safeDigits && onlyDigits(number)
	for i := range r.bounds {
		b := &r.bounds[i]
		side := cmp.Compare(f, b.nearest)
		if side == 0 && !(small && b.exact.IsInt()) {
			side = e.exact(number).Cmp(b.exact)
		}
		if side == b.side || side == 0 && b.exclusive {
			return e.fail(at, b.reason)
		}
	}
	if r.multipleOf == nil {
		return true
	}
	bits := r.multipleOf.Num().BitLen() + r.multipleOf.Denom().BitLen()
	if !e.account.Step(int(min(int64(bits)*int64(bits)/256, math.MaxInt32))) {
		return false
	}
	n := e.exact(number)
	return n.Quo(n, r.multipleOf).IsInt() || e.fail(at, r.multipleReason)
}

func (e *jsonEvaluator) isAmong(c *choice, at int32) bool {
	if e.tokens[at].kind == format.String {
		return e.account.Step(int(e.tokens[at].size)/8) && c.strings[string(e.content(at))]
	}
	if !e.account.Step(len(c.others)) {
		return false
	}
	return slices.ContainsFunc(c.others, func(constant *document) bool { return e.equal(at, constant, 0) })
}

// equal compares a value of the record with a value of a document, which may be the record too.
func (e *jsonEvaluator) equal(at int32, d *document, other int32) bool {
	a, b := &e.tokens[at], &d.tokens[other]
	if a.kind != b.kind || !e.account.Step(1+int(a.size)/8) {
		return false
	}
	switch a.kind {
	case format.Array:
		if a.size != b.size {
			return false
		}
		next := other + 1
		for _, item := range e.items(at) {
			if !e.equal(item, d, next) {
				return false
			}
			next = d.tokens[next].next
		}
		return true
	case format.Object:
		if a.size != b.size || !e.account.Step(e.span(at)) {
			return false
		}
		for _, name := range e.names(at) {
			if value := e.member(d, other, string(e.content(name))); value < 0 || !e.equal(name+1, d, value) {
				return false
			}
		}
		return true
	}
	x, y := e.content(at), d.content(other)
	if same := bytes.Equal(x, y); same || a.kind != format.Number {
		return same
	}
	if x[0] != '-' && y[0] != '-' && onlyDigits(x) && onlyDigits(y) { // such integers have one spelling
		return false
	}
	return e.nearest(x) == e.nearest(y) && e.exact(x).Cmp(e.exact(y)) == 0
}

var hashSeed = maphash.MakeSeed()

// hash returns a number that equal values share.
func (e *jsonEvaluator) hash(at int32) uint64 {
	t := &e.tokens[at]
	if !e.account.Step(stepsPerValue + int(t.size)/8) {
		return 0
	}
	sum := uint64(t.kind)
	switch t.kind {
	case format.Array:
		for _, item := range e.items(at) {
			sum = maphash.Comparable(hashSeed, [2]uint64{sum, e.hash(item)})
		}
	case format.Object:
		for _, name := range e.names(at) {
			sum += maphash.Comparable(hashSeed, [2]uint64{e.hash(name), e.hash(name + 1)})
		}
	case format.Number:
		sum = e.hashNumber(e.content(at))
	default:
		sum += maphash.Bytes(hashSeed, e.content(at))
	}
	return sum
}

// hashNumber hashes the significant digits, which tell large ids apart, with the float64, which tells the powers of ten apart.
func (e *jsonEvaluator) hashNumber(number []byte) uint64 {
	var digits, significant uint64
	for _, c := range number {
		if c|0x20 == 'e' {
			break
		}
		if c >= '0' {
			digits = digits*11 + uint64(c-'0')
		}
		if c > '0' {
			significant = digits
		}
	}
	return maphash.Comparable(hashSeed, [2]uint64{significant, math.Float64bits(math.Abs(e.nearest(number)))})
}

// allDiffer reports whether the items of an array are unique.
func (e *jsonEvaluator) allDiffer(array int32) bool {
	type hashed struct {
		hash uint64
		at   int32
	}
	const hashedBytes = 16
	size := int(e.tokens[array].size)
	if !e.account.Take(size*hashedBytes) || !e.account.Step(size*8*stepsPerValue+e.span(array)) {
		return false
	}
	defer e.account.Give(size * hashedBytes)
	all := make([]hashed, 0, size)
	for _, item := range e.items(array) {
		all = append(all, hashed{e.hash(item), item})
	}
	slices.SortFunc(all, func(a, b hashed) int { return cmp.Compare(a.hash, b.hash) })
	for i, a := range all {
		for _, b := range all[i+1:] {
			if b.hash != a.hash {
				break
			}
			if !e.account.Step(1) || e.equal(a.at, &e.document, b.at) {
				return false
			}
		}
	}
	return true
}
