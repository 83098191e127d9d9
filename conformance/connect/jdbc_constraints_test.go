package connect

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	sdk "github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// The sink has the topics of shop_t and shop_lines. Their keys reach shop_lines directly, and through a table that the sink does not write.
func testCascades(t *testing.T, db anyDatabase) {
	db.exec(`CREATE TABLE shop_t (id INT PRIMARY KEY);
		CREATE TABLE own (id INT PRIMARY KEY, t INT, FOREIGN KEY (t) REFERENCES shop_t (id) ON DELETE CASCADE);
		CREATE TABLE shop_lines (id INT PRIMARY KEY, t INT, o INT, CONSTRAINT direct FOREIGN KEY (t) REFERENCES shop_t (id) ON DELETE CASCADE,
			CONSTRAINT indirect FOREIGN KEY (o) REFERENCES own (id) ON DELETE SET NULL);
		INSERT INTO shop_t VALUES (1), (2), (3), (4), (5), (6), (7); INSERT INTO own VALUES (2, 2), (4, 4);
		INSERT INTO shop_lines VALUES (3, 3, NULL), (4, NULL, 4), (5, 5, NULL), (6, 6, NULL), (7, 7, NULL)`)
	sink := func(more string) sinkTask {
		return debeziumSink(t, db, "delete.enabled=true; truncate.enabled=true; topics=shop.t,shop.lines;"+more)
	}
	deletion := func(id int32, headers ...string) []sdk.SinkRecord {
		records := changeEvent("d", id)
		for pair := range slices.Chunk(headers, 2) {
			records[0].Headers = append(records[0].Headers, sdk.Header{Key: pair[0], Value: sdk.String(pair[1])})
		}
		return records
	}
	truncation := changeEvent("t", 0)
	truncation[0].Key = sdk.Datum{}
	const connector = "__debezium.context.connectorName"

	sink("").Put(slices.Concat(changeEvent("c", 8), deletion(1), deletion(8), deletion(2), changeEvent("u", 3))...)
	for _, records := range [][]sdk.SinkRecord{deletion(3), deletion(4), truncation, deletion(3, connector, "mysql", "__millrace.cascades", "logged")} {
		k := sink("")
		k.Put(records...)
		k.Commit()
		if next := k.Committed(sdk.TopicPartition{Topic: records[0].Topic}); next == int64(len(records)) { // a tombstone can wait for its event
			t.Errorf("the offset %d is committed, although the deletion must wait", next)
		}
		k.Crash()
	}
	sink("").Put(deletion(5, connector, "mariadb")...)
	sink("delete.cascade.enabled=true").Put(deletion(6)...)
	sink("topics=shop.t").Put(deletion(7)...)
	db.expect("SELECT id FROM shop_t ORDER BY id", "(3) (4)")
	db.expect("SELECT * FROM shop_lines ORDER BY id", "(3,3,) (4,,4)")
}

// Another task writes shop_lines. The column c0 is unique, so the sink stores its progress.
func testDeferredDeletions(t *testing.T, db anyDatabase) {
	db.exec(`CREATE TABLE shop_t (id INT PRIMARY KEY, c0 VARCHAR(9) UNIQUE);
		CREATE TABLE shop_lines (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop_t (id) ON DELETE CASCADE)`)
	create := func(id int32, text string) []sdk.SinkRecord { return changeEvent("c", id, sdk.String(text)) }
	k := (&simulatedWorker{topicID: 1, routes: map[string]string{"shop.lines": "shop.lines"}}).sink(t, db)
	k.Put(slices.Concat(create(1, "a"), create(2, "b"))...)
	k.Flush()
	db.exec("INSERT INTO shop_lines VALUES (1), (2)")

	k.Put(slices.Concat(changeEvent("d", 1), changeEvent("d", 2), create(3, "c"), create(2, "again"))...)
	db.expect("SELECT * FROM shop_t ORDER BY id", "(1,a) (2,again) (3,c)")
	k.Commit()
	k.Crash()

	k.Put(slices.Concat(create(4, "a"), create(5, "e"))...) // the deleted row still has that value
	db.expect("SELECT * FROM shop_t ORDER BY id", "(1,a) (2,again) (3,c)")
	db.exec("DELETE FROM shop_lines WHERE id = 1")
	k.Flush()
	db.expect("SELECT * FROM shop_t ORDER BY id", "(2,again) (3,c) (4,a) (5,e)")
	db.expect("SELECT * FROM shop_lines", "(2)")
	if rejected := k.Rejected(); rejected != nil {
		t.Errorf("the sink has rejected %v", rejected)
	}
}

// simulatedWorker gives a task what only a worker knows.
type simulatedWorker struct {
	jdbc.Subscription
	routes   map[string]string
	topicID  byte
	reset    bool
	late     time.Duration // is added to the timestamps of records
	onCommit func() error  // is called by CommitDone, and may fail it
}

func (w *simulatedWorker) commitDone(context.Context) (err error) {
	if w.onCommit != nil {
		err = w.onCommit()
	}
	w.reset = w.reset && err != nil
	return err
}

