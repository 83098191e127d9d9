package view

import (
	"strings"
	"testing"
)

func TestVerifySaysThatAViewStandsStill(t *testing.T) {
	for state, want := range map[string]bool{"running": false, "blocked": true, "stopped": true} {
		text := verifyResult{View: "v", Result: equal, State: state}.text()
		if !strings.HasPrefix(text, "The view v equals its query") || strings.Contains(text, "state is "+state) != want {
			t.Errorf("%s: %s", state, text)
		}
	}
}
