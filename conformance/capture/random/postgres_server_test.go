package random

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// installation is a version of PostgreSQL.
type installation struct {
	major int
	bin   string // "": it is not available
	// template is a data directory of which each server gets a copy, since initdb takes a second.
	template func() string
}

// findPostgres returns the folder of a version's programs, or "".
func findPostgres(major int) (string, error) {
	if bin := os.Getenv(fmt.Sprint("POSTGRES_", major)); bin != "" {
		return bin, nil
	}
	debian := fmt.Sprintf("/usr/lib/postgresql/%d/bin", major)
	if _, err := os.Stat(debian + "/initdb"); err == nil {
		return debian, nil
	}
	return cache.Conda("postgresql", "postgresql", fmt.Sprint(major))
}

const serverSettings = `
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
wal_level = logical
fsync = off
full_page_writes = off
autovacuum = off
jit = off
shared_buffers = 8MB
max_connections = 40
hot_standby_feedback = on
log_min_error_statement = panic
`

// initdb makes an empty data directory.
func (in *installation) initdb(dir string) {
	in.run(filepath.Dir(dir), "initdb", "-D", dir, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync",
		"--wal-segsize=1", "--data-checksums")
	settings := serverSettings
	if in.major >= 18 {
		settings += "io_method = sync\n"
	}
	check(os.WriteFile(dir+"/postgresql.conf", []byte(settings), 0o600))
}

func install(t *testing.T, major int) *installation {
	bin, err := findPostgres(major)
	if err != nil {
		t.Fatal(err)
	}
	testrun.Needs(t, "PostgreSQL 15 to 18", bin != "")
	in := &installation{major: major, bin: bin}
	in.template = sync.OnceValue(func() string {
		s := in.newServer(t)
		in.initdb(s.dir)
		s.start()
		defer s.stop(syscall.SIGINT)
		s.query(commonObjects)
		return s.dir
	})
	return in
}

func (in *installation) command(dir, program string, args ...string) *exec.Cmd {
	line := append([]string{filepath.Join(in.bin, program)}, args...)
	if os.Getuid() == 0 { // PostgreSQL refuses to run as root
		line = append([]string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", "--pdeathsig=keep"}, line...)
	}
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir = dir
	return cmd
}

func (in *installation) run(dir, program string, args ...string) {
	if out, err := in.command(dir, program, args...).CombinedOutput(); err != nil {
		fail(testbed, "%s: %v\n%s", program, err, out)
	}
}

// server is a process of PostgreSQL with its data.
type server struct {
	*installation
	*process.Process
	t         *testing.T
	dir, addr string
}

// newServer returns a server that has no data yet.
func (in *installation) newServer(t *testing.T) *server {
	return &server{installation: in, t: t, dir: process.Scratch(t) + "/data", addr: process.FreeAddr(t)}
}

func (in *installation) startServer(t *testing.T) *server {
	s := in.newServer(t)
	check(exec.Command("cp", "-a", in.template(), s.dir).Run())
	s.start()
	return s
}

func startCopies(t *testing.T) (*server, error) {
	bin, err := findPostgres(15)
	if err != nil {
		return nil, err
	}
	return (&installation{major: 15, bin: bin}).startEmpty(t), nil
}

func (in *installation) startEmpty(t *testing.T) *server {
	s := in.newServer(t)
	s.initdb(s.dir)
	s.start()
	t.Cleanup(func() { s.stop(syscall.SIGQUIT) })
	return s
}

func (s *server) port() string {
	_, port, _ := net.SplitHostPort(s.addr)
	return port
}

func (s *server) url(user string) string {
	return "postgres://" + user + "@" + s.addr + "/postgres?sslmode=disable"
}

func (s *server) start() {
	s.Process = process.Start(s.t, "PostgreSQL", s.command(filepath.Dir(s.dir), "postgres", "-D", s.dir, "-p", s.port()))
	for deadline := time.Now().Add(patience); !strings.Contains(s.Output(), "is ready to accept"); time.Sleep(20 * time.Millisecond) {
		if s.Exited() {
			fail(testbed, "PostgreSQL has ended:\n%s", s.Output())
		} else if time.Now().After(deadline) {
			overdue(testbed, "PostgreSQL does not start:\n%s", s.Output())
		}
	}
}

// stop takes SIGINT for a clean end, and SIGQUIT for a crash. It reports whether the server has ended in time.
func (s *server) stop(how syscall.Signal) bool {
	_ = s.Signal(how) // it may have ended already
	for deadline := time.Now().Add(patience); !s.Exited() && time.Now().Before(deadline); {
		time.Sleep(20 * time.Millisecond)
	}
	return s.Exited()
}

// startStandby returns a standby with the physical slot "standby".
func (s *server) startStandby() *server {
	standby := s.newServer(s.t)
	s.run(filepath.Dir(standby.dir), "pg_basebackup", "-d", s.url("postgres"), "-D", standby.dir, "--write-recovery-conf",
		"--create-slot", "--slot=standby", "--checkpoint=fast", "--no-sync", "--no-manifest")
	standby.start()
	return standby
}

type postgresSession struct{ *pgconn.PgConn }

func (s *server) session() session {
	conn, err := pgconn.Connect(context.Background(), s.url("postgres")+"&lock_timeout=10s")
	check(err)
	return postgresSession{conn}
}

func (s postgresSession) run(sql string) (values []string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), statementLimit)
	defer cancel()
	results, err := s.Exec(ctx, sql).ReadAll()
	if answer, is := errors.AsType[*pgconn.PgError](err); is && answer.Code == "55P03" { // lock_timeout
		return nil, fmt.Errorf("%w: %w", err, context.DeadlineExceeded)
	} else if err != nil {
		return nil, err
	}
	for _, row := range results[len(results)-1].Rows {
		values = append(values, string(row[0]))
	}
	return values, nil
}

func (s postgresSession) close() { _ = s.Close(context.Background()) }

// query runs statements in a session of their own, and returns the first value of the last.
func (s *server) query(statements ...string) (value string) {
	own := s.session()
	defer own.close()
	for _, sql := range statements {
		values, err := own.run(sql)
		if err != nil {
			failBy(err, testbed, "%s: %v", sql, err)
		}
		value = append(values, "")[0]
	}
	return value
}
