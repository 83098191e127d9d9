package connect

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	sdk "github.com/millrace-io/millrace/connect"
)

// Each type goes through the source, and through the sink into a table of the same shape and into a new one.
func testMySQLTypes(t *testing.T, db *mysqlDatabase) {
	columns := [][3]string{
		{"TINYINT(1)", "2", "int8 2"}, {"TINYINT UNSIGNED", "255", "int16 255"}, {"SMALLINT UNSIGNED", "65535", "int32 65535"},
		{"MEDIUMINT", "-8388608", "int32 -8388608"}, {"INT UNSIGNED", "4294967295", "int64 4294967295"}, {"INT(4) ZEROFILL", "8", "int64 8"},
		{"BIGINT UNSIGNED", "9223372036854775807", "int64 9223372036854775807"}, {"DECIMAL(30,2)", "-1.5", `bytes "/2o="`},
		{"DECIMAL(40,30)", "0.000000012345678901234567890123", `bytes "Ap1Ctk52cUJEyw=="`},
		{"FLOAT", "1.2345678", "float 1.2345678"}, {"DOUBLE", "1e300", "double 1.0E300"}, {"BIT(1)", "1", "int8 1"}, {"BIT(1)", "0", "int8 0"},
		{"BIT(9)", "257", `bytes "AQE="`}, {"YEAR", "1971", "int32 365"}, {"DATE", "'1000-01-01'", "int32 -354285"},
		{"TIME(3)", "'24:00:00'", "int32 86400000"}, {"DATETIME(3)", "'9999-12-31 23:59:59.999'", "int64 253402300799999"},
		{"TIMESTAMP NULL", "'1970-01-01 00:00:01'", "int64 1000"}, {"CHAR(3)", "''", `string ""`}, {"VARCHAR(3)", "'é'", `string "é"`},
		{"TEXT CHARACTER SET utf8mb4", `'😀\\'';?'`, `string "😀\\';?"`}, {"BLOB", "X'00ff27'", `bytes "AP8n"`}, {"BLOB", "''", `bytes ""`},
		{"ENUM('2','1')", "'1'", `string "1"`}, {"SET('a','b')", "'a,b'", `string "a,b"`}, {"JSON", "'[1]'", `string "[1]"`},
	}
	var declared, values, same []string
	for i, c := range columns {
		declared, values = append(declared, fmt.Sprintf("c%d %s", i, c[0])), append(values, c[1])
		same = append(same, fmt.Sprintf("t.c%d <=> twin.c%[1]d", i))
	}
	db.exec("CREATE TABLE t (" + strings.Join(declared, ",") + "); CREATE TABLE twin LIKE t")
	db.exec("INSERT INTO t VALUES (" + strings.Join(values, ",") + "); INSERT INTO t VALUES ()")
	const once = "mode=bulk; poll.interval.ms=3600000; table.whitelist="
	records := db.source(once + "t").Poll(2)
	for i, v := range records[0].Value.StructFields() {
		if got := fmt.Sprintf("%s %s", v.Type(), v.AppendJSON(nil)); got != columns[i][2] {
			t.Errorf("%s is %s, want %s", columns[i][0], got, columns[i][2])
		}
	}
	for _, table := range []string{"twin", "made"} {
		db.sink("auto.create=true; table.name.format="+table).
			Put(sdk.SinkRecord{Record: records[0].Record}, sdk.SinkRecord{Record: records[1].Record})
	}
	db.expect("SELECT count(*) FROM t JOIN twin ON "+strings.Join(same, " AND "), "(2)")
	for i, r := range db.source(once + "made").Poll(2) {
		if got, want := string(r.Value.AppendJSON(nil)), string(records[i].Value.AppendJSON(nil)); got != want {
			t.Errorf("the new table has %s, want %s", got, want)
		}
	}
}

