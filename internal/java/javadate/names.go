package javadate

import (
	_ "embed"
	"slices"
	"strings"
	"sync"
)

// namesText has a line for each locale: its tag, then months, short months, weekdays from Monday, short weekdays, and AM and PM.
// The names are those of the Unicode CLDR, as Java's DateFormatSymbols gives them.
//
//go:embed names.txt
var namesText string

// Names are the words of one language in a time.
type Names struct{ months, weekdays, halves nameSet }

type nameSet struct {
	long, short []string
	spellings   [32][]spelling // by the low bits of the first byte; the longest first
}

type spelling struct {
	text   string
	number int
}

var (
	englishOnce sync.Once
	english     *Names
)

// English returns the English names.
func English() *Names {
	englishOnce.Do(func() { english = NamesOf("en") })
	return english
}

// NamesOf returns the names of a locale such as de, pt-BR or en_US, and nil if its language is not among [Languages].
func NamesOf(locale string) *Names {
	tag := strings.ToLower(strings.ReplaceAll(locale, "_", "-"))
	language, _, _ := strings.Cut(tag, "-")
	for _, wanted := range []string{tag, language} {
		for line := range strings.Lines(namesText) {
			if columns := strings.Split(strings.TrimRight(line, "\r\n"), "|"); columns[0] == wanted {
				return &Names{newNameSet(columns[1], columns[2]), newNameSet(columns[3], columns[4]), newNameSet(columns[5], columns[5])}
			}
		}
	}
	return nil
}

// Languages lists the languages that have names.
func Languages() (all []string) {
	for line := range strings.Lines(namesText) {
		if tag, _, _ := strings.Cut(line, "|"); !strings.Contains(tag, "-") {
			all = append(all, tag)
		}
	}
	return all
}

// newNameSet lets each name be read as it is, in lower case and in upper case, as Joda-Time does.
func newNameSet(long, short string) nameSet {
	s := nameSet{long: strings.Split(long, ","), short: strings.Split(short, ",")}
	for i, name := range slices.Concat(s.long, s.short) {
		for _, text := range []string{name, strings.ToLower(name), strings.ToUpper(name)} {
			list := &s.spellings[text[0]%32]
			*list = append(*list, spelling{text, i%len(s.long) + 1})
		}
	}
	for _, list := range s.spellings {
		slices.SortStableFunc(list, func(a, b spelling) int { return len(b.text) - len(a.text) })
	}
	return s
}

func (s *nameSet) name(number int, long bool) string {
	if long {
		return s.long[number-1]
	}
	return s.short[number-1]
}

// find returns the number and the length of the longest name that a text begins with.
func (s *nameSet) find(text string) (number, length int) {
	if text == "" {
		return 0, 0
	}
	for _, name := range s.spellings[text[0]%32] {
		if last := len(name.text) - 1; last < len(text) && text[last] == name.text[last] && strings.HasPrefix(text, name.text) {
			return name.number, len(name.text)
		}
	}
	return 0, 0
}
