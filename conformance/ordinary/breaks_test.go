package ordinary

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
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
