package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/pgtypes"
	"github.com/millrace-io/millrace/internal/connectors/pgwire"
)

// endpoint returns the settings that all connections share.
func endpoint(c connect.Config) (*pgx.ConnConfig, error) {
	var hosts, ports []string
	for address := range strings.SplitSeq(hostname.Get(c), ",") {
		host, number, err := net.SplitHostPort(strings.TrimSpace(address))
		if err != nil {
			host, number = strings.Trim(address, "[] "), strconv.Itoa(port.Get(c))
		}
		if host == "" || strings.Contains(host, "/") { // pgx would open a Unix socket, without TLS
			return nil, errors.New("database.hostname must be a host name or an IP address, or several with commas")
		}
		hosts, ports = append(hosts, host), append(ports, number)
	}
	target := "any"
	if len(hosts) > 1 {
		target = "primary"
	}
	var text strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `'`, `\'`)
	for _, p := range [][2]string{
		{"host", strings.Join(hosts, ",")}, {"port", strings.Join(ports, ",")}, {"user", user.Get(c)}, {"dbname", database.Get(c)},
		{"sslmode", sslMode.Get(c)}, {"sslrootcert", sslRoot.Get(c)}, {"sslcert", sslCert.Get(c)}, {"sslkey", sslKey.Get(c)},
		{"sslpassword", string(sslPassword.Get(c))}, {"target_session_attrs", target},
		{"connect_timeout", strconv.Itoa(connectTimeout.Get(c))}, {"channel_binding", channelBinding.Get(c)},
	} {
		fmt.Fprintf(&text, "%s='%s' ", p[0], escape.Replace(p[1]))
	}
	config, err := pgx.ParseConfig(text.String())
	if err != nil { // its own text quotes the settings
		return nil, fmt.Errorf("check database.hostname, and that the database.ssl* files are PEM: %v", errors.Unwrap(err))
	}
	config.Password = string(password.Get(c))
	config.RuntimeParams = map[string]string{
		"application_name": applicationName.Get(c), "client_encoding": "UTF8", "jit": "off",
		"statement_timeout": "0", "idle_in_transaction_session_timeout": "0",
	}
	maps.Copy(config.RuntimeParams, pgtypes.Session)
	return config, nil
}

// dial opens a connection for queries, which lasts until ctx ends or the catalog is closed.
func dial(ctx context.Context, c connect.Config) (*catalog, error) {
	config, err := endpoint(c)
	if err != nil {
		return nil, err
	}
	config.RuntimeParams["statement_timeout"] = fmt.Sprint(queryTimeout.Get(c).Milliseconds())
	config.RuntimeParams["lock_timeout"] = fmt.Sprint(max(1, lockTimeout.Get(c).Milliseconds()))
	k := &catalog{ctx: ctx, c: c, wire: pgwire.Attach(&config.Config), builtin: map[uint32]*pgtypes.Type{}}
	if k.db, err = pgx.ConnectConfig(ctx, config); err != nil {
		return nil, err
	}
	// A standby before version 14 does not say so, and cannot decode its log either.
	k.server = server{major: majorVersion(k.db.PgConn()), standby: k.db.PgConn().ParameterStatus("in_hot_standby") == "on"}
	return k, nil
}

// shortLockTimeout is for a statement that blocks other sessions while it waits for a lock.
func shortLockTimeout(c connect.Config) time.Duration {
	return max(time.Millisecond, min(lockTimeout.Get(c), capture.ChunkTimeout/2))
}

// dialTask is dial with database.initial.statements. These must not change the format of values, so the format is reset after them.
func dialTask(ctx context.Context, c connect.Config) (*catalog, error) {
	k, err := dial(ctx, c)
	statements := strings.ReplaceAll(initialStatements.Get(c), ";;", ";")
	if err != nil || statements == "" {
		return k, err
	}
	for name := range pgtypes.Session {
		statements += "\n;RESET " + name
	}
	if _, err := k.db.Exec(ctx, statements); err != nil {
		k.close()
		return nil, fmt.Errorf("database.initial.statements: %w", err)
	}
	return k, nil
}

// dialLog opens a connection for replication commands.
func dialLog(ctx context.Context, c connect.Config) (*pgconn.PgConn, *pgwire.Reader, error) {
	config, err := endpoint(c)
	if err != nil {
		return nil, nil, err
	}
	config.RuntimeParams["replication"] = "database"
	config.RuntimeParams["lock_timeout"] = "0" // a new slot waits for open transactions
	wire := pgwire.Attach(&config.Config)
	conn, err := pgconn.ConnectConfig(ctx, &config.Config)
	return conn, wire, err
}

func hangUp(conn *pgconn.PgConn) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = conn.Close(ctx) // the socket is closed in any case
}

// majorVersion returns 15 for PostgreSQL 15.4.
func majorVersion(conn *pgconn.PgConn) (major int) {
	_, _ = fmt.Sscanf(conn.ParameterStatus("server_version"), "%d", &major) // 0 is refused as too old
	return major
}

// The SQLSTATEs that the connector tells apart.
const (
	readOnly     = "25006"
	canceled     = "57014"
	noPrivilege  = "42501"
	noColumn     = "42703"
	noObject     = "42704"
	noTable      = "42P01"
	objectInUse  = "55006"
	lockTimedOut = "55P03"
)

func sqlState(err error) string {
	if serverErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		return serverErr.Code
	}
	return ""
}

// temporary reports whether a new connection may fix an error.
func temporary(err error) bool {
	if state := sqlState(err); len(state) == 5 {
		switch state[:2] {
		case "08", "40", "53", "57": // connection, rollback, resources, shutdown
			return true
		}
		return state == objectInUse || state == lockTimedOut || state == "25P04" // transaction_timeout
	}
	_, network := errors.AsType[net.Error](err)
	_, login := errors.AsType[*pgconn.ConnectError](err)
	return network || login || errors.Is(err, connect.ErrRetriable) || errors.Is(err, pgconn.ErrConnClosed) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

func quote(parts ...string) string { return pgx.Identifier(parts).Sanitize() }
