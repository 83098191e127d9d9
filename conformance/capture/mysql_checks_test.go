package capture

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// checkedShop is a server with the database shop, and a worker for the connector shop.
type checkedShop struct {
	*mysqlserver.Server
	rig rig // its database has only a name
}

func startCheckedShop(t *testing.T, product mysqlserver.Product, flags ...string) checkedShop {
	t.Parallel()
	c := startCluster(t)
	s := checkedShop{mysqlserver.Start(t, product, flags...), rig{&database{t: t, url: url.URL{Path: "/shop"}}, c, c.worker()}}
	s.Exec("CREATE DATABASE shop; CREATE TABLE shop.orders (id int PRIMARY KEY); INSERT INTO shop.orders VALUES (1)")
	s.rig.call("DELETE", "") // it waits until the worker has joined its group
	return s
}

// run returns all that a command prints, followed by its error.
func (s checkedShop) run(line string) string {
	out, stderr, err := node.Run(s.rig.t, "", append(strings.Fields(line), "--url", s.rig.w.URL())...)
	return fmt.Sprint(out, stderr, err)
}

// add runs capture add, which must print some texts.
func (s checkedShop) add(flags string, want ...string) string {
	s.rig.t.Helper()
	out := s.run("capture add mysql://capture:secret@" + s.Addr + "/shop " + flags)
	for _, text := range want {
		if !strings.Contains(out, text) {
			s.rig.t.Fatalf("with %s it prints\n%s\nwant %q", flags, out, text)
		}
	}
	return out
}

func (s checkedShop) stop() {
	s.rig.call("PUT", "/stop")
	s.rig.w.Until("the stop", func() bool { return s.rig.w.States("shop") == "STOPPED" })
}

func TestCaptureAddPrintsAllThatMySQLLacks(t *testing.T) {
	t.Parallel()
	for _, product := range mysqlserver.Products {
		if product == mysqlserver.MySQL9 && !testrun.Long() {
			continue
		}
		t.Run(string(product), func(t *testing.T) {
			s := startCheckedShop(t, product, "--binlog-row-metadata=MINIMAL", "--loose-gtid-mode=OFF", "--binlog-ignore-db=quiet")
			s.Exec("CREATE USER capture IDENTIFIED BY 'other'") // for an unknown user MySQL draws a plugin, and the error varies
			s.add("--tables orders", "Access denied")
			s.Exec(`USE shop; CREATE TABLE items (id int PRIMARY KEY, o int, FOREIGN KEY (o) REFERENCES orders (id) ON DELETE CASCADE);
				ALTER USER capture IDENTIFIED BY 'secret'; GRANT SELECT (id) ON items TO capture; SET GLOBAL binlog_format = MIXED`)
			for line := range strings.Lines(s.add("--tables orders,items", "all columns of shop.items", "nothing was changed")) {
				if strings.HasSuffix(line, ";\n") {
					s.Exec(line)
				}
			}
			out := s.add("--tables orders,items", "now follows the changes")
			if strings.Contains(out, "SET NULL make to shop.items") == (product == mysqlserver.MySQL9) {
				t.Errorf("about the foreign key:\n%s", out)
			}
			if out := s.run("capture copy orders"); !strings.HasSuffix(out, "<nil>") {
				t.Fatal(out)
			}
			s.rig.w.await("shop", "two copies of the row", func() bool { return len(s.rig.c.records("shop.shop.orders")) >= 2 })

			s.Exec(`GRANT SELECT ON *.* TO capture; CREATE DATABASE quiet; CREATE TABLE quiet.t (a int);
				CREATE TABLE shop.ä (a int); CREATE TABLE shop.ö (a int); CREATE TABLE shop._orders_gho (a int)`)
			s.add("--tables typo,*gho", `matches shop\.typo`+"\n", "gho\n")
			s.add("--tables quiet.t,*", "no changes of quiet.t", "share topics")
			if product == mysqlserver.MariaDB {
				s.Exec("CREATE TABLE shop.history (id int PRIMARY KEY) WITH SYSTEM VERSIONING")
				s.add("--tables history", "version", "nothing was changed")
				s.add("--tables orders --set database.ssl.mode=required", "TLS", "nothing was changed")
			} else {
				s.add("--tables orders --dry-run --set database.ssl.mode=verify_ca", "certificate", "nothing was changed")
				s.add("--tables orders --dry-run --set database.ssl.mode=verify_ca --set database.ssl.truststore="+s.Dir+"/ca.pem", "passed")
			}
		})
	}
}

