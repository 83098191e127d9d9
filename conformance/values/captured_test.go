package values

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/registry/format"
)

// otherColumns has the types of PostgreSQL that CDC supports without an extension, and that no sample has.
var otherColumns = []column{
	{"smallint", "-32768"}, {"oid", "4294967295"}, {"money", "'-12345678.91'"}, {"varchar(5)", "'abc'"}, {"char(5)", "'abc'"}, {`"char"`, "'a'"},
	{"name", "'abc'"}, {"inet", "'192.0.2.1/24'"}, {"cidr", "'2001:db8::/32'"}, {"macaddr", "'08:00:2b:01:02:03'"},
	{"macaddr8", "'08:00:2b:01:02:03:04:05'"}, {"int4range", "'[1,5)'"}, {"int8range", "'[1,9007199254740993)'"}, {"numrange", "'[1.10,2.5]'"},
	{"daterange", "'[1962-07-09,)'"}, {"tsrange", "'[1962-07-09 10:00,)'"}, {"tstzrange", "'[1962-07-09 10:00Z,)'"}, {"json", `'{"a":  [1]}'`},
	{"tsvector", "'a:1 b:2'"}, {"bit(1)", "B'1'"}, {"box", "'(2,2),(0,0)'"}, {"circle", "'<(1,2),3>'"}, {"line", "'{1,2,3}'"},
	{"lseg", "'[(0,0),(1,1)]'"}, {"path", "'[(0,0),(1,1)]'"}, {"polygon", "'((0,0),(1,1),(1,0))'"}, {"text[]", `'{a,"b,c"}'`},
	{"date[]", "'{1962-07-09,NULL}'"}, {"int[]", "'{}'"}, {"numeric(4,2)[]", "'{NULL,1.5}'"}, {"date", "'1970-01-01'"},
	{"uuid[]", "'{fedcba98-7654-4210-8123-456789abcdef}'"},
}

// conditions are valid in both PostgreSQL and `millrace sql`, by their column. Each is true for the column's value.
var conditions = [][2]string{
	{"kdecimal_1", "%s = -1.28"}, {"kdecimal_2", "%s > 98765432109876543210987654321.123456788"}, {"kdecimal_4", "%s = 987654321098765432198700"},
	{"variablescaledecimal_3", "%s < 0.000000000000000000000256"}, {"date_1", "%s = '1962-07-09'"}, {"date_2", "%s < '1500-01-01'"},
	{"timestamp_2", "extract(year from %s) = 2031"}, {"microtimestamp_2", "extract(year from %s) = 2031"},
	{"zonedtimestamp_3", "extract(year from %s) = 2031"}, {"double_1", "%s > 1e300"}, {"double_2", "%s > 1e300"}, {"double_1", "%s is not null"},
}

