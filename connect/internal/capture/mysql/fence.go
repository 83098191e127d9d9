package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect/internal/capture"
	"github.com/millrace-io/millrace/connect/internal/capture/binlog"
	"github.com/millrace-io/millrace/connect/internal/mywire"
	"github.com/millrace-io/millrace/internal/retry"
)

// fence is a point of the log before which queries see all transactions. The end of the log is none: a server logs and sends a
// transaction before it commits it, and may wait for a replica in between.
type fence struct {
	at    binlog.Position // with MySQL's GTIDs only near the fence
	gtids *binlog.GTIDSet

	// These are the XA transactions that the stream has met before the point.
	prepared  []prepared
	committed []string
}

// firstFence returns a fence that is as late as possible.
func firstFence(ctx context.Context, k *mywire.Conn, s server) (f fence, err error) {
	expression := "@@global.gtid_executed"
	switch {
	case capture.Planted("no-fence"):
		f.at, err = logEnd(ctx, k, s)
		return f, err
	case s.mariaDB:
		f.at, err = snapshotPlace(ctx, k)
		expression = gtidsBefore(f.at)
	case s.gtids:
		f.at, err = logEnd(ctx, k, s)
	default:
		f.at, err = rotate(ctx, k, s)
		return f, err
	}
	if err != nil {
		return f, err
	}
	gtids, err := selectGTIDs(ctx, k, expression)
	return fence{at: f.at, gtids: &gtids}, err
}

// snapshotPlace returns a fence of MariaDB.
func snapshotPlace(ctx context.Context, k *mywire.Conn) (binlog.Position, error) {
	for _, sql := range []string{"SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "START TRANSACTION WITH CONSISTENT SNAPSHOT"} {
		if err := k.Exec(ctx, sql); err != nil {
			return binlog.Position{}, err
		}
	}
	rows, err := k.All(ctx, "SHOW STATUS LIKE 'binlog_snapshot_%'")
	if err := cmp.Or(err, k.Exec(ctx, "COMMIT")); err != nil {
		return binlog.Position{}, err
	}
	values := map[string]string{}
	for _, row := range rows {
		values[strings.ToLower(row[0])] = row[1]
	}
	return parsePlace(values["binlog_snapshot_file"], values["binlog_snapshot_position"])
}

// rotate returns a fence of MySQL without GTIDs. The server begins a new file only when all transactions of the old one are committed.
func rotate(ctx context.Context, k *mywire.Conn, s server) (binlog.Position, error) {
	if err := k.Exec(ctx, "FLUSH NO_WRITE_TO_BINLOG BINARY LOGS"); err != nil {
		return binlog.Position{}, fmt.Errorf("without GTIDs a snapshot begins a new file of the log, which needs the right RELOAD: %w", err)
	}
	end, err := logEnd(ctx, k, s)
	return startOf(end), err
}

// await waits until a point of the log has become a fence.
func (f fence) await(ctx context.Context, l *link) error {
	check := func(ctx context.Context, k *mywire.Conn) (bool, error) { return f.holds(ctx, k, l.server) }
	for pauses := retry.Between(2*time.Millisecond, time.Second); !capture.Planted("no-fence"); {
		if holds, err := ask(ctx, l, answerLimit, check); holds || err != nil {
			return err
		}
		if err := retry.Sleep(ctx, pauses.Next()); err != nil {
			return err
		}
	}
	return nil
}

func (f fence) holds(ctx context.Context, k *mywire.Conn, s server) (bool, error) {
	switch {
	case s.mariaDB:
		visible, err := snapshotPlace(ctx, k)
		if err != nil || visible.Compare(f.at) < 0 {
			return false, err
		}
		return true, f.awaitXA(ctx, k)
	case f.gtids != nil:
		visible, err := selectGTIDs(ctx, k, "@@global.gtid_executed")
		return err == nil && visible.Contains(*f.gtids), err
	}
	end, err := logEnd(ctx, k, s)
	if err == nil && startOf(end).Compare(f.at) < 0 {
		_, err = rotate(ctx, k, s)
	}
	return err == nil, err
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
		_ = retry.Sleep(ctx, 10*time.Millisecond) // the query looks at ctx
	}
	return err
}

// awaits reports whether a transaction that XA RECOVER lists may have its commit before the fence. One that the session has not met
// may stay prepared for ever, and a commit of it would be older than the session, so the wait for it has a limit.
func (f fence) awaits(xid string, waited time.Duration) bool {
	if slices.ContainsFunc(f.prepared, func(p prepared) bool { return p.XID == xid }) {
		return false
	}
	return slices.Contains(f.committed, xid) || waited < time.Second
}

func recoverXA(ctx context.Context, k *mywire.Conn) (xids []string, err error) {
	rows, err := k.Named(ctx, "XA RECOVER")
	for _, row := range rows {
		length, _ := strconv.ParseUint(row["gtrid_length"], 10, 8)
		cut := min(int(length), len(row["data"]))
		xids = append(xids, fmt.Sprintf("X'%x',X'%x',%s", row["data"][:cut], row["data"][cut:], row["formatID"]))
	}
	return xids, err
}
