package capture

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Each case is a fault that users have reported of Debezium, under its number in that project's trackers.
func TestMySQLPublicReports(t *testing.T) {
	t.Parallel()
	const mysql, mariaDB = mysqlserver.MySQL8, mysqlserver.MariaDB
	c := startCluster(t)
	w := c.worker("exactly.once.source.support", "enabled")
	for _, report := range []struct {
		name    string
		test    func(*mysqlRig)
		product mysqlserver.Product
		flags   string
	}{
		{"DBZ_1033", restartAfterAQueryEvent, mysql, "--binlog-rows-query-log-events=ON"},
		{"DBZ_923", failoverToANewSource, mysql, ""},
		{"dbz_1672", newServerIDInADomain, mariaDB, ""},
		{"dbz_2227", startAfterAPurge, mysql, ""},
		{"dbz_2519", permissiveGTIDs, mysql, "--gtid-mode=ON_PERMISSIVE"},
		{"dbz_2266", slowSearchForAGTID, mariaDB, ""},
		{"DBZ_8755", eventsWithoutPositions, mariaDB, "--binlog-checksum=NONE"},
		{"DBZ_4331", alterDuringACopy, mariaDB, ""},
		{"dbz_1504", newCharacterSet, mariaDB, ""},
		{"DBZ_7594", negativeTimes, mariaDB, ""},
	} {
		t.Run(report.name, func(t *testing.T) {
			if report.name == "DBZ_923" || report.name == "dbz_2266" { // a second server, and a long delay
				testrun.NeedsLong(t)
			}
			r := newMySQLRig(t, report.name, mysqlserver.Start(t, report.product, strings.Fields(report.flags)...), c, w)
			defer r.call("DELETE", "")
			r.fill(10)
			report.test(r)
			r.mirrorsOnce("a")
		})
	}
}

func (r *mysqlRig) change() { r.exec("UPDATE a SET v = v + 1") }

// stopInsideATransaction makes the task fail at a row that is too large for Kafka, and then resumes it without that column.
// edit is called before the connector reads the transaction.
func (r *mysqlRig) stopInsideATransaction(edit func()) {
	r.exec("ALTER TABLE a ADD pad longtext")
	r.start("max.batch.size=1")
	r.stop()
	r.exec(`BEGIN; UPDATE a SET v = 2; INSERT INTO a VALUES (1, 1, ''), (3, 1, repeat('x', 2000000)), (5, 1, '');
		INSERT INTO a VALUES (7, 1, ''); COMMIT`)
	edit()
	r.call("PUT", "/resume")
	r.w.says(r.name, "has failed")
	r.stopped(func() {
		if offset := r.call("GET", "/offsets"); !strings.Contains(offset, `"partial"`) {
			r.t.Errorf("the offset is outside the transaction: %s", offset)
		}
		r.put("column.exclude.list=.*pad")
	})
}

func restartAfterAQueryEvent(r *mysqlRig) { r.stopInsideATransaction(func() {}) }

// The promoted replica has written transactions under its own UUID before the connector comes.
func failoverToANewSource(r *mysqlRig) {
	replica := r.server.StartReplica()
	r.start()
	r.stopped(func() {
		r.change()
		replica.CatchUp(r.server)
		r.server.Kill()
		replica.Promote()
		r.server, r.db = replica, replica.Open(r.name)
		r.change()
		r.put()
	})
	r.wrote("a", 20, `"op":"u"`)
}

func newServerIDInADomain(r *mysqlRig) {
	r.start()
	for _, id := range []string{"70000", "7"} {
		r.exec("SET server_id = " + id)
		r.drain()
		r.stopped(r.change)
	}
	r.wrote("a", 20, `"op":"u"`)
}

func startAfterAPurge(r *mysqlRig) {
	r.server.PurgeLog()
	r.start("snapshot.mode=no_data")
	r.stopped(r.change)
}

// The log has transactions with and without a GTID, and is purged up to the connector's position.
func permissiveGTIDs(r *mysqlRig) {
	r.start()
	r.change()
	r.exec("FLUSH BINARY LOGS")
	r.drain()
	r.stopped(func() {
		file, _ := r.server.LogEnd()
		r.exec("PURGE BINARY LOGS TO '" + file + "'; SET gtid_next = ANONYMOUS; UPDATE a SET v = v + 1; SET gtid_next = AUTOMATIC")
		r.change()
	})
	r.wrote("a", 30, `"op":"u"`)
}

// slowDump delays the command that asks MariaDB for the log after a GTID, as a server does that searches many files.
type slowDump struct {
	io.Writer
	dumps  *atomic.Int32
	byGTID bool
}

