package random

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// TestMigrationsThatNeedAnOperator follows each kind of advice.
func TestMigrationsThatNeedAnOperator(t *testing.T) {
	site, seed := newSite(t), testrun.Seed(t)
	kinds := []pipelineKind{{from: postgreSQL, to: mysqlserver.MariaDB}, {from: mysqlserver.MariaDB, to: postgreSQL}}
	if !testrun.Long() {
		kinds = kinds[seed%2:][:1]
	}
	for _, k := range kinds {
		for name, test := range map[string]func(*pipeline){
			"LargeTable": (*pipeline).largeTable, "OtherKey": (*pipeline).otherKey, "OwnTable": (*pipeline).ownTable,
			"Verify": (*pipeline).verifyUnderWrites, "SinkFindings": (*pipeline).sinkFindings, "HiddenColumns": (*pipeline).hiddenColumns,
			"SwappedColumn": (*pipeline).swappedColumn, "FailedSink": (*pipeline).failedSink, "KeptDeletions": (*pipeline).keptDeletions,
			"HeldTable": (*pipeline).heldTable, "LetterCase": (*pipeline).exactNameComesSecond,
		} {
			site.run(t, fmt.Sprint(k.from, "/", name), k, seed, test)
		}
	}
}

// says waits until a finding of a connector matches a regular expression, and returns the match.
func (p *pipeline) says(connector, expression string) (match string) {
	want := regexp.MustCompile(expression)
	p.await(connector+" says "+expression, func() bool {
		match = want.FindString(strings.Join(p.worker.explain(connector).Findings, "\n"))
		return match != ""
	})
	return match
}

func (p *pipeline) awaitNoFinding() {
	p.await("the findings are gone", func() bool {
		r := p.worker.explain(p.name)
		return r.copied() && len(r.Findings) == 0
	})
}

// restartSink waits until the failure of the sink's task is gone.
func (p *pipeline) restartSink() {
	p.must("connect", "restart", p.name+"-sink")
	p.await("the sink runs", func() bool {
		_, status := p.worker.call("GET", "/connectors/"+p.name+"-sink/status", nil)
		return !strings.Contains(status, `"FAILED"`)
	})
}

func (p *pipeline) largeTable() {
	t := p.newTable("a", sharedKinds[:2])
	p.start("a", "schema.change.snapshot.max.rows=7", "skipped.operations=t")
	for _, migration := range []func(*migrated){p.addRequiredColumn, p.truncate} {
		migration(t)
		p.says(p.name, `\.a may `)
		p.must("connect", "restart", p.name)
		p.await("the finding has survived", func() bool { return p.followAdvice("a") })
		p.awaitEqual(t)
		p.awaitNoFinding()
	}
}

func (p *pipeline) otherKey() {
	t := p.newTable("a", sharedKinds[:2])
	p.start("a")
	p.awaitEqual(t)
	p.write(t)
	drop := "PRIMARY KEY"
	if p.source.isPostgres() {
		drop = "CONSTRAINT a_pkey"
	}
	p.exec("ALTER TABLE a DROP %s, ADD tenant int NOT NULL DEFAULT 1, ADD PRIMARY KEY (id, tenant)", drop)
	p.insert(t, "a", migratedKeys)
	p.says(p.name, "The primary key of .*Drop or rename")
	p.says(p.name+"-sink", "Drop or rename that table")
	p.execOn(p.sink, "DROP TABLE %s", p.copyOf("a"))
	p.restartSink()
	p.followAdvice("a")
	p.awaitEqual(t)
	p.awaitNoFinding()
}

// The sink does not alter a table of the user's, or of an earlier release.
func (p *pipeline) ownTable() {
	t := p.newTable("a", nil)
	p.exec("ALTER TABLE a ADD gone int NOT NULL DEFAULT 1, ADD n int")
	p.execOn(p.sink, "CREATE TABLE %s (id int PRIMARY KEY, gone int NOT NULL, n int)", p.copyOf("a"))
	p.start("a")
	p.awaitEqual(t)
	n := &migratedColumn{columnKind: kind("bigint", numberForm, ""), name: "n"}
	t.columns = append(t.columns, n)
	p.alterColumn(t, n, "TYPE bigint")
	for _, sql := range []string{"UPDATE a SET n = 3000000000", "ALTER TABLE a DROP gone; INSERT INTO a VALUES (99, 1)"} {
		p.exec("%s", sql)
		p.execOn(p.sink, "%s", p.says(p.name+"-sink", "ALTER TABLE [^;]*;"))
		p.restartSink()
		p.awaitEqual(t)
	}
}

