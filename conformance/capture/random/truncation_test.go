package random

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestTruncateEvents checks whose rows a truncate event deletes.
func TestTruncateEvents(t *testing.T) {
	site, seed := newSite(t), testrun.Seed(t)
	kinds := []pipelineKind{{from: postgreSQL, to: mysqlserver.MariaDB}, {from: mysqlserver.MariaDB, to: postgreSQL, avro: true}}
	if isShortForm() {
		kinds = kinds[seed%2:][:1]
	}
	for _, k := range kinds {
		site.run(t, fmt.Sprint(k.from, "/Routed"), k, seed, (*pipeline).routedTruncations)
		site.run(t, fmt.Sprint(k.from, "/Replaced"), k, seed, (*pipeline).replacedTable)
	}
}

// awaitCopy waits until a query of a table's copy has a result.
func (p *pipeline) awaitCopy(table, query, want string) {
	p.await(fmt.Sprintf(query+" returns %s", table, want), func() bool {
		rows, _ := p.sink.run(fmt.Sprintf(query, p.copyOf(table))) // the table may not exist yet
		return strings.Join(rows, " ") == want
	})
}

const allIDs = "SELECT id FROM %s ORDER BY id"

// The source renames the topic of a, and routes c into the topic of b. A second source routes e into the topic of d.
func (p *pipeline) routedTruncations() {
	for id, table := range []string{"a", "b", "c", "d", "e"} {
		p.exec("CREATE TABLE %s (id int PRIMARY KEY); INSERT INTO %[1]s VALUES (%d)", table, id)
	}
	router := func(from, to string) []string {
		key := "transforms." + from
		return []string{key + ".type=RegexRouter", key + `.regex=.*\.` + from, key + ".replacement=" + p.name + "." + p.name + "." + to}
	}
	p.start("a,b,c,d", slices.Concat([]string{"transforms=a,c"}, router("a", "renamed"), router("c", "b"))...)
	second := []string{"capture", "add", p.source.url, "--name", p.name + "e", "--tables", p.name + ".e", "--set", "transforms=e"}
	for _, setting := range router("e", "d") {
		second = append(second, "--set", setting)
	}
	if p.avro {
		second = append(second, "--avro", "http://"+p.registry)
	}
	p.must(second...)
	defer p.worker.call("DELETE", "/connectors/"+p.name+"e", nil)
	p.awaitCopy("b", allIDs, "1 2")
	p.awaitCopy("d", allIDs, "3 4")
	p.configureSink("batch.size", "100") // the new task has seen none of the tables
	for _, table := range []string{"a", "b", "d"} {
		p.exec("TRUNCATE %s; INSERT INTO %[1]s VALUES (9)", table)
	}
	p.awaitCopy("renamed", allIDs, "9")
	p.awaitCopy("b", allIDs, "1 2 9")
	p.awaitCopy("d", allIDs, "3 4 9")
	p.says(p.name+"-sink", "(?s)_b may keep rows.*_d may keep rows")
}

// An application has added a row to the copy of a, has overwritten one, and has reused the key of a deleted one.
// These stay, until the sink declares the table its own. The topic takes several steps to read.
func (p *pipeline) replacedTable() {
	rows := make([]string, 4500)
	for i := range rows {
		rows[i] = fmt.Sprint("(", i, ")")
	}
	p.exec("CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a (id) VALUES %s", strings.Join(rows, ","))
	p.exec("CREATE TABLE b (id int PRIMARY KEY); INSERT INTO b VALUES (1)")
	p.start("a,b")
	p.exec("DELETE FROM a WHERE id = 7")
	p.awaitCopy("a", "SELECT count(*) FROM %s", "4499")
	p.execOn(p.sink, "INSERT INTO %s (id) VALUES (-1), (7); UPDATE %[1]s SET n = 1 WHERE id = 8", p.copyOf("a"))
	for _, c := range [][2]string{{"b", "9"}, {"a", "-1 7 8 9"}} {
		p.exec("DROP TABLE %s; CREATE TABLE %[1]s (id int PRIMARY KEY); INSERT INTO %[1]s VALUES (9)", c[0])
		p.awaitCopy(c[0], allIDs, c[1])
	}
	p.says(p.name+"-sink", "_a may keep rows")
	p.sinkStopsSaying("_b may keep rows")
	p.configureSink("tables.exclusive", "true")
	p.exec("DROP TABLE a; CREATE TABLE a (id int PRIMARY KEY); INSERT INTO a VALUES (10)")
	p.awaitCopy("a", allIDs, "10")
}
