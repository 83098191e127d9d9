package pipeline

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"time"
)

type kind uint8

const (
	kindMissing kind = iota
	kindNull
	kindBool
	kindInt
	kindBig     // an integer beyond 64 bits, or one that dissect made; text has its digits
	kindFloat   // num has its bits
	kindDecimal // a fraction that keeps its digits; text is a number of JSON
	kindText
	kindTime // num has seconds since 1970
	kindArray
	kindObject
)

// value is the content of a field. The zero value means that the field is missing.
type value struct {
	kind  kind
	nanos int32
	num   int64
	text  string
	// node has the content of an array or an object. Invariant: an event refers to each node only once; see event.clone.
	node *node
}

var null = value{kind: kindNull}

func textValue(s string) value   { return value{kind: kindText, text: s} }
func intValue(n int64) value     { return value{kind: kindInt, num: n} }
func floatValue(f float64) value { return value{kind: kindFloat, num: int64(math.Float64bits(f))} }
func timeValue(t time.Time) value {
	return value{kind: kindTime, num: t.Unix(), nanos: int32(t.Nanosecond())}
}

func boolValue(b bool) value {
	if b {
		return value{kind: kindBool, num: 1}
	}
	return value{kind: kindBool}
}

func (v value) isNil() bool    { return v.kind <= kindNull }
func (v value) isNumber() bool { return v.kind >= kindInt && v.kind <= kindDecimal }

// isFalse is Ruby's: nil or false.
func (v value) isFalse() bool { return v.isNil() || v.kind == kindBool && v.num == 0 }

// assign stores null for a missing value. It copies member by member, which spares the processor a trip through the stack.
func (v *value) assign(w value) {
	v.kind, v.nanos, v.num, v.text, v.node = max(w.kind, kindNull), w.nanos, w.num, w.text, w.node
}

func (v value) time() time.Time { return time.Unix(v.num, int64(v.nanos)).UTC() }

// float returns a number or a time as a float64.
func (v value) float() float64 {
	switch v.kind {
	case kindFloat:
		return math.Float64frombits(uint64(v.num))
	case kindBig, kindDecimal:
		f, _ := strconv.ParseFloat(v.text, 64) // beyond the range it is infinite
		return f
	}
	return float64(v.num) + float64(v.nanos)/1e9
}

// first returns the first item of an array, and any other value itself.
func (v value) first() value {
	switch {
	case v.kind != kindArray:
		return v
	case len(v.node.members) == 0:
		return value{}
	}
	return v.node.members[0].value
}

// equal is strict about kinds: 5 is neither 5.0 nor "5".
func (v value) equal(w value) bool {
	switch {
	case v.kind != w.kind:
		return false
	case v.kind == kindDecimal, v.kind == kindFloat:
		return v.float() == w.float()
	case v.kind == kindArray:
		return slices.EqualFunc(v.node.members, w.node.members, func(a, b member) bool { return a.equal(b.value) })
	case v.kind == kindObject:
		differs := func(m member) bool { return !m.equal(w.node.get(m.name)) }
		return len(v.node.members) == len(w.node.members) && !slices.ContainsFunc(v.node.members, differs)
	}
	return v == w
}

// compare orders two numbers, two texts or two times.
func (v value) compare(w value) (order int, ok bool) {
	switch {
	case v.kind == w.kind && (v.kind == kindInt || v.kind == kindTime):
		return cmp.Or(cmp.Compare(v.num, w.num), cmp.Compare(v.nanos, w.nanos)), true
	case v.isNumber() && w.isNumber():
		return cmp.Compare(v.float(), w.float()), true
	}
	return cmp.Compare(v.text, w.text), v.kind == kindText && w.kind == kindText
}

func (k kind) String() string {
	return [...]string{
		"a missing field", "null", "a boolean", "a number", "a number", "a number", "a number", "a text", "a time", "an array", "an object",
	}[k]
}

// node holds the members of an object in the order in which they were set, or the items of an array, which have no names.
type node struct {
	members []member
	index   map[string]int // of an object with more than indexFrom members, once it is searched
	owner   *event         // pays for its members and for searches in it; nil for none
}

type member struct {
	name string
	value
}

const indexFrom = 64

func (n *node) find(name string) int {
	if len(n.members) > indexFrom {
		return n.findIndexed(name)
	}
	for i := range n.members {
		if n.members[i].name == name {
			return i
		}
	}
	return -1
}

func (n *node) findIndexed(name string) int {
	if n.index == nil {
		n.index = make(map[string]int, len(n.members))
	}
	for i := len(n.index); i < len(n.members); i++ {
		n.index[n.members[i].name] = i
	}
	if i, found := n.index[name]; found {
		return i
	}
	return -1
}

func (n *node) get(name string) value {
	if i := n.find(name); i >= 0 {
		return n.members[i].value
	}
	return value{}
}

// slot returns the storage of a member. That of a new one has a missing value.
func (n *node) slot(name string) *value {
	i := n.find(name)
	if i < 0 {
		if e := n.owner; e != nil && !e.account.Take(memberBytes) { // take, without the cost of a call
			panic(limitExceeded{})
		}
		i = len(n.members)
		n.members = slices.Grow(n.members, 1)[:i+1]
		n.members[i] = member{}
		n.members[i].name = name
	}
	return &n.members[i].value
}

func (n *node) put(name string, v value) { n.slot(name).assign(v) }

func (n *node) add(v value) {
	n.owner.take(memberBytes)
	n.members = append(n.members, member{value: v})
}

func (n *node) contains(v value) bool {
	n.owner.step(len(n.members) * (2 + len(v.text)/64))
	return slices.ContainsFunc(n.members, func(m member) bool { return m.equal(v) })
}

func (n *node) removeAt(i int) {
	n.owner.step(len(n.members) + 16*len(n.index)) // the next search builds the index again
	n.members = slices.Delete(n.members, i, i+1)
	clear(n.index)
}

func (n *node) removeIf(unwanted func(m member) bool) {
	n.members = slices.DeleteFunc(n.members, unwanted)
	clear(n.index)
}
