package connect

import (
	"strings"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// Without client_encoding, PostgreSQL takes and sends text in the encoding of the database.
func testEncoding(t *testing.T, admin *database) {
	name := admin.name() + "_1252"
	admin.exec("CREATE DATABASE " + name + " ENCODING 'WIN1252' LOCALE 'C' TEMPLATE template0")
	defer admin.exec("DROP DATABASE " + name + " WITH (FORCE)")
	db := &database{t: t, url: admin.url}
	db.url.Path = "/" + name
	db = db.session()
	db.exec("SET client_encoding = UTF8")
	db.exec("CREATE TABLE t (id SERIAL, v TEXT); GRANT SELECT ON t TO PUBLIC; INSERT INTO t (v) VALUES ('Köln')")
	db.source("mode=incrementing; connection.user=" + admin.name()).expect("Köln")

	k := db.sink("")
	k.Put(jsonRows(t, "t", `{"v":"5€"}`, `{"v":"Ω"}`)...)
	db.expect("SELECT v FROM t ORDER BY id", "(Köln) (5€)")
	if len(k.Rejected()) != 1 {
		t.Errorf("rejected: %v; want the character that the database lacks", k.Rejected())
	}
}

// PostgreSQL would read the milliseconds of 00:02 as 12:00, and these seconds since 1970 as a day of the year 170000.
func testNumbersForTimes(t *testing.T, db *database) {
	db.exec("CREATE TABLE t (clock TIME, at TIMESTAMPTZ, day DATE)")
	k := newSinkTask(t, jdbc.Sink, db.settings(""))
	k.rejects(jsonRows(t, "t", `{"clock":120000}`), "clock", "without a logical type")
	k.rejects(jsonRows(t, "t", `{"at":1700000101}`, `{"day":20240101}`), "without a logical type")
	db.expect("SELECT * FROM t", "(,,2024-01-01)")
}

// The server derives the types of expressions, and the driver the precision of a decimal.
func testMySQLExpressions(t *testing.T, db *mysqlDatabase) {
	db.exec(`CREATE TABLE t (id SERIAL, small DECIMAL(3) UNSIGNED, filled DECIMAL(6,2) ZEROFILL, tiny TINYINT, big INT UNSIGNED,
		medium MEDIUMINT UNSIGNED, at DATETIME(3), bin VARCHAR(9) COLLATE latin1_bin, f FLOAT(7,2));
		INSERT INTO t VALUES (1, 999, 1.5, -128, 4294967295, 16777215, '1970-01-02 00:00:00.5', '€', 1.1)`)
	for expression, want := range map[string]string{
		"small": "999", "small + small": "1998", "-small": "-999", "ROUND(small, -1)": "1000", "filled": "1.50", "filled / 7": "0.214286",
		"IF(id, small, filled)": "999.00", "COALESCE(filled / 7, 0)": "0.214286", "-tiny": "128", "COALESCE(big, tiny)": "4294967295",
		"medium": "16777215", "at + INTERVAL 1 SECOND": "86401500", "FROM_UNIXTIME(f * 0 + 1)": "1000", "bin": "€", "f": "1.1", "NULL": "null",
		"GREATEST(filled / 7, 0)": "0.214286", "CASE WHEN id THEN filled / 7 END": "0.214286",
	} {
		s := db.source("mode=bulk; numeric.mapping=precision_only; topic.prefix=q; query=SELECT " + expression + " AS v FROM t")
		row := s.Poll(1)[0].Value
		v, schema := row.StructFields()[0], row.Schema.Fields()[0].Schema
		got := v.String()
		if schema.IsDecimal() {
			got = sdk.DecimalText(v.Unscaled(), schema.Scale())
		}
		if got != want {
			t.Errorf("%s is %s, want %s", expression, got, want)
		}
	}
}

// The server ends the source's connection in the middle of a result.
func testMySQLKilledQuery(t *testing.T, db *mysqlDatabase) {
	const rows = 256
	db.exec("CREATE TABLE t (id SERIAL); INSERT INTO t VALUES ()" + strings.Repeat(",()", rows-1))
	s := db.source("mode=incrementing; incrementing.column.name=id; batch.max.rows=7; topic.prefix=q; " +
		"query=SELECT id, REPEAT('x', 100000) AS v FROM t")
	all := s.Poll(1)
	db.exec("KILL " + strings.Trim(db.read("SELECT max(id) FROM information_schema.processlist WHERE user = '$db'"), "()"))
	for i, r := range append(all, s.Poll(rows-len(all))...) {
		if id, _ := r.Value.Field("id"); id.Int() != int64(i+1) {
			t.Fatalf("record %d has the id %v", i+1, id)
		}
	}
}
