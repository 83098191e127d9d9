package binlog

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	testdata  = "../../../internal/connectors/cdc/binlog/testdata"
	firstFile = "binlog.000001"
)

var record = flag.Bool("record", false, "rewrite the logs in the reader's testdata")

// result is what printlog prints.
type result struct {
	Events                    []event
	Rows, Reserved, Allocated int
	Error                     string
}

type event struct {
	Kind, GTID, Previous, XID, Reason, Database string
	At                                          struct {
		File   string
		Offset int64
	}
	Time, End, Committed            int64
	SQL                             []byte
	SQLMode, Collation              uint64
	Truncated, OnePhase, Standalone bool
	Table                           *table
	Before, After                   [][]byte
}

type table struct {
	Key     []int
	Columns []struct {
		Name                string
		Nullable, Unsigned  bool
		Collation, Geometry uint64
	}
}

func (r result) of(kinds ...string) []event {
	return slices.DeleteFunc(slices.Clone(r.Events), func(e event) bool { return !slices.Contains(kinds, e.Kind) })
}

// rig is one test's use of a server. It begins with an empty log and an empty database d.
type rig struct {
	*testing.T
	server  *mysqlserver.Server
	program string
	random  *rand.Rand
}

func TestReader(t *testing.T) {
	program := filepath.Join(t.TempDir(), "printlog")
	build := exec.Command("go", "build", "-o", program)
	build.Dir = testdata + "/printlog"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	seed := testrun.Seed(t)
	tests := map[string]func(rig){
		"values": rig.testValues, "sets": rig.testSetsInEachCollation, "events": rig.testEvents, "starts": rig.testStarts,
		"large": rig.testLargeEvents, "logins": rig.testLogins, "go-mysql": rig.testBesideGoMySQL,
	}
	if *record {
		tests = map[string]func(rig){"record": rig.record}
	}
	for _, product := range mysqlserver.Products {
		t.Run(string(product), func(t *testing.T) {
			server := mysqlserver.Start(t, product)
			server.AddCaptureUser("capture", "secret")
			for name, test := range tests {
				t.Run(name, func(t *testing.T) {
					r := rig{t, server, program, rand.New(rand.NewPCG(seed, 0))}
					server.Exec("DROP DATABASE IF EXISTS d; CREATE DATABASE d")
					r.compress(false)
					server.ResetLog()
					test(r)
				})
			}
		})
	}
}

func (r rig) choose(forMySQL, forMariaDB string) string {
	return r.server.Product.Choose(forMySQL, forMariaDB)
}

func (r rig) mariaDB() bool { return r.server.Product == mysqlserver.MariaDB }

func (r rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// exec runs statements in a new session, which accepts invalid values.
func (r rig) exec(statements string) {
	r.Helper()
	db := r.server.Open("d")
	defer db.Close()
	_, err := db.Exec("SET sql_mode = ''; " + statements)
	r.must(err)
}

func (r rig) compress(on bool) {
	variable := r.choose("binlog_transaction_compression", "log_bin_compress_min_len = 10, GLOBAL log_bin_compress")
	r.exec(fmt.Sprint("SET GLOBAL ", variable, " = ", on))
}

func (r rig) try(flags ...string) (out result) {
	r.Helper()
	flags = append([]string{"-url=mysql://capture:secret@" + r.server.Addr}, flags...)
	stdout, stderr, err := process.Run(2*time.Minute, r.program, flags...)
	if err != nil {
		r.Fatal(err, stderr)
	}
	r.must(json.Unmarshal([]byte(stdout), &out))
	return out
}

func (r rig) read(flags ...string) result {
	r.Helper()
	out := r.try(flags...)
	if out.Error != "" {
		r.Fatal(flags, out.Error)
	}
	return out
}

func (r rig) firstPath() string {
	return r.server.Value("SELECT @@log_bin_basename") + filepath.Ext(firstFile)
}

func (r rig) record() {
	if r.server.Product == mysqlserver.MySQL8 {
		return
	}
	r.fill(r.columns(), 2)
	r.runScript()
	r.exec("FLUSH LOCAL BINARY LOGS")
	file, err := os.ReadFile(r.firstPath())
	r.must(err)
	r.must(os.WriteFile(filepath.Join(testdata, string(r.server.Product)+".binlog"), file, 0o644))
}

func (r rig) testLargeEvents() {
	const slack = 12 << 20
	size := 20_000_000
	if testrun.Long() {
		size = 250_000_000
	}
	r.exec("CREATE TABLE large (v LONGBLOB) ENGINE = InnoDB; CREATE TABLE small (v INT)")
	for _, compressed := range []bool{false, true} {
		r.compress(compressed)
		r.server.ResetLog()
		value := fmt.Sprintf("REPEAT(RANDOM_BYTES(1000), %d)", size/1000)
		r.exec("BEGIN; INSERT INTO large VALUES (" + value + "); INSERT INTO small VALUES (1); COMMIT")
		ignored, captured := r.read("-count", "-ignore=large"), r.read("-count")
		r.Logf("compressed %t: ignored %+v, captured %+v", compressed, ignored, captured)
		if ignored.Rows != 1 || ignored.Allocated > slack || captured.Rows != 2 || captured.Allocated > captured.Reserved+slack {
			r.Error("the reader lost a row, or took memory that it had not reserved")
		}
		r.server.ResetLog()
		r.exec("TRUNCATE large; SET binlog_format = STATEMENT; INSERT INTO large VALUES ('" + strings.Repeat("x", 3<<20) + "')")
		truncated := func(e event) bool {
			return e.Truncated && len(e.SQL) < 2<<20 && strings.HasPrefix(string(e.SQL), "INSERT INTO large")
		}
		if !slices.ContainsFunc(r.read().of("Query"), truncated) {
			r.Error("the start of a long statement is missing")
		}
	}
}

func (r rig) testLogins() {
	plugins := []string{"caching_sha2_password", "sha256_password"}
	trusted := "&trustCertificateKeyStoreType=PEM&trustCertificateKeyStoreUrl=" + filepath.Join(r.server.Dir, "ca.pem")
	outcomes := map[string]string{"REQUIRED": "", "VERIFY_CA": "x509", "VERIFY_CA" + trusted: "", "VERIFY_IDENTITY" + trusted: "x509"}
	if r.mariaDB() { // it has no certificate
		plugins, outcomes = []string{"mysql_native_password"}, map[string]string{"REQUIRED": "does not support TLS"}
	}
	outcomes["DISABLED"], outcomes["PREFERRED"], outcomes["PREFERRED&useCompression"] = "", "", "useCompression"
	for _, plugin := range plugins {
		r.exec("CREATE USER u IDENTIFIED WITH " + plugin + r.choose(" BY 'p'", " USING PASSWORD('p')"))
		r.exec("GRANT REPLICATION SLAVE ON *.* TO u")
		for mode, want := range outcomes {
			r.exec("FLUSH PRIVILEGES") // the first login is a full one, and the second uses the server's cache
			for range 2 {
				got := r.try("-url=mysql://u:p@" + r.server.Addr + "?sslMode=" + mode).Error
				if !strings.Contains(got, want) || want == "" && got != "" {
					r.Errorf("%s, %s: %q; want %q", plugin, mode, got, want)
				}
			}
		}
		if got := r.try("-url=mysql://u:wrong@" + r.server.Addr).Error; !strings.Contains(got, "1045") {
			r.Errorf("%s, a wrong password: %q", plugin, got)
		}
		r.exec("DROP USER u")
	}
}
