package plan

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// match compiles LIKE or a regular expression match. It caches the last compiled pattern.
func (s scope) match(e *syntax.Expr, args []node) node {
	var (
		pattern string
		matches func(string) bool
		err     error
	)
	op := e.Text
	if args[0].typ.enumAsCollated().ID.ignoresCase() {
		op = cmp.Or(map[string]string{"like": "ilike", "~": "~*", "!~": "!~*"}[op], op)
	}
	args[0], args[1] = s.paddedText(e, args[0]), s.text(e, args[1])
	if args[1].constant.Kind == Text {
		pattern = args[1].constant.s
		if matches, err = matcher(s.Account, op, pattern); err != nil {
			s.fail(e.Args[1], "%v", err)
		}
	}
	return s.strict(e, args, typed(func(v []Value) (Value, error) {
		if matches == nil || v[1].s != pattern {
			pattern = strings.Clone(v[1].s)
			if matches, err = matcher(s.Account, op, pattern); err != nil {
				return Value{}, err
			}
		}
		found := matches(v[0].s)
		if s.Account.Used() > compiledKept && args[1].uses != 0 {
			matches = nil
		}
		return boolean(found != (e.Text[0] == '!')), s.Account.Err()
	}, asText))
}

// maxPattern is the length of the longest pattern. A match takes time in proportion to the lengths of both the pattern and the text.
const maxPattern = 1000

var errPatternLength = fmt.Errorf("the pattern has more than %d bytes", maxPattern)

const (
	// compiledKept is the memory use of a row above which a pattern that came from the row is not cached for the next row.
	compiledKept = 1 << 20
	// uninterrupted is the most steps that a match may take at worst without checking the account.
	uninterrupted = 1 << 25
)

func matcher(account *work.Account, op, pattern string) (func(string) bool, error) {
	if len(pattern) > maxPattern {
		return nil, errPatternLength
	}
	if inner := strings.Trim(pattern, "%"); op == "like" && !strings.ContainsAny(inner, `%_\`) {
		switch before, after := strings.HasPrefix(pattern, "%"), strings.HasSuffix(pattern, "%"); {
		case before && after:
			return func(s string) bool { return strings.Contains(s, inner) }, nil
		case before:
			return func(s string) bool { return strings.HasSuffix(s, inner) }, nil
		case after:
			return func(s string) bool { return strings.HasPrefix(s, inner) }, nil
		}
	}
	if strings.HasSuffix(op, "like") {
		pattern = likeAsRegexp(pattern)
	}
	flags := "(?s)"
	if op == "ilike" || strings.HasSuffix(op, "*") {
		flags = "(?is)"
	}
	re, size, err := account.Regexp(flags + pattern)
	if err != nil {
		return nil, err
	}
	return func(s string) bool {
		if steps := int64(len(s)) * int64(size); steps <= uninterrupted {
			return (steps <= smallText || account.Step(int(steps))) && re.MatchString(s)
		}
		prefix, _ := re.LiteralPrefix()
		return strings.Contains(s, prefix) && re.MatchReader(&chargedText{s, size, account})
	}, nil
}

// chargedText is a text that ends early when its account is exhausted. Package regexp has no other way to interrupt a match.
type chargedText struct {
	rest    string
	steps   int // for each character
	account *work.Account
}

func (t *chargedText) ReadRune() (c rune, size int, err error) {
	if t.rest == "" || !t.account.Step(t.steps) {
		return 0, 0, io.EOF
	}
	c, size = utf8.DecodeRuneInString(t.rest)
	t.rest = t.rest[size:]
	return c, size, nil
}

func likeAsRegexp(pattern string) string {
	text, escaped := "^", false
	for _, c := range pattern {
		switch {
		case escaped || c != '\\' && c != '%' && c != '_':
			text, escaped = text+regexp.QuoteMeta(string(c)), false
		case c == '\\':
			escaped = true
		case c == '%':
			text += ".*"
		default:
			text += "."
		}
	}
	if escaped {
		text += `\\`
	}
	return text + "$"
}
