package binlog

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// column has the values of the first rows, with " | " between them. One row of NULL follows, and then the last value repeats.
// In a value, ? is a random number from 0 to 1.
type column struct{ declared, selected, values string }

const (
	integers  = "-1e30 | 1e30 | 0 | -1 | (? - 0.5) * POW(2, ? * 64)"
	floats    = "1234567.875 | -3.4e38 | 1e-45 | 0 | (? - 0.5) * POW(10, ? * 60 - 30)"
	decimals  = "-1e70 | 0.5 | 0 | 1e70 | -0.000000001 | 1000000000 | (? - 0.5) * POW(10, ? * 50 - 20)"
	dates     = "'2020-00-15 01:02:03.12' | '2038-01-19 03:14:07.012345' | 0 | '9999-12-31 23:59:59' | FROM_UNIXTIME(? * 2e9)"
	times     = "'-00:00:00.123456' | '-838:59:59' | '838:59:59' | 0 | '-00:00:01.000001' | SEC_TO_TIME((? - 0.5) * 6e6)"
	texts     = "'é€ ' | '' | ' ' | REPEAT('é', ? * 300)"
	blobs     = "X'00ff2000' | '' | X'20' | UNHEX(HEX(? * 1e18))"
	documents = `JSON_OBJECT('a', JSON_ARRAY(1, -40000, 1e15, 1e0, -1.50, NULL, TRUE, ~0), '', 'é"\\\n\0\Z/') | ` +
		`JSON_ARRAY(DATE'2020-01-02', TIME'-100:00:00.5', TIMESTAMP'2020-01-02 03:04:05.06', X'00ff', JSON_OBJECT()) | ` +
		`'null' | '""' | ` +
		`'[1e14, 1e-15, 1e-16, -0.0, 1234567890123456.5, 1234567890123456e0, 1e308, 5e-324, -5000000000, "\\u007f\\b"]' | ` +
		`JSON_OBJECT('a', JSON_ARRAY(REPEAT('\t', 70000), -1, -70000, CAST(70000 AS UNSIGNED), FALSE), 'b', -2) | ` +
		`JSON_ARRAY(REPEAT(X'fe', 57), REPEAT(X'fe', 200), b'101', CAST('x' AS BINARY), 0.0, CAST(1 AS DECIMAL(65,30))) | ` +
		`JSON_ARRAY(? * POW(10, ? * 40 - 20), CAST(? * 1e9 AS DECIMAL(30,12)), CAST(POW(2, ? * 62) AS SIGNED))`
)

func labels(n int) string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf("'%d.'", i)
	}
	return "(" + strings.Join(all, ",") + ")"
}

func (r rig) columns() (all []column) {
	add := func(types, selected, values string) {
		for declared := range strings.SplitSeq(types, "; ") {
			all = append(all, column{declared, selected, values})
		}
	}
	for _, size := range []string{"TINY", "SMALL", "MEDIUM", "", "BIG"} {
		add(size+"INT; "+size+"INT UNSIGNED", "", integers)
	}
	for scale := range 7 {
		add(fmt.Sprintf("DATETIME(%d); TIMESTAMP(%[1]d) NULL", scale), "", dates)
		add(fmt.Sprintf("TIME(%d)", scale), "", times)
	}
	add("DATE", "", dates)
	add("YEAR", "", "0 | 2155 | 1901 + ? * 200")
	add("INT ZEROFILL; INT INVISIBLE", "", integers)
	add("INT AS (id + 1) VIRTUAL; INT AS (id + 2) STORED", "", "DEFAULT")
	add("BIT(1); BIT(9); BIT(64)", "CAST(%s AS UNSIGNED)", "~0 | 0 | 256 | CAST(? * 500 AS UNSIGNED)")
	add("FLOAT; DOUBLE; FLOAT(10,2)", "CAST(%s AS DOUBLE)", floats)
	add("DECIMAL(65,30); DECIMAL(65,0); DECIMAL(9,9); DECIMAL(18,9); DECIMAL(1,0); DECIMAL(12,5) ZEROFILL", "%s + 0", decimals)
	add("CHAR(0); CHAR(5); CHAR(255); CHAR(9) CHARSET utf16; VARCHAR(255) CHARSET latin1; VARCHAR(64); TINYTEXT; LONGTEXT", "", texts)
	add("BINARY(6); VARBINARY(256); BLOB; MEDIUMBLOB", "", blobs)
	add("ENUM('é','b') CHARSET latin1; ENUM('é','b') CHARSET utf16; ENUM"+labels(260), "", "1 | 0 | 260 | 2")
	add("SET('','é','b'); SET('a','','b') CHARSET utf32; SET"+labels(20)+"; SET"+labels(64), "", "7 | 0 | ~0 | CAST(? * 7 AS UNSIGNED)")
	add("GEOMETRY; POINT", "", "ST_GeomFromText('POINT(1 2)', 4326)")
	add("JSON", "", r.choose(documents, `'{"a":  1}'`))
	switch r.server.Product {
	case mysqlserver.MariaDB:
		add("UUID", "CAST(%s AS BINARY(16))", "'01234567-89ab-1def-8123-456789ab0000' | '00000000-89ab-7def-8123-456789abcd00' | UUID()")
		add("INET6", "CAST(%s AS BINARY(16))", "'2001:db8::' | '::' | '::2020'")
		add("INET4", "CAST(%s AS BINARY(4))", "'10.1.0.0'")
		add("TEXT COMPRESSED; VARCHAR(255) COMPRESSED CHARSET latin1; VARCHAR(254) COMPRESSED CHARSET latin1", "",
			"REPEAT('x', 120) | "+texts)
	case mysqlserver.MySQL9:
		add("VECTOR(2)", "", "STRING_TO_VECTOR('[1.5, -2]')")
	}
	return all
}

