package capture

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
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
	c, server := startCluster(t), mysqlserver.Start(t, mysqlserver.MariaDB, "--innodb-flush-log-at-timeout=2700")
	w := c.worker()
	for name, sql := range map[string]string{"file": hold + fillFile, "checkpoint": fillFile + hold + "INSERT INTO journal VALUES (1001, 0)"} {
		t.Run(name, func(t *testing.T) {
			r := newMySQLRig(t, "fence_"+name, server, c, w)
			defer r.call("DELETE", "")
			r.fill(10)
			// The checkpoint event of a full file follows when InnoDB flushes its log, so the test chooses that moment.
			r.exec("SET GLOBAL max_binlog_size = 4096, GLOBAL innodb_flush_log_at_trx_commit = 0")
			writer := server.Open(r.name)
			committed := make(chan error, 1)
			go func() {
				_, err := writer.Exec(sql)
				committed <- err
			}()
			testrun.Await(t, patience, "the commit waits", func() bool {
				return server.Value("SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'") != ""
			})
			r.exec("SET GLOBAL innodb_flush_log_at_trx_commit = 1; FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS")
			testrun.Await(t, patience, "the position of a snapshot passes the commit", func() bool {
				file, end := server.LogEnd()
				return fmt.Sprint(server.Rows("SHOW STATUS LIKE 'Binlog_snapshot_%'")) ==
					fmt.Sprintf("[[Binlog_snapshot_file %s] [Binlog_snapshot_position %d]]", file, end)
			})
			before := r.begunTransactions()
			r.put()
			// Each look at the fence begins a transaction. A copy that does not wait needs only a few.
			r.w.await(r.name, "the copies wait or are complete", func() bool {
				offset := r.call("GET", "/offsets")
				return r.begunTransactions() > before+50 || strings.Contains(offset, "pos:") && !strings.Contains(offset, `"table":`)
			})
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

// begunTransactions counts the statements of all sessions that have begun one.
func (r *mysqlRig) begunTransactions() int {
	n, err := strconv.Atoi(r.exec("SHOW GLOBAL STATUS LIKE 'Com_begin'")[0][1])
	check(r.t, err)
	return n
}
