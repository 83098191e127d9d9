package supplement

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/schema/logical"
)

// Mark is a node in the header's tree of logical types, or in its tree of nulls. It describes a message, a range of its fields, or a range of the
// items of a repeated field. The methods accept a nil Mark.
type Mark struct {
	first, last int32
	Length      int32         // of a bit string; 0 if it is not known
	Type        *logical.Type // nil in the tree of nulls, and for a message that only has marked fields
	inner       []Mark        // in ascending order
}

// Of returns the mark of a field by its number, or of an item by its position from 1. It returns nil if there is none.
func (m *Mark) Of(number int) *Mark {
	if m == nil {
		return nil
	}
	at, _ := slices.BinarySearchFunc(m.inner, number, func(m Mark, number int) int { return int(m.last) - number })
	if at == len(m.inner) || int(m.inner[at].first) > number {
		return nil
	}
	return &m.inner[at]
}

// HasParts reports whether a field or an item is marked.
func (m *Mark) HasParts() bool { return m != nil && len(m.inner) > 0 }

// IsNull reports whether a mark that Of has returned from the tree of nulls stands for a null, rather than for a value that contains nulls.
func (m *Mark) IsNull() bool { return m != nil && len(m.inner) == 0 }

// Add marks a field or an item whose number is greater than all earlier ones. Among the nulls, the zero Mark stands for a null.
func (m *Mark) Add(number int, part Mark) {
	if n := len(m.inner); n > 0 && int(m.inner[n-1].last) == number-1 && sameContent(m.inner[n-1], part) {
		m.inner[n-1].last++
		return
	}
	part.first, part.last = int32(number), int32(number)
	m.inner = append(m.inner, part)
}

func sameContent(a, b Mark) bool {
	return a.Type == b.Type && a.Length == b.Length && slices.EqualFunc(a.inner, b.inner, func(a, b Mark) bool {
		return a.first == b.first && a.last == b.last && sameContent(a, b)
	})
}

// Carries reports whether a header can state a type. Kafka's types have messages of their own. No reader treats an Enum differently from
// a string, and every change event has one.
func Carries(t *logical.Type) bool {
	return t != logical.Plain && t.Protobuf == "" && t.Kind != logical.Enum
}

func shortName(t *logical.Type) string { return t.Name[strings.LastIndexByte(t.Name, '.')+1:] }

func byShortName(name string) *logical.Type {
	for t := range logical.All() {
		if Carries(t) && shortName(t) == name {
			return t
		}
	}
	return nil
}

func (m *Mark) appendParts(dst []byte) []byte {
	for i, part := range m.inner {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(dst, int64(part.first), 10)
		if part.last != part.first {
			dst = strconv.AppendInt(append(dst, '-'), int64(part.last), 10)
		}
		if part.Type != nil {
			dst = append(append(dst, ':'), shortName(part.Type)...)
		}
		if part.Length != 0 {
			dst = strconv.AppendInt(append(dst, '/'), int64(part.Length), 10)
		}
		if part.HasParts() {
			dst = append(part.appendParts(append(dst, '(')), ')')
		}
	}
	return dst
}

// maxDepth is how deep marks may be nested.
const maxDepth = 200

// parse returns nil for a text that is empty or malformed. A type of a later release counts as none.
func parse(text []byte) *Mark {
	if len(text) == 0 {
		return nil
	}
	p := parser{rest: text}
	if inner := p.parts(0); !p.failed && len(p.rest) == 0 {
		return &Mark{inner: inner}
	}
	return nil
}

type parser struct {
	rest   []byte
	failed bool
}

func (p *parser) parts(depth int) (parts []Mark) {
	p.failed = p.failed || depth > maxDepth
	for previous := int32(0); !p.failed; {
		m := Mark{first: p.number()}
		m.last = m.first
		if p.skip('-') {
			m.last = p.number()
		}
		if p.skip(':') {
			end := bytes.IndexAny(p.rest, "/(),")
			if end < 0 {
				end = len(p.rest)
			}
			m.Type, p.rest = byShortName(string(p.rest[:end])), p.rest[end:]
		}
		if p.skip('/') {
			m.Length = p.number()
		}
		if p.skip('(') {
			m.inner = p.parts(depth + 1)
			p.failed = p.failed || !p.skip(')')
		}
		p.failed = p.failed || m.first <= previous || m.last < m.first
		parts, previous = append(parts, m), m.last
		if !p.skip(',') {
			break
		}
	}
	return parts
}

func (p *parser) skip(c byte) bool {
	if len(p.rest) == 0 || p.rest[0] != c {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *parser) number() int32 {
	end := 0
	for end < len(p.rest) && '0' <= p.rest[end] && p.rest[end] <= '9' {
		end++
	}
	n, err := strconv.ParseInt(string(p.rest[:end]), 10, 32)
	p.rest, p.failed = p.rest[end:], p.failed || err != nil
	return int32(n)
}
