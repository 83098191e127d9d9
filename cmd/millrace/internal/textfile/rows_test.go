package textfile

import (
	"strings"
	"testing"
)

// Whatever a file holds, its rows have cells and stand in the order of their lines.
func FuzzRows(f *testing.F) {
	for _, seed := range []string{"\r0", "a,0,5\n", "sep=;\r\na;0;5\r\n", "Title\n\ntopic,partition,offset\na,0,5,,\n", "\"a\n", "a\t0\t5"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		rows, err := Rows(text, 3, "group", "topic", "partition", "offset")
		if err != nil {
			return
		}
		last := 1 + max(strings.Count(text, "\n"), strings.Count(text, "\r"))
		line := 0
		for _, r := range rows {
			if r.Line <= line || len(r.Cells) == 0 || r.Line > last {
				t.Fatalf("%q: row %+v after line %d", text, r, line)
			}
			line = r.Line
		}
	})
}
