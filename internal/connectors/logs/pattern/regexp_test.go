package pattern

import (
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// show returns the match and its groups, joined by "|"; "-" is a group that took no part.
func show(s string, offsets []int) string {
	if offsets == nil {
		return "none"
	}
	var parts []string
	for ; len(offsets) > 0; offsets = offsets[2:] {
		if offsets[0] < 0 {
			parts = append(parts, "-")
		} else {
			parts = append(parts, s[offsets[0]:offsets[1]])
		}
	}
	return strings.Join(parts, "|")
}

// findLinear is Find with the linear program alone. It also returns the steps that it took.
func findLinear(re *Regexp, s string) (offsets []int, steps int) {
	m := new(machine)
	if re.searchWithin(m, nil, re.linear(), s, 0, math.MaxInt/2) {
		offsets = m.slots[:2*len(re.groups)+2]
	}
	return offsets, math.MaxInt/2 - m.steps
}

func TestMatchesAsRuby(t *testing.T) {
	for _, c := range [][3]string{
		{`(a|ab)(c|bcd)`, "abcd", "abcd|a|bcd"},
		{`(a)|(b)`, "b", "b|-|b"},
		{`(a)(?<x>b)`, "ab", "ab|b"},
		{`(.*?),(.*),`, "a,b,c,d", "a,b,c,|a|b,c"},
		{`(?:(a)|b)*`, "ab", "ab|a"},
		{`(a*)*b`, "aab", "aab|"},
		{`(?>a*)a`, "aaa", "none"},
		{`(?>a|ab)c`, "abc", "none"},
		{`a*+a`, "aaa", "none"},
		{`a{1,2}+a`, "aaa", "aaa"},
		{`ba{2}?`, "ba", "b"},
		{`a{,2}`, "aaa", "aa"},
		{`a{2,3}?`, "aaa", "aa"},
		{`a{,}{x`, "a{,}{x", "a{,}{x"},
		{`(?<=ab|é)c`, "bc éc", "c"},
		{`(?<!ab)c.`, "abc1 c2", "c2"},
		{`(?=(\w+))\w`, "ab", "a|ab"},
		{`(?!(a)b)(.)`, "ab", "b|-|b"},
		{`^b$`, "a\nb\nc", "b"},
		{`\n^`, "a\n", "none"},
		{`a\Z`, "a\n", "a"},
		{`\Ab|a\z`, "a\nb", "none"},
		{`a.b`, "a\nb", "none"},
		{`(?m)a.b`, "a\nb", "a\nb"},
		{`a(?i)b|c`, "c aC", "aC"},
		{`(?i)[ä-ö]K(?-i:x)`, "ÖkX Ökx", "Ökx"},
		{"(?x) a + # comment\n \\ b", "aa b", "aa b"},
		{`\w+`, "größe", "gr"},
		{`\be`, "größe", "none"},
		{`[[:alpha:]]+\p{^L}\p{Greek}`, "größe λ", "größe λ"},
		{`[a-z&&[^aeiou]]+`, "about", "b"},
		{`[]\w-.]+`, "(a]-.)", "a]-."},
		{`\h+\x41\u00e9\xC3\xA9\101`, "xfAééA", "fAééA"},
		{`(.{2})(.+)(.)`, "äöüß", "äöüß|äö|ü|ß"},
		{`a.b`, "a\xe9b", "a\xe9b"},
		{`a\Rb`, "a\r\nb", "a\r\nb"},
	} {
		re := MustCompile(c[0])
		linear, _ := findLinear(re, c[1])
		if got := show(c[1], re.Find(nil, nil, c[1], 0)); got != c[2] || show(c[1], linear) != c[2] {
			t.Errorf("%s on %q: %q, and %q by the linear program; want %q", c[0], c[1], got, show(c[1], linear), c[2])
		}
	}
}

func TestRefusals(t *testing.T) {
	for expr, want := range map[string]string{
		`(a)\1`: "back references", `(?<n>a)\k<n>`: "back references", `(?<=a+)b`: "fixed length", `a(b`: "`a(b`: \")\" is missing",
		`a)`: "closes no group", `[a`: `"]" is missing`, `*a`: "nothing to repeat", `[z-a]`: "range is empty", `a\`: "ends with a backslash",
		`(?P<n>a)`: "(?<name>", `\p{Nothing}`: "not a property", `\xE9`: "not UTF-8", `a{200000}`: "may count up to",
		`((ab){1000}){1000}`: "too large", strings.Repeat("(", 2000): "nested more than",
	} {
		if _, err := Compile(expr); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30s: %v, want %q", expr, err, want)
		}
	}
}

func TestReplaceAllAndSplit(t *testing.T) {
	for _, c := range [][4]string{
		{`[/.]`, "a/b.c", "_", "a_b_c"},
		{`(\w)(\w)`, "abcd", `\2\1\0\3\\\n`, `baab\\ndccd\\n`},
		{`(?<x>b)`, "abc", "\\k<x>\\1\\`\\'", "abacc"},
		{`x*`, "äxb", "-", "-ä--b-"},
		{`^`, "a\nb\n", ">", ">a\n>b\n"},
	} {
		if got := MustCompile(c[0]).ReplaceAll(nil, c[1], c[2]); got != c[3] {
			t.Errorf("gsub(%s, %s) of %q = %q, want %q", c[0], c[2], c[1], got, c[3])
		}
	}
	for _, c := range [][3]string{{`,\s*`, ",a, b,,", "|a|b"}, {`(-)`, "a-b", "a|-|b"}, {``, "äb", "ä|b"}, {`\s*`, "ab c", "a|b|c"}} {
		if got := strings.Join(MustCompile(c[0]).Split(c[1]), "|"); got != c[2] {
			t.Errorf("split(%s) of %q = %q, want %q", c[0], c[1], got, c[2])
		}
	}
	if text := `a.[b]{1}\^$ (#-|*+?)`; MustCompile("(?x)"+QuoteMeta(text)).ReplaceAll(nil, text, "") != "" {
		t.Errorf("%s does not match the text", QuoteMeta(text))
	}
}

// randomExpr makes an expression. Without ruby it has only what Go's regexp reads and matches in the same way.
func randomExpr(r *rand.Rand, depth int, ruby bool) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	if depth == 0 {
		return pick("a", "b", "é", " ", ".", "[ab]", "[^a]", `\w`, `\S`, "[éb]") + pick("", "", "", "*", "+", "?", "*?", "+?", "{2}", "{1,3}", "{0,2}?")
	}
	x, y := randomExpr(r, depth-1, ruby), randomExpr(r, r.IntN(depth), ruby)
	switch n := r.IntN(8); {
	case n < 3:
		return x + y
	case n == 3:
		return "(" + x + "|" + y + ")"
	case n == 4 || !ruby:
		return "(" + x + pick("a", "[b ]") + ")" + pick("*", "+", "?", "*?", "{1,2}")
	case n == 5:
		return pick("(", "(?:") + x + ")" + pick("*", "+", "?", "*?", "??", "*+")
	case n == 6:
		return pick("(?>", "(?=", "(?!") + x + ")" + y
	}
	return x + pick(`\b`, `\B`, "^", "$", "(?<=a)", "(?<!é)", "(?<=ab|é)", "(?<!a.)") + y
}

