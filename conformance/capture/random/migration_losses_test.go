package random

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestRareMigrations(t *testing.T) {
	testrun.NeedsLong(t)
	site := newSite(t)
	for _, c := range []struct {
		name string
		from mysqlserver.Product
		test func(*pipeline)
	}{
		{"KeyBecomesUUID", postgreSQL, (*pipeline).keyBecomesUUID},
		{"KeyBecomesUUID", mysqlserver.MariaDB, (*pipeline).keyBecomesUUID},
		{"ExposingMigrations", postgreSQL, (*pipeline).exposingMigrations},
		{"ExposingMigrations", mysqlserver.MariaDB, (*pipeline).exposingMigrations},
		{"ExposingCopies", mysqlserver.MariaDB, (*pipeline).exposingCopies},
		{"RenamesBetweenPolls", postgreSQL, (*pipeline).renamesBetweenPolls},
		{"RenamedTopic", postgreSQL, (*pipeline).renamedTopic},
		{"UnloggedRemovals", postgreSQL, (*pipeline).unloggedRemovals},
		{"LossyValues", postgreSQL, (*pipeline).lossyValues},
		{"UnknownType", postgreSQL, (*pipeline).unknownType},
		{"RefusedRecords", mysqlserver.MariaDB, (*pipeline).refusedRecords},
		{"UnwritableRecords", mysqlserver.MariaDB, (*pipeline).unwritableRecords},
		{"KeylessTable", postgreSQL, (*pipeline).keylessTable},
		{"KeylessTable", mysqlserver.MariaDB, (*pipeline).keylessTable},
		{"InexactBits", postgreSQL, inexact("varbit", "'001'", "varbit.handling.mode", "bits", "string")},
		{"InexactYear", mysqlserver.MariaDB, inexact("date", "'0001-01-01'", "enable.time.adjuster", "true", "false")},
		{"InexactUnsigned", mysqlserver.MariaDB, inexact("bigint unsigned", "~0", "bigint.unsigned.handling.mode", "long", "precise")},
		{"PreloadedSharedTable", postgreSQL, (*pipeline).preloadedSharedTable},
		{"Vectors", postGIS, (*pipeline).existingVectors},
		{"Vectors", mysqlserver.MySQL9, (*pipeline).existingVectors},
		{"PointWithSRID", mysqlserver.MariaDB, (*pipeline).pointWithSRID},
		{"TemporalKey", postgreSQL18, (*pipeline).temporalKey},
		{"GeneratedIdentity", postgreSQL18, (*pipeline).generatedIdentity},
	} {
		k := pipelineKind{from: c.from, to: postgreSQL}
		if c.name == "Vectors" || c.name == "TemporalKey" { // the sink's table has the source's definition
			k.to = c.from
		}
		site.run(t, fmt.Sprint(c.from, "/", c.name), k, 1, c.test)
	}
}

// plain describes a table with the columns id and v.
func plain(name string) *migrated {
	return &migrated{name: name, columns: []*migratedColumn{{name: "id", columnKind: columnKind{read: "CONCAT(%s)"}}, {name: "v"}}}
}

func (p *pipeline) configureSink(key, value string) { p.configure(p.name+"-sink", key, value) }

// configure sets a key of a connector, or removes it, while the connector is stopped.
func (p *pipeline) configure(connector, key, value string) {
	path := "/connectors/" + connector + "/"
	p.must("connect", "stop", connector)
	p.await(connector+" has no task", func() bool {
		_, status := p.worker.call("GET", path+"status", nil)
		return strings.Contains(status, `"tasks":[]`)
	})
	var settings map[string]string
	_, text := p.worker.call("GET", path+"config", nil)
	check(json.Unmarshal([]byte(text), &settings))
	if settings[key] = value; value == "" {
		delete(settings, key)
	}
	p.worker.call("PUT", path+"config", settings)
	p.must("connect", "resume", connector)
}

func (p *pipeline) sinkStopsSaying(text string) {
	p.await("the sink no longer says "+text, func() bool {
		return !strings.Contains(strings.Join(p.worker.explain(p.name+"-sink").Findings, " "), text)
	})
}

func (p *pipeline) verifyFailsWith(texts ...string) {
	got := p.command("capture", "verify", "--name", p.name)
	for _, want := range texts {
		if !strings.Contains(got, want) {
			fail(reported, "verify does not print %s:\n%s", want, got)
		}
	}
}

