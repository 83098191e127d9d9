package envelope

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
)

var dialect = &Dialect{"test", PostgreSQL.Config, PostgreSQL.schemas, true}

var (
	now    = time.Unix(1, 2003)
	source = connect.StringValue("here")
)

func number(name string) Column {
	return Column{Name: name, TypeName: "int8", Length: 19, Schema: optionalInt64, Decode: func(text []byte) (connect.Value, error) {
		n, err := strconv.ParseInt(string(text), 10, 64)
		if err != nil {
			return connect.Value{}, err
		}
		return connect.Int64Value(n), nil
	}}
}

// orders has the columns id and n, which are numbers, and the NOT NULL text v.
func orders() Table {
	v := Column{Name: "v", TypeName: "varchar", Length: 8, Schema: connect.StringSchema,
		Zero: connect.StringValue(""), Unavailable: connect.StringValue("unsent"),
		Decode: func(text []byte) (connect.Value, error) { return connect.StringValue(string(text)), nil }}
	return Table{Schema: "public", Name: "orders", Columns: []Column{number("id"), v, number("n")}, Key: []string{"id"}}
}

// settings reads key=value pairs between spaces.
func settings(text string) map[string]string {
	props := map[string]string{"topic.prefix": "shop", "extended.headers.enabled": "false"}
	for pair := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	return props
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newFrame(text string) (*Frame, *strings.Builder) {
	log := new(strings.Builder)
	return must(New(must(dialect.Config.Parse(settings(text))), dialect, connect.StringSchema, slog.New(slog.NewTextHandler(log, nil)))), log
}

// cells reads texts between commas, where - is NULL and ~ is unchanged.
func cells(text string) (all []Cell) {
	for part := range strings.SplitSeq(text, ",") {
		cell := Cell{Unchanged: part == "~"}
		if part != "-" && part != "~" {
			cell.Text = []byte(part)
		}
		all = append(all, cell)
	}
	return all
}

// apply makes the records of a change such as "u 1,a,2 1,b,2".
func apply(w *Writer, dst []connect.SourceRecord, change string) []connect.SourceRecord {
	var before, last Row
	for _, text := range strings.Fields(change)[1:] {
		before, last = last, must(w.Row(cells(text)))
	}
	switch change[:1] {
	case opRead:
		return w.Read(dst, last, source, now)
	case opCreate:
		return w.Create(dst, last, source, now)
	case opUpdate:
		return w.Update(dst, before, last, source, now)
	case opDelete:
		return w.Delete(dst, last, source, now)
	}
	return w.Truncate(dst, source, now)
}

// show returns the keys, some fields and the headers of records, without quotes. Each value must fit its schema.
func show(t *testing.T, records []connect.SourceRecord, fields ...string) string {
	var lines []string
	for _, r := range records {
		line := r.Key.AppendJSON(nil)
		for _, name := range fields {
			if v, ok := r.Value.Field(name); ok {
				line = v.AppendJSON(append(line, ' '))
			}
		}
		for _, h := range r.Headers {
			line = h.Value.AppendJSON(fmt.Append(line, " ", h.Key, "="))
		}
		if s := r.Value.Schema; s != nil && s.Check(r.Value.Value) != nil {
			t.Error(s.Check(r.Value.Value))
		}
		lines = append(lines, strings.ReplaceAll(string(line), `"`, ""))
	}
	return strings.Join(lines, " | ")
}

func expect(t *testing.T, what, have, want string) {
	t.Helper()
	if have != want {
		t.Errorf("%s:\n have %s\n want %s", what, have, want)
	}
}

func expectPart(t *testing.T, have any, part string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(have), part) {
		t.Errorf("%v\nlacks %s", have, part)
	}
}

