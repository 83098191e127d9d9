package login

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/network/certname"
)

func TestRulesWithLookAround(t *testing.T) {
	rules, err := certname.ParseRules(`RULE:^CN=(?!admin)([^,]+).*$/$1/,RULE:.*/guest/`)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{"CN=ada,O=Shop": "ada", "CN=admin,O=Shop": "guest"} {
		if got, err := rules.Map(name); got != want {
			t.Errorf("%s is %q (%v), want %s", name, got, err, want)
		}
	}
	names, err := parseShortNames("HERE", `RULE:[1:$1]s/(?<=[a-z])-(?!x)/_/g`)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := names.of([]string{"a-b-c-x"}, "HERE"); got != "a_b_c-x" {
		t.Errorf("%q, %v", got, err)
	}
}

func TestARuleOutOfTimeDoesNotFallToTheNext(t *testing.T) {
	const slow = `(?!x)(.*a){25}`
	name := strings.Repeat("a", 60) + "b"
	rules, err := certname.ParseRules("RULE:" + slow + "/guest/,DEFAULT")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := rules.Map(name); !errors.Is(err, javaregex.ErrUndecided) {
		t.Errorf("certificate: %q, %v", got, err)
	}
	names, err := parseShortNames("HERE", "RULE:[1:$1]s/"+slow+"$/guest/,DEFAULT")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := names.of([]string{name}, "HERE"); !errors.Is(err, javaregex.ErrUndecided) {
		t.Errorf("Kerberos: %q, %v", got, err)
	}
}