func (w *simulatedWorker) Routes(context.Context) (map[string]string, error) { return w.routes, nil }

func (w *simulatedWorker) OwnOffsets(context.Context) (map[sdk.TopicPartition]int64, error) {
	if w.reset {
		return nil, nil
	}
	return map[sdk.TopicPartition]int64{{Topic: "shop.t"}: 0}, nil
}

type assigneeTask interface {
	sdk.SinkTask
	sdk.Assignee
	Close() error
}

type taskInWorker struct {
	assigneeTask
	worker *simulatedWorker
}

func (k taskInWorker) Put(ctx context.Context, records []sdk.SinkRecord) error {
	for i, r := range records {
		records[i].Mark, records[i].Time = r.Mark.WithTopic(&sdk.MarkTopic{ID: [16]byte{k.worker.topicID}}), r.Time.Add(k.worker.late)
	}
	return k.assigneeTask.Put(ctx, records)
}

func (w *simulatedWorker) sink(t *testing.T, db anyDatabase) sinkTask {
	return w.sinkWithBatchesOf(t, db, "2")
}

func (w *simulatedWorker) sinkWithBatchesOf(t *testing.T, db anyDatabase, size string) sinkTask {
	class := jdbc.DebeziumSink
	class.Open = func(ctx context.Context, c sdk.Config, host *sdk.SinkContext) (sdk.SinkTask, error) {
		task, err := jdbc.DebeziumSink.Open(jdbc.WithWorker(ctx, jdbc.Worker{Subscription: w, CommitDone: w.commitDone}), c, host)
		if err != nil {
			return nil, err
		}
		return taskInWorker{task.(assigneeTask), w}, nil
	}
	k := newSinkTask(t, class, db.settings("insert.mode=upsert; primary.key.mode=record_key; delete.enabled=true; batch.size="+size))
	k.Strict = true
	return k
}

// An address moves from one account to another. After a crash, the records come again, and only a crash alone may skip them.
func testReplayWithASecondKey(t *testing.T, db anyDatabase) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 VARCHAR(9) UNIQUE)")
	records := slices.Concat(changeEvent("c", 1, sdk.String("a")), changeEvent("d", 1), changeEvent("c", 2, sdk.String("a")))
	for i, between := range []func(*simulatedWorker, sinkTask){
		nil,
		func(w *simulatedWorker, _ sinkTask) { w.reset = true },
		func(w *simulatedWorker, _ sinkTask) { w.topicID = 99 },
		func(w *simulatedWorker, _ sinkTask) { w.late = time.Hour },
		func(_ *simulatedWorker, k sinkTask) { k.Revoke() },
	} {
		db.exec("DELETE FROM shop_t")
		w := &simulatedWorker{topicID: byte(1 + i)}
		k := w.sink(t, db)
		k.Put(records...)
		if between != nil { // the user empties the table, and wants all records again
			between(w, k)
			db.exec("DELETE FROM shop_t")
		}
		k.Crash()
		w.sink(t, db).Put(append(slices.Clone(records), changeEvent("c", 3, sdk.String("b"))...)...)
		db.expect("SELECT * FROM shop_t ORDER BY id", "(2,a) (3,b)")
	}
}

// Another task writes a row of leaf, and would skip its record after the crash. So the deletion before it must not cascade again.
func testReplayWithForeignKeys(t *testing.T, db anyDatabase) {
	db.exec(`CREATE TABLE shop_t (id INT PRIMARY KEY);
		CREATE TABLE middle (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop_t (id) ON DELETE CASCADE);
		CREATE TABLE leaf (id INT PRIMARY KEY, m INT UNIQUE, FOREIGN KEY (m) REFERENCES middle (id) ON DELETE CASCADE)`)
	records := slices.Concat(changeEvent("c", 1), changeEvent("d", 1), changeEvent("c", 1))
	w := &simulatedWorker{topicID: 1}
	k := w.sink(t, db)
	k.Put(records...)
	db.exec("INSERT INTO middle VALUES (1); INSERT INTO leaf VALUES (1, 1)")
	k.Crash()
	w.sink(t, db).Put(append(slices.Clone(records), changeEvent("c", 2)...)...)
	db.expect("SELECT * FROM shop_t ORDER BY id", "(1) (2)")
	db.expect("SELECT * FROM leaf", "(1,1)")
}

