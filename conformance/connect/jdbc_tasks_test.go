package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// Tasks with different keys create, extend and fill one table at the same time. None of them needs a retry.
func testConcurrentTasks(t *testing.T, db anyDatabase) {
	const tasks, rounds, keys = 3, 5, 20
	var running sync.WaitGroup
	for task := range int32(tasks) {
		running.Go(func() {
			t.Run(fmt.Sprint(task), func(t *testing.T) {
				k := debeziumSink(t, db, "delete.enabled=true; flush.max.retries=0")
				k.Strict = true
				for round := range int32(rounds) {
					columns := slices.Repeat([]sdk.Datum{{Schema: sdk.Int32Schema.Optional(), Value: sdk.Int32Value(1)}}, int(round)+1)
					for key := range int32(keys) {
						id := (round*keys+key)*tasks + task
						k.Append(slices.Concat(changeEvent("d", id), changeEvent("c", id, columns...))...)
					}
					k.Flush()
				}
			})
		})
	}
	running.Wait()
	db.expect("SELECT sum(c0), sum(c4) FROM shop_t", fmt.Sprintf("(%d,%d)", tasks*rounds*keys, tasks*keys))
}

// A binary log of statements refuses writes in READ COMMITTED.
func testMySQLIsolation(t *testing.T, db *mysqlDatabase) {
	variable := map[string]string{"MariaDB": "tx_isolation", "MySQL": "transaction_isolation"}[db.product]
	db.exec("CREATE TABLE t (id SERIAL, v TEXT); CREATE TRIGGER note BEFORE INSERT ON t FOR EACH ROW SET NEW.v = @@" + variable)
	row := jsonRows(t, "t", `{"v":""}`)
	db.sink("").Put(row...)
	db.sink("connection.url=$url?user=$db&password=plain&sessionVariables=" + variable + "='SERIALIZABLE'").Put(row...)
	db.exec("SET GLOBAL binlog_format = STATEMENT")
	defer db.exec("SET GLOBAL binlog_format = DEFAULT")
	db.sink("").Put(row...)
	db.expect("SELECT v FROM t ORDER BY id", "(READ-COMMITTED) (SERIALIZABLE) (REPEATABLE-READ)")
}

// max.retries counts for each transaction, and a retry does not repeat the transactions before it.
func testRetryLimit(t *testing.T, db *database) {
	db.exec(`CREATE TABLE t (v TEXT); CREATE SEQUENCE tries;
		CREATE FUNCTION busy() RETURNS trigger LANGUAGE plpgsql AS
			$$ BEGIN IF nextval('tries') % 3 > 0 THEN RAISE deadlock_detected; END IF; RETURN NEW; END $$;
		CREATE TRIGGER busy BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION busy()`)
	rows := jsonRows(t, "t", `{"v":""}`, `{"v":"a"}`, `{"v":null}`)
	db.sink("batch.size=1; max.retries=2").Put(rows...)
	mentions(t, db.sink("batch.size=1; max.retries=1").Err(rows...).Error(), "tried 2 times", "40P01")
	db.expect("SELECT v FROM t ORDER BY v", `("") (a) ()`)
}

// droppingHost confirms a task's partitions a number of times.
type droppingHost struct {
	sdk.SinkHost
	left int
}

func (*droppingHost) Done(sdk.Mark) {}

func (h *droppingHost) Confirm(context.Context) error {
	if h.left--; h.left < 0 {
		return sdk.ErrRetriable
	}
	return nil
}

// The group drops the task before or during a transaction.
func testDroppedTask(t *testing.T, db anyDatabase) {
	db.exec("CREATE TABLE t (v INT)")
	putWhileConfirmed(t, db, sdk.ErrRetriable, sdk.ErrRetriable, nil)
	db.expect("SELECT v FROM t", "(2)")
}

// putWhileConfirmed puts the row N with N confirmations, and expects these results.
func putWhileConfirmed(t *testing.T, db anyDatabase, results ...error) {
	config, err := jdbc.Sink.Config.Parse(db.settings("max.retries=0"))
	if err != nil {
		t.Fatal(err)
	}
	host := &droppingHost{}
	task, err := jdbc.Sink.Open(t.Context(), config, sdk.NewSinkContext(slog.Default(), "sink", 0, host))
	if err != nil {
		t.Fatal(err)
	}
	defer task.(io.Closer).Close()
	for confirmations, want := range results {
		host.left = confirmations
		if err := task.Put(t.Context(), jsonRows(t, "t", fmt.Sprintf(`{"v":%d}`, confirmations))); !errors.Is(err, want) {
			t.Errorf("with %d confirmations: %v, want %v", confirmations, err, want)
		}
	}
}

// sinkWorker is a worker with a broker of its own, for sinks that write to one database.
type sinkWorker struct {
	*worker
	db     *database
	client *kgo.Client
}

