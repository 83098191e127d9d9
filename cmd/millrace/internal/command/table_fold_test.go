package command

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// display passes for a terminal of the default width.
type display struct{ strings.Builder }

func (*display) Terminal() bool { return true }

func TestALongCellDoesNotWrapTheOtherRows(t *testing.T) {
	table := NewTable("TOPIC", ">PARTITIONS", "NOTE")
	long := strings.Repeat("long-", 14) + "name"
	table.Add("orders", 3, "This sentence is too long for its column, so it continues on a second line")
	table.Add(long, 12, "Short")
	var terminal display
	table.Print(&terminal)
	want := `TOPIC   PARTITIONS  NOTE
orders           3  This sentence is too long for its column, so it continues on
                    a second line
` + long + `
                12  Short
`
	if terminal.String() != want {
		t.Errorf("the terminal shows\n%s", terminal.String())
	}
	var pipe strings.Builder
	table.Print(&pipe)
	if strings.Count(pipe.String(), "\n") != 3 {
		t.Errorf("the pipe gets\n%s", pipe.String())
	}
}

func TestAnyTableFitsATerminalAndKeepsItsWords(t *testing.T) {
	random := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	word := func(letter string, maxLength int) string { return strings.Repeat(letter, 1+random.IntN(maxLength)) }
	for range 2000 {
		header := make([]string, 1+random.IntN(12))
		for i := range header {
			header[i] = []string{"", ">"}[random.IntN(2)] + word("H", 10)
		}
		table := NewTable(header...)
		var want []string
		for range 1 + random.IntN(4) {
			row := make([]string, len(header))
			for i := range row {
				words := make([]string, random.IntN(4))
				for k := range words {
					words[k] = word("é", []int{4, 12, ScreenWidth}[random.IntN(3)])
				}
				row[i] = strings.Join(words, " ")
				want = append(want, words...)
			}
			table.Rows = append(table.Rows, row)
		}
		var terminal display
		table.Print(&terminal)
		shown := terminal.String()
		got := slices.DeleteFunc(strings.Fields(shown), func(word string) bool { return word[0] == 'H' })
		slices.Sort(got)
		slices.Sort(want)
		tooLong := slices.ContainsFunc(strings.Split(shown, "\n"), func(line string) bool { return length(line) > ScreenWidth })
		if tooLong || !slices.Equal(got, want) {
			t.Fatalf("the rows %q are shown as\n%s", table.Rows, shown)
		}
	}
}
