package capture

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/admin/rowdiff"
)

func TestVerifyNamesWhatItHasNotCompared(t *testing.T) {
	names := []string{"NAME"}
	for _, c := range []struct {
		table  rowdiff.Table
		result rowdiff.Result
		passes bool
	}{
		{table: rowdiff.Table{Refusal: "NAME"}},
		{table: rowdiff.Table{Withheld: names}},
		{table: rowdiff.Table{Unfed: names}},
		{result: rowdiff.Result{Undecided: 1, UndecidedKeys: []rowdiff.Key{names}}},
		{table: rowdiff.Table{Omitted: names}, passes: true},
		{table: rowdiff.Table{KeepsExtra: "NAME"}, passes: true},
	} {
		if v := (tableResult{Table: c.table, Result: c.result}); v.passed() != c.passes || !strings.Contains(v.text(), "NAME") {
			t.Errorf("%+v: passed: %t\n%s", c, v.passed(), v.text())
		}
	}
}
