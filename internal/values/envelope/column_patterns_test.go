package envelope

import (
	"slices"
	"testing"
)

func TestAPatternWithoutItsSchema(t *testing.T) {
	for _, tc := range []struct {
		pattern, column string
		hides           bool
	}{
		{`users.ssn`, "public.users.ssn", true},
		{`api_keys\.(token|pin)`, "public.api_keys.pin", true},
		{`users.ssn`, "public.staff.ssn", false},
		{`(?!public\.orders\.).*\.email`, "public.orders.email", false},
		{`audit\..*`, "public.audit.id", false},
		{`shop.orders.note`, "shop.shop_orders.note", false},
	} {
		p := columnPatterns{Patterns: must(ParsePatterns(tc.pattern))}
		if p.matchesAny(tc.column) != tc.hides || p.forKey(true).matchesAny(tc.column) {
			t.Errorf("%s and %s: want a match %t, and none in a key", tc.pattern, tc.column, tc.hides)
		}
	}
}

func TestDescribeHiding(t *testing.T) {
	f, _ := newFrame(`column.exclude.list=users.pin,public.users.phone column.mask.hash.v2.MD5.with.salt.pepper=.*\.ssn`)
	want := []string{
		"column.exclude.list: users.pin matches public.users.pin.",
		"column.exclude.list: public.users.phone matches no captured column, so it hides nothing now.",
		`column.mask.hash.v2.MD5.with: .*\.ssn matches public.staff.ssn, public.users.ssn.`,
	}
	if got := f.DescribeHiding([]string{"public.staff.ssn", "public.users.pin", "public.users.ssn"}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
