package plan

import (
	"crypto/md5"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxText is the length of the longest text that an expression makes.
const maxText = 16 << 20

var errTextLength = errors.New("the text would be longer than 16 MiB")

func textFunctions() map[string]function {
	ofTexts, ofPart := takes(aText).derives(textType), takes(aText, aNumber).derives(textType)
	ofPadding := takes(aText, aNumber, aText).derives(textType)
	mapped := func(f func(string) string) function {
		return function{1, 1, typed(func(v []Value) (Value, error) { return TextOf(f(v[0].s)), nil }, asText), false, ofTexts}
	}
	trimmer := func(f func(s, set string) string, byTest func(string, func(rune) bool) string) function {
		return function{1, 2, typed(func(v []Value) (Value, error) {
			if len(v) == 1 {
				return TextOf(f(v[0].s, " ")), nil
			}
			if len(v[1].s) <= smallText {
				return TextOf(f(v[0].s, v[1].s)), nil
			}
			set := make(map[rune]bool) // f would search the set for each character
			for _, c := range v[1].s {
				set[c] = true
			}
			return TextOf(byTest(v[0].s, func(c rune) bool { return set[c] })), nil
		}, asText), false, ofTexts}
	}
	return map[string]function{
		"lower": mapped(strings.ToLower), "upper": mapped(strings.ToUpper), "initcap": mapped(initcap),
		"trim":         trimmer(strings.Trim, strings.TrimFunc),
		"ltrim":        trimmer(strings.TrimLeft, strings.TrimLeftFunc),
		"rtrim":        trimmer(strings.TrimRight, strings.TrimRightFunc),
		"length":       {1, 1, charLength, false, takes(aMeasured(aText)).gives(TypeInt)},
		"octet_length": {1, 1, octetLength, false, takes(aMeasured(aPaddedText)).gives(TypeInt)},
		"starts_with":  {2, 2, typed(startsWith, asText), false, takes(aText).gives(TypeBool)},
		"strpos":       {2, 2, typed(strpos, asText), false, takes(aText).gives(TypeInt)},
		"substr":       {2, 3, typed(substr, asText, asInt), false, ofPart},
		"left":         {2, 2, typed(left, asText, asInt), false, ofPart},
		"right":        {2, 2, typed(right, asText, asInt), false, ofPart},
		"lpad":         {2, 3, padder(func(s, fill string) string { return fill + s }), false, ofPadding},
		"rpad":         {2, 3, padder(func(s, fill string) string { return s + fill }), false, ofPadding},
		"replace":      {3, 3, typed(replace, asText), false, ofTexts},
		"split_part":   {3, 3, typed(splitPart, asText, asText, asInt), false, takes(aText, aText, aNumber).derives(textType)},
		"reverse":      mapped(reverse),
		"repeat":       {2, 2, typed(repeat, asText, asInt), false, ofPart},
		"translate":    {3, 3, typed(translate, asText), false, ofTexts},
		"like_escape":  {2, 2, typed(likeEscape, asText), false, ofTexts},
		"md5":          {1, 1, digest, false, takes(aMeasured(aText)).gives(TypeText)},
		"concat":       {1, many, func(v []Value) (Value, error) { return join("", v) }, true, takes(aConcatenated).derives(textType)},
		"concat_ws":    {2, many, concatWith, true, takes(aText, aConcatenated).derives(textType)},

		"regexp_replace": {minArgs: 3, greatest: 4, signature: ofTexts},
	}
}

func length(s string) int64 { return int64(utf8.RuneCountInString(s)) }

func charLength(v []Value) (Value, error) {
	if v[0].Kind == Bytes {
		return octetLength(v)
	}
	text, err := asText(v[0])
	return integer(length(text.s)), err
}

func startsWith(v []Value) (Value, error) { return boolean(strings.HasPrefix(v[0].s, v[1].s)), nil }

func octetLength(v []Value) (Value, error) {
	if v[0].Kind == Bytes || v[0].Kind == JSON {
		return integer(int64(len(v[0].s))), nil
	}
	return integer(int64(len(v[0].String()))), nil
}

// splitAt returns a text before and from its character n on, counted from 0.
func splitAt(s string, n int64) (before, after string) {
	for i := range s {
		if n <= 0 {
			return s[:i], s[i:]
		}
		n--
	}
	return s, ""
}

func strpos(v []Value) (Value, error) {
	if before, _, found := strings.Cut(v[0].s, v[1].s); found {
		return integer(length(before) + 1), nil
	}
	return integer(0), nil
}

func substr(v []Value) (Value, error) {
	from := max(v[1].n, math.MinInt32) - 1
	_, s := splitAt(v[0].s, from)
	if len(v) > 2 {
		if v[2].n < 0 {
			return Value{}, errors.New("the length is negative")
		}
		s, _ = splitAt(s, v[2].n+min(0, from))
	}
	return TextOf(s), nil
}

func left(v []Value) (Value, error) {
	if v[1].n < 0 {
		v[1].n += length(v[0].s)
	}
	s, _ := splitAt(v[0].s, v[1].n)
	return TextOf(s), nil
}

func right(v []Value) (Value, error) {
	skip := -max(v[1].n, math.MinInt32)
	if v[1].n >= 0 {
		skip += length(v[0].s)
	}
	_, s := splitAt(v[0].s, skip)
	return TextOf(s), nil
}

func initcap(s string) string {
	inWord := false
	return strings.Map(func(c rune) rune {
		first := !inWord
		inWord = unicode.IsLetter(c) || unicode.IsDigit(c)
		if first {
			return unicode.ToUpper(c)
		}
		return unicode.ToLower(c)
	}, s)
}

// padder returns a function that cuts or fills a text to a number of characters.
func padder(pad func(s, fill string) string) body {
	return typed(func(v []Value) (Value, error) {
		s, _ := splitAt(v[0].s, v[1].n)
		missing, fill := max(0, v[1].n)-length(s), " "
		if len(v) > 2 {
			fill = v[2].s
		}
		if fill == "" {
			return TextOf(s), nil
		}
		times := missing / length(fill)
		rest, _ := splitAt(fill, missing%length(fill))
		if times > int64((maxText-len(s)-len(rest))/len(fill)) {
			return Value{}, errTextLength
		}
		return TextOf(pad(s, strings.Repeat(fill, int(times))+rest)), nil
	}, asText, asInt, asText)
}

func replace(v []Value) (Value, error) {
	s, old, with := v[0].s, v[1].s, v[2].s
	switch {
	case old == "":
		return v[0], nil
	case len(with) > len(old) && len(s)+strings.Count(s, old)*(len(with)-len(old)) > maxText:
		return Value{}, errTextLength
	}
	return TextOf(strings.ReplaceAll(s, old, with)), nil
}

func reverse(s string) string {
	characters := []rune(s)
	slices.Reverse(characters)
	return string(characters)
}

func repeat(v []Value) (Value, error) {
	times := min(max(0, v[1].n), maxText+1)
	if times*int64(len(v[0].s)) > maxText {
		return Value{}, errTextLength
	}
	return TextOf(strings.Repeat(v[0].s, int(times))), nil
}

// translate replaces each character of its second argument by that at the same place in the third, or drops it if there is none.
func translate(v []Value) (Value, error) {
	if max(len(v[1].s), len(v[2].s)) > maxPattern {
		return Value{}, errPatternLength
	}
	from, to, replaced := []rune(v[1].s), []rune(v[2].s), make(map[rune]rune)
	for i, c := range slices.Backward(from) {
		if replaced[c] = -1; i < len(to) {
			replaced[c] = to[i]
		}
	}
	return TextOf(strings.Map(func(c rune) rune {
		if other, is := replaced[c]; is {
			return other
		}
		return c
	}, v[0].s)), nil
}

// likeEscape rewrites a pattern of LIKE that has another escape character, or none, to one with the backslash.
func likeEscape(v []Value) (Value, error) {
	if length(v[1].s) > 1 {
		return Value{}, errors.New("the escape must be one character, or empty")
	}
	var b strings.Builder
	escaped := false
	for _, c := range v[0].s {
		if !escaped && string(c) == v[1].s {
			escaped = true
			continue
		}
		if escaped || c == '\\' {
			b.WriteByte('\\')
		}
		b.WriteRune(c)
		escaped = false
	}
	if escaped {
		return Value{}, errors.New("the pattern ends with its escape character")
	}
	return TextOf(b.String()), nil
}

func digest(v []Value) (_ Value, err error) {
	if v[0].Kind != Bytes {
		v[0], err = asText(v[0])
	}
	return TextOf(fmt.Sprintf("%x", md5.Sum([]byte(v[0].s)))), err
}

func splitPart(v []Value) (Value, error) {
	s, between, n := v[0].s, v[1].s, v[2].n
	switch {
	case n == 0:
		return Value{}, errors.New("parts count from 1, or from -1 at the end")
	case between == "" && (n == 1 || n == -1):
		return v[0], nil
	case between == "":
		return TextOf(""), nil
	case n < 0:
		n += int64(strings.Count(s, between)) + 2
	}
	for part := range strings.SplitSeq(s, between) {
		if n--; n == 0 {
			return TextOf(part), nil
		}
	}
	return TextOf(""), nil
}

func concatWith(v []Value) (Value, error) {
	if v[0].Kind == Null {
		return Value{}, nil
	}
	return join(v[0].String(), v[1:])
}

// join writes the values that are not null with a text between them.
func join(between string, all []Value) (Value, error) {
	var b strings.Builder
	separator := ""
	for _, v := range all {
		if v.Kind == Null {
			continue
		}
		text := v.postgresText(!v.isLocalTime())
		if b.Len()+len(separator)+len(text) > maxText {
			return Value{}, errTextLength
		}
		b.WriteString(separator)
		b.WriteString(text)
		separator = between
	}
	return TextOf(b.String()), nil
}
