package election

import "testing"

func TestAssign(t *testing.T) {
	at := func(host string, eligible, leads bool) Identity {
		return Identity{Version: 1, Host: host, Port: 8081, Scheme: "http", Eligible: eligible, Leader: leads}
	}
	for _, c := range []struct {
		what    string
		members map[string]Identity
		leader  string
		err     int
	}{
		{"the first URL", map[string]Identity{"m1": at("b", true, false), "m2": at("a", true, false)}, "m2", 0},
		{"the one there is", map[string]Identity{"m1": at("b", true, true), "m2": at("a", true, false)}, "m1", 0},
		{"an eligible one", map[string]Identity{"m1": at("b", true, false), "m2": at("a", false, true)}, "m1", 0},
		{"nobody", map[string]Identity{"m1": at("b", false, false)}, "", 0},
		{"two at one URL", map[string]Identity{"m1": at("b", true, false), "m2": at("b", false, false)}, "m1", duplicateURLs},
	} {
		if a := assign(c.members); a.Master != c.leader || a.Error != c.err {
			t.Errorf("%s: %+v", c.what, a)
		}
	}
	if i, err := NewIdentity("https://[::1]:8082", true); err != nil || i.URL() != "https://[::1]:8082" {
		t.Errorf("%+v is %s, %v", i, i.URL(), err)
	}
}