// The sink's findings outlast its task, and end with a repair or a dismissal.
func (p *pipeline) sinkFindings() {
	sink := p.name + "-sink"
	p.exec(`CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (1, 1);
		CREATE TABLE b (id int PRIMARY KEY, v timestamp NULL); INSERT INTO b VALUES (1, '2020-01-01 01:02:03')`)
	p.execOn(p.sink, "CREATE TABLE %s (id int PRIMARY KEY, v date)", p.copyOf("b"))
	p.start("a,b")
	p.configureSink("truncate.enabled", "")
	p.exec("TRUNCATE a")
	p.says(sink, "has truncated")
	p.says(sink, "more digits")
	p.configureSink("truncate.enabled", "true")
	p.says(sink, "has truncated")
	p.must("capture", "verify", "--repair", p.name+".a", "--name", p.name)
	p.awaitEqual(plain("a"))
	p.sinkStopsSaying("has truncated")
	p.says(sink, "more digits")
	p.verifyFailsWith(`different  ["1"]  v`)
	p.must("capture", "dismiss", "--sink", sink, p.copyOf("b"))
	p.sinkStopsSaying("more digits")
}

// The source reports the rename of a column that the sink excludes. Neither a later migration nor a repair sends its values.
func (p *pipeline) hiddenColumns() {
	p.exec("CREATE TABLE a (id int PRIMARY KEY, ssn int)")
	p.start("a")
	p.configureSink("field.exclude.list", "ssn")
	p.exec("INSERT INTO a VALUES (1, 1)")
	p.awaitCopy("a", allIDs, "1")
	p.exec("ALTER TABLE a RENAME COLUMN ssn TO tax")
	p.says(p.name, `the column "tax" in place of "ssn", which the sink .*-sink hides`)
	p.exec("ALTER TABLE a ADD v int NOT NULL DEFAULT 5")
	p.must("connect", "restart", p.name)
	p.exec("INSERT INTO a (id) VALUES (2)")
	p.sinkHasStopped(`lacks the fields .*ssn.*the new fields .*tax`)
	if got := p.command("capture", "verify", "--repair", "--name", p.name); !strings.Contains(got, `"tax" in place of "ssn"`) {
		fail(reported, "the repair has not refused the table:\n%s", got)
	}
	p.configureSink("field.exclude.list", "ssn,tax")
	p.await("the finding has survived", func() bool { return p.followAdvice("a") })
	p.awaitNoFinding()
	p.must("capture", "verify", "--name", p.name)
	p.awaitCopy("a", allIDs, "1 2")
	if _, err := p.sink.run("SELECT tax FROM " + p.copyOf("a")); err == nil {
		fail(equal, "the sink has written the renamed column")
	}
}

// sinkHasStopped waits until the task of the sink has failed with an error that matches an expression.
func (p *pipeline) sinkHasStopped(expression string) {
	p.await("the sink has stopped", func() bool {
		_, status := p.worker.call("GET", "/connectors/"+p.name+"-sink/status", nil)
		return regexp.MustCompile(expression).MatchString(status)
	})
}

// No snapshot sends a secret that a migration has taken out of the reach of the sink's setting, and the source reports each such migration.
func (p *pipeline) exposingMigrations() {
	p.exec("CREATE TABLE a (id int PRIMARY KEY, ssn int); INSERT INTO a VALUES (1, 1)")
	p.exec("CREATE TABLE b (id int PRIMARY KEY, pin int); INSERT INTO b VALUES (1, 1)")
	p.exec("CREATE TABLE _next (id int PRIMARY KEY, tax int); INSERT INTO _next VALUES (1, 1)")
	p.startSource("a,b,c", "table.required.list=")
	f := &fanOut{pipeline: p}
	defer f.deleteSinks()
	f.createJDBCSink("all", "${source.table}", mirroring+"field.exclude.list=ssn,"+f.topicOf("b")+":pin", "a", "b", "c")
	p.exec("ALTER TABLE b RENAME TO c; DROP TABLE a; ALTER TABLE _next RENAME TO a")
	p.says(p.name, `\.c has the column "pin", which the sink`)
	p.says(p.name, `\.a [^.]* in place of "ssn"`)
	p.await("no snapshot is left", func() bool { return p.worker.explain(p.name).copied() })
	if records, _ := f.client("consume", f.topicOf("a")); strings.Contains(records, `"tax":1`) {
		fail(equal, "the table was sent again:\n%s", records)
	}
}

