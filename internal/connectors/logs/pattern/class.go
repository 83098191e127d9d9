package pattern

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A class is a set of characters: ranges that are sorted and do not touch.
type class []charRange

type charRange struct{ low, high rune }

// classOf returns the class of pairs of characters, each the first and the last of a range.
func classOf(pairs string) class {
	var c class
	for r := []rune(pairs); len(r) > 0; r = r[2:] {
		c = append(c, charRange{r[0], r[1]})
	}
	return c.union(nil)
}

func classOfTables(tables ...*unicode.RangeTable) class {
	var c class
	add := func(low, high, stride rune) {
		if stride == 1 {
			c = append(c, charRange{low, high})
			return
		}
		for r := low; r <= high; r += stride {
			c = append(c, charRange{r, r})
		}
	}
	for _, t := range tables {
		for _, r := range t.R16 {
			add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
		}
		for _, r := range t.R32 {
			add(rune(r.Lo), rune(r.Hi), rune(r.Stride))
		}
	}
	return c.union(nil)
}

// union also sorts and joins the ranges, which may come in any order.
func (c class) union(other class) class {
	all := slices.Concat(c, other)
	slices.SortFunc(all, func(a, b charRange) int { return cmp.Compare(a.low, b.low) })
	joined := all[:0]
	for _, r := range all {
		if last := len(joined) - 1; last >= 0 && r.low <= joined[last].high+1 {
			joined[last].high = max(joined[last].high, r.high)
		} else {
			joined = append(joined, r)
		}
	}
	return joined
}

func (c class) negated() class {
	var rest class
	next := rune(0)
	for _, r := range c {
		if r.low > next {
			rest = append(rest, charRange{next, r.low - 1})
		}
		next = r.high + 1
	}
	if next <= unicode.MaxRune {
		rest = append(rest, charRange{next, unicode.MaxRune})
	}
	return rest
}

func (c class) intersection(other class) class { return c.negated().union(other.negated()).negated() }

// folded adds the other cases of each letter.
func (c class) folded() class {
	var more class
	for _, cased := range unicode.CaseRanges {
		for _, r := range c {
			for letter := max(r.low, rune(cased.Lo)); letter <= min(r.high, rune(cased.Hi)); letter++ {
				for other := unicode.SimpleFold(letter); other != letter; other = unicode.SimpleFold(other) {
					more = append(more, charRange{other, other})
				}
			}
		}
	}
	return c.union(more)
}

func (c class) has(r rune) bool {
	i, _ := slices.BinarySearchFunc(c, r, func(in charRange, r rune) int { return cmp.Compare(in.high, r) })
	return i < len(c) && c[i].low <= r
}

// beyondASCII reports whether the class has some, and whether it has all, of the characters that are not ASCII.
func (c class) beyondASCII() (some, all bool) {
	if len(c) == 0 {
		return false, false
	}
	last := c[len(c)-1]
	return last.high >= utf8.RuneSelf, last.low <= utf8.RuneSelf && last.high == unicode.MaxRune
}

// shorthand returns the class of \d, \w, \s, \h or of their capitals.
func shorthand(letter byte) (class, bool) {
	i := strings.IndexByte("dwshDWSH", letter)
	if i < 0 {
		return nil, false
	}
	c := classOf([]string{"09", "09AZ__az", "\t\r  ", "09AFaf"}[i%4])
	if i >= 4 {
		c = c.negated()
	}
	return c, true
}

// posixClass returns the class of [[:name:]].
func posixClass(name string) (class, bool) {
	alphabetic := func() class { return classOfTables(unicode.L, unicode.Nl, unicode.Other_Alphabetic) }
	graphic := func() class {
		return classOfTables(unicode.L, unicode.M, unicode.N, unicode.P, unicode.S, unicode.Cf, unicode.Co)
	}
	switch name {
	case "alpha":
		return alphabetic(), true
	case "alnum":
		return alphabetic().union(classOfTables(unicode.Nd)), true
	case "word":
		return alphabetic().union(classOfTables(unicode.M, unicode.Nd, unicode.Pc)), true
	case "digit":
		return classOfTables(unicode.Nd), true
	case "upper":
		return classOfTables(unicode.Lu, unicode.Other_Uppercase), true
	case "lower":
		return classOfTables(unicode.Ll, unicode.Other_Lowercase), true
	case "space":
		return classOfTables(unicode.White_Space), true
	case "blank":
		return classOfTables(unicode.Zs).union(classOf("\t\t")), true
	case "cntrl":
		return classOfTables(unicode.Cc), true
	case "punct":
		return classOfTables(unicode.P).union(classOf("!/:@[`{~")), true
	case "graph":
		return graphic(), true
	case "print":
		return graphic().union(classOfTables(unicode.Z)), true
	case "xdigit":
		return shorthand('h')
	case "ascii":
		return classOf("\x00\x7f"), true
	}
	return nil, false
}

// propertyClass returns the class of \p{name}. Case, blanks, dashes and underscores in the name do not count.
func propertyClass(name string) (class, bool) {
	plain := strings.NewReplacer(" ", "", "-", "", "_", "")
	name = strings.ToLower(plain.Replace(name))
	if name == "any" {
		return class{}.negated(), true
	}
	if c, ok := posixClass(name); ok {
		return c, true
	}
	for alias, category := range unicode.CategoryAliases {
		if strings.EqualFold(plain.Replace(alias), name) {
			return classOfTables(unicode.Categories[category]), true
		}
	}
	for _, tables := range []map[string]*unicode.RangeTable{unicode.Categories, unicode.Scripts, unicode.Properties} {
		for known, table := range tables {
			if strings.EqualFold(plain.Replace(known), name) {
				return classOfTables(table), true
			}
		}
	}
	return nil, false
}

// isWord reports whether r is a character of a word for \b.
func isWord(r rune) bool {
	if r < utf8.RuneSelf {
		return isWordByte(byte(r))
	}
	return unicode.In(r, unicode.L, unicode.M, unicode.Nd, unicode.Nl, unicode.Pc, unicode.Other_Alphabetic) ||
		strings.ContainsRune("²³¹¼½¾", r) // Oniguruma's table of Latin-1 has these
}

func isWordByte(b byte) bool { return (b|0x20)-'a' < 26 || b-'0' < 10 || b == '_' }