func testMySQLUnreadable(t *testing.T, db *mysqlDatabase) {
	db.exec("SET sql_mode = ALLOW_INVALID_DATES")
	for _, c := range [][3]string{
		{"DATE", "'2023-02-29'", "not a date"},
		{"BIGINT UNSIGNED", "9223372036854775808", "DECIMAL(20)"}, {"TIME", "'-01:00:00'", "CHAR"}, {"TIME", "'838:00:00'", "CHAR"},
		{"DATETIME", "'2020-00-05'", "zeroDate"}, {"TIMESTAMP", "0", "zeroDate"}, {"YEAR", "0", "zeroDate"}, {"DATE", "0", "zeroDate"},
	} {
		db.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (v " + c[0] + " NOT NULL, id INT PRIMARY KEY); INSERT INTO t VALUES (" + c[1] + ", 7)")
		mentions(t, db.source("mode=bulk").Err().Error(), `"t"`, `column "v"`, `id="7"`, c[2])
	}
	db.source("mode=bulk; poll.interval.ms=3600000", "zeroDateTimeBehavior=ROUND").expect("-719162")
	s := db.source("mode=bulk; poll.interval.ms=3600000", "zeroDateTimeBehavior=convertToNull")
	s.expect("null")
	mentions(t, s.log.String(), "a zero date is sent as null")
}

func testMySQLUnknownZone(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE t (wall DATETIME NOT NULL, at TIMESTAMP NOT NULL, v INT); INSERT INTO t VALUES ('2024-01-01', '2024-01-01', 1);
		SET GLOBAL time_zone = '-05:00'`)
	defer db.exec("SET GLOBAL time_zone = DEFAULT")
	const byTime = "mode=timestamp; timestamp.column.name="
	db.source(byTime + "wall").expect("1")
	db.exec("ALTER TABLE t MODIFY wall DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP")
	mentions(t, db.source(byTime+"wall").Err().Error(), "-5h", "set db.timezone=UTC")
	for _, settings := range []string{"at", "wall; db.timezone=UTC", "wall; db.timezone=GMT-05:00"} {
		db.source(byTime + settings).expect("1")
	}
}

func testMySQLReplica(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE t (id SERIAL, at TIMESTAMP NOT NULL, v INT); INSERT INTO t VALUES (1, '2024-01-01', 1); SET GLOBAL read_only = ON`)
	defer db.exec("SET GLOBAL read_only = OFF")
	const byTime = "mode=timestamp; timestamp.column.name=at; "
	for _, settings := range []string{"mode=incrementing", "mode=incrementing; timestamp.delay.interval.ms=1", byTime} {
		mentions(t, db.source(settings).Err().Error(), "replica", "missed.rows.handling.mode=warn")
	}
	for _, settings := range []string{"missed.rows.handling.mode=warn", "transaction.wait.max.ms=0", "timestamp.delay.interval.ms=1",
		"mode=bulk; poll.interval.ms=3600000"} {
		db.source(byTime + settings).expect("1")
	}
}

