package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/connect/store"
)

func TestASinksFindingsAreStoredUntilTheyAreDismissed(t *testing.T) {
	w, successor := &Worker{offsets: store.NewOffsets()}, &Worker{offsets: store.NewOffsets()}
	writes := 0
	w.offsets.Write = func(_ context.Context, records []store.Record) error {
		writes++
		return successor.offsets.Apply(records[0].Key, records[0].Value)
	}
	record := func(table, text string) (digest string) {
		if err := w.ledgerOf("s").record(t.Context(), []connect.Loss{{Subject: table, Cause: "truncated", Text: text}}); err != nil {
			t.Fatal(err)
		}
		return w.ledgerOf("s").digests()[table]
	}
	dismiss := func(digest string, left ...string) {
		t.Helper()
		_, err := (&api{Worker: w}).runStep(t.Context(), "s", rowdiff.Request{Step: rowdiff.Dismiss, Sink: "s", Table: "a", Findings: digest})
		if got := successor.ledgerOf("s").sentences(); err != nil || !slices.EqualFunc(got, left, strings.HasPrefix) {
			t.Errorf("got %q, want %q: %v", got, left, err)
		}
	}
	record("b", "other")
	record("b", "other")
	if writes != 1 {
		t.Errorf("one finding took %d writes", writes)
	}
	stale, current := record("a", "first"), record("a", "second")
	dismiss(stale, "second", "other")
	dismiss(current, "other")
	for i := range 21 {
		record(fmt.Sprint("t", 10+i), "more")
	}
	if got := successor.ledgerOf("s").sentences(); got[len(got)-1] != "Further findings are about these tables or topics: t29, t30." {
		t.Errorf("got %q", got)
	}
}
