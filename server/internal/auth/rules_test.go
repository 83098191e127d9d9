package auth

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const topic = 2

func settings(t testing.TB, super, open string) Settings {
	t.Helper()
	s, on, err := ParseSettings(func(key string) string {
		return map[string]string{"authorizer.class.name": StandardAuthorizer, "super.users": super, "allow.everyone.if.no.acl.found": open}[key]
	})
	if err != nil || !on {
		t.Fatal(on, err)
	}
	return s
}

// entry reads "allow User:a 10.0.0.1 READ orders" and "deny ... orders-*": a star behind a name makes it a prefix.
func entry(text string) *metadata.ACL {
	f := strings.Fields(text)
	a := &metadata.ACL{ID: kafka.NewUUID(), ResourceType: topic, PatternType: Literal, Permission: Allow, Principal: f[1], Host: f[2], ResourceName: f[4]}
	if f[0] == "deny" {
		a.Permission = Deny
	}
	a.Operation = map[string]int8{"ALL": All, "READ": Read, "WRITE": Write, "DESCRIBE": Describe, "ALTER_CONFIGS": AlterConfigs}[f[3]]
	if name, prefix := strings.CutSuffix(f[4], "*"); prefix && name != "" {
		a.ResourceName, a.PatternType = name, Prefixed
	}
	return a
}

func TestAllowed(t *testing.T) {
	rules := New(settings(t, "User:root; User:CN=a,O=b", "false"), slices.Values([]*metadata.ACL{
		entry("allow User:a * READ orders"), entry("allow User:a 10.0.0.1 WRITE orders"), entry("allow User:b * ALL orders-*"), entry("deny User:b * WRITE orders-secret"),
		entry("allow User:* * DESCRIBE *"), entry("deny User:c * ALL *"), entry("allow User:c * READ orders"), entry("allow User:d 0:0:0:0:0:0:0:1 READ orders"), entry("deny User:root * ALL orders"),
		entry("allow User:e * ALTER_CONFIGS orders"), entry("deny User:a * DESCRIBE denied"), entry("allow User:a * READ denied"),
	}))
	for _, test := range []struct {
		principal, host string
		operation       int8
		name            string
		want            bool
	}{
		{"User:a", "10.0.0.9", Read, "orders", true},
		{"User:a", "10.0.0.9", Write, "orders", false},
		{"User:a", "10.0.0.1", Write, "orders", true},
		{"User:a", "10.0.0.1", Write, "orders-1", false},
		{"User:b", "h", Write, "orders-1", true},
		{"User:b", "h", Write, "orders-secret", false},
		{"User:b", "h", Read, "orders-secret", true},
		{"User:b", "h", Read, "orders", false},
		{"User:z", "h", Describe, "anything", true},
		{"User:c", "h", Read, "orders", false}, // deny comes first
		{"User:d", "::1", Read, "orders", true},
		{"User:root", "h", Write, "orders", true},
		{"User:CN=a,O=b", "h", Write, "orders", true},
		{"User:e", "h", DescribeConfigs, "orders", true},
		{"User:a", "h", Describe, "denied", false}, // which does not take the right to read away
		{"User:a", "h", Read, "denied", true},
	} {
		if got := rules.Allowed(test.principal, test.host, test.operation, topic, test.name); got != test.want {
			t.Errorf("%s from %s, operation %d on %s: %v", test.principal, test.host, test.operation, test.name, got)
		}
	}
	one := slices.Values([]*metadata.ACL{entry("allow User:a * READ orders")})
	open, shut := New(settings(t, "", "true"), one), New(settings(t, "", "false"), one)
	if !open.Allowed("User:z", "h", Write, topic, "free") || open.Allowed("User:z", "h", Write, topic, "orders") || shut.Allowed("User:z", "h", Write, topic, "free") {
		t.Error("allow.everyone.if.no.acl.found is about resources without entries, and about them alone")
	}
	if early := Unloaded(settings(t, "User:root", "true")); early.Allowed("User:z", "h", Read, topic, "t") || !early.Allowed("User:root", "h", Read, topic, "t") {
		t.Error("before the entries are read, super users are known alone")
	}
}

// The index decides as a look at every entry does.
func TestAllowedAsADumbTwin(t *testing.T) {
	dice := rand.New(rand.NewPCG(7, 7))
	pick := func(of ...string) string { return of[dice.IntN(len(of))] }
	names := []string{"a", "ab", "abc", "b", "ba", "hardcode"}
	for range 2000 {
		var all []*metadata.ACL
		for range dice.IntN(7) {
			all = append(all, entry(fmt.Sprint(pick("allow", "allow", "deny"), " ", pick("User:a", "User:b", "User:*"), " ", pick("*", "10.0.0.1"), " ", pick("ALL", "READ", "WRITE", "DESCRIBE", "ALTER_CONFIGS"), " ", pick("a", "ab", "abc", "b", "a*", "ab*", "b*", "*"))))
		}
		open := dice.IntN(2) == 0
		rules := New(settings(t, "User:root", fmt.Sprint(open)), slices.Values(all))
		for range 20 {
			principal, host, name := pick("User:a", "User:b", "User:c", "User:root"), pick("10.0.0.1", "10.0.0.2"), pick(names...)
			operation := []int8{Read, Write, Describe, DescribeConfigs, AlterConfigs}[dice.IntN(5)]
			if got, want := rules.Allowed(principal, host, operation, topic, name), twin(all, open, principal, host, operation, name); got != want {
				t.Fatalf("%s from %s, operation %d on %s: %v, the twin says %v of %s", principal, host, operation, name, got, want, shown(all))
			}
			// Whoever may write to one of the names may write to any.
			if operation == Write && !rules.AllowedAny(principal, host, Write, topic) && slices.ContainsFunc(names, func(name string) bool {
				return twin(all, false, principal, host, Write, name)
			}) && !slices.ContainsFunc(all, func(a *metadata.ACL) bool { return a.Permission == Deny }) {
				t.Fatalf("%s from %s may write to something, of %s", principal, host, shown(all))
			}
		}
	}
}