// Berlin had 02:30 twice in this night. One of the two offsets differs from the session's, whatever the season.
func testMySQLZones(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE t (v TIMESTAMP NOT NULL, wall DATETIME NOT NULL); CREATE TABLE twin LIKE t;
		INSERT INTO t VALUES ('2024-10-27 00:30:00', '2024-07-01 02:00:00')`)
	const berlin = "db.timezone=Europe/Berlin; table.whitelist=t; mode=timestamp; timestamp.column.name="
	s := db.source(berlin + "V")
	s.expect("1729989000000")
	s.restart()
	db.exec("INSERT INTO t VALUES ('2024-10-27 01:30:00', '2025-01-01 01:00:00')")
	s.expect("1729992600000")

	s, k := db.source(berlin+"wall"), db.sink("db.timezone=Europe/Berlin; table.name.format=twin")
	for _, r := range s.Poll(2) {
		if wall, _ := r.Value.Field("wall"); wall.Int()%86_400_000 != 0 {
			t.Errorf("%v is not midnight in UTC", wall)
		}
		k.Put(sdk.SinkRecord{Record: r.Record})
	}
	mentions(t, s.log.String(), "is not db.timezone")
	db.expect("SELECT * FROM twin", db.read("SELECT * FROM t"))
	db.exec("DELETE FROM twin")
	k.Put(jsonRows(t, "t", `{"v":"2024-07-01 02:00:00","wall":"2024-07-01T00:00:00Z"}`)...)
	db.expect("SELECT * FROM twin", "(2024-07-01 00:00:00,2024-07-01 02:00:00)")
	mentions(t, db.source(berlin+"wall,v").Err().Error(), "name columns of one type")
	mentions(t, db.source("table.whitelist=t; mode=incrementing; incrementing.column.name=v").Err().Error(), "mode=timestamp")
}

// A new task reads each row, so each position is stored and compared.
func testMySQLPositions(t *testing.T, db *mysqlDatabase) {
	for _, c := range [][3]string{
		{"incrementing", "DECIMAL(30)", "(1, 100000000000000000001, 0), (2, 100000000000000000002, 0), (3, 100000000000000000003, 0)"},
		{"incrementing", "VARCHAR(9)", `(1, '10', 0), (2, '9\\''', 0), (3, 'é', 0)`},
		{"timestamp+incrementing", "INT", "(1, 5, 0), (2, 1, 20200101), (3, NULL, 20200101)"},
	} {
		db.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (v INT, id " + c[1] + ", at DATETIME NOT NULL); INSERT INTO t VALUES " + c[2])
		s := db.source("incrementing.column.name=ID; timestamp.column.name=at; query.suffix=LIMIT 1; poll.interval.ms=3600000; mode="+c[0],
			"zeroDateTimeBehavior=CONVERT_TO_NULL", "sessionVariables=sql_mode='ANSI,TRADITIONAL,NO_BACKSLASH_ESCAPES'")
		for _, want := range []string{"1", "2", "3", ""} {
			s.expect(want)
			s.restart()
		}
	}
}

func testMySQLTables(t *testing.T, db *mysqlDatabase) {
	other := db.database(t)
	other.exec("CREATE TABLE t (v SERIAL); INSERT INTO t VALUES (9); GRANT SELECT ON t TO " + db.name)
	db.exec("CREATE TABLE t (v SERIAL); INSERT INTO t VALUES (1); CREATE VIEW `a``b` AS SELECT 2 AS v")
	for settings, want := range map[string]string{
		"": "1", "table.whitelist=t": "1", "table.types=VIEW": "2", "catalog.pattern=" + other.name: "9", "table.include.list=.*t": "1",
		"table.whitelist=" + other.name + ".t": "9", "table.include.list=" + other.name + `\..*`: "9",
		"topic.prefix=q; query=SELECT v + 2 AS v FROM t WHERE '?' <> ''": "3", "transaction.isolation.mode=READ_COMMITTED": "1",
	} {
		db.source("mode=incrementing; incrementing.column.name=v;" + settings).expect(want)
	}
	db.exec("REVOKE PROCESS ON *.* FROM $db")
	mentions(t, db.source("mode=incrementing").Err().Error(), "GRANT PROCESS", "transaction.wait.max.ms=0")
	s := db.source("mode=incrementing; transaction.wait.max.ms=0")
	s.expect("1")
	s.Commit()
	if at := s.Stored(sdk.Fields{"protocol": "1", "table": db.name + ".t"}); at.Int("incrementing") != 1 {
		t.Errorf("under Confluent's name the offset is %v", at)
	}
}

// holdsBack polls for long enough to list the transactions several times.
func (s *sourceTask) holdsBack() {
	s.log.Helper()
	for end := time.Now().Add(600 * time.Millisecond); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if got := s.Quiet(); len(got) > 0 {
			s.log.Fatalf("%s: the source sent %v", s.settings, got[0].Value.Value)
		}
	}
}

func testMySQLLateRows(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE t (id SERIAL, v INT, at TIMESTAMP(3) NOT NULL DEFAULT NOW(3))")
	slow, s := db.session(), db.source("mode=incrementing")
	db.session().exec("BEGIN; SELECT * FROM t") // a reader holds nothing back
	for begin, end := range map[string]string{
		"BEGIN; INSERT INTO t (v) VALUES (1)":                                    "COMMIT",
		"XA START 'x'; INSERT INTO t (v) VALUES (1); XA END 'x'; XA PREPARE 'x'": "XA COMMIT 'x'",
	} {
		slow.exec(begin)
		db.exec("INSERT INTO t (v) VALUES (2)")
		s.holdsBack()
		slow.exec(end)
		s.expect("1 2")
	}

	// This statement has its time, and InnoDB does not know of it yet.
	db.exec("DELETE FROM t; DO GET_LOCK('gate', 0)")
	var waiting sync.WaitGroup
	waiting.Go(func() { slow.exec("BEGIN; INSERT INTO t (v) VALUES (GET_LOCK('gate', 100))") })
	db.awaitUserLock()
	db.exec("DO SLEEP(0.01); INSERT INTO t (v) VALUES (2)")
	s = db.source("mode=timestamp; timestamp.column.name=at")
	s.holdsBack()
	db.exec("DO RELEASE_LOCK('gate')")
	waiting.Wait()
	s.holdsBack()
	limited := db.source("mode=incrementing; transaction.wait.max.ms=50")
	limited.expect("2")
	mentions(t, limited.log.String(), "may be missed")
	slow.exec("COMMIT")
	s.expect("1 2")
}

// A monitor reads InnoDB's list so often that the list lacks the open transaction.
func testMySQLOldList(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE t (v SERIAL)")
	const list = "SELECT count(*) FROM information_schema.innodb_trx"
	monitor, slow, s := db.session(), db.session(), db.source("mode=incrementing")
	ctx, stop := context.WithCancel(t.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	eventually(t, "an empty list", func() bool { db.exec("DO SLEEP(0.11)"); return db.read(list) == "(0)" })
	group.Go(func() {
		for ctx.Err() == nil {
			monitor.exec(list + "; SELECT SLEEP(0.01)")
		}
	})
	slow.exec("BEGIN; INSERT INTO t VALUES ()")
	db.exec("INSERT INTO t VALUES ()")
	s.holdsBack()
	stop()
	slow.exec("COMMIT")
	s.expect("1 2")
}

// Six writers commit out of order while two sources read and restart.
func testMySQLWriters(t *testing.T, db *mysqlDatabase) {
	const writers, each = 6, 40
	db.exec("CREATE TABLE t (id SERIAL, at DATETIME(3) NOT NULL DEFAULT NOW(3))")
	var group sync.WaitGroup
	defer group.Wait()
	for i := range uint64(writers) {
		session, random := db.session(), rand.New(rand.NewPCG(i, 0))
		group.Go(func() {
			for range each {
				session.exec(fmt.Sprintf("BEGIN; INSERT INTO t VALUES (); SELECT SLEEP(%f); COMMIT", math.Pow(random.Float64(), 8)/3))
			}
		})
	}
	seen := map[*sourceTask]map[int64]bool{
		db.source("mode=incrementing"): {}, db.source("mode=timestamp+incrementing; timestamp.column.name=at"): {},
	}
	for total := 0; total < len(seen)*writers*each; {
		for s, ids := range seen {
			if len(ids) == writers*each {
				continue
			}
			for _, r := range append(s.Poll(1), s.Quiet()...) {
				id, _ := r.Value.Field("id")
				if ids[id.Int()] {
					t.Fatalf("%s: the row %v came twice", s.settings, id)
				}
				ids[id.Int()] = true
				total++
			}
			s.restart()
		}
	}
}

// The statement of a scheduled event has its time, and InnoDB does not know of it yet.
func testMySQLScheduler(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE t (v INT, at TIMESTAMP(3) NOT NULL DEFAULT NOW(3)); DO GET_LOCK('$db', 0); SET GLOBAL event_scheduler = ON;
		CREATE EVENT e ON SCHEDULE AT NOW() DO INSERT INTO t (v) VALUES (GET_LOCK('$db', 100))`)
	db.awaitUserLock()
	db.exec("DO SLEEP(0.01); INSERT INTO t (v) VALUES (2)")
	s := db.source("mode=timestamp; timestamp.column.name=at")
	s.holdsBack()
	db.exec("DO RELEASE_LOCK('$db')")
	s.expect("1 2")
}

