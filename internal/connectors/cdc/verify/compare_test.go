package verify

import (
	"testing"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

func TestARepairWritesNoValueThatConversionHasChanged(t *testing.T) {
	exact, rounded := capture.Row{}, capture.Row{Exact: []string{"id", "v"}}
	lossy := capture.Row{Exact: rounded.Exact, Lost: []string{"grid"}}
	differs := func(columns ...string) jdbc.Match { return jdbc.Match{Key: rowdiff.Key{"1"}, Columns: columns} }
	for i, c := range []struct {
		row  capture.Row
		sink jdbc.Match
		want bool
	}{
		{exact, differs("grid"), true},
		{lossy, jdbc.Match{}, false},
		{lossy, differs("v", "grid"), false},
		{lossy, differs("renamed_by_a_transform"), false},
		{lossy, differs("v"), true},
		{rounded, differs("price"), false},
		{rounded, jdbc.Match{}, true},
	} {
		if got := repairable(c.row, c.sink); got != c.want {
			t.Errorf("case %d: got %t", i, got)
		}
	}
}