// The partition has no committed offset, and the task crashes before its first periodic commit.
func testReplayBeforeTheFirstCommit(t *testing.T, db anyDatabase) {
	db.exec(`CREATE TABLE shop_t (id INT PRIMARY KEY, c0 VARCHAR(9) UNIQUE);
		CREATE TABLE leaf (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES shop_t (id) ON DELETE CASCADE)`)
	records := slices.Concat(changeEvent("c", 1, sdk.String("a")), changeEvent("d", 1), changeEvent("c", 1, sdk.String("b")),
		changeEvent("c", 2, sdk.String("a")))
	w, commits := &simulatedWorker{topicID: 1, reset: true}, 0
	w.onCommit = func() error {
		db.expect("SELECT * FROM shop_t", "(1,a)")
		if commits++; commits == 1 {
			return errors.New("the coordinator is unavailable")
		}
		return nil
	}
	k := w.sink(t, db)
	k.Put(records...)
	db.exec("INSERT INTO leaf VALUES (1)")
	k.Crash()
	w.sink(t, db).Put(slices.Clone(records)...)
	db.expect("SELECT * FROM shop_t ORDER BY id", "(1,b) (2,a)")
	db.expect("SELECT * FROM leaf", "(1)")
	if commits != 2 {
		t.Errorf("the tasks have tried %d commits, want 2", commits)
	}
}

// One of four rows refers to the last, so the batch must not be split between the two.
func testDeferredKeyInTheFirstBatch(t *testing.T, db *database) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 INT UNIQUE, c1 INT REFERENCES shop_t DEFERRABLE INITIALLY DEFERRED)")
	for referring := range int32(3) {
		db.exec("DELETE FROM shop_t")
		var records []sdk.SinkRecord
		for id := range int32(4) {
			parent := id
			if id == referring {
				parent = 3
			}
			records = append(records, changeEvent("c", id, sdk.Int32(id), sdk.Int32(parent))...)
		}
		w := &simulatedWorker{topicID: 1, reset: true}
		w.sinkWithBatchesOf(t, db, "4").Put(records...)
		db.expect("SELECT id FROM shop_t ORDER BY id", "(0) (1) (2) (3)")
	}
}

// The trigger refuses the first record without the second, with SQLSTATEs of transient errors.
func testDeferredTriggerInTheFirstBatch(t *testing.T, db *database) {
	db.exec(`CREATE TABLE shop_t (id INT PRIMARY KEY, c0 INT UNIQUE);
		CREATE FUNCTION balance() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF (SELECT sum(c0) FROM shop_t) <> 0 THEN RAISE 'unbalanced' USING errcode = TG_ARGV[0]; END IF; RETURN NULL; END $$`)
	for _, state := range []string{"55000", "40001"} {
		db.exec(`CREATE CONSTRAINT TRIGGER b AFTER INSERT ON shop_t DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION balance('` + state + "')")
		w := &simulatedWorker{topicID: 1, reset: true}
		w.sink(t, db).Put(slices.Concat(changeEvent("c", 1, sdk.Int32(5)), changeEvent("c", 2, sdk.Int32(-5)))...)
		db.expect("SELECT * FROM shop_t ORDER BY id", "(1,5) (2,-5)")
		db.exec("DROP TRIGGER b ON shop_t; DELETE FROM shop_t")
	}
}

func testProgressInAPublishedDatabase(t *testing.T, db *database) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 INT UNIQUE); CREATE SCHEMA other")
	for i, c := range []struct{ covers, tables string }{
		{"ALL TABLES", "(0)"}, {"TABLES IN SCHEMA public", "(0)"}, {"TABLE shop_t, TABLES IN SCHEMA other", "(1)"},
	} {
		db.exec("DROP PUBLICATION IF EXISTS p; CREATE PUBLICATION p FOR " + c.covers)
		k := (&simulatedWorker{topicID: 1}).sink(t, db)
		k.Put(changeEvent("c", int32(i), sdk.Int32(int32(i)))...)
		db.expect("SELECT count(*) FROM pg_class WHERE relname = 'millrace_sink_progress'", c.tables)
		if c.tables == "(0)" {
			mentions(t, k.log.String(), "cannot store its progress", "the publication p")
		}
	}
	db.expect("SELECT count(*) FROM shop_t", "(3)")
}

// Another table has the name that the sink needs for its progress.
func testProgressThatCannotBeStored(t *testing.T, db anyDatabase) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 VARCHAR(9) UNIQUE); CREATE TABLE millrace_sink_progress (other INT)")
	k := (&simulatedWorker{topicID: 1}).sink(t, db)
	k.Put(changeEvent("c", 1, sdk.String("a"))...)
	db.expect("SELECT * FROM shop_t", "(1,a)")
	if !strings.Contains(k.log.String(), "cannot store its progress") {
		t.Errorf("the log has no warning: %s", k.log)
	}
}

// The null stands for a large value of a type that has no placeholder.
func testUnchangedWithoutAPlaceholder(t *testing.T, db anyDatabase) {
	db.exec("CREATE TABLE shop_t (id INT PRIMARY KEY, c0 TEXT, c1 INT); INSERT INTO shop_t VALUES (1, 'large', 0)")
	update := changeEvent("u", 1, sdk.Datum{Schema: sdk.StringSchema.Optional()}, sdk.Int32(1))
	update[0].Headers = []sdk.Header{{Key: "__millrace.unchanged", Value: sdk.String("c0")}}
	debeziumSink(t, db, "").Put(update...)
	db.expect("SELECT * FROM shop_t", "(1,large,1)")
}
