package jdbc

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
)

// statementOf returns what a sink with these settings sends for a record, to a table "t" with these columns.
func statementOf(t *testing.T, text string, r connect.Record, columns map[string]columnType) (string, []any, error) {
	t.Helper()
	task, err := openSink(t.Context(), parsed(t, Sink.Config, text), nil)
	if err != nil {
		t.Fatal(err)
	}
	s := task.(*sink)
	made, err := s.mapper.row(&connect.SinkRecord{Record: r})
	if err != nil {
		return "", nil, err
	}
	st, err := s.statement(&target{name: `"t"`, kind: "TABLE", columns: columns, fields: map[string]string{}}, &made, s.modeOf(&made))
	if st == nil {
		return "", nil, err
	}
	args := make([]any, len(st.args))
	for i, arg := range st.args {
		if arg != nil {
			args[i] = string(arg)
		}
	}
	return st.sql(), args, err
}

func TestStatements(t *testing.T) {
	s := connect.StructOf("", connect.Field{Name: "id", Schema: connect.Int32Schema}, connect.Field{Name: `a"b`, Schema: connect.StringSchema})
	value := connect.Struct(s, connect.Int32Value(7), connect.StringValue("x"))
	const key = "pk.mode=record_key; pk.fields=id;"
	for _, test := range []struct {
		settings string
		value    connect.Datum
		want     string
	}{
		{"", value, `INSERT INTO "t" ("id", "a""b") VALUES ($1, $2) [7 x]`},
		{key + "insert.mode=upsert", value, `INSERT INTO "t" ("id", "a""b") VALUES ($1, $2) ON CONFLICT ("id") DO UPDATE SET "a""b" = EXCLUDED."a""b" [7 x]`},
		{"pk.mode=record_value; pk.fields=id; insert.mode=update", value, `UPDATE "t" SET "a""b" = $2 WHERE "id" = $1 [7 x]`},
		{key + "insert.mode=update; fields.whitelist=id", value, ` []`},
		{key + "delete.enabled=true", connect.Datum{}, `DELETE FROM "t" WHERE "id" = $1 [7]`},
		{key, connect.Datum{}, "the record has no value, and delete.enabled is false"},
		{key, connect.String("x"), `INSERT INTO "t" ("id", "record_value") VALUES ($1, $2) [7 x]`},
		{key + "string.output.value.column.name=id", connect.String("x"), `string.output.value.column.name is "id", which is a column of the primary key`},
		{"", connect.Free("x"), "the value: its type is string, which has no fields"},
		{"", connect.Free(map[string]any{"": 1}), `a column can't have the name ""`},
		{"", connect.Free(map[string]any{"new": nil}), "all fields are null, and the table has no column for any of them"},
		{"quote.sql.identifiers=never", connect.Free(map[string]any{"ID": 1}), `INSERT INTO "t" ("id") VALUES ($1) [1]`},
		{"quote.sql.identifiers=never", connect.Free(map[string]any{"ID": 1, "id": 2}), `two fields map to the column "id"`},
	} {
		sql, args, err := statementOf(t, test.settings, connect.Record{Key: connect.Int32(7), Value: test.value}, map[string]columnType{"id": {}, `a"b`: {}, "record_value": {}})
		got := fmt.Sprint(sql, " ", args)
		if err != nil {
			got = err.Error()
		}
		if got != test.want {
			t.Errorf("%s, %v:\n have %s\n want %s", test.settings, test.value.Value, got, test.want)
		}
	}
}

