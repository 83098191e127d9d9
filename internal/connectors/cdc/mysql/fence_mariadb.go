package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// commitPoll is the pause between two queries about a commit that is under way.
const commitPoll = 10 * time.Millisecond

// commits is what MariaDB's status says in a consistent snapshot.
type commits struct {
	// position is usually the end of the last visible transaction. But a new file and a checkpoint event move it too, also past a group of
	// transactions that is logged and not committed. The commit of that group can then move it back.
	position binlog.Position
	groups   string // counts the groups that are committed
	waiting  bool   // a commit waits for a semi-synchronous replica
}

func readCommits(ctx context.Context, k *mywire.Conn) (c commits, err error) {
	if err := k.Exec(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT"); err != nil {
		return c, err
	}
	values, err := readStatus(ctx, k, "SESSION",
		"binlog_snapshot_file", "binlog_snapshot_position", "binlog_group_commits", "rpl_semi_sync_master_wait_sessions")
	if err := cmp.Or(err, k.Exec(ctx, "COMMIT")); err != nil {
		return c, err
	}
	c.groups = values["binlog_group_commits"]
	c.waiting = cmp.Or(values["rpl_semi_sync_master_wait_sessions"], "0") != "0"
	c.position, err = parseBinlogPosition(values["binlog_snapshot_file"], values["binlog_snapshot_position"])
	return c, err
}

func (f fence) holdsOnMariaDB(ctx context.Context, k *mywire.Conn, s server) (bool, error) {
	visible, err := awaitGroup(ctx, k, s)
	if err != nil {
		return false, err
	}
	for visible.Compare(f.at) < 0 { // an idle server stays before the checkpoint events that a commit has moved back over
		next, err := k.Named(ctx, fmt.Sprintf("SHOW BINLOG EVENTS IN %s FROM %d LIMIT 1", mywire.String(visible.File), visible.Offset))
		if err != nil || len(next) == 0 || next[0]["Event_type"] != "Binlog_checkpoint" {
			return false, err
		}
		if visible, err = parseBinlogPosition(visible.File, next[0]["End_log_pos"]); err != nil {
			return false, err
		}
	}
	return true, f.awaitXA(ctx, k)
}

// awaitGroup waits until the logged transactions no longer wait for a replica, and returns the position of a snapshot after that.
func awaitGroup(ctx context.Context, k *mywire.Conn, s server) (binlog.Position, error) {
	// This takes the lock of the log. Only one group at a time has released that lock and not begun to commit.
	if _, err := logEnd(ctx, k, s); err != nil {
		return binlog.Position{}, err
	}
	first, err := readCommits(ctx, k)
	for now := first; err == nil && now.waiting && now.groups == first.groups; now, err = readCommits(ctx, k) {
		_ = retry.Sleep(ctx, commitPoll) // the query looks at ctx
	}
	if err != nil {
		return binlog.Position{}, err
	}
	last, err := readCommits(ctx, k) // a new snapshot waits for a commit that has begun
	return last.position, err
}

// awaitXA is for MariaDB, whose snapshots pass an XA COMMIT just before its engine commits; a wait for a replica lies outside that
// moment. XA RECOVER lists the transaction until then.
func (f fence) awaitXA(ctx context.Context, k *mywire.Conn) error {
	began := time.Now()
	open, err := recoverXA(ctx, k)
	for now := open; err == nil; now, err = recoverXA(ctx, k) {
		open = slices.DeleteFunc(open, func(xid string) bool { return !slices.Contains(now, xid) || !f.awaits(xid, time.Since(began)) })
		if len(open) == 0 {
			break
		}
		_ = retry.Sleep(ctx, commitPoll) // the query looks at ctx
	}
	return err
}

// awaits reports whether a transaction that XA RECOVER lists may have its commit before the fence. One that the session has not met
// may stay prepared for ever, and a commit of it would be older than the session, so the wait for it has a limit.
func (f fence) awaits(xid string, waited time.Duration) bool {
	if slices.ContainsFunc(f.prepared, func(p preparedXA) bool { return p.XID == xid }) {
		return false
	}
	return slices.Contains(f.committed, xid) || waited < time.Second
}

func recoverXA(ctx context.Context, k *mywire.Conn) (xids []string, err error) {
	rows, err := k.Named(ctx, "XA RECOVER")
	for _, row := range rows {
		length, _ := strconv.ParseUint(row["gtrid_length"], 10, 8)
		split := min(int(length), len(row["data"]))
		xids = append(xids, fmt.Sprintf("X'%x',X'%x',%s", row["data"][:split], row["data"][split:], row["formatID"]))
	}
	return xids, err
}
