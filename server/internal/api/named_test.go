package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

func TestWhatIsNamedTooOftenIsRefused(t *testing.T) {
	var asked named[string]
	for i := range 10 {
		if code, want := kafka.CodeOf(asked.check("a")), i >= maxNamed; code == kafka.InvalidRequest != want {
			t.Errorf("a, %d times: %v", i+1, code)
		}
	}
	if err := asked.check("b"); err != nil {
		t.Errorf("b, once: %v", err)
	}
}