// The two databases sort the key differently, and some rows change all the time.
func (p *pipeline) verifyUnderWrites() {
	p.exec("CREATE TABLE a (k varchar(9), day date, v int, note text, PRIMARY KEY (k, day))")
	var rows []string
	for i := range 600 {
		rows = append(rows, fmt.Sprintf("('%c%d', '2020-01-0%d', %d, 'x')", []rune("aBé")[i/2%3], i/2, 1+i%2, i))
	}
	p.exec("INSERT INTO a VALUES %s", strings.Join(rows, ", "))
	p.start("a")
	p.must("capture", "verify", "--name", p.name)
	p.execOn(p.sink, `DELETE FROM %s WHERE v = 100; UPDATE %[1]s SET note = 'X' WHERE v = 200; UPDATE %[1]s SET note = NULL WHERE v = 301;
		INSERT INTO %[1]s VALUES ('it''s', '2020-01-01', 0, ''), ('A3', '2020-01-01', 6, 'x')`, p.copyOf("a"))

	stop := p.keepWriting(func(i int) string {
		return fmt.Sprintf(`UPDATE a SET note = '%d' WHERE k = 'a0'; DELETE FROM a WHERE k = 'n%d';
			INSERT INTO a VALUES ('n%[1]d', '2020-01-01', 0, '')`, i, i-5)
	})
	defer stop()
	got := p.command("capture", "verify", "--name", p.name, "--chunk-size", "151")
	for _, want := range []string{" 5 differences", `missing    ["é50" "2020-01-01"]`, `["B100" "2020-01-01"]  note`,
		`["a150" "2020-01-02"]  note`, `extra      ["it's" `, `extra      ["A3" `} {
		if !strings.Contains(got, want) {
			fail(equal, "verify does not print %s:\n%s", want, got)
		}
	}
	got = p.command("capture", "verify", "--name", p.name, "--repair")
	if got != "" && (!strings.Contains(got, " 5 repaired") || !strings.Contains(got, `too often to be compared: [["a0"`)) {
		fail(equal, "the repair has failed:\n%s", got)
	}
	stop()
	p.awaitEqual(&migrated{name: "a", columns: []*migratedColumn{{name: "k"}, {name: "day"}, {name: "v"}, {name: "note"}}})
}

// Neither a repair nor a snapshot of all tables sends a held table. The command of its finding does, and later DDL then resends it too.
func (p *pipeline) heldTable() {
	p.exec("CREATE TABLE w (id int PRIMARY KEY, v int); CREATE TABLE hidden (id int PRIMARY KEY, v int); INSERT INTO hidden VALUES (1, 1)")
	p.start("w*")
	p.exec("ALTER TABLE hidden RENAME TO w_old")
	p.says(p.name, `\.w_old lacks .* is held`)
	p.configure(p.name, "snapshot.mode", "always")
	p.exec("INSERT INTO w_old VALUES (2, 2)")
	p.awaitCopy("w_old", allIDs, "2")
	p.configure(p.name, "snapshot.mode", "")
	if got := p.command("capture", "verify", "--repair", "--name", p.name); !strings.Contains(got, "the table is held") {
		fail(reported, "the repair has not refused the table:\n%s", got)
	}
	p.awaitCopy("w_old", allIDs, "2")
	p.await("the finding has survived", func() bool { return p.followAdvice("w_old") })
	p.awaitCopy("w_old", allIDs, "1 2")
	p.exec("ALTER TABLE w_old RENAME COLUMN v TO n")
	p.awaitCopy("w_old", "SELECT n FROM %s ORDER BY id", "1 2")
	p.awaitNoFinding()
}

// A sink has written a table under a name in another letter case. Its next task refuses the topic that has exactly the table's name.
func (p *pipeline) exactNameComesSecond() {
	f := &fanOut{pipeline: p}
	defer f.deleteSinks()
	p.exec("CREATE TABLE w_case (id int PRIMARY KEY, v text); INSERT INTO w_case VALUES (1, 'second')")
	p.exec("CREATE TABLE %s (id int PRIMARY KEY, v text); INSERT INTO %[1]s VALUES (1, 'first')", f.otherCase())
	p.execOn(p.sink, "CREATE TABLE %s (id int PRIMARY KEY, v text)", p.copyOf("w_case"))
	p.startSource("w*")
	f.createJDBCSink("sink", "${topic}", mirroring, "w_Case")
	p.awaitCopy("w_case", "SELECT v FROM %s", "first")
	p.configureSink("topics", f.topicOf("w_Case")+","+f.topicOf("w_case"))
	p.says(p.name+"-sink", "both map to the table")
	p.awaitCopy("w_case", "SELECT v FROM %s", "first")
}