func TestChanges(t *testing.T) {
	const onlyV = `column.include.list=.*\.V `
	for _, c := range []struct{ settings, change, want string }{
		{"", "r 1,a,2", "{id:1} r null {id:1,v:a,n:2}"},
		{"", "d 1,-,-", "{id:1} d {id:1,v:,n:null} null | {id:1}"},
		{onlyV + "tombstones.on.delete=false", "d 1,a,-", "{id:1} d {v:a} null"},
		{onlyV, "c 1,a,not-a-number", "{id:1} c null {v:a}"},
		{onlyV, "u 1,~,2", "{id:1} u null {v:unsent} __millrace.unchanged=v"},
		{onlyV, "u 1,-,- 2,~,2", "{id:1} d {v:} null __debezium.newkey={id:2} | {id:1} __debezium.newkey={id:2} | " +
			"{id:2} c null {v:unsent} __debezium.oldkey={id:1} __millrace.unchanged=v"},
		{onlyV + "skip.messages.without.change=true", "u 1,a,1 1,a,2", ""},
		{onlyV + "skip.messages.without.change=true", "u 1,a,2", "{id:1} u null {v:a}"},
		{onlyV + "column.mask.with.2.chars=.*v", "u 1,~,2", "{id:1} u null {v:**}"},
		{"", "u 1,a,NaN 1,a,2", "{id:1} u {id:1,v:a,n:null} {id:1,v:a,n:2}"},
		{"", "u 1,~,~", "{id:1} u null {id:1,v:unsent,n:null} __millrace.lost=n __millrace.unchanged=v,n"},
		{"tombstones.on.delete=false", "d 1,a,NaN", "{id:1} d {id:1,v:a,n:null} null"},
		{"skipped.operations=u", "u 1,a,1 2,a,1", ""},
		{"skipped.operations=c,d", "d 1,a,1", ""},
		{"", "t", ""},
		{"skipped.operations=none", "t", "null t null null"},
		{onlyV + "message.key.columns=other:id;public.o.*:n,v", "c 1,a,2", "{n:2,v:a} c null {v:a}"},
		{"column.mask.with.2.chars=.*[vn] column.truncate.to.1.chars=.*", "c 1,secret,2", "{id:1} c null {id:1,v:**,n:null}"},
		{"column.mask.hash.v2.MD5.with.salt.a=.*n", "u 1,a,not-a-number 1,a,~", "{id:1} u {id:1,v:a,n:null} {id:1,v:a,n:null}"},
		{"column.truncate.to.1.chars=.*", "c 10,secret,22", "{id:10} c null {id:10,v:s,n:22}"},
		{"column.mask.with.2.chars=.*id", "c 1,a,2", ""},
		{"column.mask.with.2.chars=.*id", "d 1,a,2", ""},
		{onlyV + "column.mask.with.2.chars=.*id", "u 1,a,2 2,a,2", ""},
		{"column.mask.with.2.chars=.*id message.key.columns=.*:n", "c 1,a,2", "{n:2} c null {id:null,v:a,n:2}"},
		{onlyV + "column.truncate.to.2.chars=.*", "c 1,é😀,2", "{id:1} c null {v:é}"},
		{onlyV + "unavailable.value.placeholder=ab", "u 1,~,2", "{id:1} u null {v:unsent} __millrace.unchanged=v __millrace.placeholder=hex:6162"},
		{onlyV + "column.truncate.to.2.chars=.*", "u 1,~,2", "{id:1} u null {v:unsent} __millrace.unchanged=v"},
		{onlyV + "column.mask.hash.SHA-256.with.salt.pepper=.*v", "c 1,é😀,2", "{id:1} c null {v:86a68953}"},
		{onlyV + "column.mask.hash.v2.MD5.with.salt.a.b=.*v", "c 1,é😀,2", "{id:1} c null {v:0cfeacc5}"},
		{onlyV + "column.mask.hash.v2.MD5.with.salt.a.b=.*v", "u 1,~,2", "{id:1} u null {v:unsent} __millrace.unchanged=v"},
	} {
		f, _ := newFrame(c.settings)
		expect(t, c.settings+" "+c.change, show(t, apply(must(f.Table(orders())), nil, c.change), "op", "before", "after"), c.want)
	}
}

func TestAnOldRowThatLacksPartOfTheKey(t *testing.T) {
	f, log := newFrame("message.key.columns=public.orders:id,v tombstones.on.delete=false")
	table := orders()
	table.Columns[1].Omitted, table.Columns[1].Bare = true, connect.StringSchema
	w := must(f.Table(table))
	for change, want := range map[string]string{
		"d 1,-,-":       "{id:1,v:null} d",
		"d 1,a,-":       "{id:1,v:a} d",
		"u 1,-,- 1,a,2": "{id:1,v:a} u",
		"u 1,-,- 2,a,2": "{id:1,v:null} d __debezium.newkey={id:2,v:a} | {id:2,v:a} c __debezium.oldkey={id:1,v:null}",
	} {
		records := apply(w, nil, change)
		expect(t, change, show(t, records, "op"), want)
		if key := records[0].Key; key.Schema.Check(key.Value) != nil {
			t.Errorf("%s: the key does not fit %s", change, key.Schema)
		}
	}
	expect(t, "warnings", fmt.Sprint(strings.Count(log.String(), "deletions have null in their key")), "1")
	if apply(w, nil, "d 1,-,-")[0].Key.Schema != apply(w, nil, "d 2,-,-")[0].Key.Schema {
		t.Error("each deletion has a schema of its own, which converters cannot cache")
	}
}

