package transform

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func named(name string, s *connect.Schema) connect.Field { return connect.Field{Name: name, Schema: s} }

// changeOf returns the event of an operation on a row; for the operation "" it returns the tombstone.
func changeOf(op string, row connect.Datum) connect.Record {
	key := connect.StructOf("shop.t1.Key", named("id", connect.Int32Schema))
	source := connect.StructOf("Source", named("table", connect.StringSchema), named("ts_ms", connect.Int64Schema))
	event := connect.StructOf("shop.t1.Envelope", named("before", row.Schema.Optional()), named("after", row.Schema.Optional()),
		named("source", source), named("op", connect.StringSchema), named("ts_ms", connect.Int64Schema),
		named("transaction", connect.StructOf("block", named("id", connect.StringSchema)).Optional()))
	r := connect.Record{Topic: "shop.t1", Key: connect.Struct(key, connect.Int32Value(7))}
	var before, after connect.Value
	switch op {
	case "":
		return r
	case "d":
		before = row.Value
	case "c", "u":
		after = row.Value
	}
	r.Value = connect.Struct(event, before, after, connect.StructValue(source, connect.StringValue("t1"), connect.Int64Value(1)),
		connect.StringValue(op), connect.Int64Value(2))
	return r
}

// outcome applies a transform and returns the record as text, "-" if it is left out, or the error.
func outcome(t testing.TB, name, settings string, r *connect.Record) string {
	t.Helper()
	f, err := open(t, name, settings)
	if err != nil {
		return err.Error()
	}
	input := r.Value
	before := input.Text()
	keep, err := f.Apply(r)
	switch {
	case input.Text() != before:
		t.Errorf("the input changed to %s", input.Text())
	case err != nil:
		return err.Error()
	case !keep:
		return "-"
	}
	text := r.Topic
	for _, d := range []connect.Datum{r.Key, r.Value} {
		if text += " " + string(d.AppendJSON(nil)); d.Schema != nil && d.Schema.Check(d.Value) != nil {
			t.Error(d.Schema.Check(d.Value))
		}
	}
	for _, h := range r.Headers {
		text += " " + h.Key + "=" + h.Value.Text()
	}
	if r.Partition != nil {
		text += fmt.Sprint(" partition ", *r.Partition)
	}
	if !r.Time.IsZero() {
		text += fmt.Sprint(" at ", r.Time.UnixMilli())
	}
	return text
}

var orderRow = connect.Struct(connect.StructOf("shop.t1.Value", named("id", connect.Int32Schema),
	named("region", connect.StringSchema.Optional().WithDefault(connect.StringValue("eu")))), connect.Int32Value(7))

func TestWhatADeletionAndItsTombstoneBecome(t *testing.T) {
	const mode, old = "delete.tombstone.handling.mode=", `{"id":7,"region":null,"__deleted":"true"}`
	for settings, want := range map[string]string{
		"": "null -", mode + "drop": "- -", mode + "delete-to-tombstone": "null -", mode + "rewrite": old + " -",
		mode + "rewrite-with-tombstone": old + " null", mode + "drop; drop.tombstones=false": "- -",
		"drop.tombstones=false": "- null", "delete.handling.mode=none": "null -",
		"delete.handling.mode=rewrite; drop.tombstones=false": old + " null",
	} {
		got := outcome(t, "ExtractNewRecordState", settings, new(changeOf("d", orderRow))) + " " +
			outcome(t, "ExtractNewRecordState", settings, new(changeOf("", orderRow)))
		if got = strings.ReplaceAll(got, `shop.t1 {"id":7} `, ""); got != want {
			t.Errorf("%s: %s, want %s", settings, got, want)
		}
	}
}

func TestDeletionsAreLeftOutOnlyOnRequest(t *testing.T) {
	for _, test := range []struct {
		props   map[string]string
		refused bool
	}{
		{map[string]string{"drop.tombstones": "True"}, true},
		{map[string]string{"drop.tombstones": "false"}, false},
		{map[string]string{"drop.tombstones": "true", "delete.handling.mode": "drop"}, false},
		{map[string]string{"drop.tombstones": "true", "delete.tombstone.handling.mode": "tombstone"}, false},
	} {
		if found := extractNewRecordState.Config.Review(test.props); (len(found) > 0 && found[0].Refused) != test.refused {
			t.Errorf("%v: %v", test.props, found)
		}
	}
}

