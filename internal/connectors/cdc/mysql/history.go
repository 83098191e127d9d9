package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/binlog"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

func parseBinlogPosition(file, offset string) (binlog.Position, error) {
	n, err := strconv.ParseInt(offset, 10, 64)
	return binlog.Position{File: file, Offset: n}, err
}

// encryptionHeader counts in the size of an encrypted file of MySQL, and not in its offsets.
const encryptionHeader = 512

// queryPositions runs a query whose rows, at least one, begin with a file of the log and an offset.
func queryPositions(ctx context.Context, k *mywire.Conn, query string) ([]binlog.Position, error) {
	rows, err := k.All(ctx, query)
	if err == nil && (len(rows) == 0 || len(rows[0]) < 2) {
		err = errors.New("the server has no binary log")
	}
	positions := make([]binlog.Position, len(rows))
	for i := 0; i < len(rows) && err == nil; i++ {
		positions[i], err = parseBinlogPosition(rows[i][0], rows[i][1])
		if len(rows[i]) == 3 && rows[i][2] == "Yes" { // the column Encrypted of SHOW BINARY LOGS
			positions[i].Offset -= encryptionHeader
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", query, err)
	}
	return positions, nil
}

// logFiles returns the end of each file of the log, the oldest first.
func logFiles(ctx context.Context, k *mywire.Conn) ([]binlog.Position, error) {
	return queryPositions(ctx, k, "SHOW BINARY LOGS")
}

// logEnd returns a position after all transactions that a query has seen. Queries may not yet see all before it.
func logEnd(ctx context.Context, k *mywire.Conn, s server) (binlog.Position, error) {
	positions, err := queryPositions(ctx, k, s.statusQuery())
	if err != nil {
		return binlog.Position{}, err
	}
	return positions[0], nil
}

func selectGTIDs(ctx context.Context, k *mywire.Conn, expression string) (binlog.GTIDSet, error) {
	row, err := k.One(ctx, "SELECT "+expression+" IS NULL, "+expression)
	if err == nil && row[0] == "1" {
		err = connect.Retry(fmt.Errorf("%s is NULL, as when that file has just been purged", expression))
	}
	if err != nil {
		return binlog.GTIDSet{}, err
	}
	return binlog.ParseGTIDSet(row[1])
}

// gtidsBefore is MariaDB's expression for the transactions before a position.
func gtidsBefore(at binlog.Position) string {
	return fmt.Sprintf("BINLOG_GTID_POS(%s, %d)", mywire.String(at.File), at.Offset)
}

// readHistory fills in all fields of a logHistory except head. The end of the log that it returns lies after all transactions that it names.
func readHistory(ctx context.Context, k *mywire.Conn, s server) (h *logHistory, err error) {
	h = &logHistory{server: s}
	if s.mariaDB {
		h.applied, err = listGTIDs(ctx, k, "@@global.gtid_slave_pos") // first, since the server logs a transaction before it counts it
		if err == nil {
			h.latest, err = listGTIDs(ctx, k, "@@global.gtid_binlog_state")
		}
	} else {
		h.executed, err = selectGTIDs(ctx, k, "@@global.gtid_executed")
	}
	if err != nil {
		return nil, err
	}
	if !s.mariaDB {
		if h.traces, err = readTraces(ctx, k, s); err != nil {
			return nil, err
		}
	}
	if h.files, err = logFiles(ctx, k); err != nil {
		return nil, err
	}
	purged := "@@global.gtid_purged"
	if s.mariaDB {
		purged = gtidsBefore(startOf(h.files[0]))
	}
	h.purged, err = selectGTIDs(ctx, k, purged)
	return h, err
}

// readTraces returns texts that change when MySQL replicates: the position of each channel, which RESET REPLICA removes, and the count of
// START REPLICA, which a restart removes. They matter only without GTIDs.
func readTraces(ctx context.Context, k *mywire.Conn, s server) (all []string, err error) {
	channels, err := s.channels(ctx, k)
	if err != nil {
		return nil, err
	}
	for _, c := range channels {
		if c.applied.File != "" {
			all = append(all, c.applied.String())
		}
	}
	status, err := readStatus(ctx, k, "GLOBAL", "com_replica_start")
	if starts := status["com_replica_start"]; starts != "" && starts != "0" {
		all = append(all, "starts="+starts)
	}
	return all, err
}

func listGTIDs(ctx context.Context, k *mywire.Conn, variable string) (all []binlog.GTID, err error) {
	row, err := k.One(ctx, "SELECT "+variable)
	if err != nil {
		return nil, err
	}
	for text := range strings.FieldsFuncSeq(row[0], func(r rune) bool { return r == ',' }) {
		g, err := binlog.ParseGTID(text)
		if err != nil {
			return nil, err
		}
		all = append(all, g)
	}
	return all, nil
}

// missingLog says why the server's log cannot go on from a position, or returns "". It reads no log, so it trusts the name of a file.
func missingLog(ctx context.Context, k *mywire.Conn, s server, p *position) (string, error) {
	h, err := readHistory(ctx, k, s)
	if err != nil {
		return "", err
	}
	h.head = fileID{Created: p.Log.Created, Server: s.id}
	cause, _ := h.missing(p)
	return cause, nil
}
