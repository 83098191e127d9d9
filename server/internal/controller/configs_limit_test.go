package controller

import (
	"strings"
	"testing"
)

func TestAMatchThatTakesMuchMemoryIsRefused(t *testing.T) {
	if err := checkClientMatch("client_id=" + strings.Repeat("a{1000}", 300)); err == nil || !strings.Contains(err.Error(), "memory") {
		t.Error(err)
	}
}
