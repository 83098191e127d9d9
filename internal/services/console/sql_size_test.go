package console

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/query"
)

func TestEscapesCountTowardTheSizeOfAnSQLAnswer(t *testing.T) {
	for letter, rows := range map[string]int{"a": 2, "\x01": 1} {
		row := query.Row{plan.TextOf(strings.Repeat(letter, maxSQLResponse/8))}
		v := newSQLView([]string{"a"}, &query.Result{Rows: []query.Row{row, row}})
		if len(v.Rows) != rows || v.Complete != (rows == 2) || len(v.Incomplete) != 2-rows {
			t.Errorf("%q: %d rows, %v", letter, len(v.Rows), v.Incomplete)
		}
	}
}
