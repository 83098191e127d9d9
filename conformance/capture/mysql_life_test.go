package capture

import (
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// The cases have the settings and the events that the seeded test does not draw.
func TestMySQLLife(t *testing.T) {
	t.Parallel()
	eachProduct(t, mysqlserver.MariaDB, func(t *testing.T, p mysqlserver.Product) {
		c, server := startCluster(t), mysqlserver.Start(t, p)
		w := c.worker()
		for _, life := range []struct {
			name string
			test func(*mysqlRig)
			long bool
		}{
			{"switchover", switchoverWithoutADisconnection, true},
			{"only", copyWithoutTheLog, false},
			{"never", beginAtTheOldestLog, false},
			{"always", copyAtEachStartWithAnOverride, false},
			{"heartbeats", heartbeatsWithAQuery, false},
			{"doubt", droppedPartition, false},
			{"reread", transactionsThatAreReadAgain, false},
			{"copies", copiesOfHiddenData, false},
			{"kept", renamedPublishedMySQLColumns, false},
			{"renewed", resetThatReusesGTIDs, false},
		} {
			t.Run(life.name, func(t *testing.T) {
				own := server
				if life.long {
					testrun.NeedsLong(t)
					own = mysqlserver.Start(t, p)
				}
				r := newMySQLRig(t, "life_"+life.name, own, c, w)
				defer r.call("DELETE", "")
				r.fill(10)
				life.test(r)
			})
		}
	})
}

// The connector first meets a replica that is behind. Later its server becomes read-only, and that replica the primary.
func switchoverWithoutADisconnection(r *mysqlRig) {
	replica := r.server.StartReplica()
	replica.CatchUp(r.server)
	replica.Exec("STOP REPLICA")
	r.start()
	r.put("database.hostname=" + replica.Addr)
	r.w.says(r.name, "lacks the transactions .* waits for it")
	r.start("database.hostname=" + replica.Addr + "," + r.server.Addr)
	r.exec("SET GLOBAL read_only = ON")
	replica.Exec("START REPLICA")
	replica.CatchUp(r.server)
	replica.Promote()
	r.server, r.db = replica, replica.Open(r.name)
	r.change()
	r.awaitMark(r.mark())
	r.mirrorsOnce("a")
}

func copyWithoutTheLog(r *mysqlRig) {
	r.put("snapshot.mode=initial_only", "incremental.snapshot.chunk.size=3")
	r.w.says(r.name, "is done")
	r.awaitPosition()
	r.mirrorsOnce("a")
	hasSnapshotHeaders(r.t, r.c.records(r.topic("a")), "0 begin="+r.name+".a", "9 end="+r.name+".a")
	r.change()
	r.start()
	r.mirrorsOnce("a")
}

func beginAtTheOldestLog(r *mysqlRig) {
	r.start("snapshot.mode=never")
	r.wrote("a", 10, `"op":"c"`)
	r.mirrorsOnce("a")
}

func copyAtEachStartWithAnOverride(r *mysqlRig) {
	const key = "snapshot.select.statement.overrides"
	table := r.name + ".a"
	r.start("snapshot.mode=always", key+"="+table, key+"."+table+"=SELECT * FROM "+table+" WHERE id < 6")
	r.stopped(func() { r.exec("DELETE FROM a WHERE id = 0") })
	r.wrote("a", 3+2, `"op":"r"`)
	hasSnapshotHeaders(r.t, r.c.records(r.topic("a")))
	r.wrote("a", 1, `"op":"d"`)
}

func heartbeatsWithAQuery(r *mysqlRig) {
	r.exec("GRANT INSERT ON journal TO " + r.name)
	r.put("heartbeat.interval.ms=50", "heartbeat.action.query=INSERT INTO "+r.name+".journal (v) VALUES (1)")
	r.w.await(r.name, "heartbeats", func() bool {
		return len(r.c.records("__debezium-heartbeat."+r.name)) > 2 && len(r.c.records(r.topic("journal"))) > 2
	})
}

func droppedPartition(r *mysqlRig) {
	r.exec("ALTER TABLE a PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (5), PARTITION q VALUES LESS THAN MAXVALUE)")
	r.start()
	r.exec("ALTER TABLE a DROP PARTITION p")
	r.drain()
	r.put(`signal.list=[{"id": 1, "type": "execute-snapshot", "data": {"data-collections": [".*a"],
		"additional-conditions": [{"data-collection": ".*a", "filter": "missing = 1"}]}}]`)
	r.w.says(r.name, `is given up.*The rows of \w+.a may differ`)
}

// One was prepared in an older file before the connector began, and the other is too large to wait in memory.
func transactionsThatAreReadAgain(r *mysqlRig) {
	engine := r.server.Product.Choose("InnoDB", "MyISAM") // MyISAM makes the log keep undone rows; MySQL forbids it with GTIDs
	early := *r
	early.db = r.server.Open(r.name)
	r.exec("ALTER TABLE a ADD pad longtext; CREATE TABLE plain (id int) ENGINE = " + engine)
	early.exec("XA START 'early'; INSERT INTO journal VALUES (1, 1); XA END 'early'; XA PREPARE 'early'")
	r.exec("FLUSH BINARY LOGS")
	r.start("column.exclude.list=.*pad")
	early.exec("XA COMMIT 'early'")
	r.exec(`BEGIN; UPDATE a SET v = 2; SAVEPOINT s; UPDATE a SET v = 9, pad = repeat('x', 1000000); INSERT INTO plain VALUES (1);
		ROLLBACK TO s; UPDATE a SET v = 3 WHERE id = 0; COMMIT`)
	r.drain()
	r.wrote("a", 11, `"op":"u"`)
	r.mirrorsOnce("a")
	r.mirrorsOnce("journal")
}

func resetThatReusesGTIDs(r *mysqlRig) {
	r.server.ResetLog()
	r.start()
	r.stop()
	r.exec("DO sleep(1)") // a file's time has whole seconds
	r.server.ResetLog()
	for range 10 {
		r.change()
	}
	r.call("PUT", "/resume")
	r.w.says(r.name, "not the one that was read.*when_needed")
	r.stopped(func() { r.put("snapshot.mode=when_needed") })
	r.mirrors("a")
}