func (s *slowDump) Write(packet []byte) (int, error) {
	const binlogDump = 0x12
	s.byGTID = s.byGTID || strings.Contains(string(packet), "slave_connect_state")
	if s.byGTID && len(packet) > 4 && packet[3] == 0 && packet[4] == binlogDump {
		s.dumps.Add(1)
		time.Sleep(6 * time.Second)
	}
	return s.Writer.Write(packet)
}

func slowSearchForAGTID(r *mysqlRig) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(r.t, err)
	defer listener.Close()
	var dumps atomic.Int32
	relay := func(to io.Writer, from, other net.Conn) {
		_, _ = io.Copy(to, from) // until either side closes
		other.Close()
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if server, err := net.Dial("tcp", r.server.Addr); err == nil {
				go relay(&slowDump{Writer: server, dumps: &dumps}, client, server)
				go relay(client, server, client)
			}
		}
	}()
	r.start()
	r.stopped(func() {
		r.change()
		r.put(fmt.Sprint("database.port=", listener.Addr().(*net.TCPAddr).Port), "connect.keep.alive.interval.ms=5000")
	})
	if dumps.Load() == 0 {
		r.t.Error("no command was delayed")
	}
}

// From 11.4 on, MariaDB writes 0 as the end of the events inside a transaction. The test edits the file of an older server likewise.
func eventsWithoutPositions(r *mysqlRig) {
	const kindAt, sizeAt, endAt = 4, 9, 13
	const tableMap, writeRows, updateRows, annotateRows = 19, 23, 24, 160
	lastRows := 0
	r.stopInsideATransaction(func() {
		file, _ := r.server.LogEnd()
		r.exec("FLUSH BINARY LOGS")
		path := filepath.Join(r.server.Dir, file)
		log, err := os.ReadFile(path)
		check(r.t, err)
		for at := 4; at < len(log); at += int(binary.LittleEndian.Uint32(log[at+sizeAt:])) {
			switch log[at+kindAt] {
			case tableMap, writeRows, updateRows, annotateRows:
				binary.LittleEndian.PutUint32(log[at+endAt:], 0)
				lastRows = at
			}
		}
		check(r.t, os.WriteFile(path, log, 0o600))
	})
	r.wrote("a", 1, fmt.Sprintf(`"pos":%d,`, lastRows))
}

// The copy releases its metadata lock after each chunk, including the last.
func alterDuringACopy(r *mysqlRig) {
	r.exec("CREATE TABLE gate (open bool); SET lock_wait_timeout = 20; INSERT INTO a SELECT 20 + n, 1 FROM " + series(500))
	r.put("snapshot.mode=no_data", "incremental.snapshot.chunk.size=1", `signal.list=[{"id": 1, "type": "execute-snapshot", "data": {
		"data-collections": [".*\\.a"], "additional-conditions": [{"data-collection": ".*\\.a",
		"filter": "sleep(if(EXISTS (SELECT 1 FROM `+r.name+`.gate), 0, 0.3)) = 0"}]}}]`)
	end := r.c.endOf(r.topic("a"))
	r.w.await(r.name, "the first chunk", func() bool { return end() > 0 })
	r.exec("ALTER TABLE a ADD n int; DELETE FROM a WHERE id BETWEEN 30 AND 518; INSERT INTO gate VALUES (true)")
	r.drain()
	r.exec("ALTER TABLE a DROP n")
	r.wrote("a", 1, `"after":{"id":519,"v":1,"n":null}`)
}

func newCharacterSet(r *mysqlRig) {
	r.exec("ALTER TABLE a ADD word varchar(9) CHARSET latin1")
	r.start()
	r.stopped(func() {
		r.exec(`INSERT INTO a VALUES (1, 1, 'é€'); ALTER TABLE a CONVERT TO CHARSET utf8mb4; INSERT INTO a VALUES (3, 1, 'é€');
			ALTER TABLE a MODIFY word varchar(9) CHARSET cp1250; INSERT INTO a VALUES (5, 1, 'é€')`)
	})
	r.wrote("a", 3, `"word":"é€"`)
}

func negativeTimes(r *mysqlRig) {
	const insert = "INSERT INTO a VALUES (%d, 1, '-00:30:00', '-00:00:00.01', '-838:59:58.999999')"
	r.exec("ALTER TABLE a ADD (t0 time, t2 time(2), t6 time(6));" + fmt.Sprintf(insert, 1))
	r.start()
	r.exec(fmt.Sprintf(insert, 3))
	r.drain()
	r.wrote("a", 2, `"t0":-1800000000,"t2":-10000,"t6":-3020398999999}`)
}
