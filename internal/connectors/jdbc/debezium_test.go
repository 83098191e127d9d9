package jdbc

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/schema/logical"
)

func TestEveryKeyOfDebeziumIsKnown(t *testing.T) {
	for key := range strings.FieldsSeq(`connection.provider connection.url connection.username connection.password connection.pool.min_size
		connection.pool.max_size connection.pool.acquire_increment connection.pool.timeout connection.restart.on.errors insert.mode
		delete.enabled truncate.enabled primary.key.mode primary.key.fields schema.evolution quote.identifiers column.naming.strategy
		collection.name.format collection.table.format collection.naming.strategy table.name.format table.naming.strategy use.time.zone
		database.time_zone dialect.postgres.postgis.schema dialect.sqlserver.identity.insert use.reduction.buffer flush.max.retries
		flush.retry.delay.ms batch.size field.include.list field.exclude.list hibernate.dialect`) {
		if DebeziumSink.Config.Find(key) == nil {
			t.Errorf("%s has no entry", key)
		}
	}
}

func TestDebeziumsClassHasItsOwnKeysOnly(t *testing.T) {
	found := DebeziumSink.Validate(t.Context(), parsed(t, DebeziumSink.Config, "insert.mode=upsert; pk.mode=record_key"))
	if len(found) != 1 || found[0].Key != "primary.key.mode" || !strings.Contains(found[0].Error(), "set primary.key.mode") {
		t.Error(found)
	}
}

func TestAPlaceholderIsNeverWritten(t *testing.T) {
	const upsert = "insert.mode=upsert; pk.mode=record_value; pk.fields=id;"
	sql := func(settings string, v any) string {
		sql, _, err := statementOf(t, upsert+settings, connect.Record{Value: connect.Free(map[string]any{"id": 1, "large": v})},
			map[string]columnType{"id": {}, "large": {}})
		if err != nil {
			t.Fatal(err)
		}
		return sql
	}
	for _, v := range []any{"ab", []byte("ab"), "YWI=", "6162", `{"ab":"ab"}`, map[string]any{"ab": "ab"}, []any{"ab"}, []any{97, 98},
		[]any{[]byte("ab")}, []any{"187ef443-6122-31cc-af40-dc2b92f0eba0"}} {
		if got := sql("unavailable.value.placeholder=hex:6162", v); strings.Contains(got, "large") {
			t.Errorf("%v: %s", v, got)
		}
	}
	for _, v := range []any{"abc", "", nil, []any{}, []any{"ab", "ab"}, []any{97, 99}} {
		if got := sql("unavailable.value.placeholder=ab", v); !strings.Contains(got, "large") {
			t.Errorf("%v: %s", v, got)
		}
	}
	for settings, written := range map[string]bool{"": false, "unavailable.value.placeholder=": true} {
		if got := sql(settings, "__debezium_unavailable_value"); strings.Contains(got, "large") != written {
			t.Errorf("%s: %s", settings, got)
		}
	}
}

func FuzzLogicalTypes(f *testing.F) {
	f.Add("-0043-03-15T00:00:00Z", int64(math.MinInt64))
	f.Add("-", int64(1))
	f.Fuzz(func(t *testing.T, text string, n int64) {
		for kind := range logical.All() {
			for _, d := range []connect.Datum{connect.String(text), connect.Bytes([]byte(text)), connect.Int64(n), connect.Int32(int32(n))} {
				f := field{schema: d.Schema.Named(kind.Name), value: d.Value}
				if f.convertLogical(time.UTC) == nil && f.logical != "" && f.value.Type() != connect.TypeString {
					t.Errorf("%v as %s is %v", d.Value, kind.Name, f.value)
				}
			}
		}
	})
}

func TestANullInAKeyFromTheValueBecomesTheDefault(t *testing.T) {
	region := connect.Field{Name: "region", Schema: connect.StringSchema.Optional().WithDefault(connect.StringValue("eu"))}
	d := connect.Struct(connect.StructOf("", region, connect.Field{Name: "other", Schema: region.Schema}), connect.Value{}, connect.Value{})
	for settings, replaced := range map[string]bool{
		"record_value": true, "record_key": false, "record_value; value.converter.replace.null.with.default=false": false,
		"record_value; value.converter.ignore.default.for.nullables=true": false,
	} {
		s, err := newDebeziumSink(parsed(t, DebeziumSink.Config, "primary.key.fields=region; primary.key.mode="+settings), nil)
		if err != nil {
			t.Fatal(err)
		}
		r, err := s.mapper.row(&connect.SinkRecord{Record: connect.Record{Key: d, Value: d}})
		if err != nil || r.fields[0].value.Equal(connect.StringValue("eu")) != replaced || !r.fields[1].value.IsNull() {
			t.Errorf("%s: %v, %v", settings, r.fields, err)
		}
	}
}
