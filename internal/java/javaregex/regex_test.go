package javaregex

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func parse(t *testing.T, text string) *Expression {
	t.Helper()
	e, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestRE2RunsWhatItCan(t *testing.T) {
	for text, want := range map[string]bool{
		`[^\]&]+`: true, `[]a]`: true, `\Q(?=\E.*`: true, `(?i)a??|[+]+`: true, `(?<n>a)`: true, `\p{L}+\x{41}+`: true, `logs-(?!old).*`: false, `a++`: false,
	} {
		if _, got := parse(t, text).RE2(); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}

// Each row runs on the engine that it needs, and behind an empty look-ahead on the backtracking engine.
func TestMatch(t *testing.T) {
	for _, c := range []struct{ regex, match, miss string }{
		{`^(?!__).*`, "orders", "__consumer_offsets"},
		{`((?!tmp).)*`, "orders", "a-tmp-b"},
		{`.*(?<!\.dlq)`, "orders", "orders.dlq"},
		{`(?=.*prod).*`, "eu-prod-1", "eu-test-1"},
		{`(a|b)-\1`, "b-b", "a-b"},
		{`(?<x>a|b)-\k<x>`, "b-b", "a-b"},
		{`a*+a?b`, "aab", "aa"},
		{`(?>a|ab)c`, "ac", "abc"},
		{`a|b`, "b", "ab"},
		{`a\Z`, "a", "ab"},
		{`a`, "a", "a\n"},
		{`\w+`, "a_1", "é"},
		{`\p{Alpha}[\p{Digit}_]\P{Upper}`, "a_b", "a_B"},
		{`[[:alpha:]]+`, "xyz", ":"},
		{`\p{IsLatin}+`, "é", "я"},
		{`(?iu)é(?u)`, "É", "e"},
		{`a\hb\R\u00e9\e\cA`, "a\u00a0b\r\né\x1b\x01", "a\nb\né\x1b\x01"},
		{`[\Qa-c\E]\Q.`, "-.", "b."},
	} {
		for _, text := range []string{c.regex, "(?=)" + c.regex} {
			e := parse(t, text)
			for s, want := range map[string]bool{c.match: true, c.miss: false} {
				if got, err := e.Match(s); got != want || err != nil {
					t.Errorf("%s on %q: %v, %v", text, s, got, err)
				}
			}
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for text, want := range map[string]string{
		`(?!a)[a[b]]`: "a class in a class", `(?x)a b`: "the flag x", `(?!a)\X`: `the escape \X`, `(?!a)\y`: `the escape \y`,
		`[a-z&&[^b]]+`: "an intersection of classes", `(a`: "missing closing )", `a)|(b`: "Invalid regex", `(?!x)a)|(b`: "Invalid regex", `(a)\2`: "Invalid regex",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestGroupsSubstitutionsAndSplit(t *testing.T) {
	for _, prefix := range []string{"", "(?!x)"} {
		groups, err := parse(t, prefix+`(?<first>é+)(-)?(b)`).Groups("ééb")
		if got := fmt.Sprintf("%q %v", groups, err); got != `["ééb" "éé" "" "b"] <nil>` {
			t.Errorf("%q: groups %s", prefix, got)
		}
		s, err := parse(t, prefix+`(?<l>é)(\d)`).Substitution(`$2${l}\$`)
		if err != nil {
			t.Fatal(err)
		}
		first, _ := s.First("é1 é2.")
		if all, _ := s.All("é1 é2."); first != "1é$ é2." || all != "1é$ 2é$." {
			t.Errorf("%q: first %q, all %q", prefix, first, all)
		}
		if parts, _ := parse(t, prefix+`,`).Split(",a,,b,,"); fmt.Sprintf("%q", parts) != `["" "a" "" "b"]` {
			t.Errorf("%q: parts %q", prefix, parts)
		}
	}
}

func TestAMatchOutOfTimeIsNeitherMatchNorMiss(t *testing.T) {
	if ok, err := parse(t, `(?!x)(.*a){25}`).Match(strings.Repeat("a", 60) + "b"); ok || !errors.Is(err, ErrUndecided) {
		t.Fatalf("%v, %v", ok, err)
	}
}

func FuzzPatterns(f *testing.F) {
	f.Add(`(a)(?<b>c)`, `$1${b}\$`, "ac")
	f.Add(`[^]a]|\Q[\E`, "$0", "]")
	f.Add(`(?<=(.))(?!b)[[:alpha:]\h]*+`, "$1", "\xffab")
	f.Add(`[[:]\p{}`, "${}", "")
	f.Fuzz(func(t *testing.T, regex, to, text string) {
		e, err := Parse(regex)
		if err != nil {
			return
		}
		matches, err := e.Match(text)
		if groups, groupsErr := e.Groups(text); err == nil && groupsErr == nil && matches != (groups != nil) {
			t.Fatalf("match %v, groups %q", matches, groups)
		}
		e.Split(text)
		if s, err := e.Substitution(to); err == nil {
			s.All(text)
		}
	})
}
