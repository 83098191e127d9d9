package capture

import (
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// An administrator changes rights, options and addresses under a connector.
func TestMySQLAdministration(t *testing.T) {
	t.Parallel()
	eachProduct(t, mysqlserver.MySQL8, func(t *testing.T, p mysqlserver.Product) {
		c, server := startCluster(t), mysqlserver.Start(t, p)
		w := c.worker()
		for _, a := range []struct {
			name string
			test func(*mysqlRig)
			long bool
		}{
			{"granted", tablesThatAreGrantedLater, false},
			{"revoked", gapWhileARightIsRevoked, false},
			{"columns", copyWithRightsToSomeColumns, false},
			{"address", addressThatFollowsThePrimary, true},
			{"unlogged", restartWithoutTheLog, true},
			{"gtids", gtidsThatAreTurnedOnLater, true},
			{"partial", partialRevokeThatIsLifted, true},
			{"role", roleThatIsGrantedLater, true},
			{"visible", tableThatAnotherRightShows, true},
			{"restored", tablesWhoseCreationIsNotLogged, true},
			{"heartbeat", heartbeatOnAFormerPrimary, true},
			{"equal", equalRowsThatChangeDuringACopy, true},
			{"offset", offsetThatIsSetByHand, true},
			{"stopped", copyAfterAGapThatIsStopped, true},
			{"chain", commitsThatBeginATransaction, true},
			{"later", columnsThatAreGrantedLater, true},
			{"failing", failingCopyWithoutGTIDs, true},
			{"lower", namesInLowerCase, true},
		} {
			t.Run(a.name, func(t *testing.T) {
				own := server
				if a.long {
					testrun.NeedsLong(t)
					own = mysqlserver.Start(t, p)
				}
				r := newMySQLRig(t, "admin_"+a.name, own, c, w)
				defer r.call("DELETE", "")
				r.fill(10)
				a.test(r)
			})
		}
	})
}

func (r *mysqlRig) grant(right string) { r.exec("GRANT " + right + " TO " + r.name) }

// hideTables leaves the user only the table marks.
func (r *mysqlRig) hideTables() {
	r.exec("REVOKE SELECT ON *.* FROM " + r.name)
	r.grant("SELECT ON marks")
}

func tablesThatAreGrantedLater(r *mysqlRig) {
	r.exec("INSERT INTO journal VALUES (1, 1)")
	r.hideTables()
	r.start("errors.max.retries=0")
	r.stopped(func() { r.grant("SELECT ON journal") })
	r.mirrorsOnce("journal")
	r.stopped(func() { r.exec("REVOKE SELECT ON journal FROM " + r.name) })
	r.grant("SELECT ON " + r.name + ".*")
	r.w.await(r.name, "the copy", func() bool { return len(r.c.records(r.topic("a"))) == 10 })
	r.stopped(func() {
		r.exec("CREATE TABLE b LIKE a; INSERT INTO b VALUES (1, 1); CREATE VIEW draft AS SELECT * FROM a; RENAME TABLE draft TO seen")
	})
	r.wrote("seen", 0, `"op":"r"`)
	r.wrote("journal", 1, `"op":"r"`)
	r.wrote("b", 0, `"op":"r"`)
}

func partialRevokeThatIsLifted(r *mysqlRig) {
	if r.server.Product == mysqlserver.MariaDB {
		return // it has none
	}
	r.exec("SET GLOBAL partial_revokes = ON; REVOKE SELECT ON " + r.name + ".* FROM " + r.name)
	r.grant("SELECT ON marks")
	r.start()
	r.stopped(func() { r.grant("SELECT ON " + r.name + ".*") })
	r.mirrorsOnce("a")
}

// A session keeps the roles of its login.
func roleThatIsGrantedLater(r *mysqlRig) {
	r.exec("SET GLOBAL sql_quote_show_create = OFF; CREATE ROLE reader; GRANT SELECT ON a TO reader")
	r.hideTables()
	r.start()
	r.grant("reader")
	r.exec("SET DEFAULT ROLE reader " + r.server.Product.Choose("TO ", "FOR ") + r.name)
	r.w.await(r.name, "the copy", func() bool { return len(r.c.records(r.topic("a"))) == 10 })
}

func tableThatAnotherRightShows(r *mysqlRig) {
	r.hideTables()
	r.start()
	r.grant("INSERT ON a")
	r.w.says(r.name, "waits.*denied")
	r.grant("SELECT ON *.*")
	r.drain()
	r.mirrorsOnce("a")
}

func tablesWhoseCreationIsNotLogged(r *mysqlRig) {
	restore := func(table string) {
		r.exec("SET sql_log_bin = 0; CREATE TABLE " + table + " (PRIMARY KEY (id)) SELECT * FROM a; SET sql_log_bin = 1")
		create := "CREATE TABLE IF NOT EXISTS " + table
		r.exec(create + " (id int);" + create + " LIKE a;" + create + " SELECT * FROM a")
	}
	r.start()
	r.stopped(func() { restore("b") })
	r.mirrorsOnce("b")
	restore("c")
	r.w.await(r.name, "the copy", func() bool { return len(r.c.records(r.topic("c"))) == 10 })
}

// sessions counts those of the connector for which a condition holds.
func (r *mysqlRig) sessions(condition string) int {
	return len(r.exec("SELECT id FROM information_schema.processlist WHERE user = '" + r.name + "' AND " + condition))
}

func heartbeatOnAFormerPrimary(r *mysqlRig) {
	r.grant("INSERT ON journal")
	r.start("heartbeat.interval.ms=200", "heartbeat.action.query=INSERT INTO "+r.name+".journal (v) VALUES (1)")
	r.exec("SET GLOBAL read_only = ON")
	r.w.says(r.name, "read-only")
	r.drain()
}

func equalRowsThatChangeDuringACopy(r *mysqlRig) {
	r.exec("CREATE TABLE b (id int, v int); INSERT INTO b VALUES (1, 1), (1, 2), (2, 3); DO get_lock('copy', 0)")
	r.put("snapshot.mode=no_data", "message.key.columns=.*b:id", `signal.list=[{"id": 1, "type": "execute-snapshot", "data":
		{"data-collections": [".*b"], "additional-conditions": [{"data-collection": ".*b", "filter": "get_lock('copy', 600 + id)"}]}}]`)
	r.w.await(r.name, "the query", func() bool { return r.sessions("state = 'User lock'") > 0 })
	r.exec("INSERT INTO b VALUES (1, 1); DELETE FROM b WHERE v = 1 LIMIT 1; DELETE FROM b WHERE v = 3; DO release_lock('copy')")
	r.drain()
	r.wrote("b", 2, `"op":"r"`)
}

func offsetThatIsSetByHand(r *mysqlRig) {
	r.start()
	r.stopped(func() {
		file, position := r.server.LogEnd()
		offsets := fmt.Sprintf(`{"offsets":[{"partition":{"server":%q},"offset":{"file":%q,"pos":%d}}]}`, r.name, file, position)
		if code, answer := r.w.Call("PATCH", "/connectors/"+r.name+"/offsets", offsets); code != 200 {
			r.t.Fatal(answer)
		}
	})
	r.w.says(r.name, "all tables count as copied")
}

func copyAfterAGapThatIsStopped(r *mysqlRig) {
	const overrides = "snapshot.select.statement.overrides"
	failing := []string{"snapshot.mode=when_needed", overrides + "=" + r.name + ".a", overrides + "." + r.name + ".a=SELECT nothing"}
	r.put(failing...)
	r.w.says(r.name, "waits, and is tried again")
	r.start("snapshot.mode=no_data")
	r.stopped(func() {})
	r.w.says(r.name, `\.a was stopped`) // the other tables have been copied meanwhile
	r.put("snapshot.mode=no_data", `signal.list=[{"id": 1, "type": "execute-snapshot", "data": {"data-collections": [".*"]}}]`)
	r.w.await(r.name, "the end of the doubts and of the job", func() bool { // a rest of this job would pass for the next one
		offsets := r.call("GET", "/offsets")
		return !strings.Contains(offsets, "doubts") && !strings.Contains(offsets, `"table":`)
	})
	r.stop()
	r.put(failing...)
	r.exec("SET binlog_format = STATEMENT; DELETE FROM a WHERE id = 0")
	r.call("PUT", "/resume")
	r.w.await(r.name, "the job", func() bool { return strings.Contains(r.call("GET", "/offsets"), `"table":`) })
	r.put(append(failing, `signal.list=[{"id": 2, "type": "stop-snapshot"}]`)...)
	r.w.says(r.name, `\.a was stopped`)
}

// A transaction that stays open would keep the lock of each table that is copied.
func commitsThatBeginATransaction(r *mysqlRig) {
	r.exec("SET GLOBAL completion_type = 'CHAIN'")
	r.put("snapshot.mode=no_data", `signal.list=[{"id": 1, "type": "execute-snapshot", "data": {"data-collections": [".*a"],
		"additional-conditions": [{"data-collection": ".*a", "filter": "TRUE /*M! AND NOT @@in_transaction */"}]}}]`)
	r.drain()
	r.wrote("a", 10, `"op":"r"`)
}

func columnsThatAreGrantedLater(r *mysqlRig) {
	r.hideTables()
	r.start()
	r.stopped(func() { r.grant("SELECT (id, v) ON a") })
	r.wrote("a", 10, `"op":"r"`)
}

// Each try begins a file of the log. A slow machine only makes fewer tries.
func failingCopyWithoutGTIDs(r *mysqlRig) {
	if r.server.Product == mysqlserver.MariaDB {
		return // it always has them
	}
	const set, overrides = "SET GLOBAL gtid_mode = ", "snapshot.select.statement.overrides"
	r.exec(set + "ON_PERMISSIVE;" + set + "OFF_PERMISSIVE;" + set + "OFF")
	r.put(overrides+"="+r.name+".a", overrides+"."+r.name+".a=SELECT nothing")
	r.w.says(r.name, "waits, and is tried again")
	began := time.Now()
	before := len(r.exec("SHOW BINARY LOGS"))
	r.exec(strings.Repeat("UPDATE a SET v = v + 1; DO sleep(0.1);", 100))
	if files := len(r.exec("SHOW BINARY LOGS")) - before; files > 5+int(math.Log2(time.Since(began).Seconds())) {
		r.t.Errorf("the copy has begun %d files in %s", files, time.Since(began))
	}
}

// MySQL takes the option only for a new data directory.
func namesInLowerCase(r *mysqlRig) {
	const option = "--lower-case-table-names=1"
	s := r.server
	s.ShutDown()
	if s.Product != mysqlserver.MariaDB {
		check(r.t, os.RemoveAll(s.Dir))
		check(r.t, exec.Command(s.Product.Program(r.t), "--no-defaults", "--initialize-insecure", "--datadir="+s.Dir, option).Run())
	}
	s.Flags = []string{option}
	s.Restart()
	*r = *newMySQLRig(r.t, "lower", s, r.c, r.w)
	r.fill(10)
	r.start("database.include.list=LOWER", "skipped.operations=none")
	r.exec("USE Lower; UPDATE A SET v = 2; RENAME TABLE LOWER.A TO B; TRUNCATE Journal")
	r.drain()
	r.wrote("a", 10, `"op":"u"`)
	r.wrote("journal", 1, `"op":"t"`)
	r.mirrorsOnce("b")
}

func gapWhileARightIsRevoked(r *mysqlRig) {
	r.start("snapshot.mode=when_needed")
	r.stopped(func() {
		r.hideTables()
		r.change()
		r.server.PurgeLog()
	})
	r.stopped(func() { r.grant("SELECT ON *.*") })
	r.mirrors("a")
}

func copyWithRightsToSomeColumns(r *mysqlRig) {
	r.hideTables()
	r.grant("SELECT (id) ON a")
	r.put("snapshot.mode=no_data", `signal.list=[{"id": 1, "type": "execute-snapshot", "data": {"data-collections": [".*a"]}}]`)
	r.w.says(r.name, "waits.*denied|is complete")
	r.grant("SELECT ON a")
	r.drain()
	r.mirrorsOnce("a")
}

// As with DNS, only new connections reach the new primary.
func addressThatFollowsThePrimary(r *mysqlRig) {
	var primary atomic.Pointer[mysqlserver.Server]
	primary.Store(r.server)
	replica := r.server.StartReplica()
	r.start("database.hostname=" + forward(r.t, &primary))
	r.exec("SET GLOBAL read_only = ON")
	replica.CatchUp(r.server)
	replica.Promote()
	primary.Store(replica)
	r.server, r.db = replica, replica.Open(r.name)
	r.change()
	r.w.says(r.name, "the task connects again") // the check of the role or the search for new tables notices it first
	r.awaitMark(r.mark())
	r.mirrorsOnce("a")
}

// forward returns an address that leads to a server.
func forward(t testing.TB, to *atomic.Pointer[mysqlserver.Server]) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	pass := func(to, from net.Conn) {
		defer to.Close()
		_, _ = io.Copy(to, from)
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			if server, err := net.Dial("tcp", to.Load().Addr); err == nil {
				go pass(client, server)
				go pass(server, client)
			}
		}
	}()
	return listener.Addr().String()
}

