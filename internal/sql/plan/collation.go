package plan

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// All of MySQL's collations that end in _ci ignore case. They differ in accents and in trailing spaces: a and ä are one letter in
// utf8mb4_0900_ai_ci, but not in latin1_swedish_ci. So two strings that differ in those are equal with an ambiguity.

const ambiguousCollation ambiguity = "two strings differ only in accents or trailing spaces, which their collation in MySQL may ignore. " +
	"Write lower(COLUMN) if these count, or COLUMN::text if the case counts too"

// baseLetters has the letters that Unicode's collation equates with others, although they have no decomposition.
var baseLetters = strings.NewReplacer("ß", "ss", "æ", "ae", "œ", "oe", "ø", "o", "ł", "l", "đ", "d")

// collationKey returns a text in lower case, and without accents and trailing spaces.
func collationKey(s string) string {
	s = strings.ToLower(strings.TrimRight(s, " "))
	if utf8.RuneCountInString(s) == len(s) {
		return s
	}
	return baseLetters.Replace(strings.Map(func(c rune) rune {
		if unicode.Is(unicode.Mn, c) {
			return -1
		}
		return c
	}, norm.NFD.String(s)))
}

// enumAsCollated returns the type as which a value is compared with another. MySQL sorts an enumeration by its labels' positions, but
// compares it as a string in its collation.
func (t Type) enumAsCollated() Type {
	if t.ID == TypeEnum && len(t.declared) > 0 {
		if _, plain := t.declared[0].Meaning(); plain == TypeCollated {
			return Type{ID: TypeCollated}
		}
	}
	return t
}

// asCollated marks a text, so that a join and a set find the texts that may equal it.
func asCollated(v []Value) (Value, error) {
	return Value{Kind: Text, origin: keyAsCollated, s: v[0].s}, nil
}

func (c *comparer) compareCollated(a, b string) (int, error) {
	if strings.EqualFold(a, b) {
		return 0, nil
	}
	order := strings.Compare(collationKey(a), collationKey(b))
	if order == 0 && c.purpose != forSorting {
		return 0, c.ambiguous(ambiguousCollation)
	}
	return order, nil
}
