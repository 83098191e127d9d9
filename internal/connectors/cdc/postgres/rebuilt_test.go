package postgres

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

func TestARebuiltTableInheritsProtections(t *testing.T) {
	for _, versions := range [][]string{
		{"2 t *x:1 a:2", "2 t *x:1 a:2 b:3", "3 t *y:1 a:2 b:3"},
		{"2 t *w:0 a:2", "2 t *x:1 a:2"},
		{"2 t a:1 *ssn:2 x:3"},
		{"2 t a:1", "2 t a:1 x:2", "3 t a:1 x:2 y:3"},
		{"2 u a:1 x:2", "3 t a:1 *x:2"},
		{"1 t a:1 x:3"},
	} {
		for _, rule := range []string{"column.exclude.list", "column.mask.with.3.chars"} {
			for _, seenIn := range []string{"catalog", "WAL"} {
				offset := must(connect.ParseFields([]byte(releasedOffset)))
				for _, version := range append([]string{"1 t a:1 *ssn:2"}, versions...) {
					s := newStream(must(quietFormat(configOf(rule+"=s.t.ssn"))), &output{at: must(parsePosition(offset))}, "")
					d, cells, tables := versionOf(version)
					if seenIn == "WAL" {
						s.protectNew(&d)
					} else {
						s.at.protectRebuilt(tables, s.frame)
						s.protect(&s.at, tables)
					}
					row := must(capture.NewRow(must(s.table(d)).writer, nil, cells, connect.Value{}))
					got := field(row.Record.Value.Value, "after").Text()
					if strings.Contains(got, "secret") || strings.Count(got, "open") != len(cells)-strings.Count(version, "*") {
						t.Errorf("%s of %q in the %s, with %s: %s", version, versions, seenIn, rule, got)
					}
					offset = s.at.fields()
				}
			}
		}
	}
}
