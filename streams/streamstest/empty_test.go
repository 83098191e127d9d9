package streamstest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
)

// TestEmptyIsNotNull runs each operator on keys and values of zero bytes, and on keys and values of one byte. Both runs must write the
// same number of records to each topic, with nulls in the same places, also after a restart.
func TestEmptyIsNotNull(t *testing.T) {
	type (
		stream = streams.Stream[string, string]
		record = streams.Record[string, string]
	)
	first := func(a, _ string) string { return a }
	value := func(_, v string) string { return v }
	processor := func(s stream, store streams.AnyStore, put func(*streams.Task, record) error) {
		streams.Process(s, func(t *streams.Task, _ func(record) error) (func(record) error, error) {
			return func(r record) error { return put(t, r) }, nil
		}, store)
	}
	for name, define := range map[string]func(b *streams.Builder, l, r stream){
		"table":       func(_ *streams.Builder, l, _ stream) { l.ToTable(streams.Store("s")).ToStream().To("out") },
		"repartition": func(_ *streams.Builder, l, _ stream) { streams.GroupBy(l, value).Reduce(first).ToStream().To("out") },
		"windows": func(_ *streams.Builder, l, _ stream) {
			streams.UntilClosed(streams.Window(l.GroupByKey(), streams.Tumbling(time.Millisecond)).Reduce(first)).ToStream().To("out")
		},
		"sessions": func(_ *streams.Builder, l, _ stream) {
			streams.ReduceSessions(streams.Session(l.GroupByKey(), streams.Inactivity(time.Second)), first).ToStream().To("out")
		},
		"suppress": func(_ *streams.Builder, l, _ stream) {
			l.ToTable().Suppress(time.Millisecond, streams.Limit{}).ToStream().To("out")
		},
		"grouped table": func(_ *streams.Builder, l, _ stream) {
			streams.GroupTable(l.ToTable(), func(k, v string) (string, string) { return v, k }).Reduce(first, first).ToStream().To("out")
		},
		"join": func(_ *streams.Builder, l, r stream) {
			streams.OuterJoin(l, r, streams.Within(time.Millisecond), func(l, r streams.Null[string]) string { return l.V + r.V }).To("out")
		},
		"join of tables": func(_ *streams.Builder, l, r stream) {
			streams.JoinTables(l.ToTable(), r.ToTable(), first).ToStream().To("out")
		},
		"join by foreign key": func(_ *streams.Builder, l, r stream) {
			streams.JoinForeign(l.ToTable(), r.ToTable(), value, first).ToStream().To("out")
		},
		"key-value store": func(b *streams.Builder, l, _ stream) {
			s := streams.KeyValueStore[string, string](b, "s")
			processor(l, s, func(t *streams.Task, r record) error { return s.Open(t).Put(r.Key, r.Value) })
		},
		"versioned store": func(b *streams.Builder, l, _ stream) {
			s := streams.VersionedStore[string, string](b, "s", time.Hour)
			processor(l, s, func(t *streams.Task, r record) error {
				if r.Null {
					return s.Open(t).Delete(r.Key, r.Time)
				}
				return s.Open(t).Put(r.Key, r.Value, r.Time)
			})
		},
	} {
		run := func(text string) string {
			d, err := streams.NewDriver(func(b *streams.Builder) {
				texts := streams.With(codec.String(), codec.String())
				define(b, streams.StreamFrom[string, string](b, "l", texts), streams.StreamFrom[string, string](b, "r", texts))
			})
			if err != nil {
				t.Fatal(err)
			}
			for at, topic := range []string{"l", "r", "l", "l", "l", "r", "l"} {
				value := []byte(text)
				if at == 3 {
					value = nil
				}
				if err := d.Put(topic, []byte(text), value, int64(at)); err != nil {
					t.Fatal(err)
				}
				if err := d.Restart(); err != nil {
					t.Fatal(err)
				}
			}
			var shape strings.Builder
			for _, topic := range d.Topics() {
				for _, o := range d.Read(topic, 0) {
					fmt.Fprintf(&shape, "%s at %d: null key %v, null value %v\n", topic, o.Time, o.Key == nil, o.Value == nil)
					if topic == "out" && len(o.Headers) > 0 {
						t.Errorf("%s: a result has the headers %v", name, o.Headers)
					}
				}
			}
			return shape.String()
		}
		if empty, full := run(""), run("x"); empty != full {
			t.Errorf("%s: zero bytes give\n%sand one byte gives\n%s", name, empty, full)
		}
	}
}
