package consumer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

func TestARegexThatTakesMuchMemoryIsRefused(t *testing.T) {
	for _, regex := range []string{strings.Repeat("a{1000}", 100), strings.Repeat(`\pL`, 3000)} {
		if err := checkRegex(regex); kafka.CodeOf(err) != kafka.InvalidRegularExpression {
			t.Errorf("%.20s: %.100v", regex, err)
		}
	}
	var names []string
	for i := range 1900 {
		names = append(names, fmt.Sprintf(`%04d-orders\.\w+`, i))
	}
	if err := checkRegex(strings.Join(names, "|")); err != nil {
		t.Errorf("a long list of names: %.100v", err)
	}
}
