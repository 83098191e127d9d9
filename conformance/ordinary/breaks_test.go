package ordinary

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
)

// expectNoFindings waits until no connector of the setup has a finding.
func (s *setup) expectNoFindings() {
	s.Helper()
	s.await("the findings", "", func() string {
		var all []string
		for _, name := range s.connectors {
			var explained struct{ Findings []string }
			_, answer := s.request("GET", "/connectors/"+name+"/explain", "")
			check(s.T, json.Unmarshal([]byte(answer), &explained))
			all = append(all, explained.Findings...)
		}
		return strings.Join(all, "\n")
	})
}

// migrate copies a table with Debezium's defaults, runs a migration, and expects the copy to follow.
func (s *setup) migrate(statements ...string) {
	s.Helper()
	shop := s.newDatabase("shop", "CREATE TABLE orders (id int PRIMARY KEY, n int); INSERT INTO orders VALUES (1, 1), (2, 2)")
	target := s.newDatabase("copy", "")
	s.connector("source", shop.debezium())
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.orders")
	target.expectAs(shop, allOrders)
	for _, statement := range statements {
		shop.exec(statement)
	}
	target.expectAs(shop, allOrders)
	s.await("whether the source has sent the rows again", "true", func() string {
		resent := func(r *kgo.Record) bool { return member(r.Value, "payload.source.snapshot") == `"incremental"` }
		return strconv.FormatBool(slices.ContainsFunc(s.records("NAME.public.orders"), resent))
	})
	s.expectNoFindings()
}

func addColumnWithDefault(s *setup) {
	s.migrate("ALTER TABLE orders ADD COLUMN state text NOT NULL DEFAULT 'open'", "INSERT INTO orders VALUES (3, 3)")
}

func widenIntegerColumn(s *setup) {
	s.migrate("ALTER TABLE orders ALTER COLUMN n TYPE bigint", "INSERT INTO orders VALUES (3, 5000000000)")
	s.expectNoneHas("NAME.public.orders", "__millrace.break")
}

// The table is quiet, so retention has left no record at all.
func lateSinkWithSnapshot(s *setup) {
	shop, target := s.newDatabase("shop", orders+"INSERT INTO orders VALUES (1, 'tea'), (2, 'mint')"), s.newDatabase("copy", "")
	s.connector("source", shop.debezium())
	s.expectFields("NAME.public.orders", "op", `"r"`, `"r"`)
	s.millrace("", "topic trim NAME.public.orders --before end --yes -b "+s.broker)
	s.connector("sink", target.debeziumSink()+"topics=NAME.public.orders")
	target.expectAs(shop, allOrders)
	s.expectNoFindings()
}

// Two databases have the same prefix and table. The snapshot after a truncation in one keeps the rows of the other, whose source is deleted.
func sourcesShareATopic(s *setup) {
	eu, us := s.newDatabase("eu", orders+"INSERT INTO orders VALUES (1, 'tea')"), s.newDatabase("us", orders+"INSERT INTO orders VALUES (11, 'mint')")
	s.connector("source", eu.debezium())
	s.connector("other", us.debezium()+"slot.name=NAME_other")
	ids := func() string {
		out, _, err := node.Run(s.T, "", "sql", s.expand("select id from captured(NAME.public.orders) order by 1"), "-o", "json", "-b", s.broker)
		if err != nil {
			return "incomplete"
		}
		return strings.Join(strings.Fields(out), "")
	}
	s.await("the rows", `{"id":1}{"id":11}`, ids)
	s.request("DELETE", s.expand("/connectors/NAME-other"), "")
	eu.exec("TRUNCATE orders; INSERT INTO orders VALUES (2, 'sage')")
	s.await("the rows after the truncation", "incomplete", ids)
	s.millrace("", "capture copy orders --name NAME-source --url "+s.worker)
	s.await("the rows after the snapshot", `{"id":2}{"id":11}`, ids)
}
