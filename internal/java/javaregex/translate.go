package javaregex

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// translation is a pattern of Java in the syntax that both engines read.
type translation struct {
	out strings.Builder
	// backtracks is set by a construct that RE2 lacks.
	backtracks bool
}

// unsupported names a construct of Java that neither engine has with Java's meaning.
type unsupported string

func (u unsupported) Error() string { return string(u) }

func translate(text string) (*translation, error) {
	t := &translation{}
	for rest := text; rest != ""; {
		var n int
		var err error
		switch {
		case rest[0] == '\\':
			n, err = t.escape(rest, false)
		case rest[0] == '[':
			n, err = t.class(rest)
		case strings.HasPrefix(rest, "(?"):
			n, err = t.group(rest)
		case strings.IndexByte("*+?}", rest[0]) >= 0 && strings.HasPrefix(rest[1:], "+"):
			t.backtracks = true // a possessive quantifier
			n = t.copy(rest[:2])
		default:
			n = t.copy(rest[:1])
		}
		if err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	return t, nil
}

func (t *translation) copy(text string) int {
	t.out.WriteString(text)
	return len(text)
}

// group translates what begins with "(?", and returns how many bytes it has read. So do class and escape.
func (t *translation) group(rest string) (int, error) {
	for _, opening := range []string{"(?=", "(?!", "(?<=", "(?<!", "(?>"} { // look-around, and atomic groups
		if strings.HasPrefix(rest, opening) {
			t.backtracks = true
			return t.copy(opening), nil
		}
	}
	after := strings.TrimLeft(rest[2:], "idmsuxU-")
	flags := rest[2 : len(rest)-len(after)]
	if at := strings.IndexAny(flags, "xU"); at >= 0 {
		return 0, unsupported("the flag " + flags[at:at+1])
	}
	// Both engines always fold case by Unicode (u) and end lines at \n alone (d).
	kept := strings.TrimSuffix(strings.NewReplacer("u", "", "d", "").Replace(flags), "-")
	if flags != "" && kept == "" && strings.HasPrefix(after, ")") {
		return len("(?)") + len(flags), nil
	}
	t.copy("(?" + kept)
	return len("(?") + len(flags), nil
}

func (t *translation) class(text string) (int, error) {
	at := t.copy("[")
	if strings.HasPrefix(text[at:], "^") {
		at += t.copy("^")
	}
	for first := at; at < len(text); {
		switch rest := text[at:]; {
		case rest[0] == ']' && at > first:
			return at + t.copy("]"), nil
		case rest[0] == '\\':
			n, err := t.escape(rest, true)
			if err != nil {
				return 0, err
			}
			at += n
		case rest[0] == '[':
			// Java reads [:alpha:] as a class of five characters, which no author of it means.
			name, _, closed := strings.Cut(rest, ":]")
			if name, named := strings.CutPrefix(name, "[:"); !named || !closed || posix[strings.TrimPrefix(name, "^")] == "" {
				return 0, unsupported("a class in a class ([…[…]])")
			}
			at += t.copy(name + ":]")
		case strings.HasPrefix(rest, "&&"):
			return 0, unsupported("an intersection of classes (&&)")
		default:
			at += t.copy(rest[:1])
		}
	}
	return at, nil // the engine reports the missing bracket
}

// posix has Java's name for each class of POSIX. All are ASCII.
var posix = map[string]string{"lower": "Lower", "upper": "Upper", "ascii": "ASCII", "alpha": "Alpha", "digit": "Digit", "alnum": "Alnum", "punct": "Punct",
	"graph": "Graph", "print": "Print", "blank": "Blank", "cntrl": "Cntrl", "xdigit": "XDigit", "space": "Space", "word": "Word"}

// The members of \h and \v.
const (
	horizontal = ` \t\x{A0}\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}`
	vertical   = `\n\x0B\f\r\x{85}\x{2028}\x{2029}`
)

func (t *translation) escape(rest string, inClass bool) (int, error) {
	if len(rest) == 1 {
		return t.copy(rest), nil
	}
	members := func(list string) {
		if !inClass {
			list = "[" + list + "]"
		}
		t.copy(list)
	}
	switch c := rest[1]; {
	case c == 'Q':
		literal, _, closed := strings.Cut(rest[2:], `\E`)
		t.copy(strings.ReplaceAll(regexp.QuoteMeta(literal), "-", `\-`))
		if closed {
			return len(literal) + len(`\Q\E`), nil
		}
		return len(rest), nil
	case c == 'p' || c == 'P':
		name, _, closed := strings.Cut(rest[2:], "}")
		name, opened := strings.CutPrefix(name, "{")
		switch lower := strings.ToLower(name); {
		case !opened || !closed || name == "":
			return t.copy(rest[:2]), nil
		case posix[lower] != name:
			t.copy(rest[:3] + strings.TrimPrefix(name, "Is") + "}")
		case c == 'P':
			members("[:^" + lower + ":]")
		default:
			members("[:" + lower + ":]")
		}
		return len(`\p{}`) + len(name), nil
	case c == 'x' && strings.HasPrefix(rest, `\x{`) && strings.Contains(rest, "}"): // whole, so that "}+" is not read as possessive
		return t.copy(rest[:strings.Index(rest, "}")+1]), nil
	case c == 'u' && len(rest) >= 6:
		if n, err := strconv.ParseUint(rest[2:6], 16, 16); err == nil && (n < 0xD800 || n > 0xDFFF) {
			fmt.Fprintf(&t.out, `\x{%X}`, n)
			return 6, nil
		}
	case c == 'c' && len(rest) >= 3 && rest[2] < 0x80:
		fmt.Fprintf(&t.out, `\x{%X}`, rest[2]^64)
		return 3, nil
	case c == 'e':
		t.copy(`\x1B`)
		return 2, nil
	case c == 'h':
		members(horizontal)
		return 2, nil
	case c == 'v':
		members(vertical)
		return 2, nil
	case !inClass && strings.IndexByte("HVR", c) >= 0:
		t.copy(map[byte]string{'H': "[^" + horizontal + "]", 'V': "[^" + vertical + "]", 'R': `(?:\r\n|[` + vertical + "])"}[c])
		return 2, nil
	case !inClass && (c >= '1' && c <= '9' || c == 'k'):
		t.backtracks = true // a reference to a group
		return t.copy(rest[:2]), nil
	case !inClass && c == 'Z':
		t.backtracks = true
		t.copy(`(?=\n?\z)`)
		return 2, nil
	case c == 'b' && (inClass || strings.HasPrefix(rest, `\b{`)):
	case strings.IndexByte("0xtnrfadDsSwWbBAz", c) >= 0, (c|0x20 < 'a' || c|0x20 > 'z') && (c < '0' || c > '9'):
		return t.copy(rest[:2]), nil
	}
	return 0, unsupported("the escape " + rest[:2])
}
