package textfile

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// usualTable has 12 columns of words, numbers and booleans.
func usualTable(rows int) string {
	var text strings.Builder
	text.WriteString("id,region,weight,kind,count,price,paid,code,note,city,total,share\n")
	for id := range rows {
		fmt.Fprintf(&text, `%d,"north",812.35,"crate",1234567,9.95,true,77,"delayed at the harbour, in customs.","Zürich",-40021,0.25`+"\n", id)
	}
	return text.String()
}

func readAll(t testing.TB, text string) {
	table, err := OpenCSV(strings.NewReader(text), CSVOptions{MaxRow: 1 << 20})
	for err == nil {
		_, _, err = table.Next()
	}
	if err != io.EOF {
		t.Fatal(err)
	}
}

func BenchmarkThousandRows(b *testing.B) {
	text := usualTable(1000)
	b.ReportAllocs()
	for b.Loop() {
		readAll(b, text)
	}
}

func TestAllocationsPerRow(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector changes what is allocated
	allocations := func(rows int) float64 {
		text := usualTable(rows)
		return testing.AllocsPerRun(1, func() { readAll(t, text) })
	}
	const want = 3 // the text of the row in each pass, and its JSON
	if got := (allocations(2000) - allocations(1000)) / 1000; got > want+0.1 {
		t.Errorf("%v allocations for each row, want %v", got, want)
	}
}
