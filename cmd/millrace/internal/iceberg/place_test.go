package iceberg

import (
	"strings"
	"testing"
)

func TestTheLinesThatOpenATable(t *testing.T) {
	for p, want := range map[place][]string{
		{"", "s3://lake/it's", "a.b"}:         {`from_metadata("s3://lake/it's/a/b")`, `iceberg_scan('s3://lake/it''s/a/b')`, `load("s3a://lake/it's/a/b")`},
		{"http://me:secret@host", "w", "a.b"}: {`uri="http://host", warehouse="w").load_table("a.b")`, "ATTACH 'w' AS lake", "lake.warehouse=w"},
	} {
		for i, line := range strings.Split(strings.TrimSpace(p.openers()), "\n") {
			if !strings.Contains(line, want[i]) || strings.Contains(line, "secret") {
				t.Error(line)
			}
		}
	}
}
