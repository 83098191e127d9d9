package capture

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/connect"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const (
	patience      = 3 * time.Minute
	jsonConverter = "org.apache.kafka.connect.json.JsonConverter"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// database is a superuser's session.
type database struct {
	t    testing.TB
	url  url.URL
	conn *pgx.Conn
}

var databases atomic.Int32

// newDatabase creates an empty database on a server from connect.StartPostgres.
func newDatabase(t testing.TB, server url.URL) *database {
	admin := (&database{t: t, url: server}).session()
	defer admin.conn.Close(context.Background())
	server.Path = fmt.Sprintf("/test_%d_%d", os.Getpid(), databases.Add(1))
	admin.exec("CREATE DATABASE " + server.Path[1:])
	return (&database{t: t, url: server}).session()
}

// session opens another session in the same database.
func (db *database) session() *database {
	db.t.Helper()
	conn, err := pgx.Connect(db.t.Context(), db.url.String())
	check(db.t, err)
	db.t.Cleanup(func() { conn.Close(context.Background()) })
	return &database{db.t, db.url, conn}
}

func (db *database) name() string { return db.url.Path[1:] }

func (db *database) exec(sql string) {
	db.t.Helper()
	if _, err := db.conn.Exec(db.t.Context(), sql); err != nil {
		db.t.Fatalf("%s: %v", sql, err)
	}
}

// number returns the result of a query for one integer.
func (db *database) number(query string, args ...any) (n int64) {
	db.t.Helper()
	check(db.t, db.conn.QueryRow(db.t.Context(), query, args...).Scan(&n))
	return n
}

// lsn returns the end of the write-ahead log.
func (db *database) lsn() int64 {
	return db.number("SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint")
}

// streams reports whether a connector reads the log of a slot.
func (db *database) streams(slot string) bool {
	return db.number(`SELECT count(*) FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid
		WHERE slot_name = $1 AND state = 'streaming'`, slot) > 0
}

// settings returns a configuration whose slot and topic prefix have the database's name. more are settings as key=value.
func (db *database) settings(more ...string) map[string]string {
	password, _ := db.url.User.Password()
	return with(map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
		"database.hostname": db.url.Hostname(), "database.port": db.url.Port(), "database.dbname": db.name(),
		"database.user": db.url.User.Username(), "database.password": cmp.Or(password, "unused"),
		"slot.name": db.name(), "topic.prefix": db.name(),
	}, more)
}

// with adds settings, each written as key=value.
func with(props map[string]string, more []string) map[string]string {
	for _, pair := range more {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	return props
}

// cluster is a broker. Its topics have one partition, and all its workers are of one group.
type cluster struct {
	t testing.TB
	*node.Node
}

func startCluster(t testing.TB) *cluster {
	return &cluster{t, node.Start(t, map[string]string{"auto.create.topics.enable": "true", "num.partitions": "1"})}
}

// records returns the committed records of the topics that begin with prefix, by topic and offset.
// It waits for the transactions that are open.
func (c *cluster) records(prefix string) (all []*kgo.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addr), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond), kgo.MetadataMinAge(10*time.Millisecond))
	check(c.t, err)
	defer client.Close()
	listed, err := kadm.NewClient(client).ListEndOffsets(ctx)
	check(c.t, err)
	ends := map[string]int64{}
	for topic, partitions := range listed {
		if strings.HasPrefix(topic, prefix) && partitions[0].Offset > 0 {
			ends[topic] = partitions[0].Offset
			client.AddConsumeTopics(topic)
		}
	}
	for len(ends) > 0 {
		fetches := client.PollFetches(ctx)
		check(c.t, fetches.Err())
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				all = append(all, r)
			}
			if r.Offset+1 >= ends[r.Topic] {
				delete(ends, r.Topic)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *kgo.Record) int { return strings.Compare(a.Topic, b.Topic) })
	return all
}

// worker is a worker of either make. It writes JSON without schemas.
type worker struct {
	t testing.TB
	connect.Worker
}

// worker starts Millrace's worker. more are its settings, each followed by its value.
func (c *cluster) worker(more ...string) *worker { return c.workerIn(nil, more...) }

// debezium returns the options of a JVM that has Debezium's connector for PostgreSQL.
func debezium(t testing.TB, classPath ...string) []string {
	return jvmWith(t, connect.DebeziumJars(t), classPath...)
}

func jvmWith(t testing.TB, jars string, classPath ...string) []string {
	return append(connect.JVM(t, append([]string{jars + "/*"}, classPath...)...), "-Xmx1g", "-Duser.timezone=UTC")
}

// workerIn starts Apache Kafka's worker in a JVM with these options.
func (c *cluster) workerIn(jvm []string, more ...string) *worker {
	settings := []string{"key.converter", jsonConverter, "key.converter.schemas.enable", "false",
		"value.converter", jsonConverter, "value.converter.schemas.enable", "false"}
	return &worker{c.t, connect.StartWorker(c.t, jvm, c.Addr, "connect", append(settings, more...)...)}
}

// try creates or updates a connector, and returns the worker's refusal or "".
func (w *worker) try(name string, props map[string]string) string {
	body, _ := json.Marshal(props)
	if code, answer := w.Call("PUT", "/connectors/"+name+"/config", string(body)); code >= 300 {
		return fmt.Sprint(answer)
	}
	return ""
}

func (w *worker) create(name string, props map[string]string) {
	w.t.Helper()
	if refusal := w.try(name, props); refusal != "" {
		w.t.Fatalf("%s refuses %s: %s", w.Name, name, refusal)
	}
}

// ask sends a request about a connector, and returns the answer as text.
func (w *worker) ask(name, method, path string) string {
	_, answer := w.Call(method, "/connectors/"+name+path, "")
	return fmt.Sprint(answer)
}

// says waits until a connector's explanation matches a regular expression.
func (w *worker) says(name, expression string) {
	w.t.Helper()
	want, last := regexp.MustCompile(expression), ""
	defer func() {
		if !want.MatchString(last) {
			w.t.Log(last)
		}
	}()
	testrun.Await(w.t, time.Minute, expression, func() bool { last = w.ask(name, "GET", "/explain"); return want.MatchString(last) })
}

// await polls until f returns true. It ends the test if the connector fails first.
func (w *worker) await(name, what string, f func() bool) {
	w.t.Helper()
	w.Until(name+": "+what, func() bool {
		if f() {
			return true
		}
		if _, status := w.Call("GET", "/connectors/"+name+"/status", ""); strings.Contains(fmt.Sprint(status), "state:FAILED") {
			w.t.Fatalf("%s: %v", w.Name, status)
		}
		time.Sleep(200 * time.Millisecond) // each request costs the worker CPU time
		return false
	})
}

// awaitStored waits until a connector has stored a position at or after lsn. All records before that position are in their topics.
func (w *worker) awaitStored(name string, lsn int64) {
	w.t.Helper()
	w.await(name, fmt.Sprint("the position ", lsn), func() bool { return w.stored(name).LSN >= lsn })
}

// position has the fields of an offset of PostgreSQL, or of MySQL.
type position struct {
	LSN  int64
	File string
	Pos  int64
}

// stored returns a connector's position, which is zero if it has none.
func (w *worker) stored(name string) position {
	var stored struct{ Offsets []struct{ Offset position } }
	_, answer := w.Call("GET", "/connectors/"+name+"/offsets", "")
	text, _ := json.Marshal(answer)
	if json.Unmarshal(text, &stored) != nil || len(stored.Offsets) == 0 {
		return position{}
	}
	return stored.Offsets[0].Offset
}
