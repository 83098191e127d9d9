package mysql

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// shopTable returns shop.t, whose key is its first column.
func shopTable(f *format, columns ...string) *table {
	d := definitionOf([]int{0}, columns...)
	d.relation = relation{"shop", "t"}
	f.noteLayout(d)
	return sure(f.table(d))
}

func readRow(f *format, t *table, key, value string) capture.Row {
	return sure((&tableReader{format: f}).row(t, nil, []envelope.Cell{{Text: []byte(key)}, {Text: []byte(value)}}))
}

func TestAComparisonTakesAZeroDateAsRounded(t *testing.T) {
	f, _ := formatWith(t)
	for _, c := range []struct{ key, value, lost string }{
		{"2020-01-01", "0000-00-00 00:00:00", ""},
		{"2020-01-01", "2020-00-15 00:00:00", ""},
		{"2020-01-01", "2021-02-30 00:00:00", "v"},
		{"0000-00-00", "0000-00-00 00:00:00", "id"},
	} {
		row := readRow(f, shopTable(f, "id date", "v datetime"), c.key, c.value)
		if strings.Join(row.Lost, ",") != c.lost || row.Exact == nil || slices.Contains(row.Exact, "v") {
			t.Errorf("%+v: lost %v, exact %v", c, row.Lost, row.Exact)
		}
	}
}