// Handmade copies replace two tables before the source has listed the catalog for a new sink. One is named like gh-ost's.
func (p *pipeline) exposingCopies() {
	for table, copied := range map[string]string{"a": "_a_gho", "b": "staged"} {
		p.exec("CREATE TABLE %s (id int PRIMARY KEY, ssn int); INSERT INTO %[1]s VALUES (1, 1)", table)
		p.exec("CREATE TABLE %s (id int PRIMARY KEY, tax int); INSERT INTO %[1]s VALUES (1, 1)", copied)
	}
	p.startSource("a,b", "status.update.interval.ms=600000")
	p.await("the snapshot has ended", func() bool { return p.worker.explain(p.name).copied() })
	f := &fanOut{pipeline: p}
	defer f.deleteSinks()
	f.createJDBCSink("all", "${source.table}", mirroring+"field.exclude.list=ssn", "a", "b")
	p.exec("RENAME TABLE a TO _a_del, _a_gho TO a; RENAME TABLE b TO former, staged TO b")
	for _, table := range []string{"a", "b"} {
		p.says(p.name, `\.`+table+` [^.]* in place of "ssn"`)
		p.await("no snapshot is left", func() bool { return p.worker.explain(p.name).copied() })
		if records, _ := f.client("consume", f.topicOf(table)); strings.Contains(records, `"tax":1`) {
			fail(equal, "the table was sent again:\n%s", records)
		}
	}
}

// A rename precedes the next poll of the catalog. A snapshot that runs stops at it, and a request for one does not clear its finding.
func (p *pipeline) renamesBetweenPolls() {
	p.exec("CREATE TABLE a (id int PRIMARY KEY, ssn int); INSERT INTO a VALUES (1, 1); CREATE TABLE b (LIKE a INCLUDING ALL)")
	p.start("a,b", "table.poll.interval.ms=3600000")
	p.configureSink("field.exclude.list", "ssn")
	p.exec("ALTER TABLE b RENAME ssn TO tax")
	if got := p.command("capture", "copy", p.name+".b", "--name", p.name); !strings.Contains(got, "repeat the command") {
		fail(reported, "the snapshot was not refused:\n%s", got)
	}
	writer := p.source.connect()
	defer writer.close()
	p.execOn(writer, "BEGIN; UPDATE a SET ssn = 2") // the snapshot waits for it
	p.must("connect", "set", p.name, `signal.list=[{"id":9000000000000000,"type":"execute-snapshot","data":{"data-collections":[".*\\.a"]}}]`)
	p.await("the snapshot is planned", func() bool { return strings.Contains(p.worker.explain(p.name).text, "9000000000000000") })
	p.execOn(writer, "ALTER TABLE a RENAME ssn TO tax; COMMIT")
	p.says(p.name, `\.a has the column "tax"`)
	p.says(p.name, `\.b has the column "tax"`)
	if records, _ := (&fanOut{pipeline: p}).client("consume", p.name+"."+p.name+".a"); strings.Contains(records, `"tax":2`) {
		fail(equal, "the table was sent again:\n%s", records)
	}
}

// A second source has renamed its topic to one that looks like another table of the first. A repair keeps its rows.
func (p *pipeline) renamedTopic() {
	p.exec("CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (1, 1)")
	p.startSource("a")
	second := *p
	second.name += "eu"
	second.source = p.newEndpoint(p.t, p.from, second.name)
	defer second.source.close()
	defer p.worker.call("DELETE", "/connectors/"+second.name, nil)
	second.exec("CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (2, 2)")
	f := &fanOut{pipeline: p}
	defer f.deleteSinks()
	second.startSource("a", "transforms=r", "transforms.r.type=RegexRouter", "transforms.r.regex=.*a", "transforms.r.replacement="+f.topicOf("v1"))
	f.createJDBCSink("all", "${source.table}", mirroring, "a", "v1")
	hasBothRows := func() bool {
		ids, _ := p.sink.run("SELECT id FROM a") // the table may not exist yet
		return len(ids) == 2
	}
	p.await("both rows have arrived", hasBothRows)
	if out := p.command("capture", "verify", "--repair", "--name", p.name); !hasBothRows() || !strings.Contains(out, "may also write") {
		fail(equal, "the repair has not kept the row of the second source:\n%s", out)
	}
}

