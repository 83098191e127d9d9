package envelope

import "testing"

func TestAChangeSaysThatItIsNoPartOfASnapshot(t *testing.T) {
	for marker, want := range map[string]string{"": "false", "last": "last"} {
		if got := Snapshot(marker).Str(); got != want {
			t.Errorf("the marker %q gives %q, want %q", marker, got, want)
		}
	}
}
