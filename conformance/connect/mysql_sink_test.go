package connect

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/process"
	sdk "github.com/millrace-io/millrace/connect"
)

const upsertByID = "insert.mode=upsert; pk.mode=record_value; pk.fields=id; errors.tolerance=all;"

// The server's own mode would store each of these values in a changed form.
func testMySQLRefused(t *testing.T, db *mysqlDatabase) {
	for _, c := range [][2]string{
		{"VARCHAR(2)", `"abc"`}, {"VARCHAR(2)", `"a  "`}, {"TEXT", `"😀"`}, {"TINYINT", "128"}, {"INT UNSIGNED", "-1"}, {"INT", "1.5"},
		{"INT", `"1 OR 1"`}, {"DECIMAL(5,2)", `"1.234"`}, {"DECIMAL(5,2)", `"1E-9"`}, {"DECIMAL(5,2)", "1000"}, {"DOUBLE", `"NaN"`},
		{"ENUM('a')", `"b"`}, {"JSON", `"{"`}, {"DATE", `"2023-02-29"`}, {"DATE", `"infinity"`}, {"DATE", "20101"},
		{"TIMESTAMP NULL", `"2200-01-01 00:00:00"`}, {"INT NOT NULL DEFAULT 1", "null"},
	} {
		t.Log(c)
		db.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id INT PRIMARY KEY, cell " + c[0] + ")")
		db.sink(upsertByID).rejects(jsonRows(t, "t", `{"id":1}`, `{"id":2,"cell":`+c[1]+`}`, `{"id":3}`), "table: t", "cell", `id="2"`)
		db.expect("SELECT id FROM t", "(1) (3)")
	}
	db.exec("CREATE TABLE u (id INT PRIMARY KEY, v LONGTEXT, at DATETIME, day DATE, f FLOAT, d DECIMAL(5,2))")
	large := func(id, size int) string { return fmt.Sprintf(`{"id":%d,"v":"%s"}`, id, strings.Repeat("x", size)) }
	k := db.sink(upsertByID)
	k.Put(jsonRows(t, "u", large(1, 600_000), large(2, 600_000))...)
	k.rejects(jsonRows(t, "u", large(3, 1<<20)), "max_allowed_packet")
	k.Put(jsonRows(t, "u", `{"id":4,"at":"2024-01-01 00:00:00.25","day":"2024-01-01 10:00:00","f":16777217,"d":0.125}`)...)
	mentions(t, k.log.String(), "column=at", "column=day", "column=f", "column=d ")
	db.expect("SELECT id, length(v) FROM u", "(1,600000) (2,600000) (4,)")
	db.sink(upsertByID+"trim.sensitive.log=true").rejects(jsonRows(t, "u", `{"id":5,"at":"secret"}`), "message is hidden", "key: [hidden]")
}

func testMySQLKeys(t *testing.T, db *mysqlDatabase) {
	k := db.sink(upsertByID + "auto.create=true")
	k.Put(jsonRows(t, "made", `{"id":"a","v":1}`, `{"id":"A","v":2}`, `{"id":"a ","v":3}`, `{"id":"á","v":4}`, `{"id":"a","v":5}`)...)
	db.sink(upsertByID + "insert.mode=update").Put(jsonRows(t, "made", `{"id":0,"v":9}`)...) // as numbers, all four keys are 0
	db.expect("SELECT v FROM made ORDER BY v", "(2) (3) (4) (5)")

	db.exec(`CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, mail CHAR(1) UNIQUE, v INT); CREATE TABLE loose (id INT)`)
	k.rejects(jsonRows(t, "t", `{"id":0,"mail":"a","v":1}`, `{"id":2,"mail":"a","v":2}`), "another key", `id="2"`)
	k.rejects(jsonRows(t, "t", `{"id":null,"v":3}`), "is null")
	db.expect("SELECT * FROM t", "(0,a,1)")
	mentions(t, k.Err(jsonRows(t, "loose", `{"id":1}`)...).Error(), "no primary key or unique index")
}

