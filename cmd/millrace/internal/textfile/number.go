package textfile

import (
	"strings"
	"unicode/utf8"
)

// thousandsMarks may separate groups of three digits, except for the one that is the decimal mark.
const thousandsMarks = ",.'’\u00a0\u202f"

// plainWhole removes the marks between thousands, and replaces a typographic minus.
var plainWhole = strings.NewReplacer(",", "", ".", "", "'", "", "’", "", "\u00a0", "", "\u202f", "", "−", "-")

// number returns a cell as a JSON number with the same digits. A leading zero or plus marks a code or a telephone number, and an exponent
// without a sign an id such as 12E3, so those are not numbers.
func number(text string, decimal byte) (plain string, is bool) {
	unsigned, negative := strings.CutPrefix(text, "-")
	if !negative {
		unsigned = strings.TrimPrefix(text, "−")
	}
	first, rest := splitDigits(unsigned)
	if first == "" || first[0] == '0' && first != "0" {
		return "", false
	}
	if len(first) <= 3 && first != "0" {
		rest = skipThousands(rest, decimal)
	}
	whole, fraction := text[:len(text)-len(rest)], ""
	if rest != "" && rest[0] == decimal {
		if fraction, rest = splitDigits(rest[1:]); fraction == "" {
			return "", false
		}
	}
	switch {
	case rest != "" && !isExponent(rest):
		return "", false
	case strings.TrimPrefix(whole, "-") == first && (fraction == "" || decimal == '.'):
		return text, true
	case fraction == "":
		return plainWhole.Replace(whole) + rest, true
	}
	return plainWhole.Replace(whole) + "." + fraction + rest, true
}

// splitDigits splits a text after its leading digits.
func splitDigits(text string) (digits, rest string) {
	n := 0
	for n < len(text) && '0' <= text[n] && text[n] <= '9' {
		n++
	}
	return text[:n], text[n:]
}

// skipThousands returns what follows the leading groups of a mark and three digits.
func skipThousands(text string, decimal byte) string {
	for text != "" && text[0] != decimal {
		mark, size := utf8.DecodeRuneInString(text)
		group, rest := splitDigits(text[size:])
		if len(group) != 3 || !strings.ContainsRune(thousandsMarks, mark) {
			break
		}
		text = rest
	}
	return text
}

func isExponent(text string) bool {
	if len(text) < len("e+0") || text[0] != 'e' && text[0] != 'E' || text[1] != '+' && text[1] != '-' {
		return false
	}
	_, rest := splitDigits(text[2:])
	return rest == ""
}