func (r *mysqlRig) restartServer(flags ...string) {
	r.server.ShutDown()
	r.server.Flags = flags
	r.server.Restart()
	r.db = r.server.Open(r.name)
}

func restartWithoutTheLog(r *mysqlRig) {
	r.start("snapshot.mode=when_needed")
	r.restartServer("--skip-log-bin")
	r.change()
	r.w.Until("the failure", func() bool { return r.w.States(r.name) == "RUNNING FAILED" })
	r.stopped(func() { r.restartServer() })
	r.mirrors("a")
}

func gtidsThatAreTurnedOnLater(r *mysqlRig) {
	if r.server.Product == mysqlserver.MariaDB {
		return // it always has them
	}
	const set = "SET GLOBAL gtid_mode = "
	r.exec(set + "ON_PERMISSIVE;" + set + "OFF_PERMISSIVE;" + set + "OFF")
	r.start()
	r.exec(set + "OFF_PERMISSIVE;" + set + "ON_PERMISSIVE;" + set + "ON")
	r.drain()
	r.stopped(r.change)
	r.stopped(r.server.PurgeLog) // as after a failover, only GTIDs show that nothing is missing
	r.stop()
	r.exec(set + "ON_PERMISSIVE;" + set + "OFF_PERMISSIVE")
	r.change()
	r.exec(set + "ON_PERMISSIVE;" + set + "ON")
	r.call("PUT", "/resume")
	r.w.says(r.name, "Set gtid_mode to ON_PERMISSIVE")
	r.exec(set + "ON_PERMISSIVE")
	r.drain()
	r.mirrorsOnce("a")
}