func TestValueThatCannotBeConverted(t *testing.T) {
	f, log := newFrame("")
	w := must(f.Table(orders()))
	expect(t, "an optional column", show(t, apply(w, nil, "c 7,a,NaN"), "after"), "{id:7} {id:7,v:a,n:null} __millrace.lost=n")
	expectPart(t, log, `table=public.orders column=n`)
	apply(w, nil, "u 8,a,~")
	expectPart(t, log, "an update lacks a large value")
	expectPart(t, log, `table=public.orders column=n`)
	_, err := w.Row(cells("x,a,1"))
	expectPart(t, err, "table public.orders, column id:")
	_, err = w.Row(cells("1,a"))
	expectPart(t, err, "has 3 columns")

	strict, _ := newFrame("event.converting.failure.handling.mode=fail")
	required, stale := orders(), orders()
	required.Columns[2].Schema, required.Columns[2].Zero = connect.Int64Schema, connect.Int64Value(0)
	stale.Columns[2].Decode = func([]byte) (connect.Value, error) { return connect.Value{}, ErrStale }
	expect(t, "a required column", show(t, apply(must(f.Table(required)), nil, "c 7,a,NaN"), "after"), "{id:7} {id:7,v:a,n:0} __millrace.lost=n")
	for _, w := range []*Writer{must(strict.Table(orders())), must(f.Table(stale))} {
		_, err = w.Row(cells("7,a,NaN"))
		expectPart(t, err, "table public.orders, column n:")
	}
	if !errors.Is(err, ErrStale) {
		t.Errorf("%v has lost its class", err)
	}
}

func TestWarningsAboutTables(t *testing.T) {
	f, log := newFrame("message.key.columns=public.orders:missing")
	table := orders()
	table.Columns[2].Schema = nil
	must(f.Table(table))
	for _, part := range []string{"unknown type", "names no column"} {
		expectPart(t, log, part)
	}
	table.Key = []string{"n"}
	_, err := f.Table(table)
	expectPart(t, err, "the key column n")
}

func TestNames(t *testing.T) {
	table := Table{Schema: "s", Name: "a-é", Columns: []Column{number("1.x_y")}}
	for mode, want := range map[string]string{
		"none": "shop.s.a-_.Value 1.x_y", "avro": "shop.s.a__.Value _1_x_y", "avro_unicode": "shop.s.a_u002d_u005f.Value _u0031_u002ex_u005fy",
	} {
		f, _ := newFrame("schema.name.adjustment.mode=" + mode + " field.name.adjustment.mode=" + mode)
		r := apply(must(f.Table(table)), nil, "c 1")[0]
		s := r.Value.Schema.Fields()[0].Schema
		expect(t, mode, r.Topic+" "+s.Name()+" "+s.Fields()[0].Name, "shop.s.a-_ "+want)
	}
	f, _ := newFrame("field.name.adjustment.mode=avro datatype.propagate.source.type=.*varchar")
	expectPart(t, must(f.Table(orders())).envelope, `"__debezium.source.column.type":"VARCHAR","__debezium.source.column.length":"8"`)
	_, err := f.Table(Table{Columns: []Column{number("a b"), number("a-b")}})
	expectPart(t, err, "both become the field a_b")
}