// An excluded work column takes the place of a published one.
func (p *pipeline) swappedColumn() {
	p.exec("CREATE TABLE a (id int PRIMARY KEY, v int, v_work bigint); INSERT INTO a VALUES (1, 1, 1), (2, 2, 2)")
	p.start("a", "column.exclude.list=.*_work")
	p.awaitEqual(plain("a"))
	p.exec("ALTER TABLE a DROP v; ALTER TABLE a RENAME COLUMN v_work TO v; UPDATE a SET v = 9 WHERE id = 1")
	p.says(p.name, "no longer matches the former name")
	p.await("verify names the column", func() bool {
		return strings.Contains(p.command("capture", "verify", "--name", p.name), "former name or type: v.")
	})
	p.configure(p.name, "column.exclude.list", "")
	p.must("capture", "verify", "--repair", "--name", p.name)
	p.awaitEqual(plain("a"))
}

// A stale row fails the task. The sink also has the topic of a dropped table, and the settings of a transform that it does not use.
// Neither keeps a repair from deleting that row.
func (p *pipeline) failedSink() {
	const table = "CREATE TABLE %s (id int PRIMARY KEY, v int UNIQUE); INSERT INTO %[1]s VALUES (%d, 1)"
	p.exec(table, "a", 1)
	p.exec(table, "b", 1)
	p.execOn(p.sink, table, p.copyOf("a"), 2)
	p.start("a,b")
	p.await("the snapshot has ended", func() bool { return p.worker.explain(p.name).copied() })
	p.exec("DROP TABLE b")
	p.configureSink("collection.name.format", p.copyOf("${source.table}"))
	p.configureSink("transforms.unused.delete.handling.mode", "drop")
	p.verifyFailsWith(`extra      ["2"]`, "A task of the sink had failed")
	p.must("capture", "verify", "--repair", "--name", p.name)
	p.restartSink()
	p.exec("INSERT INTO a VALUES (3, 3)")
	p.awaitEqual(plain("a"))
}

// Whether a row that only the sink has is a difference depends on what the transforms do to a deletion.
func (p *pipeline) keptDeletions() {
	p.exec("CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (1, 1)")
	p.start("a")
	p.awaitEqual(plain("a"))
	p.execOn(p.sink, "INSERT INTO %s VALUES (2, 2)", p.copyOf("a"))
	p.configureSink("transforms.row.type", "ExtractNewRecordState")
	p.configureSink("transforms", "row")
	p.verifyFailsWith(`extra      ["2"]`)
	p.configureSink("transforms.row.delete.tombstone.handling.mode", "drop")
	p.must("capture", "verify", "--repair", "--name", p.name)
	p.awaitCopy("a", allIDs, "1 2")
}

func (p *pipeline) keyBecomesUUID() {
	p.exec("CREATE TABLE a (id char(32) PRIMARY KEY, v int); INSERT INTO a VALUES ('123e4567e89b42d3a456426614174000', 1)")
	t := plain("a")
	p.start("a")
	p.awaitEqual(t)
	p.alterColumn(t, &migratedColumn{kind("uuid", textForm, ""), "id", true}, "TYPE uuid USING id::uuid")
	p.manual = !p.source.isPostgres()
	p.awaitEqual(t)
	p.awaitNoFinding()
}

func (p *pipeline) unloggedRemovals() {
	p.exec(`CREATE TABLE a (id int PRIMARY KEY, v int) PARTITION BY LIST (id); CREATE TABLE b (LIKE a INCLUDING ALL);
		CREATE TABLE a1 PARTITION OF a FOR VALUES IN (1); CREATE TABLE a2 PARTITION OF a DEFAULT;
		INSERT INTO a VALUES (1, 1), (2, 2); INSERT INTO b TABLE a`)
	p.start("a,b")
	p.awaitEqual(plain("a"), plain("b"))
	p.exec("TRUNCATE a1; ALTER TABLE b ALTER id TYPE int USING id + 100")
	p.manual = true
	p.awaitEqual(plain("a"), plain("b"))
	p.awaitNoFinding()
}

