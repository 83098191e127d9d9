package connect

import (
	"context"
	"strings"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/connecttest"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// changingSource is a JDBC source whose settings a test can change.
type changingSource struct {
	*sourceTask
	changed map[string]string
}

func newChangingSource(t *testing.T, db anyDatabase, settings string) *changingSource {
	s, class, log := &changingSource{}, jdbc.Source, &taskLog{TB: t}
	class.Open = func(ctx context.Context, c sdk.Config, host *sdk.SourceContext) (sdk.SourceTask, error) {
		for key, value := range s.changed {
			c = c.With(key, value)
		}
		return jdbc.Source.Open(ctx, c, host)
	}
	s.sourceTask = &sourceTask{connecttest.NewSource(log, class, db.settings("poll.interval.ms=0;"+settings)), log, settings}
	return s
}

// change stops the task. The next one has these settings.
func (s *changingSource) change(settings string) {
	s.restart()
	s.changed = pairs(settings)
}

func testPositionsStayWithTheirTable(t *testing.T, db anyDatabase) {
	_, isPostgres := db.(*database)
	run := func(statements string) {
		if !isPostgres { // MySQL keeps the time of a table's creation in whole seconds
			db.exec("DO SLEEP(1.01)")
			statements = strings.ReplaceAll(statements, " RESTART IDENTITY", "")
		}
		for statement := range strings.SplitSeq(statements, "; ") {
			db.exec(statement)
		}
	}
	const columns = " (id serial PRIMARY KEY, v varchar(9), old int)"
	db.exec("CREATE TABLE t" + columns)
	db.exec("INSERT INTO t (v) VALUES ('a'), ('b')")
	table := newChangingSource(t, db, "mode=incrementing; table.whitelist=t")
	table.expect("a b")
	for _, step := range []struct{ statements, want string }{
		{"CREATE TABLE n (id serial PRIMARY KEY, added int, v varchar(9)); INSERT INTO n (v) VALUES ('a'), ('b'), ('c'); DROP TABLE t; " +
			"ALTER TABLE n RENAME TO t", "c"},
		{"DROP TABLE t; CREATE TABLE t" + columns + "; INSERT INTO t (v) VALUES ('d'), ('e'), ('f'), ('g')", "d e f g"},
		{"TRUNCATE t RESTART IDENTITY; INSERT INTO t (v) VALUES ('h'), ('i')", "h i"},
		{"UPDATE t SET v = 'changed'; DELETE FROM t WHERE id = 2; INSERT INTO t (v) VALUES ('j')", "j"},
	} {
		table.restart()
		run(step.statements)
		table.expect(step.want)
	}

	// The table of a dump is empty for a while.
	table.restart()
	run("CREATE TABLE dump AS SELECT * FROM t; DROP TABLE t; CREATE TABLE t" + columns)
	table.expect("")
	db.exec("INSERT INTO t SELECT * FROM dump")
	table.expect("")

	// The witnesses of a new table are stored, and its offset is not.
	db.exec("CREATE TABLE c" + columns)
	db.exec("INSERT INTO c (v) VALUES ('k'), ('l'), ('m')")
	crashing := newChangingSource(t, db, "mode=incrementing; table.whitelist=c")
	crashing.expect("k l m")
	crashing.restart()
	run("DROP TABLE c; CREATE TABLE c" + columns + "; INSERT INTO c (v) VALUES ('n')")
	crashing.expect("n")
	crashing.Crash()
	db.exec("INSERT INTO c (v) VALUES ('o'), ('p'), ('q')")
	crashing.expect("n o p q")

	run("CREATE TABLE u" + columns + "; INSERT INTO u (v) VALUES ('w'), ('x'), ('y'), ('z')")
	query := newChangingSource(t, db, "mode=incrementing; incrementing.column.name=id; topic.prefix=q; query=SELECT id, v FROM t")
	query.expect("changed j")
	query.change("query=SELECT old, v, id FROM t")
	query.expect("")
	query.change("query=SELECT id, v FROM u")
	query.expect("w x y z")
	query.restart()
	query.expect("")

	// The newest rows change after they were read, just before a migration.
	table.restart()
	db.exec("INSERT INTO t (id, v) VALUES (10, 'new'), (11, 'new'), (12, 'new'), (13, 'new'), (14, 'new'), (15, 'new'), (16, 'new'), " +
		"(17, 'new'), (18, 'new'), (19, 'new')")
	table.expect(strings.TrimSpace(strings.Repeat("new ", 10)))
	table.restart()
	table.expect("")
	run("UPDATE t SET v = 'paid' WHERE id >= 10; CREATE TABLE n" + columns + "; INSERT INTO n SELECT * FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t")
	table.expect("")
}

func testPositionsKeepTheirLocalTime(t *testing.T, db anyDatabase) {
	kind := "datetime"
	if _, isPostgres := db.(*database); isPostgres {
		kind = "timestamp"
	}
	db.exec("CREATE TABLE t (at " + kind + " NOT NULL, v varchar(9))")
	db.exec("INSERT INTO t VALUES ('2020-06-15 09:00', 'a'), ('2020-06-15 10:00', 'b')")
	s := newChangingSource(t, db, "mode=timestamp; timestamp.column.name=at; db.timezone=UTC")
	s.expect("a b")
	s.change("db.timezone=Europe/Berlin")
	db.exec("INSERT INTO t VALUES ('2020-06-15 10:01', 'c')")
	s.expect("c")
	s.change("db.timezone=America/New_York")
	s.expect("")

	// Another origin stores the offset again without a row.
	s.change("db.timezone=Asia/Tokyo")
	if kind == "datetime" {
		db.exec("DO SLEEP(1.01)")
	}
	for _, statement := range []string{"CREATE TABLE n AS SELECT * FROM t", "DROP TABLE t", "ALTER TABLE n RENAME TO t"} {
		db.exec(statement)
	}
	if kind == "timestamp" {
		db.exec("ALTER TABLE t ALTER at SET NOT NULL")
	}
	s.expect("")
	s.restart()
	db.exec("INSERT INTO t VALUES ('2020-06-15 10:02', 'd')")
	s.expect("d")
}
