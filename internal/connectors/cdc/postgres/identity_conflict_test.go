package postgres

import (
	"fmt"
	"strings"
	"testing"
)

func TestWhatHindersUpdates(t *testing.T) {
	id, sum := []string{"id"}, []string{"sum"}
	for name, c := range map[string]struct {
		table     listedTable
		generated bool
		want      identityConflict
	}{
		"a key":                     {listedTable{identity: "DEFAULT", primary: id, stored: sum, virtual: true}, false, noConflict},
		"FULL, virtual":             {listedTable{identity: "FULL", virtual: true}, true, virtualColumn},
		"FULL, stored":              {listedTable{identity: "FULL", stored: sum}, false, storedColumn},
		"FULL, stored, published":   {listedTable{identity: "FULL", stored: sum}, true, noConflict},
		"a stored key":              {listedTable{identity: "DEFAULT", primary: sum, stored: sum}, false, storedColumn},
		"a stored key in the list":  {listedTable{identity: "DEFAULT", primary: sum, stored: sum, shown: sum}, false, noConflict},
		"FULL with a list":          {listedTable{identity: "FULL", shown: id}, true, columnList},
		"a list without the index":  {listedTable{identity: `USING INDEX "i"`, primary: id, indexed: sum, shown: id}, true, columnList},
		"a filter outside the key":  {listedTable{identity: "DEFAULT", primary: id, filtered: sum}, true, rowFilter},
		"FULL with a filter on any": {listedTable{identity: "FULL", filtered: sum}, true, noConflict},
	} {
		if got := c.table.identityConflict(&c.table, c.generated); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestASetupOnVersion18NeverBreaksUpdates(t *testing.T) {
	const filtered, alter = "publication.autocreate.mode=filtered", `SET (publish_generated_columns = stored)`
	const autoset = "replica.identity.autoset.values=s.a:"
	const full, usual = autoset + "full", autoset + "default"
	inUse := &publication{updates: true}
	wholeRows := func(keyed bool, filtered ...string) func(*listedTable) {
		return func(t *listedTable) { t.identity, t.published, t.keyed, t.filtered = "FULL", true, keyed, filtered }
	}
	elsewhere := func(keyed, limited bool) func(*listedTable) {
		return func(t *listedTable) {
			t.identity, t.keyed, t.publishedElsewhere, t.limitedElsewhere = "FULL", keyed, true, limited
		}
	}
	stored := func(t *listedTable) { t.identity, t.stored = "FULL", []string{"sum"} }
	virtual := func(t *listedTable) { t.identity, t.virtual = "FULL", true }
	for i, c := range []struct {
		settings  string
		p         *publication
		change    func(*listedTable)
		want, not string
	}{
		{filtered, nil, stored, "false, publish_generated_columns = stored);\nALTER PUBLICATION", "fail"},
		{filtered, nil, virtual, "fail on s.a: REPLICA IDENTITY FULL includes a virtual", "ADD TABLE"},
		{"", nil, virtual, "fail on s.a", "CREATE"},
		{"publication.autocreate.mode=disabled", nil, virtual, "CREATE", "ADD TABLE"},
		{filtered, &publication{owned: true, updates: true}, stored, alter + ";\nALTER PUBLICATION", "fail"},
		{filtered, &publication{updates: true}, stored, "fail on s.a", "ADD TABLE"},
		{"", &publication{owned: true, updates: true, allTables: true}, func(t *listedTable) { stored(t); t.published = true }, alter, "fail"},
		{filtered, &publication{owned: true, updates: true}, func(t *listedTable) { t.stored = []string{"sum"} }, "ADD TABLE", alter},
		{full, &publication{}, func(t *listedTable) { t.virtual, t.published = true, true }, "harmed s.a", "ALTER"},
		{full, &publication{}, func(t *listedTable) { t.narrowedElsewhere = true }, "harmed s.a", "ALTER"},
		{filtered + ";" + autoset + "index i", &publication{owned: true, updates: true},
			func(t *listedTable) { t.published, t.stored, t.storedIndexes = true, []string{"sum"}, []string{`"i"`} }, alter + ";\nALTER TABLE", "fail"},
		{usual, inUse, wholeRows(false), "harmed s.a", "ALTER"},
		{usual, inUse, wholeRows(true, "n"), "harmed s.a", "ALTER"},
		{autoset + "nothing", inUse, wholeRows(true), "harmed s.a", "ALTER"},
		{usual, nil, elsewhere(false, false), "harmed s.a", "IDENTITY DEFAULT"},
		{usual, inUse, elsewhere(true, true), "harmed s.a", "ALTER"},
		{autoset + "nothing", inUse, elsewhere(true, false), "harmed s.a", "ALTER"},
		{usual, inUse, elsewhere(true, false), "IDENTITY DEFAULT", "harmed s.a"},
		{usual, inUse, wholeRows(true), "IDENTITY DEFAULT", "harmed s.a"},
		{usual, &publication{inserts: true}, wholeRows(false), "IDENTITY DEFAULT", "harmed s.a"},
	} {
		tables, config := shop()[:1], configOf(strings.FieldsFunc(c.settings, func(c rune) bool { return c == ';' })...)
		c.change(tables[0])
		plan, err := planSetup(config, server{major: 18}, c.p, tables, nil)
		got := fmt.Sprint(plan.sql, err, plan.hindered.refusals(config), "harmed ", plan.conflicting)
		if !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("case %d: %s", i, got)
		}
	}
}

func TestFullIsNotAdvisedWhereItHarms(t *testing.T) {
	s := serverInfo{tables: shop(), publication: &publication{}}
	s.tables[0].published, s.tables[0].stored = true, []string{"sum"}
	harmful, safe := s.fullAdvice(s.tables), s.fullAdvice(s.tables[1:])
	if !strings.Contains(harmful, "fail on s.a,") || strings.Contains(safe, "fail") {
		t.Errorf("%s\n%s", harmful, safe)
	}
}

func TestWhichTablesArePublished(t *testing.T) {
	for _, c := range []struct {
		allTables, viaRoot bool
		want               string
	}{{false, false, "s.b"}, {false, true, "s.a"}, {true, false, "s.b, s.c"}, {true, true, "s.a, s.c"}} {
		tables := shop()
		tables[0].partitioned, tables[0].member, tables[1].ancestors = true, !c.allTables, []uint32{1}
		tables.markPublished(c.allTables, c.viaRoot)
		if got := tables.where(func(t *listedTable) bool { return t.published }).String(); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestTheEndOfAFlushedPageIsNotTheEndOfTheLog(t *testing.T) {
	var s logEndReader
	var got []uint64
	for _, flushed := range []lsn{100, pageSize, pageSize, 2 * pageSize, 2*pageSize + 8} {
		got = append(got, uint64(s.reachable(flushed)))
	}
	if fmt.Sprint(got) != "[100 100 100 8192 16392]" {
		t.Error(got)
	}
}