func TestCaptures(t *testing.T) {
	f, _ := newFrame(`schema.exclude.list=private table.include.list=.*\.ORDERS,s.a{1\,2},x.(?!tmp).*`)
	for name, want := range map[string]bool{
		"s.orders": true, "s.orders2": false, "private.orders": false, "s.aa": true, "s.aaa": false, "x.t": true, "x.tmp1": false,
	} {
		if schema, table, _ := strings.Cut(name, "."); f.Captures(schema, table) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
	expect(t, "ranks", fmt.Sprint(f.Rank("x", "orders"), f.Rank("x", "t")), "0 2")
}

func TestTheProgressOfASinkIsCapturedOnlyByName(t *testing.T) {
	for settings, want := range map[string]bool{"": false, `table.include.list=s\..*`: false, "table.include.list=s.millrace_sink_progress": true} {
		if f, _ := newFrame(settings); f.Captures("s", SinkProgressTable) != want {
			t.Errorf("with %q: want %t", settings, want)
		}
	}
}

func TestTransaction(t *testing.T) {
	f, _ := newFrame("provide.transaction.metadata=true message.prefix.exclude.list=quiet")
	w := must(f.Table(orders()))
	records := f.Begin(nil, "7:1", now)
	records = f.Message(records, "quiet", connect.String("x"), source, now)
	records = f.Message(records, "audit", connect.String("x"), source, now)
	f.Identify("7:2")
	records = f.End(apply(w, apply(w, records, "c 1,a,1"), "r 2,a,1"), "7:3", now)
	expect(t, "records", show(t, records, "status", "event_count", "transaction"), "{id:7:1} BEGIN null | "+
		"{prefix:audit} {id:7:1,total_order:1,data_collection_order:1} | {id:1} {id:7:2,total_order:2,data_collection_order:1} | "+
		"{id:2} null | {id:7:3} END 2")
	expectPart(t, show(t, records, "data_collections"), "{data_collection:public.orders,event_count:1}")
	expect(t, "topics", records[0].Topic+" "+records[1].Topic, "shop.transaction shop.message")

	f, _ = newFrame("")
	expect(t, "without the setting", show(t, f.End(f.Begin(nil, "1", now), "1", now)), "")
}

func TestHeartbeat(t *testing.T) {
	for text, topic := range map[string]string{
		"": "__debezium-heartbeat.shop", "heartbeat.topics.prefix=pulse topic.delimiter=_": "pulse_shop", "topic.heartbeat.name=all": "all",
	} {
		f, _ := newFrame(text)
		records := f.Heartbeat(nil, now)
		expect(t, text, records[0].Topic+" "+show(t, records, "ts_ms"), topic+" {serverName:shop} 1000")
	}
}

func TestContextHeaders(t *testing.T) {
	f, _ := newFrame("extended.headers.enabled=true")
	expectPart(t, show(t, apply(must(f.Table(orders())), nil, "c 1,a,1")),
		"connectorLogicalName=shop __debezium.context.taskId=0 __debezium.context.connectorName=test __debezium.context.runId=")
}

func TestRefusals(t *testing.T) {
	for text, part := range map[string]string{
		"topic.prefix=a/b":                          "only letters",
		"table.include.list=(":                      "table.include.list",
		"table.include.list=a table.exclude.list=b": "not both",
		"column.blacklist=secret":                   "Rename the key to column.exclude.list",
		"message.key.columns=public.t":              "schema.table:column",
		"skipped.operations=none,c":                 "none alone",
		"column.mask.with.x.chars=a":                "write column.mask.with.N.chars",
		"column.mask.with.999999999.chars=a":        "at most",
		"column.mask.hash.CRC.with.salt.secret=a":   "column.mask.hash.CRC.with: choose one of",
	} {
		_, err := dialect.Config.Parse(settings(text))
		expectPart(t, fmt.Sprint(err, dialect.Config.Review(settings(text))), part)
	}
}

func TestTheNamesOfDebezium1ActInItsFiles(t *testing.T) {
	props := map[string]string{"database.server.name": "old", "table.whitelist": "public.a", "column.blacklist": ".*secret"}
	c := must(dialect.Config.Parse(props))
	f := must(New(c, dialect, connect.StringSchema, nil))
	got := fmt.Sprint(f.TopicOf("public", "a"), f.Captures("public", "a"), f.Captures("public", "b"),
		f.CapturesColumn("public", "a", "secret"))
	expect(t, "an old file", got+List(c, "table.include.list")+fmt.Sprint(dialect.Config.Review(props)),
		"old.public.atrue false falsepublic.a[]")
	props["topic.prefix"] = "new"
	expect(t, "a new file", List(must(dialect.Config.Parse(props)), "table.include.list"), "")
	_, err := New(must(dialect.Config.Parse(nil)), dialect, connect.StringSchema, nil)
	expectPart(t, fmt.Sprint(err), `"topic.prefix" is required`)
}

func FuzzSettings(f *testing.F) {
	f.Add(`message.key.columns=.*:v,n table.include.list=a\,b column.truncate.to.0.chars=.* column.mask.hash.MD5.with.salt.s=x`)
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := dialect.Config.Parse(settings(text)); err != nil || checkMasks(c) != nil {
			return
		}
		frame, _ := newFrame(text)
		if w, err := frame.Table(orders()); err == nil {
			show(t, apply(w, nil, "u 1,-,- 2,a,3"))
		}
	})
}

func TestACautionKeepsItsValueAndIsLoggedOnce(t *testing.T) {
	f, log := newFrame("event.converting.failure.handling.mode=fail")
	table := orders()
	table.Columns[0].Decode = func([]byte) (connect.Value, error) { return connect.Int64Value(-1), Caution("it wraps") }
	w := must(f.Table(table))
	expect(t, "keys", show(t, apply(w, apply(w, nil, "c \xFF,a,2"), "c 2,a,2")), "{id:-1} __millrace.lost=id | {id:-1} __millrace.lost=id")
	expect(t, "warnings", fmt.Sprint(strings.Count(log.String(), "it wraps")), "1")
	expectPart(t, log, "table=public.orders column=id\n") // without the key
	expect(t, "lost", fmt.Sprint(w.Lost()), "[id]")
	expect(t, "a warning", fmt.Sprint(w.LacksValues()), "true")
}

