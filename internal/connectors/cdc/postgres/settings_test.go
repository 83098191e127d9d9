package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// shop has the captured tables a and b, and c. Only a has a key.
func shop() (tables listing) {
	for i, name := range []string{"a", "b", "c"} {
		tables = append(tables, &listedTable{relation: relation{uint32(i + 1), "s", name}, logged: true, identity: "DEFAULT", keyed: i == 0, captured: i < 2})
		tables[i].topic = name
	}
	return tables
}

func TestASetupNeverBreaksUpdates(t *testing.T) {
	const filtered, add = "publication.autocreate.mode=filtered", `ADD TABLE ONLY "s".`
	for _, c := range []struct{ settings, want, not string }{
		{"", `ALTER TABLE "s"."c" REPLICA IDENTITY FULL;`, "CREATE"},
		{filtered, add + `"a"`, add + `"b"`},
		{filtered + ` replica.identity.autoset.values=s\.b:full`, add + `"b"`, `"c"`},
		{filtered + " replica.identity.autoset.values=s.a:nothing", "CREATE", add},
		{filtered + " replica.identity.autoset.values=s.a:full,s.*:default", "more than one item", add},
		{"publication.autocreate.mode=disabled", "\"b\" REPLICA IDENTITY FULL;\nCREATE PUBLICATION", `"c"`},
		{`publication.autocreate.mode=no_tables publication.name=a"%s`, `CREATE PUBLICATION "a""%s" WITH`, add},
	} {
		plan, err := planSetup(configOf(strings.Fields(c.settings)...), server{}, nil, shop(), nil)
		if got := fmt.Sprint(plan.sql, err); !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%s: %s", c.settings, got)
		}
	}
}

func TestOnlyOwnTablesLeaveAPublication(t *testing.T) {
	tables := shop()
	for _, table := range tables {
		table.member, table.captured = true, false
	}
	plan := must(planSetup(configOf("publication.autocreate.mode=filtered"), server{}, &publication{owned: true}, tables, []uint32{2}))
	if plan.sql != "\n"+`ALTER PUBLICATION "dbz_publication" DROP TABLE ONLY "s"."b";` {
		t.Error(plan.sql)
	}
}