func TestExtractNewRecordState(t *testing.T) {
	const drop = "drop.fields.header.name=h"
	for _, test := range []struct{ op, settings, want string }{
		{"c", "", `shop.t1 {"id":7} {"id":7,"region":null}`},
		{"t", "", "-"},
		{"u", "delete.handling.mode=rewrite; replace.null.with.default=true", `"region":"eu","__deleted":"false"}`},
		{"c", "add.fields=op,table:t,ts_ms,source.ts_ms,id,absent", `"__op":"c","__t":"t1","__ts_ms":2,"__source_ts_ms":1,"__id":null}`},
		{"c", "add.fields=id; add.fields.prefix=", "duplication id"},
		{"c", "add.fields=a:b:c", "a:b:c is not FIELD or FIELD:NAME"},
		{"d", "add.headers=op,table; add.headers.prefix=x", "xop=d xtable=t1"},
		{"", "add.headers=table,op; drop.tombstones=false", "] __op=d"},
		{"d", "route.by.field=region", `eu {"id":7} null`},
		{"c", "route.by.field=id", "needs a column of type string"},
		{"c", drop, `{"id":7} {"id":7} `},
		{"c", drop + "; drop.fields.keep.schema.compatible=false", `{"id":7} {} `},
		{"c", drop + "; drop.fields.keep.schema.compatible=false; drop.fields.from.key=true", `{} {} `},
	} {
		for _, list := range []connect.Datum{connect.Free([]any{"id", "region"}), connect.String(`["id", "region"]`)} {
			r := changeOf(test.op, orderRow)
			r.Headers = []connect.Header{{Key: "h", Value: list}}
			if got := outcome(t, "ExtractNewRecordState", test.settings, &r); !strings.Contains(got, test.want) {
				t.Errorf("%s %s: %s, want %s", test.op, test.settings, got, test.want)
			}
		}
	}
}

func outboxRow(route, payload string) connect.Datum {
	s := connect.StructOf("shop.t1.Value", named("id", connect.Int32Schema), named("aggregatetype", connect.StringSchema),
		named("aggregateid", connect.StringSchema), named("payload", connect.StringSchema),
		named("at", connect.Int64Schema.Named("io.debezium.time.MicroTimestamp")))
	return connect.Struct(s, connect.Int32Value(7), connect.StringValue(route), connect.StringValue("k"), connect.StringValue(payload),
		connect.Int64Value(5000))
}

func TestEventRouter(t *testing.T) {
	const expand, more = "table.expand.json.payload=true", placementKey + "="
	for _, test := range []struct{ op, settings, payload, want string }{
		{"c", "", "x", `outbox.event.order "k" "x" id=7 at 2`},
		{"d", "", "x", "-"}, {"", "", "x", "-"}, {"u", "", "x", "-"},
		{"u", "debezium.op.invalid.behavior=fatal", "x", `the outbox row {"id":7} was updated`},
		{"c", "table.field.event.timestamp=at; table.field.event.payload.id=id", "x", `7 "x" id=7 at 5`},
		{"c", "table.field.event.timestamp=id", "x", "not a timestamp"},
		{"c", "table.field.event.id=uuid", "x", "table.field.event.id is uuid, but shop.t1.Value has no such column"},
		{"c", "route.topic.regex=o(.*); route.topic.replacement=a$1", "x", "arder "},
		{"c", "route.topic.replacement=", "x", "names no topic"},
		{"c", "route.tombstone.on.empty.payload=true", " ", `"k" null`},
		{"c", more + "at:header:t,id:partition,id:envelope", "x", `{"payload":"x","id":7} id=7 t=5000 partition 7`},
		{"c", more + "no:header", "x", "no such column"},
		{"c", more + "no:header; table.field.additional.missing=ignore", "x", "id=7 at"},
		{"c", more + "no:header; table.fields.additional.error.on.missing=false", "x", "id=7 at"},
		{"c", more + "id:footer", "x", "is not COLUMN:PLACE"},
		{"c", expand, `{"z":null,"e":[],"a":[{"x":1},{"y":2.5}]}`, `{"a":[{"x":1,"y":null},{"x":null,"y":2.5}]}`},
		{"c", expand + "; table.json.payload.null.behavior=optional_bytes", `{"z":null}`, `{"z":null}`},
		{"c", expand + "; table.json.payload.empty.array.behavior=optional_string", `{"e":[]}`, `{"e":[]}`},
		{"c", expand + "; field.name.adjustment.mode=avro", `{"a-b":5000000000}`, `{"a_b":5000000000}`},
		{"c", expand, `{"a":[1,"b"]}`, `"{\"a\":[1,\"b\"]}"`},
	} {
		r := changeOf(test.op, outboxRow("order", test.payload))
		if got := outcome(t, "outbox.EventRouter", test.settings, &r); !strings.Contains(got, test.want) {
			t.Errorf("%s %s: %s, want %s", test.op, test.settings, got, test.want)
		}
	}
	r := changeOf("c", outboxRow("order", "x"))
	outcome(t, "outbox.EventRouter", more+"id:envelope; table.field.event.schema.version=id", &r)
	if !strings.HasSuffix(r.Value.Schema.JSON(), `"name":"shop.t1.order.Value","version":7}`) {
		t.Error(r.Value.Schema)
	}
}