func TestAZeroDateRaisesOneNote(t *testing.T) {
	f, log := newFrame("")
	var expected []bool
	f.ReportLoss = func(l connect.Loss) { expected = append(expected, l.Expected) }
	table := orders()
	table.Columns[2].Decode = func([]byte) (connect.Value, error) { return connect.Value{}, ErrZeroDate }
	w := must(f.Table(table))
	expect(t, "the headers", show(t, apply(w, apply(w, nil, "c 1,a,2"), "c 2,a,2")), "{id:1} | {id:2}")
	expect(t, "the notes and the warning", fmt.Sprint(expected, w.LacksValues()), "[true] false")
	expect(t, "the log", log.String(), "")

	table.Columns[1].Decode = table.Columns[2].Decode
	expect(t, "a NOT NULL column", show(t, apply(must(f.Table(table)), nil, "c 1,a,2")), "{id:1} __millrace.lost=v")
}

func TestSchemaChange(t *testing.T) {
	f, _ := newFrame("")
	records := f.SchemaChange(nil, "db", "DROP TABLE t", source, now)
	expect(t, "the record", records[0].Topic+show(t, records, "ddl", "tableChanges"), "shop{databaseName:db} DROP TABLE t []")
}

func TestAKeyDoesNotPublishAHiddenColumn(t *testing.T) {
	for text, want := range map[string]string{
		"column.exclude.list=.*id":                                           "",
		"column.exclude.list=public.orders.former":                           "",
		"column.exclude.list=public.root.id":                                 "",
		"column.exclude.list=.*id message.key.columns=public.other:id":       "",
		"column.mask.with.1.chars=.*id message.key.columns=public.orders:id": "",
		"column.exclude.list=.*id message.key.columns=public.orders:id":      "{id:7} {v:a,n:1}",
		"column.exclude.list=.*id message.key.columns=public.orders:n":       "{n:1} {v:a,n:1}",
		"column.include.list=public.orders.v":                                "{id:7} {v:a}",
	} {
		f, _ := newFrame(text)
		table := orders()
		table.Columns[0].Former, table.Columns[0].Related = []string{"public.orders.former"}, []string{"public.root.id"}
		w := must(f.Table(table))
		expect(t, text, show(t, apply(w, nil, "c 7,a,1"), "after"), want)
		expect(t, text+", refused", fmt.Sprint(w.KeyError() != nil), fmt.Sprint(want == ""))
	}
}

func TestAValueOfAnUnknownTypeIsLostUnlessTheUserHasChosenThat(t *testing.T) {
	const lost = " __millrace.lost=n"
	for _, c := range []struct {
		settings, cell string
		wanted         bool
		header         string
	}{
		{"", "1", true, lost}, {"", "~", true, lost}, {"event.converting.failure.handling.mode=fail", "1", true, lost},
		{"", "-", true, ""}, {"", "1", false, ""}, {"column.exclude.list=.*n", "1", true, ""}, {"column.mask.with.1.chars=.*n", "1", true, ""},
	} {
		f, _ := newFrame(c.settings)
		table := orders()
		table.Columns[2].Schema, table.WantsUnknown = nil, c.wanted
		w := must(f.Table(table))
		expect(t, fmt.Sprint(c), show(t, apply(w, nil, "c 7,a,"+c.cell), "after"), "{id:7} {id:7,v:a}"+c.header)
		expect(t, fmt.Sprint(c, " has a finding"), fmt.Sprint(w.LacksValues()), fmt.Sprint(c.header != ""))
	}
}

func TestOnlyTheValueNamesACollationAndOnlyOnRequest(t *testing.T) {
	table := orders()
	table.Columns[1].Collation, table.Key = "utf8mb4_general_ci", []string{"v"}
	for setting, want := range map[string]string{"": "", "collation.propagate.enabled=true": "utf8mb4_general_ci"} {
		f := must(New(must(MySQL.Config.Parse(settings(setting))), MySQL, connect.StringSchema, slog.New(slog.DiscardHandler)))
		w := must(f.Table(table))
		expect(t, "the value", w.value.schema.Fields()[1].Schema.Param("io.millrace.collation"), want)
		expect(t, "the key", w.key.schema.Fields()[0].Schema.Param("io.millrace.collation"), "")
	}
}
