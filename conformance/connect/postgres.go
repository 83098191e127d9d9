package connect

import (
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// StartPostgres starts the PostgreSQL that is installed, and returns the address of a superuser.
// POSTGRES_URL names a running one instead, which must allow prepared transactions.
func StartPostgres(t testing.TB) url.URL {
	if text := os.Getenv("POSTGRES_URL"); text != "" {
		u, err := url.Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return *u
	}
	addr := runPostgres(t, "initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync")
	return url.URL{Scheme: "postgres", User: url.User("postgres"), Host: addr, Path: "/postgres"}
}

// runPostgres fills a data directory with one of PostgreSQL's programs, starts a server on it, and returns its address.
func runPostgres(t testing.TB, program string, args ...string) string {
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if path, err := exec.LookPath("initdb"); err == nil {
		if path, err = filepath.EvalSymlinks(path); err == nil { // the other programs are beside it
			bins = append(bins, path)
		}
	}
	testrun.Needs(t, "PostgreSQL", len(bins) > 0)
	bin := filepath.Dir(bins[len(bins)-1])
	dir, err := os.MkdirTemp("", "postgres") // the user postgres can't enter t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	command := func(program string, args ...string) *exec.Cmd {
		line := append([]string{filepath.Join(bin, program), "-D", filepath.Join(dir, "data")}, args...)
		if os.Getuid() == 0 { // PostgreSQL refuses to run as root
			line = append([]string{"setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "--pdeathsig=keep"}, line...)
		}
		cmd := exec.Command(line[0], line[1:]...)
		cmd.Dir = dir
		return cmd
	}
	if out, err := command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	addr := process.FreeAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	server := process.Start(t, "PostgreSQL", command("postgres", "-h", host, "-p", port, "-k", "", "-F", "-c", "max_prepared_transactions=10", "-c", "log_min_error_statement=panic",
		"-c", "wal_level=logical", "-c", "max_replication_slots=100", "-c", "max_wal_senders=100", "-c", "max_connections=300"))
	t.Cleanup(func() {
		_ = server.Signal(syscall.SIGQUIT) // it ends its children
		_ = server.Await(t, patience)
	})
	eventually(t, "PostgreSQL to start", func() bool {
		return server.Exited() || exec.Command(filepath.Join(bin, "pg_isready"), "-h", host, "-p", port, "-U", "postgres").Run() == nil
	})
	return addr
}

func eventually(t testing.TB, what string, f func() bool) {
	t.Helper()
	testrun.Await(t, patience, what, f)
}
