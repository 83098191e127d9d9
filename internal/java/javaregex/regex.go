// Package javaregex runs regular expressions that were written for Java.
//
// RE2 runs an expression where it can, in time proportional to the text. Look-around, backreferences, atomic groups and possessive
// quantifiers need a backtracking engine, which has a time limit: every method of Expression returns an error when the limit is reached,
// and the caller decides what an unknown answer means. A construct that neither engine supports with Java's meaning is refused with an
// error that names it.
package javaregex

import (
	"errors"
	"fmt"
)

// ErrUndecided is the class of errors of a match that reached its bound on time or memory. It is neither a match nor a miss.
var ErrUndecided = errors.New("the regular expression exceeded its limit of time or memory")

// Expression is a regular expression with Java's meaning. It is safe for concurrent use.
type Expression struct {
	text        string
	find, whole engine
}

// maxText is the longest expression. Either engine takes hundreds of bytes for each of its characters.
const maxText = 256 << 10

// Parse compiles a regular expression of Java.
func Parse(text string) (*Expression, error) {
	if len(text) > maxText {
		return nil, fmt.Errorf("Invalid regex: it has more than %d KiB, and would take too much memory", maxText>>10)
	}
	t, err := translate(text)
	if err != nil {
		return nil, fmt.Errorf("Invalid regex: %.500s has %s, which regular expressions here do not have", text, err)
	}
	compile := compileLinear
	if t.backtracks {
		compile = compileBacktracking
	}
	e := &Expression{text: text}
	// Compile the expression unwrapped first, because an invalid one such as a)|(b becomes valid between parentheses.
	if e.find, err = compile(t.out.String()); err == nil {
		e.whole, err = compile(`\A(?:` + t.out.String() + `)\z`)
	}
	if err != nil {
		return nil, fmt.Errorf("Invalid regex: %w", err)
	}
	return e, nil
}

// String returns the text that was parsed.
func (e *Expression) String() string { return e.text }

// RE2 returns an expression for Go's regexp that matches the whole texts that Match accepts, if there is one.
func (e *Expression) RE2() (string, bool) {
	if l, ok := e.whole.(linear); ok {
		return l.String(), true
	}
	return "", false
}

// Match reports whether the whole text matches, as Java's matches.
func (e *Expression) Match(s string) (bool, error) {
	ok, err := e.whole.match(s)
	return ok, e.undecided(err)
}

// Find reports whether a part of the text matches, as Java's find.
func (e *Expression) Find(s string) (bool, error) {
	ok, err := e.find.match(s)
	return ok, e.undecided(err)
}

// Groups returns the text and its groups if the whole text matches, and nil if not. A group that took no part is empty.
func (e *Expression) Groups(s string) ([]string, error) {
	matches, err := e.whole.find(s, 1)
	if matches == nil {
		return nil, e.undecided(err)
	}
	at := matches[0]
	groups := make([]string, len(at)/2)
	for i := range groups {
		if at[2*i] >= 0 {
			groups[i] = s[at[2*i]:at[2*i+1]]
		}
	}
	return groups, nil
}

// Split cuts the text at every match, as Java's split: empty parts at the end are dropped.
func (e *Expression) Split(s string) ([]string, error) {
	matches, err := e.find.find(s, -1)
	if err != nil {
		return nil, e.undecided(err)
	}
	var parts []string
	from := 0
	for _, at := range matches {
		if at[1] > 0 {
			parts, from = append(parts, s[from:at[0]]), at[1]
		}
	}
	parts = append(parts, s[from:])
	for from > 0 && len(parts) > 0 && parts[len(parts)-1] == "" {
		parts = parts[:len(parts)-1]
	}
	return parts, nil
}

func (e *Expression) undecided(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: the regular expression %.500s backtracks too much (%v); simplify it", ErrUndecided, e.text, err)
}