// One table gives the same answers and the same rows through each converter, in its snapshot and while streaming.
func TestCapturedTable(t *testing.T) {
	testrun.NeedsWhole(t)
	r := startRig(t)
	db, names, definitions, values := r.postgresSource(), []string{}, []string{}, []string{}
	add := func(name string, c column) {
		names, definitions, values = append(names, name), append(definitions, name+" "+c.typ), append(values, c.value)
	}
	for _, s := range allSamples(t) {
		if c := postgresColumn(s); c.typ != "" {
			add(s.name, c)
		}
	}
	for i, c := range otherColumns {
		add(fmt.Sprintf("other_%d_%s", i, strings.Trim(strings.Split(c.typ, "(")[0], `"[]`)), c)
	}
	insert := func(id int) {
		db.exec(t, fmt.Sprintf("INSERT INTO shop.all_types VALUES (%d, %s); INSERT INTO shop.all_types (id) VALUES (%d)",
			id, strings.Join(values, ", "), id+1))
	}
	db.exec(t, "CREATE TABLE shop.all_types (id int PRIMARY KEY, "+strings.Join(definitions, ", ")+")")
	insert(1)
	table := sample{name: "all_types"}
	// With its defaults, ProtobufConverter writes no null into a message. The other setting is for ExtractNewRecordState.
	usualProtobuf := &encoding{"proto3", protobuf.converter, nil, settings{"enhanced.protobuf.schema.support": "true"}}
	var sources []*source
	for _, e := range []*encoding{connectJSON, avro, jsonSchema, protobuf, usualProtobuf} {
		src := &source{"postgres_" + e.name, e, true, []sample{table}}
		r.createTopics(t, src.topic(table))
		r.capture(t, db, src.name, e)
		sources = append(sources, src)
	}
	insert(3)
	const rowCount = 4
	for _, src := range sources {
		r.awaitRecords(t, src.name, rowCount, src.topic(table))
	}

	// compare holds that each converter gives the rows of the first, and that the streamed rows equal those of the snapshot.
	compare := func(t *testing.T, rowsOf func(*source) []*format.Node) {
		var first []*format.Node
		for _, src := range sources {
			rows := rowsOf(src)
			for i, row := range rows {
				rows[i] = cmp.Or(row.Get("after"), row)
			}
			if len(rows) != rowCount {
				t.Fatalf("%s has %d rows", src.name, len(rows))
			}
			slices.SortFunc(rows, func(a, b *format.Node) int { return strings.Compare(member(a, "id"), member(b, "id")) })
			if first == nil {
				first = rows
			}
			for _, name := range names {
				if first[0].Get(name) == nil {
					t.Errorf("%s lacks the column %s", src.name, name)
				}
				for i, row := range rows {
					if got, want := (arrival{value: row.Get(name)}), (arrival{value: first[i%2].Get(name)}); got.String() != want.String() {
						t.Errorf("%s: row %d has %s = %s; the snapshot of %s has %s", src.name, i+1, name, got, sources[0].name, want)
						break
					}
				}
			}
		}
	}
	query := func(t *testing.T, statement string) (rows []*format.Node) {
		out, said, err := node.Run(t, "", "sql", statement, "-b", r.broker, "--registry", r.registry, "-o", "json")
		if err != nil {
			t.Fatalf("%s: %v\n%s", statement, err, said)
		}
		for line := range strings.Lines(out) {
			rows = append(rows, parse(t, line))
		}
		return rows
	}
	t.Run("select", func(t *testing.T) {
		compare(t, func(src *source) []*format.Node {
			return query(t, fmt.Sprintf("select after from table(%q)", src.topic(table)))
		})
	})
	t.Run("where", func(t *testing.T) {
		for _, src := range sources {
			var counts []string
			for i, c := range conditions {
				counts = append(counts, fmt.Sprintf("count(case when %s then 1 end) as %s_%d", fmt.Sprintf(c[1], "after."+c[0]), c[0], i))
			}
			statement := "select " + strings.Join(counts, ", ") + " from "
			want := parse(t, r.psql(t, "SELECT to_json(counts) FROM ("+statement+"shop.all_types after) counts"))
			got := query(t, fmt.Sprintf("%stable(%q)", statement, src.topic(table)))[0]
			for _, name := range want.Keys {
				if member(got, name) != member(want, name) || member(want, name) != "2" {
					t.Errorf("%s: %s counts %s rows, and %s in PostgreSQL", src.name, name, member(got, name), member(want, name))
				}
			}
		}
	})
	sinkRows := func(t *testing.T, route route, src *source) (rows []*format.Node) {
		x := &run{rig: r, route: route, src: src, got: arrivals{}}
		if x.drain(t, src.samples); x.got[table.name].refusal != "" {
			t.Fatalf("%s: %s", src.name, x.got[table.name].refusal)
		}
		testrun.Await(t, timeout, "the rows of "+x.connectors[0], func() bool {
			rows = route.sink.rows(t, r, route.name, x.connectors[0], src.topic(table))
			return len(rows) == rowCount
		})
		mustCall(t, "PUT", r.worker+"/connectors/"+x.connectors[0]+"/stop", "", "")
		return rows
	}
	for _, route := range routes {
		if !slices.Contains([]string{"debezium-postgres", "jdbc-postgres", "s3-json", "s3-parquet", "s3-avro", "elasticsearch"}, route.name) {
			continue
		}
		t.Run(route.name, func(t *testing.T) {
			compare(t, func(src *source) []*format.Node {
				route := route
				if src.encoding.converter == protobuf.converter && (route.name == "s3-parquet" || route.name == "s3-avro") {
					route.settings = settings{"value.converter.field.headers.schema.names": "true"} // by default, files keep the plain types
				}
				return sinkRows(t, route, src)
			})
		})
	}

	// A sink that ignores the header creates the table of Kafka Connect and Millrace 0.9.0.
	for _, route := range routes {
		if !slices.Contains([]string{"debezium-postgres", "jdbc-postgres"}, route.name) {
			continue
		}
		t.Run("plain columns of "+route.name, func(t *testing.T) {
			src := sources[slices.IndexFunc(sources, func(src *source) bool { return src.encoding == protobuf })]
			route.name = "old" + route.name[:1]
			name := tableName(route.name, src.topic(table))
			describe := "SELECT string_agg(format_type(atttypid, atttypmod), ',' ORDER BY attnum) FROM pg_attribute WHERE attrelid = '" +
				name + "'::regclass"
			route.settings = settings{"value.converter.field.headers.enable": "false"}
			before, types := sinkRows(t, route, src), r.psql(t, describe)
			route.settings = settings{"table.name.format": tableName(route.name, "${topic}")}
			rowsOf := route.sink.rows
			route.sink.rows = func(t *testing.T, r *rig, _, connector, topic string) []*format.Node {
				return rowsOf(t, r, strings.TrimSuffix(route.name, "again"), connector, topic)
			}
			route.name += "again"
			r.psql(t, "TRUNCATE "+name)
			after := sinkRows(t, route, src)
			if got := r.psql(t, describe); got != types || member(before[0], "date_1") != "-2733" {
				t.Fatalf("the columns were %s with the date %s, and are %s", types, member(before[0], "date_1"), got)
			}
			for _, column := range names {
				want, got := arrival{value: before[0].Get(column)}.String(), arrival{value: after[0].Get(column)}.String()
				if got != want && !strings.Contains(got, "null") {
					t.Errorf("%s was %s, and is %s", column, want, got)
				}
			}
		})
	}
}