func (p *pipeline) lossyValues() {
	p.exec(`CREATE TABLE a (id int PRIMARY KEY, v numeric, grid int[], at timestamp, bits varbit, g int GENERATED ALWAYS AS (id) STORED);
		INSERT INTO a VALUES (1, 'NaN', '{{1},{2}}', '294276-01-01', '01')`)
	p.start("a", "varbit.handling.mode=bits")
	p.sinkHasStopped("could not convert or fetch the values of v, grid, at, bits")
	p.configureSink("lost.values.handling.mode", "write")
	p.says(p.name, "length of a bit string")
	p.await("the generated column is named", func() bool {
		return strings.Contains(p.worker.explain(p.name).text, "Records lack the generated columns "+p.name+".a.g,")
	})
	p.verifyFailsWith(`lossy      ["1"]  v, grid, at, bits`, "does not capture these columns: g.")
	p.execOn(p.sink, "ALTER TABLE %s ADD g int", p.copyOf("a"))
	p.verifyFailsWith("which were not compared: g.")
	p.must("connect", "restart", p.name)
	p.exec("UPDATE a SET v = 1, grid = NULL, at = NULL, bits = NULL")
	p.awaitEqual(plain("a"))
	p.await("the finding has survived", func() bool { return p.followAdvice("a") })
	p.awaitNoFinding()
}

// A composite type is unknown to the source. The column stops the sink at its first value, in a change and in a snapshot.
func (p *pipeline) unknownType() {
	p.exec("CREATE TYPE pair AS (x int, y int); CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (1, 1)")
	p.start("a")
	p.exec("ALTER TABLE a ADD at pair; INSERT INTO a VALUES (2, 2)")
	p.awaitEqual(plain("a"))
	p.exec("UPDATE a SET at = (1, NULL) WHERE id = 1")
	p.sinkHasStopped("could not convert or fetch the values of at")
	p.says(p.name, `\.a lacks values`)
	p.exec("ALTER TABLE a ADD flag int NOT NULL DEFAULT 1")
	p.await("an automatic snapshot has marked the row", func() bool {
		return slices.ContainsFunc((&fanOut{pipeline: p}).rawRecords(), func(r *kgo.Record) bool {
			isLost := func(h kgo.RecordHeader) bool { return h.Key == "__millrace.lost" }
			return strings.Contains(string(r.Value), `"op":"r"`) && slices.ContainsFunc(r.Headers, isLost)
		})
	})
	p.configure(p.name, "include.unknown.datatypes", "true")
	p.configureSink("lost.values.handling.mode", "skip")
	p.await("the finding has survived", func() bool { return p.followAdvice("a") })
	p.awaitCopy("a", "SELECT convert_from(at, 'UTF8') FROM %s WHERE id = 1", "(1,)")
	p.awaitNoFinding()
}

// inexact returns the test of a default of Debezium that changes a value. Its finding outlasts the task, and any snapshot with that default.
func inexact(sqlType, value, key, lossy, exact string) func(*pipeline) {
	return func(p *pipeline) {
		p.exec("CREATE TABLE a (id int PRIMARY KEY, v %s); CREATE TABLE b (id int PRIMARY KEY, v %[1]s)", sqlType)
		p.exec("INSERT INTO a VALUES (1, %s)", value)
		p.start("a,b", key+"="+lossy)
		p.sinkHasStopped("could not convert or fetch the values of v")
		p.configureSink("lost.values.handling.mode", "write")
		p.exec("INSERT INTO b VALUES (1, %s)", value)
		p.says(p.name, key+"="+exact)
		p.says(p.name, `\.a lacks values`)
		p.says(p.name, `\.b lacks values`)
		p.verifyFailsWith(`lossy      ["1"]  v`, "2 of 2 tables")
		p.configure(p.name, key, exact)
		p.manual = true
		p.awaitEqual(plain("a"), plain("b"))
		p.awaitNoFinding()
	}
}

// A table without a key does not stop the others.
func (p *pipeline) keylessTable() {
	p.exec("CREATE TABLE a (id int PRIMARY KEY, v int); CREATE TABLE b (id int, v int); INSERT INTO b VALUES (1, 1), (2, 2)")
	if p.source.isPostgres() {
		p.exec("ALTER TABLE b REPLICA IDENTITY FULL")
	}
	p.start("a,b")
	p.exec("DELETE FROM b WHERE id = 1; UPDATE b SET v = 3")
	p.says(p.name+"-sink", "_b lacks changes.*no key")
	p.exec("INSERT INTO a VALUES (1, 1)")
	p.awaitEqual(plain("a"))
	p.restartSink()
	p.says(p.name+"-sink", "_b lacks changes.*no key")
	p.verifyFailsWith("no primary key", "1 of 2 tables")
	p.exec("ALTER TABLE b ADD PRIMARY KEY (id)")
	p.says(p.name, "The primary key of")
	p.must("capture", "verify", "--repair", "--name", p.name)
	p.awaitEqual(plain("b"))
	p.sinkStopsSaying("lacks changes")
	p.awaitNoFinding()
}

