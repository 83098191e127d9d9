package capture

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/conformance/mysqlserver"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// BenchmarkMySQL is [BenchmarkChanges] for MySQL 8.4 over TLS.
func BenchmarkMySQL(b *testing.B) {
	benchmarkBoth(b, mysqlDebezium(b), func(b *testing.B, jvm []string) {
		c := startCluster(b)
		r := newMySQLRig(b, "shop", mysqlserver.Start(b, mysqlserver.MySQL8), c, c.workerIn(jvm))
		r.exec(`CREATE TABLE orders (id bigint AUTO_INCREMENT PRIMARY KEY, customer int, region text, amount decimal(10,2), at timestamp(6),
			note text)`)
		r.start("status.update.interval.ms=10000")
		r.w.measure(b, r.name, c.endOf(r.topic("orders")), func(changes int64) {
			for i := range changes / 100 {
				r.exec(fmt.Sprintf(`INSERT INTO orders (customer, region, amount, at, note)
					SELECT %d + n, 'eu', n * 1.25, sysdate(6), md5(%[1]d * 100 + n) FROM %s`, i, series(100)))
			}
		})
	})
}

// A row of 250 MB in a table that is not captured is never in the worker's memory, whether the log has it plain or compressed.
func TestMySQLLargeRowOfAnotherTable(t *testing.T) {
	testrun.NeedsLong(t)
	eachProduct(t, mysqlserver.MySQL8, func(t *testing.T, p mysqlserver.Product) {
		c := startCluster(t)
		r := newMySQLRig(t, "shop", mysqlserver.Start(t, p), c, c.worker())
		r.fill(10)
		r.exec("CREATE TABLE other (body longblob)")
		r.start("table.exclude.list=shop.other")
		peak := func() float64 { return r.w.procNumber("status", "VmHWM:", 0) * 1024 / 1e6 }
		before := peak()
		for _, compression := range []string{"OFF", "ON"} {
			r.exec("SET " + p.Choose("binlog_transaction_compression", "GLOBAL log_bin_compress") + " = " + compression)
			r.exec("BEGIN; INSERT INTO other VALUES (repeat('x', 250000000)); UPDATE a SET v = v + 1; COMMIT; TRUNCATE other")
			r.drain()
		}
		r.mirrorsOnce("a")
		t.Logf("the worker's peak memory went from %.0f to %.0f MB", before, peak())
		if peak()-before >= 100 {
			t.Error("want a rise of less than 100 MB")
		}
	})
}
