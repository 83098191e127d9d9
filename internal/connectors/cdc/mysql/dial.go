package mysql

import (
	"context"
	"crypto/tls"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// hosts returns the servers of database.hostname as HOST:PORT.
func hosts(c connect.Config) (all []string) {
	for address := range strings.SplitSeq(hostname.Get(c), ",") {
		host, number, err := net.SplitHostPort(strings.TrimSpace(address))
		if err != nil {
			host, number = strings.Trim(address, "[] "), strconv.Itoa(port.Get(c))
		}
		all = append(all, net.JoinHostPort(host, number))
	}
	return all
}

// parameterKeys maps settings to the parameters of Connector/J.
var parameterKeys = map[connect.Setting]string{
	sslMode: "sslMode", connectTimeout: "connectTimeout",
	trustStore: "trustCertificateKeyStoreUrl", trustStorePassword: "trustCertificateKeyStorePassword",
	keyStore: "clientCertificateKeyStoreUrl", keyStorePassword: "clientCertificateKeyStorePassword",
}

// endpoint returns the settings that all connections share.
func endpoint(c connect.Config) (*mywire.Address, error) {
	if _, err := mywire.NewAddress(hosts(c), nil, false); err != nil {
		return nil, errors.New("database.hostname must be a host name or an IP address, or several with commas")
	}
	parameters := url.Values{}
	for key, value := range c.Map() {
		setting := settings.Find(key)
		name := parameterKeys[setting]
		if setting == driverParameters {
			_, name, _ = strings.Cut(key, ".")
		}
		if name != "" && value != "" {
			parameters.Add(name, value)
		}
	}
	a, err := mywire.NewAddress(hosts(c), parameters, ofMariaDB(c))
	if err != nil {
		return nil, fmt.Errorf("in the keys database.* and driver.*: %w", err)
	}
	a.User, a.Password = user.Get(c), string(password.Get(c))
	return a, nil
}

// setSession overrides all global variables that would change a result. A statement that waits for a lock gives up soon, and is tried again.
const setSession = "SET NAMES utf8mb4, time_zone = '+00:00', sql_mode = '', autocommit = 1, lock_wait_timeout = 1, " +
	"sql_select_limit = 18446744073709551615, sql_big_selects = 1, wait_timeout = 2147483, sql_quote_show_create = 1, " +
	"completion_type = 'NO_CHAIN'"

// dial opens a connection for queries, or for the log.
func dial(ctx context.Context, c connect.Config, host string) (*mywire.Conn, error) {
	return dialWith(ctx, c, host, nil, nil)
}

// dialTask is dial with database.initial.statements. reserve is that of mywire.Options.
func dialTask(ctx context.Context, c connect.Config, host string, reserve func(size int) error) (*mywire.Conn, error) {
	return dialWith(ctx, c, host, splitStatements(initialStatements.Get(c)), reserve)
}

func dialWith(ctx context.Context, c connect.Config, host string, initial []string, reserve func(int) error) (*mywire.Conn, error) {
	a, err := endpoint(c)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout.Get(c))
	defer cancel()
	k, err := a.Dial(ctx, host, mywire.Options{Program: "millrace-capture", Reserve: reserve})
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", host, err)
	}
	if err := prepareSession(ctx, k, initial); err != nil {
		k.Close()
		return nil, err
	}
	return k, nil
}

func prepareSession(ctx context.Context, k *mywire.Conn, initial []string) error {
	for _, sql := range initial {
		if err := k.Exec(ctx, sql); err != nil {
			return fmt.Errorf("database.initial.statements: %w", err)
		}
	}
	if err := k.Exec(ctx, setSession); err != nil {
		return err
	}
	return k.Exec(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
}

func splitStatements(text string) (all []string) {
	for sql := range strings.SplitSeq(strings.ReplaceAll(text, ";;", "\x00"), ";") {
		if sql = strings.TrimSpace(sql); sql != "" {
			all = append(all, strings.ReplaceAll(sql, "\x00", ";"))
		}
	}
	return all
}

// The errors of the server that the connector tells apart.
const (
	noColumn        = 1054
	tableDenied     = 1142
	columnDenied    = 1143
	noTable         = 1146
	lockTimedOut    = 1205
	noPrivilege     = 1227
	badLog          = 1236
	readOnlyServer  = 1290
	interrupted     = 1317
	timedOutMariaDB = 1969
	timedOut        = 3024
)

var errorNumber = mywire.Number

// temporary reports whether a new connection may fix an error.
func temporary(err error) bool {
	if errors.Is(err, connect.ErrRetriable) {
		return true
	}
	if serverErr, ok := errors.AsType[*mywire.Error](err); ok {
		const tableChanged, offline, killed, idle = 1412, 3032, 3169, 4031
		switch serverErr.Number {
		case 1040, 1041, 1135, 1203, 1226: // connections, memory, threads and quotas
			return true
		case lockTimedOut, timedOut, tableChanged, offline, killed, idle:
			return true
		}
		return slices.Contains([]string{"08", "40", "70"}, string(serverErr.SQLState[:2])) // connection, rollback, interruption
	}
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain { // the server has offered TLS, and then given up the handshake
		return true
	}
	_, network := errors.AsType[net.Error](err)
	return network && !errors.Is(err, mywire.ErrSettings) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, driver.ErrBadConn) || errors.Is(err, mysql.ErrInvalidConn)
}
