package restproxy

import (
	"strings"
	"testing"
)

func TestAPatternThatTakesMuchMemoryIsRefused(t *testing.T) {
	if err := new(instance).subscribe(nil, strings.Repeat("a{1000}", 100)); err == nil || !strings.Contains(err.Error(), "memory") {
		t.Error(err)
	}
}
