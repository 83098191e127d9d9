package textfile

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

// numberPatterns define the numbers of each decimal mark. The groups are the sign, the whole part, the fraction and the exponent.
var numberPatterns = map[byte]*regexp.Regexp{
	'.': regexp.MustCompile(`^([-−]?)(0|[1-9]\d*|[1-9]\d{0,2}(?:[,'’\xa0\x{202f}]\d{3})+)(?:\.(\d+))?([eE][-+]\d+)?$`),
	',': regexp.MustCompile(`^([-−]?)(0|[1-9]\d*|[1-9]\d{0,2}(?:[.'’\xa0\x{202f}]\d{3})+)(?:,(\d+))?([eE][-+]\d+)?$`),
}

// eachText calls visit with every text that consists of a prefix and at most n pieces.
func eachText(prefix string, pieces []string, n int, visit func(string)) {
	visit(prefix)
	for i := 0; n > 0 && i < len(pieces); i++ {
		eachText(prefix+pieces[i], pieces, n-1, visit)
	}
}

func TestNumbersAreThoseOfThePatterns(t *testing.T) {
	pieces := []string{"0", "1", "234", "-", "−", "+", ".", ",", ",500", ".500", "'", "’", "\u00a0", "\u202f", "e", "E+1", "x", "\xa0"}
	compare := func(text string) {
		for decimal, pattern := range numberPatterns {
			want := ""
			if m := pattern.FindStringSubmatch(text); m != nil {
				want = strings.TrimSuffix(plainWhole.Replace(m[1]+m[2])+"."+m[3], ".") + m[4]
			}
			if got, is := number(text, decimal); got != want || is != (want != "") {
				t.Fatalf("%q with the decimal mark %c is %q, %v; want %q", text, decimal, got, is, want)
			}
		}
	}
	for _, prefix := range []string{"", "1", "-12", "−1'000"} {
		eachText(prefix, pieces, 4, compare)
	}
}

func TestStringsAreQuotedAsPackageJSONQuotesThem(t *testing.T) {
	pieces := []string{"é", "\u2028", "\u2029", "\ufffd", "\U0001f600"}
	for c := range rune(0x80) {
		pieces = append(pieces, string(c))
	}
	eachText("", pieces, 2, func(text string) {
		want := bytes.NewBufferString(":")
		e := json.NewEncoder(want)
		e.SetEscapeHTML(false)
		if err := e.Encode(text); err != nil {
			t.Fatal(err)
		}
		if got := string(appendString([]byte(":"), text)); got+"\n" != want.String() {
			t.Fatalf("%q is %s, want %s", text, got, want)
		}
	})
}