func randomText(r *rand.Rand) string {
	var s strings.Builder
	for range r.IntN(12) {
		s.WriteString([]string{"a", "a", "a", "b", "b", "é", " ", "\n"}[r.IntN(8)])
	}
	return s.String()
}

func TestRandomExpressions(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for i := range 3000 {
		ruby := i%2 == 0
		expr := randomExpr(r, 1+r.IntN(4), ruby)
		re := MustCompile(expr)
		for range 8 {
			s := randomText(r)
			got := re.Find(nil, nil, s, 0)
			if linear, _ := findLinear(re, s); !slices.Equal(got, linear) {
				t.Fatalf("%s on %q: %v, but %v by the linear program", expr, s, got, linear)
			}
			if !ruby && !slices.Equal(got, regexp.MustCompile(expr).FindStringSubmatchIndex(s)) {
				t.Fatalf("%s on %q: %v, but %v by Go's regexp", expr, s, got, regexp.MustCompile(expr).FindStringSubmatchIndex(s))
			}
		}
	}
}

// stepLimit is what the linear program may take: each instruction runs once at each position.
func stepLimit(re *Regexp, s string) int {
	limit := 0
	for _, in := range re.linear().code {
		limit += 2 + 5*int(in.max)
	}
	return limit * (len(s) + 1)
}

func TestStepsGrowLinearly(t *testing.T) {
	for _, c := range [][2]string{
		{`(a|aa)+$`, "a"}, {`(a*)*\d`, "a"}, {`(.*)a(.*)a(.*?)a\d`, "a"}, {`(?>(?:ab)+)\d`, "ab"}, {`(?:(?=a*)a)*\d`, "a"},
		{`(?!(?:a|b)*!)\d?\z`, "ab"}, {`%{URI}\t`, "a.b"}, {`%{CISCO_REASON}\d`, "ab "}, {`%{DATA:a} %{DATA:b} %{QS}\d`, `"a" `},
	} {
		g, err := Library{}.Compile(c[0])
		if err != nil {
			t.Fatal(err)
		}
		_, short := findLinear(g.Regexp, strings.Repeat(c[1], 400)+"!")
		s := strings.Repeat(c[1], 4000) + "!"
		want, long := findLinear(g.Regexp, s)
		if long > 12*short {
			t.Errorf("%s: %d steps for 400 times %q, and %d for 4,000", c[0], short, c[1], long)
		}
		if got := g.Find(nil, nil, s, 0); !slices.Equal(got, want) { // this ends only because the fast program gives up
			t.Errorf("%s: %v, want %v", c[0], got, want)
		}
	}
}

func FuzzMatch(f *testing.F) {
	f.Add(`(a|aa)+$`, "aaab")
	f.Add(`(?i)(?<=é|ab)[^\d[:upper:]]{2,4}?\b(?>x*)(?!y)`, "éa\xffb x")
	f.Add(`%{IPORHOST:a} %{QS:[b][c]:int}%{X:y=\d{2}}`, `::1 "a\""12`)
	f.Fuzz(func(t *testing.T, expr, s string) {
		ParseDefinitions(expr)
		g, err := Library{}.Compile(expr)
		if err != nil || len(g.fast.code) > 5000 || len(s) > 200 {
			return
		}
		got := g.Find(nil, nil, s, 0)
		if linear, _ := findLinear(g.Regexp, s); !slices.Equal(got, linear) {
			t.Fatalf("%v, but %v by the linear program", got, linear)
		}
		if i := slices.IndexFunc(got, func(pos int) bool { return pos >= 0 && insideChar(s, pos) }); i >= 0 {
			t.Fatalf("offset %d is inside a character", got[i])
		}
		if slices.ContainsFunc(g.linear().code, func(in instruction) bool { return in.op == opEnter }) && len(g.groups) > 0 {
			return // see the package comment
		}
		long := strings.Repeat(s, 40)
		if _, steps := findLinear(g.Regexp, long); steps > stepLimit(g.Regexp, long) {
			t.Fatalf("%d steps for %d bytes", steps, len(long))
		}
	})
}
