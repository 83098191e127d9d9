package view

import (
	"context"
	"testing"

	"github.com/millrace-io/millrace/internal/sql/query"
)

func TestANewViewOfATableWithUnloggedCascadesIsRefused(t *testing.T) {
	ctx := WithWorker(t.Context(), Worker{Cascading: func(_ context.Context, topics []string) string { return topics[0] }})
	for from, refused := range map[string]bool{"captured(t)": true, "captured(t) with (history = 'partial')": false, "stream(t)": false} {
		outline, err := query.Check("select count(*) as n from " + from)
		if err != nil {
			t.Fatal(err)
		}
		if err := (&View{outline: outline}).probeCascades(ctx); (err != nil) != refused {
			t.Errorf("%s: %v", from, err)
		}
	}
}