func testSinksInWorker(t *testing.T, db *database) {
	broker := node.Start(t, nil)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for topic, partitions := range map[string]int32{"one": 1, "two": 2, "moved": 2} {
		if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	w := sinkWorker{start(t, false, broker.Addr, "workers", "value.converter", "JsonConverter"), db, client}
	w.checkTruncations()
	w.checkRebalanceDuringRetries()
}

func (w sinkWorker) configure(name, settings string) {
	w.t.Helper()
	body, _ := json.Marshal(w.db.settings("consumer.override.heartbeat.interval.ms=200;" + settings))
	if code, v := w.call("PUT", "/connectors/"+name+"/config", string(body)); code >= 300 {
		w.t.Fatalf("%d %v", code, v)
	}
}

func (w sinkWorker) produce(topic string, partition int32, value string) {
	w.t.Helper()
	record := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}
	if err := w.client.ProduceSync(w.t.Context(), record).FirstErr(); err != nil {
		w.t.Fatal(err)
	}
}

func (w sinkWorker) awaitRows(query, want string) {
	w.t.Helper()
	w.await(want+" from "+query, func() bool { return w.db.read(query) == want })
}

// The partitions that count are those of the topic before the transforms.
func (w sinkWorker) checkTruncations() {
	const settings = `connector.class=DebeziumJdbcSink; tasks.max=2; insert.mode=upsert; primary.key.mode=record_value;
		primary.key.fields=id; transforms=r; transforms.r.type=RegexRouter; transforms.r.regex=(.+); transforms.r.replacement=$1_copy;`
	for _, topic := range []string{"one", "two"} {
		w.db.exec(fmt.Sprintf("CREATE TABLE %s_copy (id INT PRIMARY KEY, title TEXT); INSERT INTO %[1]s_copy VALUES (1)", topic))
		w.produce(topic, 0, strings.Replace(bookEvent, `"op":"c"`, `"op":"t"`, 1))
		w.produce(topic, 0, bookEvent)
		w.configure(topic, settings+"truncate.enabled=true; topics="+topic)
	}
	w.awaitRows("SELECT id FROM one_copy", "(7)")
	w.await("the refusal", func() bool {
		_, status := w.call("GET", "/connectors/two/status", "")
		return strings.Contains(fmt.Sprint(status), "two has 2 partitions")
	})
	w.db.expect("SELECT id FROM two_copy", "(1)")
	w.configure("two", settings+"truncate.enabled=false; topics=two")
	w.awaitRows("SELECT id FROM two_copy ORDER BY id", "(1) (7)")
}

// A task retries a batch while another takes a partition over and writes newer values. Those must stay.
// Two connectors in one group act as the tasks, so that the trigger can distinguish them.
func (w sinkWorker) checkRebalanceDuringRetries() {
	w.db.exec(`CREATE TABLE moved (id INT PRIMARY KEY, v INT); CREATE TABLE recovered (wrote BOOLEAN); CREATE SEQUENCE tries;
		CREATE FUNCTION outage() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			UPDATE recovered SET wrote = true;
			IF NOT FOUND THEN PERFORM nextval('tries'); RAISE cannot_connect_now; END IF;
			RETURN NEW; END $$;
		CREATE TRIGGER outage BEFORE INSERT ON moved FOR EACH ROW WHEN (current_setting('application_name') = 'first')
			EXECUTE FUNCTION outage()`)
	join := func(name string) {
		w.configure(name, upsertByID+`connector.class=JdbcSinkConnector; topics=moved; value.converter=JsonConverter;
			value.converter.schemas.enable=false; max.retries=10000; retry.backoff.ms=100; consumer.override.group.id=moved;
			consumer.override.max.poll.interval.ms=10000; connection.url=`+w.db.jdbc()+"?ApplicationName="+name)
	}
	produce := func(firstID, v int32) {
		for partition := range int32(2) {
			w.produce("moved", partition, fmt.Sprintf(`{"id":%d,"v":%d}`, firstID+partition, v))
		}
	}
	produce(0, 1)
	join("first")
	w.awaitRows("SELECT is_called FROM tries", "(t)")
	join("second")
	for v := int32(2); v <= 5; v++ { // more batches than the first task reads ahead
		produce(0, v)
		w.awaitRows("SELECT max(v) FROM moved", fmt.Sprintf("(%d)", v))
	}
	w.db.exec("INSERT INTO recovered VALUES (false)")
	w.await("a row of the first task", func() bool {
		produce(2, 0)
		return w.db.read("SELECT wrote FROM recovered") == "(t)"
	})
	w.awaitRows("SELECT count(*) FROM moved", "(4)")
	w.db.expect("SELECT v FROM moved WHERE id < 2", "(5) (5)")
}