func TestTheChecksOfAMySQLReplica(t *testing.T) {
	t.Parallel()
	for _, product := range mysqlserver.Products {
		if product != mysqlserver.MariaDB && !testrun.Long() {
			continue
		}
		t.Run(string(product), func(t *testing.T) {
			s := startCheckedShop(t, product)
			s.AddCaptureUser("capture", "secret")
			replica := s.StartReplica("--log-slave-updates=OFF", "--replicate-wild-ignore-table=shop.it%")
			replica.CatchUp(s.Server)
			both := "--dry-run --set database.hostname=" + s.Addr + "," + replica.Addr + " --tables "
			s.add(both+"orders", "on "+replica.Addr+", the server is a replica")

			s.Exec("GRANT ALL ON *.* TO capture; CREATE TABLE shop.items (a int)")
			replica.CatchUp(s.Server)
			replica.Exec("CREATE TABLE shop.items (a int)")
			s.add(both+"items --set database.server.id="+replica.Value("SELECT @@server_id"),
				"leave out the changes of shop.items", "would be disconnected")
			replica.ShutDown()
			s.add(both+"orders", "passed")
		})
	}
}

func TestALogThatIsNearlyPurgedIsAFinding(t *testing.T) {
	testrun.NeedsLong(t) // it waits for a minute
	s := startCheckedShop(t, mysqlserver.MariaDB)
	s.AddCaptureUser("capture", "secret")
	s.add("--tables orders", "now follows the changes")
	s.stop()
	s.Exec("INSERT INTO shop.orders VALUES (2); FLUSH BINARY LOGS; SET GLOBAL binlog_expire_logs_seconds = 2") // it purges at a rotation
	if out := s.rig.explain(s.rig.awaitFinding("capture.log_at_risk")); !strings.Contains(out, "purges its binlog after 2s") {
		t.Errorf("explain says:\n%s", out)
	}
	s.rig.call("PUT", "/resume")
	s.rig.awaitFinding("")
	s.stop()
	s.Exec("INSERT INTO shop.orders VALUES (3)")
	s.PurgeLog()
	s.rig.says("Changes are missing")
}

// A group whose worker of Apache Kafka is away gives its connectors to Millrace's.
func TestAnOffsetOfDebeziumIsTakenOnlyOnRequest(t *testing.T) {
	s := startCheckedShop(t, mysqlserver.MariaDB)
	s.AddCaptureUser("capture", "secret")
	s.add("--tables orders --set schema.history.internal.kafka.topic=history --set snapshot.mode=no_data", "now follows the changes")
	s.stop()
	file, position := s.LogEnd()
	offsets := fmt.Sprintf(`{"offsets":[{"partition":{"server":"shop"},"offset":{"file":%q,"pos":%d,"ts_sec":1}}]}`, file, position)
	if code, answer := s.rig.w.Call("PATCH", "/connectors/shop/offsets", offsets); code >= 300 {
		t.Fatal(answer)
	}
	s.Exec("INSERT INTO shop.orders VALUES (2)")
	s.rig.call("PUT", "/resume")
	s.rig.says("set debezium.takeover=true")
	s.add("--tables orders --set debezium.takeover=true", "<nil>")
	s.rig.w.Until("the change", func() bool { return len(s.rig.c.records("shop.shop.orders")) == 1 })
}
