package jsonschema

import (
	"errors"
	"io"
	"regexp"
	"strings"
	"time"
)

const (
	// matchingFree is how much matching a validation may do without reading the clock, in pattern instructions times bytes of text. That
	// product is the worst case, and a usual pattern needs far less. So beyond matchingFree a time limit applies.
	matchingFree = 1 << 26
	// The time limit is matchingTime, plus matchingEach for each byte of the value's strings.
	matchingTime, matchingEach = 5 * time.Second, time.Microsecond
)

var errMatching = errors.New("the patterns of the schema take too long to match the value; use fewer repetitions")

// pattern is a regular expression of a schema. A match may run each of its instructions at each character.
type pattern struct {
	*regexp.Regexp
	instructions int64
	schema       *Schema
}

// MatchString is called by the library, under the lock of the meter if the schema has one.
func (p *pattern) MatchString(s string) bool {
	m := p.schema.meter
	if m == nil {
		return p.Regexp.MatchString(s)
	}
	if m.matching += p.instructions * int64(len(s)); m.matching <= matchingFree {
		return p.Regexp.MatchString(s)
	}
	return p.MatchReader(&timedText{strings.NewReader(s), p})
}

// timedText is a text that ends early when the time for matching is over.
type timedText struct {
	text *strings.Reader
	by   *pattern
}

// ReadRune implements io.RuneReader.
func (t *timedText) ReadRune() (rune, int, error) {
	const clockSteps = 1 << 16
	m := t.by.schema.meter
	if m.unclocked += t.by.instructions; m.unclocked > clockSteps && !m.late {
		m.unclocked, m.late = 0, time.Now().After(m.until)
	}
	if m.late {
		return 0, 0, io.EOF
	}
	return t.text.ReadRune()
}