// The keys have the server's default collation, which ignores case.
func testMySQLKeyCollation(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE t (Id CHAR(3), n INT, v INT, PRIMARY KEY (id, n)); CREATE TABLE shop_t (id VARCHAR(3) PRIMARY KEY)")
	const upsert = "insert.mode=upsert; pk.mode=record_value; pk.fields=id,n; "
	db.sink(upsert).Put(jsonRows(t, "t", `{"id":"é","n":1,"v":1}`, `{"id":"É","n":2,"v":2}`, `{"id":"é ","n":1,"v":3}`)...)
	db.sink(upsert + "insert.mode=update").Put(jsonRows(t, "t", `{"id":"É","n":2,"v":4}`, `{"id":"x","n":2,"v":0}`)...)
	twin := jsonRows(t, "t", `{"id":"É","n":1,"v":5}`)
	for _, mode := range []string{"upsert", "update"} {
		db.sink(upsert+"insert.mode="+mode).fails(twin[0], "`t` has a row", "binary collation", "key.collation.mode=column")
	}
	db.expect("SELECT n, v FROM t ORDER BY n", "(1,3) (2,4)")
	db.sink(upsert + "key.collation.mode=column").Put(twin...)
	db.expect("SELECT n, v FROM t ORDER BY n", "(1,5) (2,4)")

	db.exec("INSERT INTO shop_t VALUES ('a'), ('b'), ('c')")
	deletion := func(id string) sdk.SinkRecord {
		key := sdk.Struct(sdk.StructOf("Key", sdk.Field{Name: "id", Schema: sdk.StringSchema}), sdk.StringValue(id))
		return sdk.SinkRecord{Record: sdk.Record{Topic: "shop.t", Key: key}}
	}
	debeziumSink(t, db, "delete.enabled=true").Put(deletion("b"), deletion("x"))
	debeziumSink(t, db, "delete.enabled=true").fails(deletion("A"), "key.collation.mode=column")
	debeziumSink(t, db, "delete.enabled=true; key.collation.mode=column").Put(deletion("C"))
	db.expect("SELECT id FROM shop_t", "(a)")
}

func testMySQLNames(t *testing.T, db *mysqlDatabase) {
	db.exec("CREATE TABLE orders (Id INT PRIMARY KEY)")
	mentions(t, db.sink("").Err(jsonRows(t, "Orders", `{"id":1}`)...).Error(), "but there is orders")
	mentions(t, db.sink("").Err(jsonRows(t, "a.b.c", `{"id":1}`)...).Error(), "table.name.format")
	k := db.sink("quote.sql.identifiers=never; auto.evolve=true; errors.tolerance=all")
	k.Put(jsonRows(t, "Orders", "{\"ID\":1,\"a`; ?'\":[1]}")...)
	k.rejects(jsonRows(t, "Orders", `{"id":2,"ID":3}`), "two fields")
	k.rejects(jsonRows(t, "Orders", `{"id":2,"new":1,"NEW":2}`), "two fields")
	k.rejects(jsonRows(t, "Orders", `{"id":2,"`+strings.Repeat("n", 65)+`":1}`), "nnn")
	db.expect("SELECT * FROM orders", "(1,[1])")

	// Names have no characters of four bytes, and MySQL puts a question mark there.
	db.sink(upsertByID+"auto.create=true; auto.evolve=true").rejects(jsonRows(t, "faces", `{"id":1,"😀":2}`), "table: faces")

	// A column is widened while the task runs.
	db.exec("ALTER TABLE orders MODIFY Id DECIMAL(3,1)")
	k.Put(jsonRows(t, "Orders", `{"id":1.5}`)...)
	db.expect("SELECT id FROM orders", "(1.0) (1.5)")
}

