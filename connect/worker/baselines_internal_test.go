package worker

import (
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
)

func TestABaselineEndsWithAnotherWriterOrOtherSettings(t *testing.T) {
	w, ctx := &Worker{offsets: store.NewOffsets()}, t.Context()
	props := map[string]string{"connection.url": "jdbc:postgresql://db/copy", "delete.enabled": "true", "tables.exclusive": "true"}
	b := w.baselinesOf("sink", props)
	has := func(what string, err error, want bool) {
		t.Helper()
		if got := b.load("orders") != (capture.Baseline{}); err != nil || got != want {
			t.Errorf("%s: it has a baseline: %t (%v)", what, got, err)
		}
	}
	stored := connect.Fields{"settings": b.settings, "since": int64(7), "topic": "shop.orders", "writer": "o.s.c"}
	has("a stored one", b.offsets.Store(ctx, map[*connect.Partition]connect.Fields{connect.NewPartition(connect.Fields{"table": "orders"}, nil): stored}), true)
	has("its own source", b.End(ctx, "orders", "o.s.c"), true)
	has("the successor of its source", b.End(ctx, "orders", "o.s.d"), false)
	has("an empty table", b.Begin(ctx, "orders", "shop.orders", "o.s.c"), true)
	has("a record without a writer", b.End(ctx, "orders", ""), false)

	has("an empty table", b.Begin(ctx, "orders", "shop.orders", "o.s.c"), true)
	props["batch.size"] = "10"
	has("a task with another batch size", w.baselinesOf("sink", props).forgetOutdated(ctx), true)
	props["delete.enabled"] = "false"
	has("a task without deletions", w.baselinesOf("sink", props).forgetOutdated(ctx), false)
}
