package programs

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
)

type differences struct{ missing, repeated, unexpected []string }

func (d differences) String() string {
	return fmt.Sprintf("missing [%s], repeated [%s], unexpected [%s]", kafka.SomeOf(d.missing), kafka.SomeOf(d.repeated), kafka.SomeOf(d.unexpected))
}

// compare compares output in any order with the distinct lines that it should have.
func compare(got, want []string, g guarantee) (d differences) {
	times := make(map[string]int)
	for _, line := range got {
		times[line]++
	}
	for _, line := range want {
		if times[line] == 0 {
			d.missing = append(d.missing, line)
		} else if times[line] > 1 && g == exactlyOnce {
			d.repeated = append(d.repeated, line)
		}
		delete(times, line)
	}
	for _, line := range got {
		if times[line] > 0 {
			d.unexpected = append(d.unexpected, line)
		}
	}
	return d
}

func TestDifferences(t *testing.T) {
	for _, c := range []struct {
		got       string
		guarantee guarantee
		want      differences
	}{
		{"b a", exactlyOnce, differences{}},
		{"a b a", atLeastOnce, differences{}},
		{"a b a", exactlyOnce, differences{repeated: []string{"a"}}},
		{"a a", atLeastOnce, differences{missing: []string{"b"}}},
		{"a b c", atLeastOnce, differences{unexpected: []string{"c"}}},
	} {
		if d := compare(strings.Fields(c.got), []string{"a", "b"}, c.guarantee); !reflect.DeepEqual(d, c.want) {
			t.Errorf("%s: got %v, want %v", c.got, d, c.want)
		}
	}
}
