package streams

import "testing"

func TestAScanNeedsTheTokenOfTheGroup(t *testing.T) {
	joined := routes{Stores: map[string]int{"rows": 0}, Token: "secret"}
	for token, want := range map[string]bool{"": false, "other": false, "secret": true} {
		if joined.permitsScan(token) != want {
			t.Errorf("a scan with the token %q is permitted: %t", token, !want)
		}
	}
	if (routes{Stores: joined.Stores}).permitsScan("") {
		t.Error("an instance without a token permits a scan")
	}
}
