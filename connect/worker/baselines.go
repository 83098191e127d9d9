package worker

import (
	"context"
	"fmt"
	"hash/fnv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/internal/values/completeness"
)

// baselineStore has the capture.Baseline of each table of an exclusive sink. It is stored with the source offsets, where sources find it:
//
//	["__millrace.baselines.SINK",{"table":"orders"}]
//	    {"recorded":1798790000000,"settings":"0b5e71c2a4d09f13","since":0,"topic":"shop.public.orders","writer":"…"}
//
// settings is a hash of those that decide which rows the table gets and keeps. It implements jdbc.Baselines.
type baselineStore struct {
	offsets  store.ConnectorOffsets
	settings string
}

// baselinesOf takes the configuration of a sink after its variables are resolved.
func (w *Worker) baselinesOf(sink string, props map[string]string) baselineStore {
	deciding := map[string]string{"connection.url": redact.Text(props["connection.url"])}
	for key, value := range props {
		switch first, _, _ := strings.Cut(key, "."); first {
		case "tables", "delete", "truncate", "insert", "primary", "collection", "table", "quote", "transforms", "predicates":
			deciding[key] = value
		}
	}
	hash := fnv.New64a()
	fmt.Fprintf(hash, "%q", deciding)
	return baselineStore{w.offsets.Of("__millrace.baselines." + sink), fmt.Sprintf("%016x", hash.Sum64())}
}

func (b baselineStore) load(table string) capture.Baseline {
	stored := b.offsets.Load(connect.Fields{"table": table})
	if stored.Text("settings") != b.settings {
		return capture.Baseline{}
	}
	return capture.Baseline{Writer: completeness.Writer(stored.Text("writer")), Since: stored.Int("since"), Recorded: stored.Int("recorded")}
}

func (b baselineStore) store(ctx context.Context, table, topic string, baseline capture.Baseline) error {
	value := connect.Fields{"settings": b.settings, "since": baseline.Since, "recorded": baseline.Recorded, "topic": topic, "writer": string(baseline.Writer)}
	return b.offsets.Store(ctx, map[*connect.Partition]connect.Fields{connect.NewPartition(connect.Fields{"table": table}, nil): value})
}

func (b baselineStore) forget(ctx context.Context, selects func(table string, stored connect.Fields) bool) error {
	forgotten := map[*connect.Partition]connect.Fields{}
	for _, e := range b.offsets.All() {
		if selects(e.Partition.Text("table"), e.Offset) {
			forgotten[connect.NewPartition(e.Partition, nil)] = nil
		}
	}
	if len(forgotten) == 0 {
		return nil
	}
	return b.offsets.Store(ctx, forgotten)
}

// forgetOutdated precedes each task. Without it: 1. the user turns deletions off for a year, 2. turns them on again, 3. the former
// baseline lets the source delete that year's archive.
func (b baselineStore) forgetOutdated(ctx context.Context) error {
	return b.forget(ctx, func(_ string, stored connect.Fields) bool { return stored.Text("settings") != b.settings })
}

// Begin implements jdbc.Baselines.
func (b baselineStore) Begin(ctx context.Context, table, topic string, w completeness.Writer) error {
	return b.store(ctx, table, topic, capture.Baseline{Writer: w, Recorded: time.Now().UnixMilli()})
}

// End implements jdbc.Baselines.
func (b baselineStore) End(ctx context.Context, table string, except completeness.Writer) error {
	return b.forget(ctx, func(name string, stored connect.Fields) bool {
		return strings.EqualFold(name, table) && completeness.Writer(stored.Text("writer")) != except
	})
}
