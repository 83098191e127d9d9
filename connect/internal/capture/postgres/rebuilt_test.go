package postgres

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/capture"
)

func TestARebuiltTableInheritsProtections(t *testing.T) {
	former := shape{shapeHead: shapeHead{Name: capture.HashName("s", "t"), OID: 1, Width: 2},
		columns: []shapeColumn{{Name: capture.HashName("s", "t", "a")}, {}}}
	for _, version := range []string{"2 t *x:1 a:2", "2 t a:1 *ssn:2 x:3", "2 u a:1 x:2", "1 t a:1 x:3"} {
		for _, rule := range []string{"column.exclude.list", "column.mask.with.3.chars"} {
			var at position
			at.shapes = base64.StdEncoding.EncodeToString(former.appendTo(nil))
			f := must(quietFormat(configOf(rule + "=s.t.ssn")))
			_, _, before := versionOf("1 t a:1 *ssn:2")
			f.protect(&at, before)
			d, cells, after := versionOf(version)
			at.protectRebuilt(after, f.frame)
			f.protect(&at, after)
			row := must(capture.NewRow(must(f.table(d)).writer, nil, cells, connect.Value{}))
			got := field(row.Record.Value.Value, "after").Text()
			if strings.Contains(got, "secret") || strings.Count(got, "open") != len(cells)-strings.Count(version, "*") {
				t.Errorf("%s with %s: %s", version, rule, got)
			}
		}
	}
}
