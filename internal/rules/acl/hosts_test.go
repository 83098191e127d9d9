package acl

import (
	"slices"
	"testing"
)

func TestHostsInclude(t *testing.T) {
	for _, c := range []struct {
		host    string
		in, out []string
	}{
		{"*", []string{"10.0.0.1", "::1", "10.0.0.0/8", "*", ""}, nil},
		{"10.0.0.7", []string{"10.0.0.7", "::ffff:10.0.0.7", "10.0.0.7/32"}, []string{"10.0.0.8", "10.0.0.7/31", "*", ""}},
		{"10.1.2.3/16", []string{"10.1.0.0", "10.1.255.255", "::ffff:10.1.0.1", "10.1.4.0/24"}, []string{"10.2.0.0", "10.1.0.0/15", "*", ""}},
		{"010.000.0.0/08", []string{"10.9.9.9"}, []string{"8.0.0.1"}},
		{"100.200.0.0/16", []string{"100.200.0.1"}, []string{"10.20.0.1"}},
		{"0.0.0.0/0", []string{"192.0.2.1"}, []string{"::1"}},
		{"::/0", []string{"::1"}, []string{"192.0.2.1"}},
		{"[fe80::%eth0]/10", []string{"fe80:0:0:0:0:0:0:1%2"}, []string{"fec0::1"}},
		{"10.0.0.0/33", nil, []string{"10.0.0.0"}},
		{"localhost", []string{"localhost"}, []string{"127.0.0.1"}},
	} {
		for _, other := range slices.Concat(c.in, c.out) {
			if got := ParseHosts(c.host).Includes(ParseHosts(other)); got != slices.Contains(c.in, other) {
				t.Errorf("%q includes %q: %t", c.host, other, got)
			}
		}
	}
}

func TestInvalidHostsAreRefused(t *testing.T) {
	for _, host := range []string{"", "/", "10.0.0.0/", "10.0.0/8", "10.0.0.256/8", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0.0/8/8", "::/129",
		"::ffff:10.0.0.0/104", "example.com/8"} {
		if CheckHost(host) == nil {
			t.Errorf("%q is accepted", host)
		}
	}
}

func TestAnInactiveAllowGrantsNothingAndClosesItsResource(t *testing.T) {
	e := Entry{ResourceType: Topic, ResourceName: "t", PatternType: Literal, Principal: AnyUser, Host: "10.0.0.0/8", Operation: Read, Permission: Allow}
	for _, e.Inactive = range []bool{false, true} {
		open, closed := New(Defaults{AllowIfNoACL: true}, slices.Values([]Entry{e})), New(Defaults{}, slices.Values([]Entry{e}))
		for name, allowed := range map[string]bool{
			"Allowed":    open.Allowed("User:a", "10.0.0.1", Read, Topic, "t"),
			"AllowedAny": closed.AllowedAny("User:a", "10.0.0.1", Read, Topic),
			"Patterns":   len(closed.Patterns("User:a", "10.0.0.1", Read, Topic, Allow)) > 0,
		} {
			if allowed == e.Inactive {
				t.Errorf("%s is %t for %+v", name, allowed, e)
			}
		}
	}
}
