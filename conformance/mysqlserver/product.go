package mysqlserver

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// Product is a server program in one version.
type Product string

// MariaDB is the one that is installed. MySQL comes from conda-forge, unless MYSQLD names a program.
const (
	MariaDB Product = "MariaDB"
	MySQL8  Product = "MySQL8.4"
	MySQL9  Product = "MySQL9"
)

// Products lists them all.
var Products = []Product{MariaDB, MySQL8, MySQL9}

// Choose returns the text that applies to the product.
func (p Product) Choose(forMySQL, forMariaDB string) string {
	if p == MariaDB {
		return forMariaDB
	}
	return forMySQL
}

// Program returns the path of the server. It installs MySQL, and skips the test if the product is not available.
func (p Product) Program(t testing.TB) string {
	t.Helper()
	if p == MariaDB {
		path, err := exec.LookPath("mariadbd")
		testrun.Needs(t, "MariaDB", err == nil)
		return path
	}
	if path := os.Getenv("MYSQLD"); path != "" {
		return path
	}
	bin, err := cache.Conda("mysql", "mysql-server", strings.TrimPrefix(string(p), "MySQL"))
	if err != nil {
		t.Fatal(err)
	}
	testrun.Needs(t, "MySQL", bin != "")
	return filepath.Join(bin, "mysqld")
}

// storageFlags apply to the initialization too. They keep a server small.
func (p Product) storageFlags(dir string) []string {
	flags := strings.Fields(`--no-defaults --performance-schema=OFF --innodb-buffer-pool-size=32M --innodb-log-buffer-size=2M
		--innodb-doublewrite=0 --innodb-use-native-aio=0 --innodb-flush-method=fsync --innodb-purge-threads=1 --innodb-stats-persistent=0
		--innodb-buffer-pool-load-at-startup=0 --innodb-buffer-pool-dump-at-shutdown=0 --innodb-sync-spin-loops=0 --key-buffer-size=1M ` +
		p.Choose(`--innodb-redo-log-capacity=32M --innodb-read-io-threads=1 --innodb-write-io-threads=1 --innodb-log-writer-threads=OFF
			--innodb-log-spin-cpu-pct-hwm=0 --loose-mysqlx=OFF`, "--innodb-log-file-size=16M --aria-pagecache-buffer-size=2M"))
	if os.Getuid() == 0 {
		flags = append(flags, "--user=root")
	}
	return append(flags, "--datadir="+dir, "--tmpdir="+filepath.Dir(dir))
}

// serverFlags give a binary log that change capture accepts, and that survives a crash.
func (p Product) serverFlags() []string {
	return strings.Fields(`--socket=socket --pid-file=pid --log-bin=binlog --relay-log=relay --sync-binlog=1 --binlog-format=ROW
		--binlog-row-metadata=FULL --default-time-zone=+00:00 --character-set-server=utf8mb4 --max-allowed-packet=1G ` +
		p.Choose("--gtid-mode=ON --enforce-gtid-consistency=ON --replica-parallel-workers=1", "--log-slave-updates --log-warnings=1"))
}

// template returns an initialized data directory, of which each server gets a copy.
func (p Product) template(t testing.TB) string {
	t.Helper()
	program := p.Program(t)
	info, err := os.Stat(program)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := cache.Dir(string(p), fmt.Append(nil, program, info.Size(), p.storageFlags("")), func(dir string) error {
		flags := append(p.storageFlags(dir+"/data"), "--skip-log-bin")
		install := exec.Command(program, append(flags, "--initialize-insecure")...)
		if p == MariaDB {
			install = exec.Command("mariadb-install-db", append(flags, "--auth-root-authentication-method=normal", "--skip-test-db")...)
		}
		if out, err := install.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", install, err, out)
		}
		return os.RemoveAll(dir + "/data/auto.cnf") // each copy draws a UUID of its own
	})
	if err != nil {
		t.Fatal(err)
	}
	return dir + "/data"
}
