package capture

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/testrun"
)

// While a commit waits for a replica, a new file and its checkpoint event move MariaDB's binlog_snapshot_position past that commit.
func TestMariaDBCopiesWaitForALoggedCommit(t *testing.T) {
	const (
		hold = "SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, GLOBAL rpl_semi_sync_master_timeout = 600000, " +
			"GLOBAL rpl_semi_sync_master_enabled = ON; "
		fillFile = "INSERT INTO journal SELECT seq, seq FROM seq_1_to_1000; "
	)
	testrun.NeedsLong(t)
	t.Parallel()
	c, server := startCluster(t), mysqlserver.Start(t, mysqlserver.MariaDB)
	w := c.worker()
	for name, sql := range map[string]string{"file": hold + fillFile, "checkpoint": fillFile + hold + "INSERT INTO journal VALUES (1001, 0)"} {
		t.Run(name, func(t *testing.T) {
			r := newMySQLRig(t, "fence_"+name, server, c, w)
			defer r.call("DELETE", "")
			r.fill(10)
			r.exec("SET GLOBAL max_binlog_size = 4096, GLOBAL innodb_flush_log_at_trx_commit = 0")
			writer := server.Open(r.name)
			committed := make(chan error, 1)
			go func() {
				_, err := writer.Exec(sql)
				committed <- err
			}()
			testrun.Await(t, time.Minute, "the commit waits", func() bool {
				return server.Value("SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'") != ""
			})
			time.Sleep(2 * time.Second) // InnoDB allows a checkpoint each second
			r.put()
			r.w.says(r.name, "a snapshot begins")
			time.Sleep(2 * time.Second) // a copy that does not wait ends in this time
			r.exec("SET GLOBAL rpl_semi_sync_master_enabled = OFF")
			if err := <-committed; err != nil {
				t.Fatal(err)
			}
			r.w.says(r.name, "is complete") // without a further write
			r.drain()
			r.mirrors("journal")
		})
	}
}