// The first host of the address is down, the task crashes, and the server ends its connections.
func testMySQLSinkThroughCrashes(t *testing.T, db *mysqlDatabase) {
	k := db.sink("insert.mode=upsert; pk.mode=record_key; pk.fields=id; delete.enabled=true; auto.create=true; auto.evolve=true;" +
		"connection.url=jdbc:mariadb://$db:plain@" + process.FreeAddr(t) + ",$addr/$db")
	random, last := rand.New(rand.NewPCG(1, 0)), map[int32]string{}
	for round := range 30 {
		batch := make([]sdk.SinkRecord, 100)
		for i := range batch {
			id := random.Int32N(200)
			batch[i].Topic, batch[i].Key = "t", sdk.Int32(id)
			if delete(last, id); random.IntN(4) > 0 {
				batch[i].Value, last[id] = sdk.Free(map[string]any{"v": round*100 + i}), fmt.Sprintf("(%d,%d)", id, round*100+i)
			}
		}
		switch random.IntN(3) {
		case 0:
			k.Crash()
		case 1:
			k.Commit()
		default:
			for id := range strings.FieldsSeq(db.read("SELECT id FROM information_schema.processlist WHERE user = '$db'")) {
				db.read("KILL " + id) // it may have ended
			}
		}
		k.Put(batch...)
	}
	var want []string
	for _, id := range slices.Sorted(maps.Keys(last)) {
		want = append(want, last[id])
	}
	db.expect("SELECT * FROM t ORDER BY id", strings.Join(want, " "))
}

// Ten times the records take the same statements, and the tables of a task share its lists of transactions.
func testMySQLGrowth(t *testing.T, db *mysqlDatabase) {
	count := func(counter string, f func()) int {
		read := func() int {
			n, _ := strconv.Atoi(strings.Trim(db.read("SHOW GLOBAL STATUS LIKE '"+counter+"'"), "(,)"+counter))
			return n
		}
		before := read()
		f()
		return read() - before
	}
	k := db.sink(upsertByID + "auto.create=true")
	for _, size := range []int{30, 300} {
		var rows []string
		for id := range size {
			rows = append(rows, fmt.Sprintf(`{"id":%d}`, id))
		}
		if n := count("Com_insert", func() { k.Put(jsonRows(t, "t", rows...)...) }); n != 1 {
			t.Errorf("%d records took %d statements", size, n)
		}
	}
	const tables = 20
	var deletions []sdk.SinkRecord
	for i := range tables {
		db.exec(fmt.Sprintf("CREATE TABLE shop_t%d (id INT PRIMARY KEY)", i))
		deletion := changeEvent("d", 1)[0]
		deletion.Topic = fmt.Sprint("shop.t", i)
		deletions = append(deletions, deletion)
	}
	db.exec("SET GLOBAL log_output = 'TABLE'; SET GLOBAL general_log = 1")
	debeziumSink(t, db, "delete.enabled=true").Put(deletions...)
	db.exec("SET GLOBAL general_log = 0")
	db.expect(fmt.Sprintf("SELECT COUNT(*) BETWEEN 1 AND %d FROM mysql.general_log WHERE argument LIKE '%%referential_constraints%%'", tables/2), "(1)")

	const views = 100
	for i := range views {
		db.exec(fmt.Sprintf("CREATE VIEW v%d AS SELECT id FROM t WHERE id = %[1]d", i))
	}
	s := db.source("mode=incrementing; incrementing.column.name=id; table.types=VIEW; poll.interval.ms=3600000")
	if n := count("Com_begin", func() { s.Poll(views) }); n == 0 || n >= views {
		t.Errorf("%d views took %d lists of transactions", views, n)
	}
}

// The engine does not roll back the part of a batch before a refused record.
func testMyISAM(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE t (v TINYINT) ENGINE=MyISAM; CREATE TABLE shop_t (id INT PRIMARY KEY, c0 TEXT) ENGINE=MyISAM;
		INSERT INTO shop_t VALUES (1, 'large')`)
	k := db.sink("errors.tolerance=all")
	k.rejects(jsonRows(t, "t", `{"v":1}`, `{"v":2}`, `{"v":3}`, `{"v":128}`), "table: t")
	db.expect("SELECT v FROM t", "(1) (2) (3)")
	mentions(t, k.log.String(), "no transactions")

	db.exec("DELETE FROM t")
	putWhileConfirmed(t, db, sdk.ErrRetriable, nil) // a retry of a stored row would double it
	db.expect("SELECT v FROM t", "(1)")

	debeziumSink(t, db, "delete.enabled=true").Put(keyChange(1, 2, "__debezium_unavailable_value")...)
	db.expect("SELECT * FROM shop_t", "(1,large)")
}
