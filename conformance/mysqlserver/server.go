// Package mysqlserver starts real servers of MySQL and MariaDB for tests, each on loopback with a binary log.
package mysqlserver

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const patience = 3 * time.Minute

// Server is a process with its data. The user root has no password. A method that fails ends the test that started the server.
type Server struct {
	*process.Process
	Product          Product
	Addr, Host, Port string
	Dir              string   // the data directory
	Flags            []string // they override the defaults
	t                testing.TB
}

// Start starts an empty server, which ends with the test. Its server id is its port.
func Start(t testing.TB, p Product, flags ...string) *Server {
	t.Helper()
	s := &Server{Product: p, Addr: process.FreeAddr(t), Dir: process.Scratch(t) + "/data", Flags: flags, t: t}
	s.Host, s.Port, _ = net.SplitHostPort(s.Addr)
	if out, err := exec.Command("cp", "-a", "--sparse=always", p.template(t), s.Dir).CombinedOutput(); err != nil {
		t.Fatalf("copying the data directory: %v\n%s", err, out)
	}
	s.Restart()
	return s
}

// Restart starts a server that has ended, with its present Product and Flags.
func (s *Server) Restart() {
	s.t.Helper()
	own := []string{"--bind-address=" + s.Host, "--port=" + s.Port, "--server-id=" + s.Port}
	flags := slices.Concat(s.Product.storageFlags(s.Dir), s.Product.serverFlags(), own, s.Flags)
	s.Process = process.Start(s.t, string(s.Product), exec.Command(s.Product.Program(s.t), flags...))
	s.AwaitOutput(s.t, "ready for connections", patience)
}

// ShutDown ends the server cleanly.
func (s *Server) ShutDown() {
	s.t.Helper()
	s.Exec("SHUTDOWN")
	if err := s.Await(s.t, patience); err != nil {
		s.t.Fatalf("%s did not end cleanly: %v\n%s", s.Product, err, s.Output())
	}
}

// Open returns one session of root, which takes several statements at once. It is closed with the test.
func (s *Server) Open(database string) *sql.DB {
	config := mysql.NewConfig()
	config.User, config.Addr, config.DBName, config.MultiStatements = "root", s.Addr, database, true
	config.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		s.t.Fatal(err)
	}
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(1)
	s.t.Cleanup(func() { db.Close() })
	return db
}

// Query runs statements, and returns the rows of the last one that has columns. NULL is "".
func Query(ctx context.Context, db *sql.DB, statements string) (all [][]string, err error) {
	rows, err := db.QueryContext(ctx, statements)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for more := true; more; more = rows.NextResultSet() {
		columns, _ := rows.Columns() // rows.Err has its error
		values, targets := make([]sql.RawBytes, len(columns)), make([]any, len(columns))
		for i := range values {
			targets[i] = &values[i]
		}
		for all = nil; rows.Next(); {
			if err := rows.Scan(targets...); err != nil {
				return nil, err
			}
			row := make([]string, len(values))
			for i, value := range values {
				row[i] = string(value)
			}
			all = append(all, row)
		}
	}
	return all, rows.Err()
}

// Rows is [Query] in a new session.
func (s *Server) Rows(statements string) [][]string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	db := s.Open("")
	defer db.Close()
	rows, err := Query(ctx, db, statements)
	if errors.Is(err, context.DeadlineExceeded) {
		testrun.TimedOut(s.t, "%.1000s", statements)
	} else if err != nil {
		s.t.Fatalf("%.1000s: %v", statements, err)
	}
	return rows
}

// Exec runs statements in a new session.
func (s *Server) Exec(statements string) {
	s.t.Helper()
	s.Rows(statements)
}

// Value returns the first value of a query, or "".
func (s *Server) Value(query string) string {
	s.t.Helper()
	return append(s.Rows(query), []string{""})[0][0]
}

// AddCaptureUser creates a user with the rights that change capture needs on any of the servers.
func (s *Server) AddCaptureUser(name, password string) {
	s.t.Helper()
	s.Exec("CREATE USER " + name + " IDENTIFIED BY '" + password + "';" +
		"GRANT SELECT, RELOAD, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + name)
}
