package connect

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/files"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const apacheSinkConfig = `{"connector.class": "org.apache.iceberg.connect.IcebergSinkConnector", "topics": "orders", "iceberg.tables": "shop.orders",
 "iceberg.tables.auto-create-enabled": "true", "iceberg.tables.evolve-schema-enabled": "true",
 "iceberg.catalog.type": "jdbc", "iceberg.catalog.uri": "jdbc:sqlite:/tmp/lake/catalog.db", "iceberg.catalog.jdbc.schema-version": "V1",
 "iceberg.catalog.warehouse": "file:///tmp/lake", "iceberg.control.commit.interval-ms": "5000"}`

const apacheSinkReader = `from pyiceberg.catalog.sql import SqlCatalog

table = SqlCatalog("iceberg", uri="sqlite:////tmp/lake/catalog.db").load_table("shop.orders")
for row in table.scan().to_arrow().sort_by("id").to_pylist():
    print(row["id"], row["item"])
`

// Apache's sink stays on the Java worker, although the built-in one has its class. PyIceberg reads each record once, also after a restart.
func TestIcebergUnderUp(t *testing.T) {
	testrun.NeedsLong(t)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	lake, data, plugins, python := t.TempDir(), t.TempDir(), t.TempDir(), files.PyIceberg(t)
	inLake := strings.NewReplacer("/tmp/lake", lake).Replace
	home, _ := kafkaWithPlugins(t)
	check(os.Symlink(files.ApacheIcebergSink(t), filepath.Join(plugins, "iceberg")))
	java, broker := &worker{t: t, name: "Java's worker", addr: process.FreeAddr(t)}, process.FreeAddr(t)
	up := func() {
		cmd := exec.Command(node.Binary(t), "up", "--plugins", plugins, "--kafka-home", home, "--connect-java", java.addr, "--console", "off",
			"--data-dir", data, "--listen", broker, "--connect", "127.0.0.1:0", "--http", "off", "--registry", "off", "--rest-proxy", "off")
		cmd.Env = append(os.Environ(), "KAFKA_HEAP_OPTS=-Xmx1g -XX:+UseSerialGC -XX:TieredStopAtLevel=1")
		java.Process = process.Start(t, "up", cmd)
		java.AwaitOutput(t, "Java's worker is ready", 5*time.Minute)
	}
	millrace := func(input string, args ...string) {
		if _, said, err := node.Run(t, input, append(args, "-b", broker)...); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, said)
		}
	}
	wantRows := func(want string) {
		for deadline := time.Now().Add(5 * time.Minute); ; time.Sleep(5 * time.Second) { // the sink commits by its clock
			got, said, _ := process.Run(time.Minute, python, "-c", inLake(apacheSinkReader))
			if got == want {
				return
			}
			if !strings.HasPrefix(want, got) || strings.Contains(java.states("lake"), "FAILED") || time.Now().After(deadline) {
				log, _ := os.ReadFile(filepath.Join(data, "connect-java.log"))
				t.Fatalf("the table has %q; want %q\n%s\n%s", got, want, said, log)
			}
		}
	}

	up()
	millrace("", "topic", "create", "orders")
	millrace("", "topic", "create", "control-iceberg")
	config := filepath.Join(lake, "lake.json")
	check(os.WriteFile(config, []byte(inLake(apacheSinkConfig)), 0o600))
	java.command("create", "lake", config)
	millrace(`{"id": 1, "item": "tea"}`, "produce", "orders")
	testrun.Await(t, 5*time.Minute, "the table, since the reader would race with the sink to create the catalog", func() bool {
		_, err := os.Stat(filepath.Join(lake, "shop"))
		return err == nil || strings.Contains(java.states("lake"), "FAILED")
	})
	wantRows("1 tea\n")
	check(java.Stop(t, patience))

	up()
	millrace(`{"id": 2, "item": "bread", "count": 3}`, "produce", "orders")
	wantRows("1 tea\n2 bread\n")
	check(java.Stop(t, patience))
}
