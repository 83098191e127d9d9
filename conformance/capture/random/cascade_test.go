package random

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// MariaDB's binlog lacks the rows that a foreign key deletes, so a deleting sink needs that key in its own table.
func TestANewSinkWithoutItsCascadeIsRefused(t *testing.T) {
	testrun.NeedsLong(t)
	const schema = `CREATE TABLE customers (id int PRIMARY KEY);
		CREATE TABLE addresses (id int PRIMARY KEY, customer int, FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE)`
	site := newSite(t)
	for _, to := range []mysqlserver.Product{postgreSQL, mysqlserver.MariaDB} {
		site.run(t, string(to), pipelineKind{from: mysqlserver.MariaDB, to: to}, 1, func(p *pipeline) {
			p.exec(schema)
			p.startSource("customers,addresses")
			sink := map[string]string{"connector.class": "DebeziumJdbcSink", "connection.url": p.sink.jdbc, "connection.username": p.sink.user,
				"topics.regex": p.name + `\..*`, "insert.mode": "upsert", "primary.key.mode": "record_key", "collection.name.format": "${source.table}"}
			expect := func(refused bool, key, value string) {
				sink[key] = value
				status, answer := p.worker.call("PUT", "/connectors/"+p.name+"-sink/config", sink)
				if strings.Contains(answer, "would keep the old rows") != refused || (status >= 300) != refused {
					fail(equal, "with %s=%s, the sink gets %d %s", key, value, status, answer)
				}
			}
			expect(false, "delete.enabled", "false")
			expect(true, "delete.enabled", "true")
			expect(false, "missing.cascade.handling.mode", "ignore")
			p.execOn(p.sink, "CREATE TABLE addresses (id int PRIMARY KEY)")
			expect(true, "missing.cascade.handling.mode", "fail")
			p.execOn(p.sink, "DROP TABLE addresses; "+schema)
			expect(false, "missing.cascade.handling.mode", "fail")
			p.execOn(p.sink, "DROP TABLE addresses")
			expect(false, "batch.size", "10") // the pair is stored already
		})
	}
}
