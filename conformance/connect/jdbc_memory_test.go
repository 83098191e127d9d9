package connect

import (
	"errors"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
)

const byID = "mode=incrementing; incrementing.column.name=id; table.whitelist=t; topic.prefix=a; transaction.wait.max.ms=0"

// expectLargeRows has a source read 40 rows of 600 kB or more, and then one that needs more than 8 MiB.
func expectLargeRows(t *testing.T, s *sourceTask, addLarger func(), words ...string) {
	s.Memory.Max = 8 << 20
	s.Poll(40)
	if s.Quiet(); s.Memory.Peak() < 3_000_000 || s.Memory.Reserved() != 0 {
		t.Errorf("%d bytes were reserved at most, and %d stay", s.Memory.Peak(), s.Memory.Reserved())
	}
	addLarger()
	err := s.Err()
	if !errors.Is(err, sdk.ErrTooLarge) || errors.Is(err, sdk.ErrRetriable) {
		t.Errorf("a row beyond the limit: %v", err)
	}
	mentions(t, err.Error(), append(words, "memory.budget.bytes", "without the large column")...)
}

func testPostgresLargeRows(t *testing.T, db *database) {
	db.exec("CREATE TABLE t (v text, id int PRIMARY KEY); GRANT SELECT ON t TO PUBLIC")
	db.exec("INSERT INTO t SELECT repeat('x', 600000 + i * 20000), i FROM generate_series(1, 40) i")
	addLarger := func() { db.exec("INSERT INTO t VALUES (repeat('x', 20000000), 4711)") }
	expectLargeRows(t, db.source(byID), addLarger, `"t"`, `id="4711"`)
}

// The server's max_allowed_packet bounds a value, and not a row.
func testMySQLLargeRows(t *testing.T, db *mysqlDatabase) {
	for parameter, which := range map[string]string{"useCompression=false": `row after "40"`, "useCompression=true": `id="4711"`} {
		db.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id INT PRIMARY KEY, a LONGTEXT, b LONGTEXT, c LONGTEXT)")
		db.exec(`INSERT INTO t (id, a) WITH RECURSIVE n (i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 40)
			SELECT i, REPEAT('x', 600000) FROM n`)
		addLarger := func() { db.exec("INSERT INTO t SELECT 4711, a, a, a FROM t WHERE id = 1") }
		expectLargeRows(t, db.source(byID, parameter), addLarger, `"t"`, which)
	}
}

func testMySQLInvisibleKey(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE t (id INT AUTO_INCREMENT INVISIBLE PRIMARY KEY, v INT, other INT INVISIBLE); INSERT INTO t VALUES (7), (8)")
	for _, column := range []string{"", "ID"} {
		s := db.source("mode=incrementing; table.whitelist=t; topic.prefix=a; incrementing.column.name=" + column)
		if got := s.Poll(2)[1].Value.Text(); got != `{"v":8,"id":2}` {
			t.Errorf("the second row is %s", got)
		}
		s.restart()
		s.expect("")
	}
}

func testMySQLSignal(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE t (id INT PRIMARY KEY)")
	db.exec(`CREATE TRIGGER odd BEFORE INSERT ON t FOR EACH ROW
		IF NEW.id = 2 THEN SIGNAL SQLSTATE '45000' SET MYSQL_ERRNO = 30001, MESSAGE_TEXT = 'even'; END IF`)
	db.sink(upsertByID).rejects(jsonRows(t, "t", `{"id":1}`, `{"id":2}`, `{"id":3}`), "even", `id="2"`)
	db.expect("SELECT id FROM t", "(1) (3)")
}