func TestWhichTablesJoin(t *testing.T) {
	tables := shop()
	tables[0].published, tables[1].published = true, true
	for _, c := range []struct {
		filter    uint32
		allTables bool
		want      string
	}{{0, false, ""}, {5, true, ""}, {3, true, "s.b"}, {5, false, "s.b"}} {
		s := state{Tables: []uint32{1}, Admissions: []uint32{0}, Filter: c.filter}
		if got := s.join(tables, 5, c.allTables).String(); got != c.want || s.join(tables, 5, c.allTables) != nil {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestAnUnloggedPartitionIsSilent(t *testing.T) {
	tables := shop()
	tables[0].partitioned, tables[0].published = true, true
	tables[1].ancestors, tables[2].ancestors, tables[2].logged = []uint32{1}, []uint32{1}, false
	if got := tables.silent().String(); got != "s.c" {
		t.Errorf("silent: %q", got)
	}
}

func TestAMistypedTableIsAFinding(t *testing.T) {
	if got := shop().findings(configOf("table.include.list=s.a, s.bb")); len(got) != 1 || !strings.HasPrefix(got[0], "s.bb of") {
		t.Error(got)
	}
}

func TestAListedPartitionIsNotCalledMistyped(t *testing.T) {
	tables := shop()
	tables[0].published, tables[1].ancestors = true, []uint32{1}
	if got := tables.findings(configOf("table.include.list=s.a,s.b")); len(got) != 1 || !strings.Contains(got[0], "only partitions") {
		t.Error(got)
	}
}

func TestASharedTopicIsAFinding(t *testing.T) {
	tables := shop()
	tables[1].topic, tables[2].topic = "a", "a"
	if got := tables.findings(configOf()); len(got) != 1 || !strings.Contains(got[0], "s.a, s.b share") {
		t.Error(got)
	}
}

// signals follow each other. want is part of the error, or of the state.
var signals = []struct{ kind, data, want string }{
	{"execute-snapshot", `{"data-collections":["s.c"]}`, "match no captured table"},
	{"execute-snapshot", `{"data-collections":["s.a"],"surrogate-key":"v"}`, "surrogate-key"},
	{"execute-snapshot", `{"data-collections":["s.a"],"type":"fast"}`, "incremental or blocking"},
	{"dance", "", "its type"},
	{"execute-snapshot", `{"data-collections":["S.*"],"additional-conditions":[{"data-collection":"s.b","filter":"v"}]}`,
		`"incremental":[{"table":1},{"table":2,"filter":"v"}]}`},
	{"execute-snapshot", `{"data-collections":["s.a"]}`, `"filter":"v"}]}`},
	{"pause-snapshot", "", `"paused":true`},
	{"stop-snapshot", `{"data-collections":["\"s\".\"b\""]}`, `"incremental":[{"table":1}],"paused"`},
	{"resume-snapshot", "", `[{"table":1}]}`},
	{"stop-snapshot", "", `{"timeline":0}`},
	{"execute-snapshot", `{"data-collections":["s.b"],"type":"BLOCKING"}`, `"snapshot":[{"table":2}]`},
}

func TestSignals(t *testing.T) {
	var p position
	for _, c := range signals {
		err := p.executeSignal(capture.Signal{ID: "id", Kind: c.kind, Data: c.data}, shop())
		if got := fmt.Sprint(p.fields().Text("millrace"), err); !strings.Contains(got, c.want) {
			t.Errorf("%s %s: %s", c.kind, c.data, got)
		}
	}
}

func TestASignalThatWouldOverfillTheOffsetIsRefused(t *testing.T) {
	var s position
	data := fmt.Sprintf(`{"data-collections":["s.*"],"additional-conditions":[{"data-collection":"s.*","filter":"%*d"}]}`, capture.OffsetBytes/2, 1)
	if err := s.executeSignal(capture.Signal{ID: "id", Kind: "execute-snapshot", Data: data}, shop()); err == nil || s.Incremental != nil {
		t.Errorf("%d jobs: %v", len(s.Incremental), err)
	}
}

func FuzzSignal(f *testing.F) {
	for _, c := range signals {
		f.Add(c.kind, c.data)
	}
	f.Fuzz(func(t *testing.T, kind, data string) {
		var s position
		err := s.executeSignal(capture.Signal{ID: "id", Kind: kind, Data: data}, shop())
		for _, j := range append(s.Snapshot, s.Incremental...) {
			if err != nil || j.Table > 2 {
				t.Fatalf("table %d is copied: %v", j.Table, err)
			}
		}
	})
}

func TestKeysThatCannotActAreRefused(t *testing.T) {
	for _, pair := range []string{"converters=isbn", "database.ssl=true", "driver.sslmode=require", "snapshot.mode=custom", "slot.name=a-b",
		"signal.enabled.channels=source,kafka", "plugin.name=wal2json", "slot.stream.params=add-tables=a", "replica.identity.autoset.values=a"} {
		key, _, _ := strings.Cut(pair, "=")
		_, err := Source.Config.Parse(propsOf(pair))
		if found := Source.Config.Review(propsOf(pair)); !strings.Contains(fmt.Sprint(err), key) && (len(found) != 1 || !found[0].Refused) {
			t.Errorf("%s passes", pair)
		}
	}
}

func TestSettingsOfAConnectionStayText(t *testing.T) {
	const name = `a' sslmode='disable \`
	e := must(endpoint(configOf("database.dbname="+name, "database.sslmode=require", "database.hostname=127.0.0.1:7, ::1")))
	if e.Database != name || e.Port != 7 || e.TLSConfig == nil || len(e.Fallbacks) != 1 || e.Fallbacks[0].TLSConfig == nil {
		t.Errorf("%+v", e.Config)
	}
	if _, err := endpoint(configOf("database.hostname=" + t.TempDir())); err == nil {
		t.Error("a directory passes as a host")
	}
}

// Each refusal's SQL must be safe to run by itself.
func TestPrintedSQLSetsIdentitiesBeforeItPublishes(t *testing.T) {
	for _, mode := range []string{"disabled", "filtered"} {
		s := serverInfo{tables: shop(), slotFree: true}
		s.tables[2].captured = true
		refusals := s.checkStreaming(configOf("publication.autocreate.mode="+mode, "replica.identity.autoset.values=s.b:full"))
		last := refusals[len(refusals)-1].Error()
		for _, name := range []string{`"s"."b"`, `"s"."c"`} {
			if before, _, adds := strings.Cut(last, "ADD TABLE ONLY "+name); !adds || !strings.Contains(before, name+" REPLICA IDENTITY FULL") {
				t.Errorf("%s, %s: %s", mode, name, last)
			}
		}
	}
}

func TestARequiredTableMustHaveChangesInTheLog(t *testing.T) {
	s := serverInfo{tables: shop(), slotFree: true, superuser: true, publication: &publication{}}
	s.tables[0].published, s.tables[2].captured, s.tables[2].logged = true, true, false
	for _, c := range []struct{ mode, required, want string }{
		{"disabled", "s.a,s.*", "[]"},
		{"filtered", "s.b", "[]"},
		{"filtered", "s.c", "unlogged tables: s.c"},
		{"disabled", "s.a,s.b", `"b" REPLICA IDENTITY FULL;` + "\n" + `ALTER PUBLICATION "dbz_publication" ADD TABLE ONLY "s"."b";]`},
		{"all_tables", "s.b", "lacks s.b"},
	} {
		got := fmt.Sprint(s.checkStreaming(configOf("publication.autocreate.mode="+c.mode, "table.required.list="+c.required)))
		if !strings.Contains(got, c.want) {
			t.Errorf("%s, %s: %s", c.mode, c.required, got)
		}
	}
	s.tables[1].partitioned, s.tables[1].member = true, true // it has no partition yet
	if got := s.checkStreaming(configOf("table.required.list=s.b")); got != nil {
		t.Error(got)
	}
	s.tables[1].member, s.tables[1].addedBy, s.tables[2].addedBy = false, 7, 7 // the publication has their schema
	if got := s.checkStreaming(configOf("table.required.list=s.b,s.c")); len(got) != 1 || !strings.Contains(got[0].Error(), "unlogged") {
		t.Error(got)
	}
}

func TestCheckingAListOfTablesIsLinear(t *testing.T) {
	testrun.Linear(t, "table.include.list", 100, func(n int) func() {
		var tables listing
		var names []string
		for i := range n {
			tables = append(tables, &listedTable{relation: relation{uint32(i), "s", fmt.Sprint("t", i)}, captured: true, published: true})
			names = append(names, fmt.Sprint(`s\.t`, i))
		}
		c := configOf("table.include.list=" + strings.Join(names, ","))
		return func() { tables.findings(c) }
	})
}
