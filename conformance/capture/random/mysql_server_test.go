package random

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
)

// mysqlEngine is a version of MySQL or MariaDB. A start costs more than a trial, so trials take over the servers of earlier ones.
type mysqlEngine struct {
	t       testing.TB
	product mysqlserver.Product
	spare   chan *mysqlserver.Server
}

// serverOwner is a test in which the failure of a server ends only the trial that uses it.
type serverOwner struct{ testing.TB }

func (serverOwner) Fatalf(format string, args ...any) { fail(testbed, format, args...) }
func (serverOwner) Fatal(args ...any)                 { fail(testbed, "%s", fmt.Sprint(args...)) }
func (serverOwner) Skip(args ...any)                  { overdue(testbed, "%s", fmt.Sprint(args...)) }

func newMySQL(t *testing.T, product mysqlserver.Product) engine {
	product.Program(t)
	return &mysqlEngine{serverOwner{t}, product, make(chan *mysqlserver.Server, 100)}
}

// roomFor returns flags with which a large row does not wait for one checkpoint after another.
func roomFor(product mysqlserver.Product) []string {
	return []string{"--innodb-buffer-pool-size=128M", product.Choose("--innodb-redo-log-capacity=64M", "--innodb-log-file-size=96M")}
}

func (e *mysqlEngine) startServer(product mysqlserver.Product, flags ...string) *mysqlserver.Server {
	s := mysqlserver.Start(e.t, product, append(roomFor(product), flags...)...)
	s.AddCaptureUser("capture", "secret")
	if product != mysqlserver.MariaDB {
		s.Exec("INSTALL PLUGIN rpl_semi_sync_source SONAME 'semisync_source.so'")
	}
	return s
}

// take returns a server without the database shop.
func (e *mysqlEngine) take() *mysqlserver.Server {
	select {
	case s := <-e.spare:
		endSessions(s, "user = 'capture' OR command LIKE 'Binlog Dump%'")
		s.Exec("DROP DATABASE IF EXISTS shop")
		return s
	default:
		return e.startServer(e.product)
	}
}

func (e *mysqlEngine) giveBack(s *mysqlserver.Server, spoiled bool) {
	if spoiled || s.Product != e.product || s.Value("XA RECOVER") != "" {
		s.Kill()
		os.RemoveAll(s.Dir)
		return
	}
	e.spare <- s
}

// sessionsWith returns the ids of some sessions. MySQL 9 refuses the list while a statement with an emoji runs.
func sessionsWith(root session, condition string) []string {
	const cannotConvert = 3854
	for deadline := time.Now().Add(patience); ; time.Sleep(10 * time.Millisecond) {
		ids, err := root.run("SELECT id FROM information_schema.processlist WHERE " + condition)
		if !errors.Is(err, &driver.MySQLError{Number: cannotConvert}) || time.Now().After(deadline) {
			check(err)
			return ids
		}
	}
}

func endSessions(s *mysqlserver.Server, condition string) {
	root := mysqlSession{s.Open("")}
	defer root.close()
	for _, id := range sessionsWith(root, condition) {
		_, _ = root.run("KILL " + id) // it may have ended
	}
}

// setGlobals changes variables now, and for the next start.
func setGlobals(s *mysqlserver.Server, variables map[string]string) {
	var statements string
	s.Flags = roomFor(s.Product)
	for name, value := range variables {
		s.Flags = append(s.Flags, "--"+name+"="+value)
		if name == "gtid_mode" { // it moves one step at a time
			const steps = "SET GLOBAL gtid_mode = %s_PERMISSIVE; SET GLOBAL gtid_mode = %s_PERMISSIVE; "
			statements += fmt.Sprintf(steps, s.Value("SELECT @@gtid_mode"), value)
		}
		statements += "SET GLOBAL " + name + " = " + value + "; "
	}
	s.Exec(statements)
}

type mysqlSession struct{ *sql.DB }

// newMySQLSession returns a session that locks only the rows that it changes: safe updates use an index also in a small table.
func newMySQLSession(s *mysqlserver.Server) session {
	own := mysqlSession{s.Open("shop")}
	_, err := own.run(`SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;
		SET sql_safe_updates = ON, sql_mode = '', lock_wait_timeout = 10, innodb_lock_wait_timeout = 10`)
	check(err)
	return own
}

func (s mysqlSession) run(sql string) (values []string, err error) {
	const lockTimedOut = 1205
	ctx, cancel := context.WithTimeout(context.Background(), statementLimit)
	defer cancel()
	rows, err := mysqlserver.Query(ctx, s.DB, sql)
	if errors.Is(err, &driver.MySQLError{Number: lockTimedOut}) {
		return nil, fmt.Errorf("%w: %w", err, context.DeadlineExceeded)
	}
	for _, row := range rows {
		values = append(values, row[0])
	}
	return values, err
}

func (s mysqlSession) close() { _ = s.Close() }
