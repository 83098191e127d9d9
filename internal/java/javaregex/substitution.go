package javaregex

import (
	"errors"
	"fmt"
	"strings"
)

// maxGrowth is how much longer replacements may make a text. A replacement may come from a record, and is copied for each match.
const maxGrowth = 16 << 20

// Substitution is an expression with its replacement. The replacement alternates literal text and groups: parts[0], groups[0], parts[1]…
type Substitution struct {
	of     *Expression
	parts  []string
	groups []int
}

// Substitution parses a replacement in Java's syntax: $1, ${name}, and a backslash before a literal character. A group number extends over
// as many digits as still name an existing group.
func (e *Expression) Substitution(text string) (*Substitution, error) {
	r := &Substitution{of: e}
	var part strings.Builder
	add := func(group int) {
		r.parts, r.groups = append(r.parts, part.String()), append(r.groups, group)
		part.Reset()
	}
	digit := func(i int) bool { return i < len(text) && text[i] >= '0' && text[i] <= '9' }
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\':
			if i++; i == len(text) {
				return nil, errors.New("character to be escaped is missing")
			}
			part.WriteByte(text[i])
		case text[i] != '$':
			part.WriteByte(text[i])
		case strings.HasPrefix(text[i:], "${"):
			name, _, found := strings.Cut(text[i+2:], "}")
			group := e.find.group(name)
			if !found || group < 0 {
				return nil, fmt.Errorf("No group with name {%s}", name)
			}
			add(group)
			i += len(name) + 2
		case digit(i + 1):
			i++
			group := int(text[i] - '0')
			if group > e.find.groups() {
				return nil, fmt.Errorf("No group %d", group)
			}
			for digit(i+1) && group*10+int(text[i+1]-'0') <= e.find.groups() {
				i++
				group = group*10 + int(text[i]-'0')
			}
			add(group)
		default:
			return nil, errors.New("Illegal group reference")
		}
	}
	r.parts = append(r.parts, part.String())
	return r, nil
}

// First replaces the first match, as Java's replaceFirst: with a|ab in "ab" that is the a.
func (r *Substitution) First(s string) (string, error) { return r.replace(s, 1) }

// All replaces every match, as Java's replaceAll.
func (r *Substitution) All(s string) (string, error) { return r.replace(s, -1) }

func (r *Substitution) replace(s string, maxMatches int) (string, error) {
	matches, err := r.of.find.find(s, maxMatches)
	if err != nil {
		return "", r.of.undecided(err)
	}
	if matches == nil {
		return s, nil
	}
	size := r.size(s, matches)
	if size > len(s)+maxGrowth {
		return "", fmt.Errorf("the replacements for %s make the text more than %d MiB longer", r.of.text, maxGrowth>>20)
	}
	out, copied := make([]byte, 0, size), 0
	for _, at := range matches {
		out = append(out, s[copied:at[0]]...)
		for i, group := range r.groups {
			out = append(out, r.parts[i]...)
			if from := at[2*group]; from >= 0 {
				out = append(out, s[from:at[2*group+1]]...)
			}
		}
		out = append(out, r.parts[len(r.parts)-1]...)
		copied = at[1]
	}
	return string(append(out, s[copied:]...)), nil
}

// size returns the length of a text with its matches replaced.
func (r *Substitution) size(s string, matches [][]int) int {
	size := len(s)
	for _, part := range r.parts {
		size += len(part) * len(matches)
	}
	for _, at := range matches {
		size -= at[1] - at[0]
		for _, group := range r.groups {
			size += at[2*group+1] - at[2*group]
		}
	}
	return size
}