func TestWhatPassesUnchangedOrIsLeftOutIsCounted(t *testing.T) {
	for _, test := range []struct {
		name, step string
		in         connect.Record
	}{
		{"ExtractNewRecordState", schemaStep, connect.Record{Value: connect.Free("x")}},
		{"outbox.EventRouter", schemaStep, connect.Record{Value: connect.Free("x")}},
		{"outbox.EventRouter", "the check that a change is no UPDATE", changeOf("u", outboxRow("a", "{}"))},
		{"outbox.EventRouter", "the expansion of JSON", changeOf("c", outboxRow("a", "{"))},
	} {
		f, _ := open(t, test.name, "table.expand.json.payload=true")
		_, err := f.Apply(&test.in)
		if counts := f.(connect.Counter).Counts(); err != nil || counts[test.step+" failed"] != 1 {
			t.Errorf("%s: %v, %v", test.step, counts, err)
		}
	}
}

func TestItemsWithDifferentMembersAreRequired(t *testing.T) {
	for items, optional := range map[string]bool{`{"x":1},{"x":2}`: true, `{"x":1},{"y":2}`: false, `{"x":1},{},null`: true} {
		d, err := (&expander{adjust: "none"}).expand("payload", `{"a":[`+items+`]}`)
		if err != nil || member(d, "a").Schema.Values().IsOptional() != optional {
			t.Errorf("%s: %v, %v", items, d.Schema, err)
		}
	}
}

func TestTheExpansionOfAPayloadIsBounded(t *testing.T) {
	text := `{"` + strings.Repeat("a", 1<<20) + `":` + strings.Repeat(`{"a":`, 900) + "1" + strings.Repeat("}", 901)
	if _, err := (&expander{adjust: "none"}).expand("payload", text); !strings.Contains(fmt.Sprint(err), "costs too much") {
		t.Error(err)
	}
}

func FuzzExpansion(f *testing.F) {
	f.Add(`{"a":[{"b":[]},{"b":1,"c":[[null],[],[{}]]}]}`, false, false)
	f.Fuzz(func(t *testing.T, text string, nulls, arrays bool) {
		if d, err := (&expander{nulls, arrays, "avro"}).expand("payload", text); err == nil && d.Schema.Check(d.Value) != nil {
			t.Fatal(d.Schema.Check(d.Value))
		}
	})
}

func TestByLogicalTableRouter(t *testing.T) {
	const route = `topic.regex=(.*)\.t\d; topic.replacement=$1.all-t; `
	for settings, want := range map[string]string{
		route:                                  `shop.all-t {"id":7,"__dbz__physicalTableIdentifier":"shop.t1"} null`,
		route + "key.enforce.uniqueness=false": `shop.all-t {"id":7} null`,
		route + `key.field.name=n; key.field.regex=.*(\d); key.field.replacement=$1`: `shop.all-t {"id":7,"n":"1"} null`,
		route + "key.field.regex=a":             "key.field.regex needs a key.field.replacement",
		"topic.regex=shop; topic.replacement=a": `shop.t1 {"id":7} null`,
	} {
		if got := outcome(t, "ByLogicalTableRouter", settings, new(changeOf("", orderRow))); got != want {
			t.Errorf("%s: %s, want %s", settings, got, want)
		}
	}
	r := changeOf("c", orderRow)
	outcome(t, "ByLogicalTableRouter", route+"schema.name.adjustment.mode=avro", &r)
	got := r.Key.Schema.Name() + " " + r.Value.Schema.Name() + " " + member(r.Value, "after").StructSchema().Name()
	if got != "shop.all_t.Key shop.all_t.Envelope shop.all_t.Value" {
		t.Error(got)
	}
}

// ProtobufConverter names the schema of a change event Envelope, without its package.
func TestAnEventWithoutAPackageIsUnwrapped(t *testing.T) {
	for _, op := range []string{"c", "d"} {
		bare := changeOf(op, orderRow)
		bare.Value = connect.Struct(bare.Value.Schema.Named("Envelope"), bare.Value.StructFields()...)
		got, want := outcome(t, "ExtractNewRecordState", "", &bare), outcome(t, "ExtractNewRecordState", "", new(changeOf(op, orderRow)))
		if got != want {
			t.Errorf("the operation %s gives %s, want %s", op, got, want)
		}
	}
}

func TestReadToInsertEvent(t *testing.T) {
	for op, want := range map[string]string{"r": "c", "u": "u", "d": "d", "": ""} {
		r := changeOf(op, orderRow)
		text := outcome(t, readToInsertEvent.Class, "", &r)
		if got, _ := r.Value.Field("op"); got.Str() != want {
			t.Errorf("%q has become %s", op, text)
		}
	}
}
