package jdbc

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestWhenATruncateEventEmptiesATable(t *testing.T) {
	for name, c := range map[string]struct {
		change               func(*truncation)
		statement, synthetic bool
	}{
		"a private mirror":           {func(*truncation) {}, true, true},
		"an archive":                 {func(t *truncation) { t.deletes = false }, true, false},
		"a routed topic":             {func(t *truncation) { t.ownTopic = false }, false, false},
		"an event without a source":  {func(t *truncation) { t.ownTopic, t.anonymous = false, true }, true, false},
		"a user's table":             {func(t *truncation) { t.created = false }, true, false},
		"a table that may be shared": {func(t *truncation) { t.other = OtherWriter{"may", false} }, true, false},
		"a shared table":             {func(t *truncation) { t.other = OtherWriter{"is", true} }, false, false},
	} {
		for synthetic, want := range map[bool]bool{false: c.statement, true: c.synthetic} {
			known := truncation{synthetic: synthetic, deletes: true, ownTopic: true, created: true, partitions: 1}
			c.change(&known)
			if objection := known.objection(); (objection == "") != want {
				t.Errorf("%s, synthetic=%t: %q", name, synthetic, objection)
			}
		}
	}
}

func TestWhichTopicsShareATable(t *testing.T) {
	for _, c := range []struct {
		format, table, other, routed string
		possible, certain            bool
	}{
		{"${topic}", "p_eu_a", "p.us.a", "p.us.a", false, false},
		{"all", "all", "p.us.b", AnyName, true, true},
		{"${topic}", "a", "p.us.a", "a", true, true},
		{"${topic}", "a", "p.us.b", AnyName, true, false},
		{"${source.table}", "a", "p.us.a", "p.us.a", true, true},
		{"${source.table}", "a", "p.eu.b", "p.eu.b", false, false},
		{"${source.schema}_${source.table}", "eu_a", "p.us.a", "p.us.a", false, false},
		{"${source.db}_${source.table}", "shop_a", "p.us.a", "p.us.a", true, false},
	} {
		feed := Feed{"s", debeziumClass, connect.Config{}.With("collection.name.format", c.format),
			map[string]string{"p.eu.a": "p.eu.a", c.other: c.routed}}
		got := FindOtherWriter(t.Context(), []Feed{feed}, "s", "p.eu.a", c.table)
		if (got.Reason != "") != c.possible || got.Certain != c.certain {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
