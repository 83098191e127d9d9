package mysql

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// fence is a binlog position before which all transactions are visible to queries. The end of the binlog is not a fence: a server logs and sends a
// transaction before it commits it, and may wait for a replica in between.
type fence struct {
	at    binlog.Position // with MySQL's GTIDs only near the fence
	gtids *binlog.GTIDSet

	// These are the XA transactions that the stream has met before the point.
	prepared  []preparedXA
	committed []string
}

// firstFence returns a point that is as late as possible, and is a fence or about to become one.
func firstFence(ctx context.Context, k *mywire.Conn, s server) (f fence, err error) {
	expression := "@@global.gtid_executed"
	switch {
	case capture.Planted("no-fence") && !s.gtids:
		f.at, err = logEnd(ctx, k, s)
		return f, err
	case s.mariaDB:
		var now commits
		now, err = readCommits(ctx, k)
		f.at = now.position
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

// rotate is for MySQL without GTIDs. The server rotates to a new binlog file only when the transactions of the old one are committed, except XA.
func rotate(ctx context.Context, k *mywire.Conn, s server) (binlog.Position, error) {
	if err := k.Exec(ctx, "FLUSH NO_WRITE_TO_BINLOG BINARY LOGS"); err != nil {
		return binlog.Position{}, fmt.Errorf("without GTIDs a snapshot rotates the binlog, which needs the RELOAD privilege: %w", err)
	}
	end, err := logEnd(ctx, k, s)
	return startOf(end), err
}

// await waits until a point of the log has become a fence.
func (f fence) await(ctx context.Context, l *link) error {
	check := func(ctx context.Context, k *mywire.Conn) (bool, error) { return f.holds(ctx, k, l.server) }
	for pauses := retry.Between(2*time.Millisecond, time.Second); !capture.Planted("no-fence"); {
		if holds, err := runQuery(ctx, l, responseTimeout, check); holds || err != nil {
			return err
		}
		if err := retry.Sleep(ctx, pauses.Next()); err != nil {
			return err
		}
	}
	return nil
}

// equals reports whether two points make await wait for the same transactions. A point that has become a fence stays one.
func (f fence) equals(other fence, s server) bool {
	if s.mariaDB { // it is not asked for GTIDs
		f.gtids, other.gtids = nil, nil
	}
	return reflect.DeepEqual(f, other)
}

func (f fence) holds(ctx context.Context, k *mywire.Conn, s server) (bool, error) {
	switch {
	case s.mariaDB:
		return f.holdsOnMariaDB(ctx, k, s)
	case f.gtids != nil:
		visible, err := selectGTIDs(ctx, k, "@@global.gtid_executed")
		return err == nil && visible.Contains(*f.gtids), err
	}
	end, err := logEnd(ctx, k, s)
	if err == nil && startOf(end).Compare(f.at) < 0 {
		_, err = rotate(ctx, k, s)
	}
	if err != nil {
		return false, err
	}
	return committedXA(ctx, k)
}

// committedXA reports whether MySQL has completed each XA COMMIT in its log. Without GTIDs it shows only whether any commit is under
// way, so a server that has run XA must have a moment without one.
func committedXA(ctx context.Context, k *mywire.Conn) (bool, error) {
	status, err := readStatus(ctx, k, "GLOBAL", "com_xa_start", "com_xa_commit", "ongoing_anonymous_transaction_count")
	if err != nil || status["com_xa_start"] == "0" && status["com_xa_commit"] == "0" {
		return err == nil, err
	}
	owned, err := k.One(ctx, "SELECT @@global.gtid_owned") // the commits of a permissive gtid_mode
	return err == nil && owned[0] == "" && status["ongoing_anonymous_transaction_count"] == "0", err
}

// readStatus returns status variables by their names in lower case.
func readStatus(ctx context.Context, k *mywire.Conn, scope string, names ...string) (map[string]string, error) {
	rows, err := k.All(ctx, "SHOW "+scope+" STATUS WHERE Variable_name IN ('"+strings.Join(names, "', '")+"')")
	values := map[string]string{}
	for _, row := range rows {
		values[strings.ToLower(row[0])] = row[1]
	}
	return values, err
}
