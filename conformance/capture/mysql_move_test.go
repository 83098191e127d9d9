package capture

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// move runs `millrace connect move`, whose output must have a text. It reports whether the connector has moved.
func (r *mysqlRig) move(to *worker, want string, more ...string) bool {
	r.t.Helper()
	args := []string{"connect", "move", r.name, "--same-converters", "--settle", "500ms", "--url", r.w.URL(), "--to", to.URL()}
	out, complaint, err := node.Run(r.t, "", append(args, more...)...)
	if !strings.Contains(out+complaint, want) {
		r.t.Fatalf("the move to %s lacks %q:\n%s%s%s", to.Name, want, out, complaint, to.ask(r.name, "GET", "/status"))
	}
	if err == nil {
		r.w = &worker{r.t, to.In(r.t)}
	}
	return err == nil
}

const moved = "A stopped copy stays"

func TestMySQLMovesFromDebeziumAndBack(t *testing.T) {
	testrun.NeedsLong(t)
	c := startCluster(t)
	ours := c.worker()
	java := c.workerIn(mysqlDebezium(t), "group.id", "java", "config.storage.topic", "java-configs",
		"offset.storage.topic", "java-offsets", "status.storage.topic", "java-status")
	for name, setup := range map[string]struct {
		product mysqlserver.Product
		flags   []string
	}{
		"mariadb": {product: mysqlserver.MariaDB},
		"gtids":   {product: mysqlserver.MySQL8},
		"files":   {mysqlserver.MySQL9, []string{"--gtid-mode=OFF", "--binlog-rows-query-log-events=ON"}},
		"zstd":    {mysqlserver.MySQL8, []string{"--binlog-transaction-compression=ON"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := mysqlserver.Start(t, setup.product, setup.flags...)
			for kind, test := range map[string]func(r *mysqlRig, ours, java *worker){
				"busy": movesUnderWriters, "inside": moveInsideATransaction, "refused": refusedMoves,
			} {
				t.Run(kind, func(t *testing.T) {
					r := newMySQLRig(t, name+"_"+kind, server, c, java)
					defer func() { r.call("DELETE", "") }()
					r.fill(100)
					test(r, ours, java)
				})
			}
		})
	}
}

// Each stay on Millrace adds a column that Debezium's former history lacks. MOVES sets the number of moves each way.
func movesUnderWriters(r *mysqlRig, ours, java *worker) {
	r.start()
	stop := r.scribble(200)
	for i := range size("MOVES", 1, 10) {
		r.move(ours, moved)
		r.exec(fmt.Sprintf("ALTER TABLE a ADD c%d int FIRST", i))
		r.drain()
		r.move(java, moved)
		r.drain()
	}
	r.move(ours, moved)
	stop()
	r.drain()
	r.mirrors("journal")
	if reads := r.mirrors("a").ops["r"]; reads != 100 {
		r.t.Errorf("the snapshots have read %d rows of 100", reads)
	}
}

// A row that is too large for Kafka stops Debezium inside an event of a transaction's third statement.
func moveInsideATransaction(r *mysqlRig, ours, _ *worker) {
	r.exec("ALTER TABLE a ADD pad text")
	r.start("max.batch.size=1", "producer.override.max.request.size=5000", "include.schema.changes=false", "heartbeat.interval.ms=600000")
	r.exec(`BEGIN; INSERT INTO journal (v) SELECT 1 FROM ` + series(1500) + `; UPDATE a SET v = 2;
		INSERT INTO a VALUES (1, 1, ''), (3, 1, ''), (5, 1, repeat('x', 5000)), (7, 1, ''); UPDATE a SET v = 3; COMMIT`)
	r.w.Until("the failure", func() bool { return strings.Contains(r.w.States(r.name), "FAILED") })
	r.t.Log(r.call("GET", "/offsets"))
	r.move(ours, moved, "producer.override.max.request.size=1000000")
	r.drain()
	r.mirrorsOnce("journal")
	r.mirrorsOnce("a")
}

func refusedMoves(r *mysqlRig, ours, java *worker) {
	refused := func(to *worker, want string) {
		r.t.Helper()
		if r.move(to, want, "--resume") {
			r.t.Fatalf("the connector has moved despite %q", want)
		}
	}
	r.exec("ALTER TABLE a ADD paid boolean")
	r.start()
	r.stopped(func() {
		r.exec("SET GLOBAL binlog_row_metadata = MINIMAL; UPDATE a SET v = 2; SET GLOBAL binlog_row_metadata = FULL")
		refused(ours, "let Debezium store a later offset")
	})
	r.move(ours, r.name+".a.paid")
	r.drain()

	r.stopped(func() {
		r.exec("UPDATE a SET v = 3; ALTER TABLE a ADD n int FIRST")
		refused(java, "Debezium would misread the rows before")
	})
	r.server.Exec("USE " + r.name + "; XA START 'x'; UPDATE a SET v = 4; XA END 'x'; XA PREPARE 'x'")
	r.drain()
	refused(java, "an XA transaction is prepared")
	r.exec("XA COMMIT 'x'")
	r.drain()

	r.move(java, "set snapshot.mode back")
	r.drain()
	r.stopped(func() { // as the move advises
		if code, answer := java.Call("PATCH", "/connectors/"+r.name+"/config", `{"snapshot.mode": "initial"}`); code != 200 {
			r.t.Fatal(answer)
		}
		r.exec("UPDATE a SET v = 5; ALTER TABLE a DROP n; UPDATE a SET v = 6")
	})
	r.mirrorsOnce("a")
}
