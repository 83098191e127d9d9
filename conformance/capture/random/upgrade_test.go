package random

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestUpgradeOfStoredPipelines runs the same statements through two pipelines that the last release has created. One stays on that release,
// and the other is upgraded halfway. Their records and the tables of their sinks must be equal. MILLRACE_PREVIOUS names that
// release. Without it the test shows only that a restart gives the same output twice.
func TestUpgradeOfStoredPipelines(t *testing.T) {
	testrun.NeedsLong(t)
	site := newSite(t)
	previous, current := cmp.Or(os.Getenv("MILLRACE_PREVIOUS"), site.binary), site.binary
	t.Logf("upgrading from %s to %s", previous, current)
	for _, k := range []pipelineKind{{from: postgreSQL, to: mysqlserver.MariaDB, avro: true}, {from: mysqlserver.MariaDB, to: postgreSQL}} {
		var outputs []string
		for i, next := range []string{previous, current} {
			site.binary, site.worker = previous, nil
			site.run(t, fmt.Sprint(k.from, "/upgraded=", i == 1), k, 1, func(p *pipeline) { outputs = append(outputs, p.outputAcross(next)) })
			if site.worker != nil {
				site.worker.Kill()
			}
		}
		if len(outputs) == 2 && outputs[0] != outputs[1] {
			t.Errorf("from %s, the last release gives\n%s\nand the upgrade gives\n%s", k.from, outputs[0], outputs[1])
		}
	}
}

// outputAcross replaces the worker by one of another binary. The source has a wildcard and a mask, and the sink writes a table in
// another letter case.
func (p *pipeline) outputAcross(next string) string {
	mixed := "Mixed"
	if p.source.isPostgres() {
		mixed = `"Mixed"`
	}
	const columns = "(id int PRIMARY KEY, price decimal(9,2) DEFAULT 1.5, day date DEFAULT '2020-02-29', email varchar(99) DEFAULT 'secret')"
	p.exec("CREATE TABLE draft %s; ALTER TABLE draft RENAME TO a; CREATE TABLE %s %[1]s", columns, mixed)
	p.exec("INSERT INTO a (id) VALUES (1), (2); INSERT INTO %s (id) VALUES (1)", mixed)
	p.execOn(p.sink, "CREATE TABLE %s %s", p.copyOf("mixed"), columns)
	p.start("*", `column.mask.with.3.chars=.*\.email`)
	p.awaitCopy("a", allIDs, "1 2")
	p.awaitCopy("mixed", allIDs, "1")

	check(p.worker.Stop(p.t, patience))
	p.exec("UPDATE a SET price = 2 WHERE id = 1; DELETE FROM a WHERE id = 2; CREATE TABLE b %s; INSERT INTO b (id) VALUES (7)", columns)
	p.binary = next
	p.worker.start()
	p.exec("INSERT INTO a (id) VALUES (3); INSERT INTO %s (id) VALUES (2)", mixed)
	p.awaitCopy("a", allIDs, "1 3")
	p.awaitCopy("b", allIDs, "7")
	p.awaitCopy("mixed", allIDs, "1 2")
	p.exec("ALTER TABLE a RENAME COLUMN email TO contact")
	p.awaitCopy("a", "SELECT contact FROM %s", "*** ***")
	p.await("the snapshots have ended", func() bool { return p.worker.explain(p.name).copied() })

	var lines []string
	for _, table := range []string{"a", "b", "Mixed"} {
		for record := range strings.Lines((&fanOut{pipeline: p}).recordsOf(table)) {
			lines = append(lines, table+" "+comparablePart(record))
		}
		rows, err := p.sink.run("SELECT CONCAT_WS(' ', id, price, day, email) FROM " + p.copyOf(strings.ToLower(table)) + " ORDER BY id")
		check(err)
		lines = append(lines, rows...)
	}
	if strings.Count(strings.Join(lines, ""), `"price":`) < 9 {
		fail(equal, "records or rows are missing:\n%s", strings.Join(lines, "\n"))
	}
	return strings.ReplaceAll(strings.Join(slices.Concat(lines, p.worker.explain(p.name+"-sink").Findings), "\n"), p.name, "NAME")
}

// comparablePart returns a change event without its times and positions, and "" for a tombstone. JSON has a schema around its payload.
func comparablePart(record string) string {
	var event struct{ Schema, Payload, Op, Before, After json.RawMessage }
	if json.Unmarshal([]byte(record), &event) != nil {
		return ""
	}
	if event.Payload != nil {
		check(json.Unmarshal(slices.Clone(event.Payload), &event))
	}
	return fmt.Sprintf("%s %s %s %s", event.Op, event.Before, event.After, event.Schema)
}
