package connect

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// kafkaWithPlugins lays out Kafka's libs/, and a plugin.path with Debezium and with Kafka's file connectors, which libs/ then lacks.
func kafkaWithPlugins(t *testing.T) (home, plugins string) {
	home, plugins = t.TempDir(), t.TempDir()
	link := func(jar, dir string) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(jar, filepath.Join(dir, filepath.Base(jar))); err != nil {
			t.Fatal(err)
		}
	}
	jars, _ := filepath.Glob(oracle.ClassPath(t, "tools") + ".jar")
	for _, jar := range jars {
		if strings.HasPrefix(filepath.Base(jar), "connect-file-") {
			link(jar, filepath.Join(plugins, "file"))
		} else {
			link(jar, filepath.Join(home, "libs"))
		}
	}
	jars, _ = filepath.Glob(DebeziumJars(t) + "/*.jar")
	for _, jar := range jars {
		link(jar, filepath.Join(plugins, "debezium"))
	}
	return home, plugins
}

// The page's Debezium connector is created by a command, and a second plugin through the console. Both continue after a restart of `up`.
func TestDebeziumUnderUp(t *testing.T) {
	testrun.NeedsLong(t)
	db := startPostgres(t).database(t)
	db.exec("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)")
	home, plugins := kafkaWithPlugins(t)
	data, dir := t.TempDir(), t.TempDir()
	java, console := &worker{t: t, name: "Java's worker", addr: process.FreeAddr(t)}, &worker{t: t, name: "the console", addr: process.FreeAddr(t)}
	up := func() {
		cmd := exec.Command(node.Binary(t), "up", "--plugins", plugins, "--kafka-home", home, "--connect-java", java.addr, "--console", console.addr,
			"--data-dir", data, "--listen", "127.0.0.1:0", "--connect", "127.0.0.1:0", "--http", "off", "--registry", "off", "--rest-proxy", "off")
		cmd.Env = append(os.Environ(), "KAFKA_HEAP_OPTS=-Xmx400m -XX:+UseSerialGC -XX:TieredStopAtLevel=1")
		java.Process = process.Start(t, "up", cmd)
		console.Process = java.Process
		java.AwaitOutput(t, "Java's worker is ready", 2*patience)
	}
	steer := func(method, path, body string) {
		if code, v := console.call(method, "/api/connect/connect-java/connectors/"+path, body); code != 200 {
			t.Fatalf("%s %s: %d %v", method, path, code, v)
		}
	}
	file, out := filepath.Join(dir, "shop.json"), filepath.Join(dir, "out")
	captured := func(id int) {
		java.await(fmt.Sprint("the row ", id), func() bool {
			b, _ := os.ReadFile(out)
			return strings.Contains(string(b), fmt.Sprintf("after={id=%d}", id))
		})
	}

	up()
	if err := os.WriteFile(file, []byte(javaPageBlock(t, "json")), 0o600); err != nil {
		t.Fatal(err)
	}
	java.command("create", "shop", file, "database.hostname="+db.url.Hostname(), "database.port="+db.url.Port(), "database.dbname="+db.name())
	sink, _ := json.Marshal(map[string]string{"connector.class": "FileStreamSink", "topics": "shop.public.orders", "file": out})
	steer("PUT", "copy/config", `{"config":`+string(sink)+`}`)
	captured(1)
	steer("POST", "shop/pause", "")
	java.await("the pause", func() bool { return strings.Contains(java.command("list"), "paused") })
	db.exec("INSERT INTO orders VALUES (2)")
	java.command("resume", "shop")
	captured(2)

	if err := java.Stop(t, patience); err != nil {
		t.Fatal(err)
	}
	if _, _, err := java.try("GET", "/", ""); err == nil {
		t.Fatal("Java's worker has outlived up")
	}
	db.exec("INSERT INTO orders VALUES (3)")
	up()
	captured(3)
	if b, _ := os.ReadFile(out); strings.Count(string(b), "\n") != 3 {
		t.Errorf("three rows gave these records:\n%s", b)
	}
	if err := java.Stop(t, patience); err != nil {
		t.Error(err)
	}
}
