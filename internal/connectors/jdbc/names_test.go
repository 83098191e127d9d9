package jdbc

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestLongNames(t *testing.T) {
	long := strings.Repeat("a", 63)
	if got := shortened(long); got != long {
		t.Errorf("a name of 63 bytes became %s", got)
	}
	if got, want := shortened(long+"a"), long[:54]+"_ffe054fe"; got != want { // users' tables have this name
		t.Errorf("%s, want %s", got, want)
	}
	for _, name := range spellings("A"+strings.Repeat("é", 40), true) {
		if len(name) > maxName || !utf8.ValidString(name) {
			t.Errorf("%q is not a name that PostgreSQL keeps", name)
		}
	}
}

func FuzzRelations(f *testing.F) {
	f.Add("public", "orders")
	f.Add(`"a"."b"`, "line\n\"")
	f.Fuzz(func(t *testing.T, schema, name string) {
		_, _ = parseRelations(schema)
		if schema == "" || name == "" || strings.ContainsRune(schema+name, 0) {
			return
		}
		want := []relation{{schema, name}, {name, schema}}
		if got, err := parseRelations(formatRelations(want)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q became %q, %v", want, got, err)
		}
	})
}