func shown(all []*metadata.ACL) string {
	var b strings.Builder
	for _, a := range all {
		fmt.Fprintf(&b, "\n%+v", *a)
	}
	return b.String()
}

func twin(all []*metadata.ACL, open bool, principal, host string, operation int8, name string) bool {
	if principal == "User:root" {
		return true
	}
	verdicts := map[int8]bool{}
	silent := true
	for _, a := range all {
		switch {
		case a.PatternType == Prefixed && !strings.HasPrefix(name, a.ResourceName):
			continue
		case a.PatternType == Literal && a.ResourceName != "*" && a.ResourceName != name:
			continue
		}
		silent = false
		operations := []int8{a.Operation}
		if a.Permission == Allow && (a.Operation == Read || a.Operation == Write) {
			operations = append(operations, Describe)
		}
		if a.Permission == Allow && a.Operation == AlterConfigs {
			operations = append(operations, DescribeConfigs)
		}
		if (a.Principal == "User:*" || a.Principal == principal) && (a.Host == "*" || a.Host == host) && (a.Operation == All || slices.Contains(operations, operation)) {
			verdicts[a.Permission] = true
		}
	}
	return !verdicts[Deny] && (verdicts[Allow] || silent && open)
}

func TestAllowedAny(t *testing.T) {
	for _, test := range []struct {
		acls string
		want bool
	}{
		{"", false},
		{"allow User:a * WRITE t", true},
		{"allow User:a * READ t", false},
		{"allow User:b * WRITE t", false},
		{"allow User:a * WRITE t, deny User:a * WRITE t", false},
		{"allow User:a * WRITE tt, deny User:a * WRITE t*", false},
		{"allow User:a * WRITE t*, deny User:a * WRITE tt*", true},
		{"allow User:a * WRITE t, deny User:a * ALL *", false},
		{"allow User:a * ALL *, deny User:a * WRITE t", true},
	} {
		var all []*metadata.ACL
		for text := range strings.SplitSeq(test.acls, ", ") {
			if text != "" {
				all = append(all, entry(text))
			}
		}
		if got := New(settings(t, "", "false"), slices.Values(all)).AllowedAny("User:a", "h", Write, topic); got != test.want {
			t.Errorf("%q: %v", test.acls, got)
		}
	}
}

func TestFilter(t *testing.T) {
	name := "orders-1"
	entries := []string{"allow User:a * READ orders-1", "allow User:a * READ orders-*", "allow User:a * READ *", "allow User:a * READ other"}
	for pattern, want := range map[int8]string{Any: "1", Match: "123", Literal: "1", Prefixed: ""} {
		got := ""
		for i, text := range entries {
			if (&Filter{ResourceType: Any, PatternType: pattern, Operation: Any, Permission: Any, Name: &name}).Selects(entry(text)) {
				got += fmt.Sprint(i + 1)
			}
		}
		if got != want {
			t.Errorf("pattern type %d selects %q, want %q", pattern, got, want)
		}
	}
	user := "User:b"
	for _, f := range []Filter{{ResourceType: 3, PatternType: Any, Operation: Any, Permission: Any}, {ResourceType: Any, PatternType: Any, Operation: Write, Permission: Any},
		{ResourceType: Any, PatternType: Any, Operation: Any, Permission: Deny}, {ResourceType: Any, PatternType: Any, Operation: Any, Permission: Any, Principal: &user},
		{ResourceType: Any, PatternType: Any, Operation: Any, Permission: Any, Host: &user}} {
		if f.Selects(entry(entries[0])) {
			t.Errorf("%+v selects %s", f, entries[0])
		}
	}
	if f := (Filter{ResourceType: Any, PatternType: Match, Operation: Any, Permission: Any}); !f.Selects(entry(entries[1])) {
		t.Error("without a name everything matches")
	}
}

func TestSettings(t *testing.T) {
	if _, on, err := ParseSettings(func(string) string { return "" }); on || err != nil {
		t.Error("an authorizer that nobody asked for", err)
	}
	for _, wrong := range []string{"admin", "User:", ":admin", "User:a;b"} {
		if _, err := acl.ParsePrincipals(wrong); err == nil {
			t.Errorf("%q was taken", wrong)
		}
	}
}
