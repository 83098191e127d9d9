package sql

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const patience = 2 * time.Minute

// mill is a running `millrace up`.
type mill struct{ kafka, registry, console string }

func up(t testing.TB) mill {
	m := mill{kafka: process.FreeAddr(t)}
	m.registry, m.console = process.FreeAddr(t), process.FreeAddr(t)
	p := process.Start(t, "millrace up", exec.Command(node.Binary(t), "up", "--data-dir", t.TempDir(), "--http", "off", "--connect", "off", "--rest-proxy", "off",
		"--listen", m.kafka, "--registry", m.registry, "--console", m.console))
	p.AwaitOutput(t, node.Ready, patience)
	return m
}

func (m mill) client(t testing.TB, options ...kgo.Opt) *kgo.Client {
	c := must(kgo.NewClient(append(options, kgo.SeedBrokers(m.kafka), kgo.RecordPartitioner(kgo.ManualPartitioner()))...))(t)
	t.Cleanup(c.Close)
	return c
}

// postgres starts the PostgreSQL that is installed. It orders texts by their bytes, and its times are in UTC.
func postgres(t *testing.T) *pgx.Conn {
	bins, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	testrun.Needs(t, "PostgreSQL", len(bins) > 0)
	dir := must(os.MkdirTemp("", "postgres"))(t) // the user postgres can't enter t.TempDir
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(0, os.Chmod(dir, 0o777))(t)
	command := func(program string, args ...string) *exec.Cmd {
		line := append([]string{filepath.Join(bins[len(bins)-1], program), "-D", filepath.Join(dir, "data")}, args...)
		if os.Getuid() == 0 { // PostgreSQL refuses to run as root
			line = append([]string{"setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups", "--pdeathsig=keep"}, line...)
		}
		cmd := exec.Command(line[0], line[1:]...)
		cmd.Dir = dir
		return cmd
	}
	if out, err := command("initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, out)
	}
	addr := process.FreeAddr(t)
	host, port, _ := net.SplitHostPort(addr)
	server := process.Start(t, "PostgreSQL", command("postgres", "-h", host, "-p", port, "-k", "", "-F", "-c", "timezone=UTC",
		"-c", "log_min_messages=fatal", "-c", "wal_level=logical"))
	t.Cleanup(func() {
		_ = server.Signal(syscall.SIGQUIT) // it ends its children
		_ = server.Await(t, patience)
	})
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		db, err := pgx.Connect(t.Context(), "postgres://postgres@"+addr+"/postgres?sslmode=disable")
		if err == nil {
			t.Cleanup(func() { db.Close(context.Background()) })
			return db
		}
		if server.Exited() || time.Now().After(deadline) {
			server.GiveUp(t, "PostgreSQL does not start: %v\n%s", err, server.Output())
		}
	}
}