func TestArguments(t *testing.T) {
	typed := func(s *connect.Schema, v connect.Value) connect.Datum {
		return connect.Struct(connect.StructOf("", connect.Field{Name: "v", Schema: s}), v)
	}
	free := func(v any) connect.Datum { return connect.Free(map[string]any{"v": v}) }
	epoch, day := typed(connect.TimestampSchema, connect.Int64Value(0)), typed(connect.DateSchema, connect.Int32Value(1))
	defaulted := typed(connect.StringSchema.Optional().WithDefault(connect.StringValue("none")), connect.Value{})
	list := typed(connect.ArrayOf(connect.StringSchema), connect.ArrayValue(connect.StringValue("a")))
	for _, test := range []struct {
		settings string
		value    connect.Datum
		column   columnType
		want     any
	}{
		{"", epoch, columnType{}, "1970-01-01 00:00:00.000Z"},
		{"db.timezone=America/New_York", epoch, columnType{}, "1969-12-31 19:00:00.000-05:00:00"},
		{"db.timezone=America/New_York", day, columnType{}, "1970-01-02"},
		{"db.timezone=America/New_York; date.timezone=DB_TIMEZONE", day, columnType{}, "1970-01-01"},
		{"", typed(connect.DateSchema, connect.Int32Value(-719164)), columnType{}, "0001-12-30 BC"},
		{"date.calendar.system=LEGACY", typed(connect.DateSchema, connect.Int32Value(-719164)), columnType{}, "0001-01-01"},
		{"", typed(connect.DateSchema, connect.Int32Value(math.MinInt32)), columnType{}, "-infinity"},
		{"", typed(connect.TimestampSchema, connect.Int64Value(math.MaxInt64)), columnType{}, "infinity"},
		{"", typed(connect.TimeSchema, connect.Int32Value(86_400_000)), columnType{}, "24:00:00"},
		{"", defaulted, columnType{}, nil},
		{"replace.null.with.default=true", defaulted, columnType{}, "none"},
		{"pk.mode=record_value; pk.fields=v", defaulted, columnType{}, "none"},
		{"", typed(connect.StringSchema.WithDefault(connect.StringValue("none")), connect.Value{}), columnType{}, "none"},
		{"timestamp.fields.list=v", free(-1), columnType{time: true}, "1969-12-31 23:59:59.999999Z"},
		{"timestamp.fields.list=v; timestamp.precision.mode=nanoseconds", free("253402300800000001000"), columnType{time: true}, "10000-01-01 00:00:00.000001Z"},
		{"timestamp.fields.list=v", free("2024-01-01"), columnType{time: true}, "2024-01-01"},
		{"timestamp.fields.list=v", free(5), columnType{}, "5"}, // a BIGINT that an earlier version created
		{"timestamp.fields.list=v", typed(connect.TimestampSchema, connect.Int64Value(1)), columnType{time: true}, "1970-01-01 00:00:00.001Z"},
		{"", free([]any{`a"`, nil, 1}), columnType{array: true}, `{"a\"",NULL,"1"}`},
		{"", free([]any{[]any{1}, []any{2}}), columnType{array: true}, `{{"1"},{"2"}}`},
		{"", free([]any{[]any{1}, "a"}), columnType{array: true, json: true}, `{"[1]","\"a\""}`},
		{"", free([]any{"a"}), columnType{}, `["a"]`},
		{"", list, columnType{}, `{"a"}`},
		{"", list, columnType{json: true}, `["a"]`},
	} {
		_, args, err := statementOf(t, test.settings, connect.Record{Value: test.value}, map[string]columnType{"v": test.column})
		if err != nil || args[0] != test.want {
			t.Errorf("%s, %v into %+v: %v, %v; want %v", test.settings, test.value.Value, test.column, args, err, test.want)
		}
	}
}

func TestErrorClasses(t *testing.T) {
	for code, want := range map[string]errorClass{"22P02": badRecord, "P0001": badRecord, "54000": badRecord, "40P01": transient, "25006": transient, "42P01": fatal, "42501": fatal} {
		err := fmt.Errorf("wrapped: %w", &pgconn.PgError{Code: code, Message: "secret"})
		if hidden := withoutValues(err); classify(err) != want || classify(hidden) != want || strings.Contains(hidden.Error(), "secret") {
			t.Errorf("%s has class %d, and without values %d (%v); want %d", code, classify(err), classify(hidden), hidden, want)
		}
	}
}