// MySQL counts the header of an encrypted file in its size, and not in positions. It looks for its keyring beside its program.
func TestMySQLWithAnEncryptedLog(t *testing.T) {
	testrun.NeedsLong(t)
	c, server, dir := startCluster(t), mysqlserver.Start(t, mysqlserver.MySQL8), t.TempDir()
	r := newMySQLRig(t, "encrypted", server, c, c.worker())
	lib := filepath.Join(server.Product.Program(t), "../../lib")
	for _, path := range []string{server.Product.Program(t), lib + "/plugin/component_keyring_file.so"} {
		program, err := os.ReadFile(path)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, filepath.Base(path)), program, 0o700))
	}
	check(t, os.WriteFile(dir+"/mysqld.my", []byte(`{"components": "file://component_keyring_file"}`), 0o400))
	check(t, os.WriteFile(dir+"/component_keyring_file.cnf", fmt.Appendf(nil, `{"path": %q, "read_only": false}`, dir+"/keys"), 0o400))
	t.Setenv("MYSQLD", dir+"/mysqld")
	t.Setenv("LD_LIBRARY_PATH", lib)
	r.restartServer("--plugin-dir="+dir, "--binlog-encryption", "--gtid-mode=OFF")
	r.put("snapshot.mode=no_data")
	r.awaitPosition()
	r.awaitMark(r.mark())
}
