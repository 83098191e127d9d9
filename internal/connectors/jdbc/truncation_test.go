package jdbc

import (
	"context"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// eventOf reads "OP TABLE ID" as three characters.
func eventOf(text string) *connect.SinkRecord {
	one := func(name, value string) connect.Datum {
		return connect.Struct(connect.StructOf("", envelope.Field(name, connect.StringSchema)), connect.StringValue(value))
	}
	key, source := one("id", text[2:]), one("table", text[1:2])
	schema := connect.StructOf("", envelope.Field("after", key.Schema), envelope.Field("source", source.Schema),
		envelope.Field("op", connect.StringSchema))
	value := connect.Struct(schema, key.Value, source.Value, connect.StringValue(text[:1]))
	return &connect.SinkRecord{Record: connect.Record{Topic: "t", Key: key, Value: value}}
}

func TestWhichRowsAReplacedTableHasDelivered(t *testing.T) {
	s, err := newDebeziumSink(connect.Config{}.With("connection.url", "jdbc:postgresql://127.0.0.1/d", "primary.key.mode", "record_key",
		"delete.enabled", "true", "truncate.enabled", "true"), detachedContext())
	if err != nil {
		t.Fatal(err)
	}
	for events, want := range map[string]string{
		"": "", "ra1 ca2 ua1": "12", "ca1 ca2 da1": "2", "ca1 da1 ca1": "1", "ca1 ta0 ca2": "2", "ca1 ca2 cb1 cb3": "2",
	} {
		s.worker.History = func(context.Context, connect.Mark) iter.Seq2[*connect.SinkRecord, error] {
			return func(yield func(*connect.SinkRecord, error) bool) {
				for _, text := range slices.Backward(strings.Fields(events)) {
					if !yield(eventOf(text), nil) {
						return
					}
				}
			}
		}
		got := ""
		for r := range s.deliveredRows(t.Context(), "t", eventOf("ta0")) {
			got += r.key()[0].value.Str()
		}
		if got != want {
			t.Errorf("after %q the keys are %q, want %q", events, got, want)
		}
	}
}

func TestAnEarlierKeyMustMatchOneRow(t *testing.T) {
	s := &sink{}
	s.db = &postgresWriter{sink: s}
	for name, c := range map[string]struct {
		columns map[string]columnType
		want    bool
	}{
		"the same key":   {map[string]columnType{"id": {primary: true}}, true},
		"a renamed key":  {map[string]columnType{"code": {primary: true, managed: true}}, true},
		"a user's key":   {map[string]columnType{"code": {primary: true}}, false},
		"another key":    {map[string]columnType{"id": {}, "code": {primary: true, managed: true}}, false},
		"a longer key":   {map[string]columnType{"id": {primary: true}, "tenant": {primary: true}}, false},
		"no primary key": {map[string]columnType{"id": {}}, false},
	} {
		if got := s.fitKey(&target{columns: c.columns}, []field{{name: "id", key: true}}); got != c.want {
			t.Errorf("%s fits: %t", name, got)
		}
	}
}

func TestWhichTopicsShareATable(t *testing.T) {
	for _, c := range []struct {
		format, table, other, routed string
		possible, certain            bool
	}{
		{"${topic}", "p_eu_a", "p.us.a", "p.us.a", false, false},
		{"all", "all", "p.us.b", AnyName, true, true},
		{"${topic}", "a", "p.us.a", "a", true, true},
		{"${topic}", "a", "p.us.b", AnyName, true, false},
		{"${source.table}", "a", "p.us.a", "p.us.a", true, true},
		{"${source.table}", "a", "p.eu.b", "p.eu.b", false, false},
		{"${source.table}", "a", "us.catalog.v1", "us.catalog.v1", true, false},
		{"${source.table}", "eu", "p.eu.b", "p.eu.b", true, false},
		{"${source.table}", "a", "q.us.a", "q.us.a", true, true},
		{"${topic}", "p_eu_a", "q.us.a", "q.us.a", false, false},
		{"${source.schema}_${source.table}", "eu_a", "p.us.a", "p.us.a", false, false},
		{"${source.db}_${source.table}", "shop_a", "p.us.a", "p.us.a", true, false},
	} {
		feed := Feed{"s", debeziumClass, connect.Config{}.With("collection.name.format", c.format),
			map[string]string{"p.eu.a": "p.eu.a", c.other: c.routed}, nil}
		got := FindOtherWriter(t.Context(), []Feed{feed}, "s", "p.eu.a", c.table)
		if (got.Reason != "") != c.possible || got.Certain != c.certain {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestARenamedTopicMayHaveRowsOfAnyTable(t *testing.T) {
	for _, c := range []struct {
		sink     string // of the second topic
		renamers map[string][]string
		shared   bool
	}{
		{"first", nil, false},
		{"first", map[string][]string{"p.eu.b": {"q"}}, true},
		{"first", map[string][]string{"p.eu.a": {"p"}, "p.eu.b": {"p"}}, false},
		{"second", nil, false},
		{"second", map[string][]string{"p.eu.b": {"q"}}, true},
	} {
		config := connect.Config{}.With("collection.name.format", "${source.table}")
		feeds := []Feed{
			{"first", debeziumClass, config, map[string]string{"p.eu.a": "p.eu.a"}, c.renamers},
			{"second", debeziumClass, config, map[string]string{}, c.renamers},
		}
		for _, f := range feeds {
			if f.Connector == c.sink {
				f.Routes["p.eu.b"] = "p.eu.b"
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // no database is asked whether both sinks reach the same table
		if got := FindOtherWriter(ctx, feeds, "first", "p.eu.a", "a"); (got.Reason != "") != c.shared || got.Certain {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}
