package capture

import (
	"context"
	"database/sql"
	_ "embed"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/millrace-io/millrace/conformance/maven"
	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

//go:embed testdata/mysql/pom.xml
var mysqlPom []byte

// mysqlDebezium returns the options of a JVM that has Debezium's connectors for MySQL and MariaDB.
func mysqlDebezium(t testing.TB) []string {
	return jvmWith(t, maven.Jars(t, "debezium-mysql", mysqlPom))
}

// eachProduct runs a test for one product, and with LONG=1 for all.
func eachProduct(t *testing.T, byDefault mysqlserver.Product, test func(*testing.T, mysqlserver.Product)) {
	for _, p := range mysqlserver.Products {
		if p == byDefault || testrun.Long() {
			t.Run(string(p), func(t *testing.T) { test(t, p) })
		}
	}
}

// mysqlRig is a database of MySQL or MariaDB. Its connector, the connector's user and topic.prefix have its name.
type mysqlRig struct {
	t      testing.TB
	name   string
	server *mysqlserver.Server
	db     *sql.DB // a session of root
	c      *cluster
	w      *worker
}

func newMySQLRig(t testing.TB, name string, server *mysqlserver.Server, c *cluster, w *worker) *mysqlRig {
	server.Exec(fmt.Sprintf("CREATE DATABASE %s; CREATE TABLE %[1]s.marks (id int AUTO_INCREMENT PRIMARY KEY)", name))
	server.AddCaptureUser(name, "not-a-secret")
	return &mysqlRig{t, name, server, server.Open(name), &cluster{t, c.Node}, &worker{t, w.In(t)}}
}

// exec runs statements, and returns the rows of the last.
func (r *mysqlRig) exec(statements string) [][]string {
	r.t.Helper()
	rows, err := mysqlserver.Query(r.t.Context(), r.db, statements)
	if err != nil {
		r.t.Fatalf("%.500s: %v", statements, err)
	}
	return rows
}

func (r *mysqlRig) login() map[string]string {
	return map[string]string{"database.hostname": r.server.Host, "database.port": r.server.Port, "database.user": r.name,
		"database.password": "not-a-secret"}
}

// put creates the connector with a configuration that both makes accept. more are settings as key=value.
func (r *mysqlRig) put(more ...string) {
	r.t.Helper()
	r.w.create(r.name, with(r.login(), append([]string{
		"connector.class=io.debezium.connector." + r.server.Product.Choose("mysql.MySqlConnector", "mariadb.MariaDbConnector"),
		"topic.prefix=" + r.name, "database.include.list=" + r.name, fmt.Sprint("database.server.id=", 100_000+databases.Add(1)),
		"schema.history.internal.kafka.bootstrap.servers=" + r.c.Addr, "schema.history.internal.kafka.topic=history." + r.name,
		"schema.history.internal.store.only.captured.databases.ddl=true", "snapshot.locking.mode=none",
		"status.update.interval.ms=200", "retriable.restart.connector.wait.ms=200",
	}, more...)))
}

func (r *mysqlRig) call(method, path string) string { return r.w.ask(r.name, method, path) }

func (r *mysqlRig) topic(table string) string { return r.name + "." + r.name + "." + table }

// start creates the connector, and waits until it has caught up.
func (r *mysqlRig) start(more ...string) {
	r.t.Helper()
	r.put(more...)
	r.drain()
}

func (r *mysqlRig) stop() {
	r.call("PUT", "/stop")
	r.w.Until("the stop", func() bool { return r.w.States(r.name) == "STOPPED" })
}

// stopped calls f while the connector is stopped, and waits until it has caught up again.
func (r *mysqlRig) stopped(f func()) {
	r.t.Helper()
	r.stop()
	f()
	r.call("PUT", "/resume")
	r.drain()
}

// awaitPosition waits until the connector has stored a position, and Millrace's has no table left to copy.
func (r *mysqlRig) awaitPosition() {
	r.t.Helper()
	r.w.await(r.name, "a position after the snapshots", func() bool {
		offset := r.call("GET", "/offsets")
		return strings.Contains(offset, "pos:") && !strings.Contains(offset, `"table":`)
	})
}

// mark inserts a row into the table marks, and returns the text by which its key is found.
func (r *mysqlRig) mark() string {
	return `{"id":` + r.exec("INSERT INTO marks () VALUES (); SELECT last_insert_id()")[0][0] + "}"
}

func (r *mysqlRig) awaitMark(key string) {
	r.t.Helper()
	r.w.await(r.name, "the mark "+key, func() bool {
		all := r.c.records(r.topic("marks"))
		return len(all) > 0 && strings.Contains(string(all[len(all)-1].Key), key)
	})
}

// drain waits until all snapshots are done and all changes are in the topics.
func (r *mysqlRig) drain() {
	r.t.Helper()
	r.awaitPosition()
	file, end := r.server.LogEnd()
	r.awaitMark(r.mark())
	r.awaitStored(file, end)
	r.awaitPosition()
}

// awaitStored waits until the connector has stored a position at or after this one.
func (r *mysqlRig) awaitStored(file string, pos int64) {
	r.t.Helper()
	r.w.await(r.name, fmt.Sprint("the position ", file, ":", pos), func() bool {
		at := r.w.stored(r.name)
		return at.File > file || at.File == file && at.Pos >= pos
	})
}

// series is a table of the numbers below n, in the column n.
func series(n int) string {
	return fmt.Sprintf(`(SELECT i - 1 AS n FROM json_table(concat('[0', repeat(',0', %d), ']'), '$[*]' COLUMNS (i FOR ORDINALITY)) j) s`, n-1)
}

// fill creates the table a with the even keys below 2n, and an empty journal. Each write takes a higher v.
func (r *mysqlRig) fill(n int) {
	r.exec(`CREATE TABLE a (id int PRIMARY KEY, v bigint); CREATE TABLE journal (id int AUTO_INCREMENT PRIMARY KEY, v bigint);
		INSERT INTO a SELECT 2 * n, 1 FROM ` + series(n))
}

const nextVersion = "uuid_short() & 0xffffffffffffff" // without the server's id

var mysqlScribbles = []string{
	"INSERT IGNORE INTO a (id, v) VALUES ($a, $v)",
	"DELETE FROM a WHERE id = $a",
	"SAVEPOINT s; UPDATE a SET v = $v WHERE id BETWEEN $a AND $a + 5",
	"UPDATE a SET id = $b, v = $v WHERE id = $a",
	"SAVEPOINT s; DELETE FROM a WHERE id = $a; ROLLBACK TO s",
}

// scribble has four writers change the keys of a below a limit, until stop is called. Each statement also adds rows to the journal,
// so a loss shows although a later change has replaced the row.
func (r *mysqlRig) scribble(limit int) (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	seed := testrun.Seed(r.t)
	var writers sync.WaitGroup
	for i := range uint64(4) {
		db, random := r.server.Open(r.name), rand.New(rand.NewPCG(seed, i))
		writers.Go(func() {
			for ctx.Err() == nil {
				text := "DO sleep(0.3); BEGIN;"
				for range 1 + random.IntN(6) {
					values := strings.NewReplacer("$a", fmt.Sprint(random.IntN(limit)), "$b", fmt.Sprint(random.IntN(limit)), "$v", nextVersion)
					text += values.Replace(mysqlScribbles[random.IntN(len(mysqlScribbles))]) + "; INSERT INTO journal (v) VALUES (1), (1);"
				}
				if _, err := db.ExecContext(r.t.Context(), text+"COMMIT"); err != nil { // a key that exists, or a deadlock
					_, _ = db.ExecContext(r.t.Context(), "ROLLBACK")
				}
			}
		})
	}
	stop = func() { cancel(); writers.Wait() }
	r.t.Cleanup(stop)
	return stop
}

// mirrors checks that the records of a table add up to its rows.
func (r *mysqlRig) mirrors(table string) tally {
	r.t.Helper()
	have, sum := r.c.replay(r.topic(table))
	want := r.exec("SELECT id, v FROM " + table)
	for _, row := range want {
		if fmt.Sprint(have[row[0]]) != row[1] {
			r.t.Fatalf("key %s of %s has version %s, and %d in the topic", row[0], table, row[1], have[row[0]])
		}
	}
	if len(want) != len(have) || len(want) == 0 {
		r.t.Fatalf("%s has %d rows, and its topic %d", table, len(want), len(have))
	}
	r.t.Logf("%s: %+v", table, sum)
	return sum
}

// mirrorsOnce also checks that no change is repeated. A row that changes during a snapshot may lack its read, or have it later.
func (r *mysqlRig) mirrorsOnce(table string) tally {
	r.t.Helper()
	sum := r.mirrors(table)
	if sum.misfits > sum.overlaps || sum.stale > 0 {
		r.t.Errorf("the records of %s do not follow from each other: %+v", table, sum)
	}
	return sum
}

// wrote checks how many records of a table have a text.
func (r *mysqlRig) wrote(table string, want int, text string) {
	r.t.Helper()
	var all strings.Builder
	for _, record := range r.c.records(r.topic(table)) {
		all.Write(record.Value)
	}
	if n := strings.Count(all.String(), text); n != want {
		r.t.Errorf("%d records have %s, want %d: %.2000s", n, text, want, &all)
	}
}
