package plan

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	resyntax "regexp/syntax"
	"strings"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/sql/syntax"
	"github.com/millrace-io/millrace/internal/system/work"
)

// replacement is a compiled pattern of regexp_replace or regexp_match. In both expressions, group 1 is the match.
type replacement struct {
	pattern, flags string
	first          *regexp.Regexp
	// later finds a match behind one character. A search from the middle of a text begins one character early, so that ^ and \b see it.
	// It is nil without the flag g.
	later *regexp.Regexp
	steps int // for each character
}

// replacer returns the body of a call of regexp_replace.
func (s scope) replacer(e *syntax.Expr, args []node) body {
	return s.searcher(e, args, 3, func(r *replacement, v []Value) (Value, error) { return r.apply(s.Account, v[0].s, v[2].s) })
}

// groupFinder returns the body of a call of regexp_match.
func (s scope) groupFinder(e *syntax.Expr, args []node) body {
	return s.searcher(e, args, 2, func(r *replacement, v []Value) (Value, error) { return r.groups(s.Account, v[0].s) })
}

// searcher returns the body of a function of a text and a pattern, whose flags may follow at an index. It keeps the last pattern compiled,
// as match does.
func (s scope) searcher(e *syntax.Expr, args []node, flagsAt int, search func(*replacement, []Value) (Value, error)) body {
	var r *replacement
	flags := constant(TextOf(""))
	if len(args) > flagsAt {
		flags = args[flagsAt]
	}
	if args[1].constant.Kind == Text && flags.constant.Kind == Text {
		var err error
		if r, err = newReplacement(s.Account, args[1].constant.s, flags.constant.s); err != nil {
			s.fail(e.Args[1], "%v", err)
		}
	}
	return typed(func(v []Value) (result Value, err error) {
		letters := ""
		if len(v) > flagsAt {
			letters = v[flagsAt].s
		}
		if r == nil || r.pattern != v[1].s || r.flags != letters {
			if r, err = newReplacement(s.Account, v[1].s, letters); err != nil {
				return Value{}, err
			}
		}
		result, err = search(r, v)
		if s.Account.Used() > compiledKept && args[1].uses|flags.uses != 0 {
			r = nil
		}
		return result, err
	}, asText)
}

func newReplacement(account *work.Account, pattern, flags string) (_ *replacement, err error) {
	if len(pattern) > maxPattern {
		return nil, errPatternLength
	}
	if len(flags) > 2 || strings.Trim(flags, "gi") != "" {
		return nil, fmt.Errorf("the flags are %.20q; there are g for all matches, and i to ignore the case", flags)
	}
	if _, err := resyntax.Parse(pattern, resyntax.Perl); err != nil { // a)(b would be valid within the group
		return nil, err
	}
	r, mode := &replacement{pattern: strings.Clone(pattern), flags: strings.Clone(flags)}, "(?s)"
	if strings.Contains(flags, "i") {
		mode = "(?is)"
	}
	if r.first, r.steps, err = account.Regexp(mode + "(" + pattern + ")"); err == nil && strings.Contains(flags, "g") {
		r.later, r.steps, err = account.Regexp(mode + ".(" + pattern + ")")
	}
	if err != nil {
		return nil, err
	}
	// Each instruction may have a thread, and each thread has the positions of all groups.
	if !account.Take(2 * r.steps * 16 * r.first.NumSubexp()) {
		return nil, account.Err()
	}
	r.steps *= 1 + r.first.NumSubexp()/8
	return r, nil
}

// apply replaces the matches in a text. Each search is charged with what it reads, since one may read the whole rest of the text.
func (r *replacement) apply(account *work.Account, text, with string) (Value, error) {
	var b []byte
	defer func() { account.Give(len(b)) }() // the caller charges the result
	add := func(s string) error {
		if len(b)+len(s) > maxText {
			return errTextLength
		}
		if !account.Step(1+len(s)) || !account.Take(len(s)) {
			return account.Err()
		}
		b = append(b, s...)
		return nil
	}
	copied, reader := 0, &chargedText{steps: r.steps, account: account}
	for re, rest := r.first, text; re != nil; re = r.later {
		reader.rest = rest
		groups := re.FindReaderSubmatchIndex(reader)
		if groups == nil || account.Err() != nil {
			break
		}
		from, to := len(text)-len(rest)+groups[2], len(text)-len(rest)+groups[3]
		if err := cmp.Or(add(text[copied:from]), expandGroups(with, rest, groups[2:], add)); err != nil {
			return Value{}, err
		}
		_, last := utf8.DecodeLastRuneInString(text[from:to]) // behind an empty match, the next one begins a character later
		copied, rest = to, text[to-last:]
	}
	if copied == 0 && len(b) == 0 {
		return TextOf(text), account.Err()
	}
	err := add(text[copied:])
	return TextOf(view(b)), err
}

// groups returns the groups of the first match as an array, or the match itself if the pattern has none. It is null without a match.
func (r *replacement) groups(account *work.Account, text string) (Value, error) {
	if r.later != nil {
		return Value{}, errors.New("the flag g is not supported, because the result is that of the first match")
	}
	bounds := r.first.FindReaderSubmatchIndex(&chargedText{rest: text, steps: r.steps, account: account})
	if bounds == nil || account.Err() != nil {
		return Value{}, account.Err()
	}
	if bounds = bounds[2:]; len(bounds) > 2 {
		bounds = bounds[2:]
	}
	all, size := make([]Value, len(bounds)/2), 0
	for i := range all {
		if from, to := bounds[2*i], bounds[2*i+1]; from >= 0 {
			all[i], size = TextOf(text[from:to]), size+to-from
		}
	}
	if size > maxText { // groups may be nested, so each can have the whole text
		return Value{}, errTextLength
	}
	if !account.Step(size) || !account.Take(size) {
		return Value{}, account.Err()
	}
	defer account.Give(size) // the caller charges the result
	return arrayOf(all, Value{})
}

// expandGroups adds the replacement text. It replaces \1 to \9 with the groups, \& with the match, and \\ with a backslash.
func expandGroups(with, text string, groups []int, add func(string) error) error {
	for {
		i := strings.IndexByte(with, '\\')
		if i < 0 || i == len(with)-1 {
			return add(with)
		}
		part := with[i : i+2]
		if n := strings.IndexByte("&123456789", part[1]); n >= 0 {
			if part = ""; 2*n < len(groups) && groups[2*n] >= 0 {
				part = text[groups[2*n]:groups[2*n+1]]
			}
		} else if part[1] == '\\' {
			part = part[1:]
		}
		if err := cmp.Or(add(with[:i]), add(part)); err != nil {
			return err
		}
		with = with[i+2:]
	}
}