func (p *pipeline) unwritableRecords() {
	p.exec(`CREATE TABLE a (id varchar(9) PRIMARY KEY, v text); INSERT INTO a VALUES ('1', 'a\0b'), ('2', ''), ('3\0x', '')`)
	p.start("a")
	p.says(p.name+"-sink", "_a lacks changes.*NUL")
	p.verifyFailsWith(" 2 differences", `missing    ["1"]`, `missing    ["3\x00x"]`)
	p.exec("UPDATE a SET id = LEFT(id, 1), v = 'ab'")
	p.awaitEqual(plain("a"))
	p.must("capture", "verify", "--repair", "--name", p.name)
	p.sinkStopsSaying("lacks changes")
}

// By default a NUL character stops the sink. The records that errors.tolerance skips leave findings.
func (p *pipeline) refusedRecords() {
	sink := p.name + "-sink"
	p.exec(`CREATE TABLE a (id int PRIMARY KEY, v text)`)
	p.start("*")
	p.configureSink("unwritable.record.handling.mode", "")
	p.exec(`INSERT INTO a VALUES (1, 'a\0b')`)
	p.says(sink, "NUL character.*unwritable.record.handling.mode=skip")
	p.configureSink("errors.tolerance", "all")
	p.exec("CREATE TABLE b AS SELECT 1 AS id, 2 AS v; ALTER TABLE b ADD PRIMARY KEY (id)")
	p.says(sink, "(?s)_a lacks changes.*_b lacks changes")
	p.configureSink("errors.tolerance", "none")
	p.verifyFailsWith(`missing    ["1"]`, "2 of 2 tables")
	p.says(sink, "lacks changes")
	p.exec("UPDATE a SET v = 'ab'")
	p.must("capture", "verify", "--repair", "--name", p.name)
	p.awaitEqual(plain("a"), plain("b"))
	p.sinkStopsSaying("lacks changes")
	p.awaitNoFinding()
}

// PostgreSQL 18 refuses updates while the replica identity has a generated column that is not published.
func (p *pipeline) generatedIdentity() {
	const table = `CREATE TABLE %s (id int PRIMARY KEY, v int, g int NOT NULL GENERATED ALWAYS AS (-id) STORED);
		CREATE UNIQUE INDEX %[1]s_g ON %[1]s (id, g); INSERT INTO %[1]s VALUES (1, 1), (2, 2)`
	p.exec(table, "a")
	p.start("a", "table.poll.interval.ms=3600000", "replica.identity.autoset.values="+p.name+".a:INDEX a_g")
	if identity, err := p.source.run("SELECT relreplident FROM pg_class WHERE relname = 'a'"); err != nil || identity[0] != "i" {
		fail(harmless, "the replica identity is %v: %v", identity, err)
	}
	p.exec("UPDATE a SET v = 3; DELETE FROM a WHERE id = 1")
	t := plain("a")
	t.columns = append(t.columns, &migratedColumn{name: "g"})
	p.awaitEqual(t)
}

// The sink's table comes from a dump of the source, and a second connector writes to it. A repair harms neither kind of row.
func (p *pipeline) preloadedSharedTable() {
	const dump = `CREATE TABLE %s (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v numeric); INSERT INTO %[1]s (v) VALUES ('NaN')`
	p.exec(dump, "a")
	p.execOn(p.sink, dump, "shared")
	p.exec("CREATE TABLE b (id int PRIMARY KEY, v numeric); INSERT INTO a (v) VALUES (2)")
	p.startSource("a,b", "snapshot.mode=no_data")
	f := &fanOut{pipeline: p}
	defer f.deleteSinks()
	f.createJDBCSink("first", "shared", mirroring, "a")
	f.createJDBCSink("second", "shared", mirroring, "b")
	rows := func() string {
		all, err := p.sink.run("SELECT CONCAT(id, '=', v) FROM shared ORDER BY id")
		check(err)
		return strings.Join(all, " ")
	}
	p.exec("INSERT INTO b VALUES (9, 9)")
	p.await("the second sink has written", func() bool { return rows() == "1=NaN 9=9" })
	out := p.command("capture", "verify", "--repair", "--name", p.name, "--sink", p.name+"-first")
	if got := rows(); got != "1=NaN 2=2 9=9" {
		fail(equal, "the repair has left %s:\n%s", got, out)
	}
}
