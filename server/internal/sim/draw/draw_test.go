package draw

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/config"
)

var keys = config.NewTable(
	config.Key{Name: "timeout.ms", Type: config.Int, Valid: config.AtLeast(1)},
	config.Key{Name: "name", Type: config.String},
)

func TestDrawCoversTheRange(t *testing.T) {
	table := Table{Keys: keys, Drawn: map[string]Range{"timeout.ms": Between(1, 999_999, 2000)}}
	dice := rand.New(rand.NewPCG(1, 1))
	values, lengths := map[string]int{}, map[int]bool{}
	for range 1000 {
		value := table.Draw(dice)["timeout.ms"]
		if n, err := strconv.Atoi(value); value != "" && (err != nil || n < 1 || n > 999_999) {
			t.Fatalf("%q is outside the range", value)
		}
		values[value]++
		lengths[len(value)] = true
	}
	for value, least := range map[string]int{"": 200, "2000": 200, "1": 90, "999999": 90} {
		if values[value] < least {
			t.Errorf("%q was drawn %d times, want at least %d", value, values[value], least)
		}
	}
	if len(lengths) != 7 {
		t.Errorf("the values have only these numbers of digits: %v", lengths)
	}
}

func TestCheckNamesWhatIsWrong(t *testing.T) {
	for want, table := range map[string]Table{
		"timeout.ms must be either drawn": {},
		"fixed for one reason":            {Fixed: map[string][]string{"one": {"timeout.ms"}, "another": {"timeout.ms"}}},
		"name is not a numeric setting":   {Fixed: map[string][]string{"one": {"timeout.ms", "name"}}},
		"at least 1":                      {Drawn: map[string]Range{"timeout.ms": Between(0, 5)}},
	} {
		table.Keys = keys
		if err := table.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
