package random

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The snapshot reads each definition twice, to notice DDL. The validation describes no table singly, and quiet tables share a fence.
func TestQueriesPerTableOfASnapshot(t *testing.T) {
	testrun.NeedsWhole(t)
	const tables = 20
	newSite(t).run(t, "MariaDB", pipelineKind{from: mysqlserver.MariaDB, to: postgreSQL}, 1, func(p *pipeline) {
		for i := range tables {
			p.exec("CREATE TABLE t%d (id int PRIMARY KEY); INSERT INTO t%[1]d VALUES (1)", i)
		}
		p.start("*")
		for i := range tables {
			p.awaitCopy(fmt.Sprint("t", i), allIDs, "1")
		}
		for counter, limit := range map[string]int{"COM_SHOW_KEYS": 3 * tables, "COM_XA_RECOVER": tables / 2} {
			rows, err := p.source.run("SELECT variable_value FROM information_schema.global_status WHERE variable_name = '" + counter + "'")
			check(err)
			if count, _ := strconv.Atoi(rows[0]); count == 0 || count > limit {
				fail(harmless, "%s is %d for %d tables, want at most %d", counter, count, tables, limit)
			}
		}
	})
}
