package connect

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// statementsQuery counts the statements that have written the rows of t, by the ids of their transactions and commands.
const statementsQuery = "SELECT count(*), count(DISTINCT (xmin::text, cmin::text)) FROM t"

func numberedRows(t *testing.T, n int, format string) (rows []sdk.SinkRecord) {
	for i := range n {
		rows = append(rows, jsonRows(t, "t", fmt.Sprintf(format, i))...)
	}
	return rows
}

func testJoinedRows(t *testing.T, db *database) {
	for _, mode := range []string{"insert", "upsert"} {
		db.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v varchar(3) UNIQUE)")
		k := newSinkTask(t, jdbc.Sink, db.settings("pk.mode=record_value; pk.fields=id; insert.mode="+mode))
		k.Put(numberedRows(t, 100, `{"id":%d,"v":"%[1]d"}`)...)
		db.expect(statementsQuery, "(100,7)")

		db.exec("DELETE FROM t")
		rows := numberedRows(t, 100, `{"id":%d,"v":"%[1]d"}`)
		rows[40] = jsonRows(t, "t", `{"id":40,"v":"long"}`)[0]
		k.rejects(rows, `the column "v"`, "too long", `id="40"`)
		db.expect("SELECT count(*), sum(id) FROM t WHERE v = id::text", "(99,4910)")
		k.rejects(jsonRows(t, "t", `{"id":100,"v":"a"}`, `{"id":101,"v":"a"}`), "duplicate key", `id="101"`)
	}
}

// A table with a trigger gets its rows one by one, and so shows what the joined statements must do. The keys 1 and 1.0 are equal only in the
// database.
func testJoinedRowsWithEqualKeys(t *testing.T, db *database) {
	db.exec(`CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
		CREATE TABLE t (id numeric PRIMARY KEY, v int UNIQUE, w int CHECK (w < 97)); CREATE TABLE twin (LIKE t INCLUDING ALL);
		CREATE TRIGGER nothing AFTER TRUNCATE ON twin EXECUTE FUNCTION nothing()`)
	dice := rand.New(rand.NewPCG(testrun.Seed(t), 0))
	var rows []sdk.SinkRecord
	for range 600 {
		r := jsonRows(t, "t", fmt.Sprintf(`{"v":%d,"w":%d}`, dice.IntN(1000), dice.IntN(100)))[0]
		r.Key = sdk.String(fmt.Sprint(dice.IntN(40), strings.Repeat(".0", dice.IntN(2))))
		if dice.IntN(20) == 0 {
			r.Value = sdk.Datum{}
		}
		rows = append(rows, r)
	}
	const settings = "pk.mode=record_key; pk.fields=id; insert.mode=upsert; delete.enabled=true; table.name.format="
	var rejected [2][]sdk.Mark
	for i, table := range []string{"t", "twin"} {
		k := newSinkTask(t, jdbc.Sink, db.settings(settings+table))
		k.Put(rows...)
		for _, r := range k.Rejected() {
			rejected[i] = append(rejected[i], r.Mark)
		}
	}
	db.expect("SELECT * FROM t ORDER BY id", db.read("SELECT * FROM twin ORDER BY id"))
	if len(rejected[0]) == 0 || fmt.Sprint(rejected[0]) != fmt.Sprint(rejected[1]) {
		t.Errorf("joined rows are rejected at %v, and single ones at %v", rejected[0], rejected[1])
	}
}

// A deleted row keeps the id of its command. The snapshot of an earlier transaction still sees it.
func testJoinedDeletions(t *testing.T, db *database) {
	const plain = "CREATE TABLE t (id int PRIMARY KEY); "
	var tombstones []sdk.SinkRecord
	for id := range int32(20) {
		tombstones = append(tombstones, sdk.SinkRecord{Record: sdk.Record{Topic: "t", Key: sdk.Int32(id)}})
	}
	earlier := db.session()
	for sql, statements := range map[string]int{
		plain: 2, plain + "CREATE TABLE child (t int REFERENCES t)": 20, plain + "CREATE RULE r AS ON DELETE TO t DO ALSO NOTIFY t": 20,
	} {
		db.exec("DROP TABLE IF EXISTS t, child; " + sql + "; INSERT INTO t SELECT generate_series(0, 20)")
		earlier.exec("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM t")
		newSinkTask(t, jdbc.Sink, db.settings("pk.mode=record_key; pk.fields=id; delete.enabled=true")).Put(tombstones...)
		earlier.expect("SELECT count(DISTINCT (xmax::text, cmax::text)) FROM t WHERE id < 20 /* "+sql+" */", fmt.Sprintf("(%d)", statements))
		earlier.exec("COMMIT")
		db.expect("SELECT id FROM t /* "+sql+" */", "(20)")
	}
}

func testUnjoinedRows(t *testing.T, db *database) {
	db.exec("CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'; CREATE TABLE parent (id int PRIMARY KEY)")
	db.exec("CREATE FUNCTION stable() RETURNS int STABLE LANGUAGE sql AS 'SELECT 1'")
	const plain = "CREATE TABLE t (id int PRIMARY KEY, v int); "
	const partitioned = "CREATE TABLE t (id int, v int) PARTITION BY RANGE (id); CREATE TABLE p PARTITION OF t DEFAULT; "
	for sql, statements := range map[string]int{
		plain: 1, partitioned: 1, plain + "ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES parent": 1,
		plain + "CREATE TRIGGER n AFTER INSERT ON t EXECUTE FUNCTION nothing()":                    4,
		partitioned + "CREATE TRIGGER n AFTER INSERT ON p FOR EACH ROW EXECUTE FUNCTION nothing()": 4,
		plain + "ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES t":                                   4,
		plain + "ALTER TABLE t ADD UNIQUE (v) DEFERRABLE":                                          4,
		plain + "ALTER TABLE t ALTER v SET DEFAULT stable()":                                       4,
		plain + "ALTER TABLE t ADD CHECK (stable() > 0)":                                           4,
		plain + "ALTER TABLE t ALTER v SET DEFAULT extract(day FROM now())":                        1,
		plain + "ALTER TABLE t ENABLE ROW LEVEL SECURITY":                                          4,
		plain + "CREATE RULE r AS ON INSERT TO t DO ALSO NOTIFY t":                                 4,
	} {
		db.exec("DROP TABLE IF EXISTS t; " + sql)
		newSinkTask(t, jdbc.Sink, db.settings("")).Put(numberedRows(t, 4, `{"id":%d}`)...)
		db.expect(statementsQuery+" /* "+sql+" */", fmt.Sprintf("(4,%d)", statements))
	}
}