// fill creates the table v, and returns the query that gives the reader's texts.
func (r rig) fill(columns []column, rows int) (query string) {
	create, names, query := "CREATE TABLE v (id INT PRIMARY KEY", "id", "SELECT id"
	tuples := make([]string, rows)
	for _, c := range columns {
		name := fmt.Sprintf("`%.40s %d`", c.declared, strings.Count(names, "`")/2)
		create += ", " + name + " " + c.declared
		names += ", " + name
		query += ", " + fmt.Sprintf(cmp.Or(c.selected, "%s"), name)
		values := strings.Split(c.values, " | ")
		for row := range tuples {
			value := values[min(row, len(values)-1)]
			if row == len(values) && value != "DEFAULT" {
				value = "NULL"
			}
			for strings.Contains(value, "?") {
				value = strings.Replace(value, "?", fmt.Sprintf("%.16e", r.random.Float64()), 1)
			}
			tuples[row] += ", " + value
		}
	}
	for row := range tuples {
		tuples[row] = fmt.Sprint("(", row, tuples[row], ")")
	}
	r.exec("DROP TABLE IF EXISTS v; " + create + r.choose(", INDEX ((id * 2)))", ")"))
	r.exec(r.choose("", "SET binlog_annotate_row_events = OFF; ") + "INSERT INTO v (" + names + ") VALUES " + strings.Join(tuples, ", "))
	return query + " FROM v ORDER BY id"
}

// selectRaw keeps the bytes of texts, and NULL as nil.
func (r rig) selectRaw(query string) (all [][][]byte) {
	db := r.server.Open("d")
	defer db.Close()
	rows, err := db.Query("SET character_set_results = binary; " + query)
	r.must(err)
	names, err := rows.Columns()
	r.must(err)
	for rows.Next() {
		row, targets := make([][]byte, len(names)), make([]any, len(names))
		for i := range row {
			targets[i] = &row[i]
		}
		r.must(rows.Scan(targets...))
		all = append(all, row)
	}
	r.must(rows.Err())
	return all
}

// compareWithSelect inserts, updates and deletes rows, and compares all images.
func (r rig) compareWithSelect(columns []column, rows int) {
	r.server.ResetLog()
	query := r.fill(columns, rows)
	old := r.selectRaw(query)
	r.exec("UPDATE v SET id = id + 10000 ORDER BY id")
	updated := r.selectRaw(query)
	r.exec("DELETE FROM v ORDER BY id")
	log := r.read()
	changes := log.of("Insert", "Update", "Delete")
	if len(changes) != 3*rows {
		r.Fatalf("%d changes of %d rows; %+v", len(changes), rows, log.of("Unreadable"))
	}
	differs := map[int]bool{}
	compare := func(got, want [][]byte) {
		if len(got) != len(want) {
			r.Fatalf("the log has %d columns, and the table %d", len(got), len(want))
		}
		for i := range want {
			if !reflect.DeepEqual(got[i], want[i]) && !differs[i] {
				differs[i] = true
				r.Errorf("%s: the log gives\n%.600q, and SELECT\n%.600q", changes[0].Table.Columns[i].Name, got[i], want[i])
			}
		}
	}
	for i := range rows {
		compare(changes[i].After, old[i])
		compare(changes[rows+i].Before, old[i])
		compare(changes[rows+i].After, updated[i])
		compare(changes[2*rows+i].Before, updated[i])
	}
}

// testValues shuffles the columns, since a table map lists signs and collations only for some types.
func (r rig) testValues() {
	columns := r.columns()
	for _, compressed := range []bool{false, true} {
		r.compress(compressed)
		r.random.Shuffle(len(columns), reflect.Swapper(columns))
		r.compareWithSelect(columns, testrun.Size(20, 100))
	}
}

func (r rig) testSetsInEachCollation() {
	testrun.NeedsLong(r)
	var columns []column
	for _, row := range r.server.Rows("SELECT " + r.choose("collation_name", "full_collation_name") +
		" FROM information_schema.collation_character_set_applicability") {
		columns = append(columns, column{"SET('a','b') COLLATE '" + row[0] + "'", "", "3"})
	}
	for some := range slices.Chunk(columns, 250) {
		r.compareWithSelect(some, 1)
	}
}