// On this server COMMIT begins another transaction, whose snapshot would hide all later rows.
func testMySQLChainedCommits(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE t (v SERIAL); SET GLOBAL completion_type = 'CHAIN'")
	defer db.exec("SET GLOBAL completion_type = DEFAULT")
	s := db.source("mode=incrementing")
	for _, want := range []string{"1", "2"} {
		db.exec("INSERT INTO t VALUES ()")
		s.expect(want)
	}
}

// A writer is inside a stored function or a procedure. The statement has its time, and InnoDB does not know of it yet.
func testMySQLRoutines(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE t (v INT, at TIMESTAMP(3) NOT NULL DEFAULT NOW(3));
		CREATE FUNCTION gate() RETURNS INT BEGIN IF GET_LOCK('$db', 100) THEN RETURN RELEASE_LOCK('$db'); END IF; END;
		CREATE FUNCTION put() RETURNS INT BEGIN INSERT INTO t (v) VALUES (gate()); RETURN 1; END;
		CREATE PROCEDURE store() INSERT INTO t (v) VALUES (gate())`)
	slow, s := db.session(), db.source("mode=timestamp; timestamp.column.name=at")
	for _, sql := range []string{"CALL store()", "SELECT put()"} {
		t.Log(sql)
		db.exec("DO GET_LOCK('$db', 0)")
		var waiting sync.WaitGroup
		waiting.Go(func() { slow.exec(sql) })
		db.awaitUserLock()
		db.exec("DO SLEEP(0.01); INSERT INTO t (v) VALUES (2)")
		s.holdsBack()
		db.exec("DO RELEASE_LOCK('$db')")
		waiting.Wait()
		s.expect("1 2")
	}
}

// MySQL 9 refuses its lists of sessions and of transactions while any statement has a character of four bytes.
func testMySQLEmoji(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE t (v INT, at TIMESTAMP(3) NOT NULL DEFAULT NOW(3))")
	slow, s := db.session(), db.source("mode=timestamp; timestamp.column.name=at")
	for _, sql := range []string{
		"INSERT INTO t (v) VALUES (GET_LOCK('$db', 100) * CHAR_LENGTH('😀'))",
		"BEGIN; INSERT INTO t (v) VALUES (1); DO GET_LOCK('$db', 100), '😀'; COMMIT",
	} {
		t.Log(sql)
		db.exec("DO GET_LOCK('$db', 100)")
		var waiting sync.WaitGroup
		waiting.Go(func() { slow.exec(sql + "; DO RELEASE_LOCK('$db')") })
		db.awaitUserLock()
		db.exec("DO SLEEP(0.01); INSERT INTO t (v) VALUES (2)")
		s.holdsBack()
		db.exec("DO RELEASE_LOCK('$db')")
		waiting.Wait()
		s.expect("1 2")
	}
}

func (db *mysqlDatabase) awaitUserLock() {
	db.t.Helper()
	eventually(db.t, "a statement in GET_LOCK", func() bool {
		return strings.Count(db.read("SHOW PROCESSLIST"), ",User lock,") == 1
	})
}
