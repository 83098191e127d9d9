package query_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/format"
)

// conformance/sql compares answers with PostgreSQL. The tests here are about what is read, and about queries that cannot finish.

// mill is a cluster, and the configuration of queries over it.
type mill struct {
	*kafkatest.Cluster
	query.Config
	t *testing.T
}

func start(t *testing.T, options ...kafkatest.Option) mill {
	c := kafkatest.Start(t, options...)
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(16<<10))
	return mill{c, query.Config{Client: client, LeaderTimeout: time.Minute}, t}
}

func (m mill) produce(records ...*kgo.Record) {
	m.t.Helper()
	if err := m.Config.Client.ProduceSync(m.t.Context(), records...).FirstErr(); err != nil {
		m.t.Fatal(err)
	}
}

// write makes a topic of one partition. A record is KEY=VALUE, or a value alone.
func (m mill) write(topic string, records ...string) {
	m.CreateTopic(topic, 1)
	for _, text := range records {
		r := &kgo.Record{Topic: topic, Value: []byte(text)}
		if key, value, has := strings.Cut(text, "="); has {
			r.Key, r.Value = []byte(key), []byte(value)
		}
		m.produce(r)
	}
}

// numbers makes a topic of two partitions whose records have the field n, and lie a second apart up to half a second ago.
func (m mill) numbers(topic string, count int) {
	m.CreateTopic(topic, 2)
	records, now := make([]*kgo.Record, count), time.Now()
	for n := range records {
		records[n] = &kgo.Record{Topic: topic, Partition: int32(n % 2), Key: fmt.Append(nil, "key-", n), Value: fmt.Appendf(nil, `{"n": %d}`, n),
			Timestamp: now.Add(time.Duration(n-count)*time.Second + time.Second/2)}
	}
	for part := range slices.Chunk(records, 200) { // so the size of batches does not depend on the timing of the producer
		m.produce(part...)
	}
}

// onRecord has queries call a function with each record that they look at.
func (m mill) onRecord(f func(*record.Record)) mill {
	m.Admit = func(string) (func(*record.Record), error) { return f, nil }
	return m
}

func (m mill) try(ctx context.Context, statement string) (*query.Result, error) {
	q, err := query.Prepare(ctx, m.Config, statement)
	if err != nil {
		return nil, err
	}
	return q.Collect(ctx)
}

// interrupted runs a statement whose context ends at the first record that it reads after Prepare.
func (m mill) interrupted(statement string) (*query.Result, error) {
	ctx, cancel := context.WithCancel(m.t.Context())
	defer cancel()
	atRecord := func() {}
	q, err := query.Prepare(ctx, m.onRecord(func(*record.Record) { atRecord() }).Config, statement)
	if err != nil {
		return nil, err
	}
	atRecord = cancel
	return q.Collect(ctx)
}

// is runs a statement, and compares its rows. Without a reason the answer must be complete. Rows of "*" are not compared.
func (m mill) is(statement, rows, reason string) *query.Result {
	m.t.Helper()
	a, err := m.try(m.t.Context(), statement)
	if err != nil {
		m.t.Fatalf("%s: %v", statement, err)
	}
	if got := fmt.Sprint(a.Rows); rows != "*" && got != rows {
		m.t.Errorf("%s\ngives %.300s\nwant  %s", statement, got, rows)
	}
	if why := strings.Join(a.Incomplete, " "); (why == "") != (reason == "") || !strings.Contains(why, reason) {
		m.t.Errorf("%s\nis incomplete: %q, want %q", statement, why, reason)
	}
	return a
}

func TestWhatIsRead(t *testing.T) {
	m := start(t)
	const count = 20_000
	m.numbers("t", count)
	all := m.is("select count(*) from t", "[[20000]]", "")

	// The last hour costs its own bytes, and of each partition the batch in which it begins.
	hour := m.is("select count(*), max(n) from t where rowtime > now() - interval '1 hour'", "*", "")
	if limit := all.Bytes*hour.Read/count + 2*(16<<10); hour.Bytes > limit || fmt.Sprint(hour.Rows) != fmt.Sprintf("[[%d 19999]]", hour.Read) || hour.Read < 3000 || hour.Read > 3600 {
		t.Errorf("the last hour is %v: %s; at most %d bytes are needed", hour.Rows, hour.Summary(), limit)
	}
	if a := m.is("select n from t where rowpartition = 1 and rowoffset between 5000 and 5001", "[[10001] [10003]]", ""); a.Read != 2 {
		t.Error(a.Summary())
	}
	if a := m.is("select n from t limit 2", "[[0] [2]]", ""); a.Read != 2 || a.Bytes > 2*scan.MinChunk || a.Total != count {
		t.Error(a.Summary())
	}
	if a := m.is("explain select * from t where rowoffset >= 9990 order by n limit 3",
		"[[Read 20 of 20,000 records in 2 of 2 partitions of t.] [Keep the first 3 rows of the order in memory.]]", ""); a.Read != 0 {
		t.Error(a.Summary())
	}

	m.CreateTopic("appended", 1, "message.timestamp.type", "LogAppendTime")
	m.produce(&kgo.Record{Topic: "appended"}, &kgo.Record{Topic: "appended"})
	if a := m.is("select count(*) from appended where rowtime < '2020-01-01'", "[[0]]", ""); a.Read != 1 {
		t.Error(a.Summary())
	}
}

func TestOnlyCommittedRecordsCount(t *testing.T) {
	m := start(t)
	m.CreateTopic("t", 1)
	producer := m.Cluster.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"))
	for i, value := range []string{"committed", "aborted", "open"} {
		err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
		if i < 2 {
			err = errors.Join(err, producer.EndTransaction(t.Context(), i == 0))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m.is("select * from t", "[[committed]]", "")
}

func TestAQueryThatCannotFinishSaysSo(t *testing.T) {
	m := start(t)
	m.numbers("t", 20_000)
	with := func(b scan.Budget, rows int64) mill {
		changed := m
		changed.Budget, changed.Rows = b, rows
		return changed
	}
	if a := with(scan.Budget{Bytes: 100 << 10}, 0).is("select count(*) from t", "*", "The budget of bytes ran out (100.0 KiB)."); a.Read == 0 || a.Bytes > 140<<10 {
		t.Error(a.Summary())
	}
	with(scan.Budget{Time: time.Nanosecond}, 0).is("select count(*) from t", "*", "The budget of time ran out")
	with(scan.Budget{}, 2).is("select n from t", "[[0] [2]]", "The budget of rows ran out (2).")
	with(scan.Budget{}, 2).is("select n from t order by n desc", "[[19999] [19998]]", "rows")
	with(scan.Budget{}, 2).is("select n from t where n < 2", "[[0] [1]]", "")
	tight := with(scan.Budget{Memory: 256 << 10}, 0)
	for _, statement := range []string{"select n from t", "select n from t order by 1", "select distinct n from t limit 1 offset 19000", "select count(distinct n) from t",
		"select n from t group by n limit 1", "select length(string_agg(key, '')) from t", "select count(*) from table(t)", "select count(*) from t a join t b on a.n = b.n"} {
		tight.is(statement, "*", "The budget of memory ran out (256.0 KiB).")
	}
	tight.is("select n from t order by n desc limit 2", "[[19999] [19998]]", "")
	// A row is not shown as one without a partner when its partner was not read.
	with(scan.Budget{Bytes: 100 << 10}, 0).is("select a.n from t a full join t b on a.n = b.n where a.n is null or b.n is null", "[]", "bytes")

	t.Run("Interrupted", func(t *testing.T) {
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		a, err := m.onRecord(func(*record.Record) { interrupt() }).try(ctx, "select count(*) from t")
		if err != nil || fmt.Sprint(a.Incomplete) != "[The query was interrupted.]" || fmt.Sprint(a.Rows) != fmt.Sprintf("[[%d]]", a.Read) {
			t.Errorf("%+v, %v", a, err)
		}
	})
	once := func(do func()) mill {
		done := false
		return m.onRecord(func(*record.Record) {
			if !done {
				done = true
				do()
			}
		})
	}
	m.numbers("doomed", 20_000)
	once(func() { kadm.NewClient(m.Config.Client).DeleteTopic(t.Context(), "doomed") }).is("select count(*) from doomed", "*", "The topic doomed was deleted.")
	m.LeaderTimeout, m.Config.Client = time.Millisecond, m.Cluster.Client(kgo.RequestRetries(0))
	once(func() { m.KillNode(1) }).is("select count(*) from t", "*", "of t cannot be read")
}

func TestRecordsThatCannotBeDecoded(t *testing.T) {
	m := start(t)
	m.Schemas = func(context.Context, int) (format.Parsed, error) { return nil, errors.New("connection refused") }
	m.write("broken", `{"n": 1}`, `{"n": 2, "cut`, "\x01\x02\x03", `{"n": 4}`)
	m.is("select sum(n) from broken", "[[5]]", "2 records could not be decoded; the first is at offset 1 of partition 0 of broken: its value is not valid JSON")
	m.is("select count(value) from broken", "[[4]]", "")
	m.write("avro", "\x00\x00\x00\x00\x07\x02")
	m.is("select * from avro", "[]", "the schema registry cannot be asked: connection refused")
	m.is("select count(*) from avro", "[[1]]", "")

	m.write("mixed", `{"n": 1}`, `{"n": "2"}`)
	for _, statement := range []string{"select 1 from mixed where n > 0", "select sum(n) from mixed"} {
		_, err := m.try(t.Context(), statement)
		if _, failed := errors.AsType[*query.Failure](err); !failed || !strings.HasPrefix(err.Error(), "offset 1 of partition 0 of mixed: ") {
			t.Errorf("%s: %v", statement, err)
		}
	}
	m.answers(noted{"select n from mixed order by n", "[[2] [1]]", "count as different values"})
}

func TestColumnsAndNotes(t *testing.T) {
	m := start(t)
	old := []string{`a={"n": 0, "old": true}`, "b=text"}
	for range 110 {
		old = append(old, `{"n": 1}`)
	}
	m.write("t", old...)
	for statement, want := range map[string]string{
		"select * from t":                 `* stands for the fields of the newest records. Others of t have more, such as "old".`,
		"select n from t":                 "Values of t that are not JSON objects (1) have no fields",
		"select 1 from t where nn = 1":    `No record that was read of t has a field "nn".`,
		`select 1 from t where key = "a"`: "Write a string in single quotes.",
		"select max(ts) from t":           "ts stands for rowtime",
		"select count(*) from table(t)":   "table(t) leaves out the records without a key (110).",
	} {
		if notes := strings.Join(m.is(statement, "*", "").Notes, " "); !strings.Contains(notes, want) {
			t.Errorf("%s has the notes %q, want %s", statement, notes, want)
		}
	}
	q, err := query.Prepare(t.Context(), m.Config, "select *, n, n + 1, value->>'a', b.c::int, upper(key) as n_2 from t")
	if want := "[n n_2 n + 1 a c n_2_2]"; err != nil || fmt.Sprint(q.Columns()) != want {
		t.Errorf("the columns are %v, %v; want %s", q.Columns(), err, want)
	}

	// The key "7" is the partner of the number 7, and a key that moves to another partition has one row.
	m.CreateTopic("names", 2)
	m.produce(&kgo.Record{Topic: "names", Partition: 1, Key: []byte("1"), Value: []byte("old"), Timestamp: time.Now().Add(-time.Hour)},
		&kgo.Record{Topic: "names", Partition: 0, Key: []byte("1"), Value: []byte("new")})
	m.is("select names.value, count(*) from t join table(names) on names.key = n group by 1", "[[new 110]]", "")
}

func TestEveryRecordPassesTheMask(t *testing.T) {
	m := start(t)
	m.write("t", `a={"pin": 1234}`)
	m.write("secret", "1")
	refused := errors.New("refused")
	m.Admit = func(topic string) (func(*record.Record), error) {
		if topic != "t" {
			return nil, refused
		}
		return func(r *record.Record) {
			r.Value = bytes.ReplaceAll(r.Value, []byte(`"pin": 1234`), []byte(`"other": 0`))
		}, nil
	}
	m.is("select * from t", "[[a 0]]", "")
	m.is("select count(*) from table(t) where pin = 1234 or value like '%1234%'", "[[0]]", "")
	m.is("select * from (select pin from t)", "[[]]", "")
	m.is("select 1234 in (select t.pin from t), (select u.pin from t u where u.key = t.key) from t", "[[ ]]", "")
	if rows := m.is("describe t", "*", "").Rows; strings.Contains(fmt.Sprint(rows), "pin") {
		t.Error(rows)
	}
	m.is("select a.pin, b.pin from t a join t b on a.key = b.key", "[[ ]]", "")
	for _, statement := range []string{"explain select 1 from secret", "select 1 from t join secret s on t.key = s.key",
		"select 1 from missing", "describe secret", "with t as (select 1 from (select 1 from secret)) select 1 from t",
		"select (select 1 from secret)", "select 1 union all select 1 from secret", "select 1 from t, t u, secret",
		"select 1 from t join t u on exists (select 1 from secret)", "select distinct on ((select 1 from secret)) 1",
		"select 1 order by 1 in (select 1 from secret)", "select 1 from unnest((select value from secret)) x",
		"select rank() over w window w as (order by (select 1 from secret))", "select array_agg(1 order by (select 1 from secret))"} {
		if _, err := m.try(t.Context(), statement); err != refused {
			t.Errorf("%s: %v", statement, err)
		}
	}
}

func TestFollow(t *testing.T) {
	m := start(t)
	m.write("t", `{"n": 1}`, `{"n": 2}`)
	m.Follow = true
	q, err := query.Prepare(t.Context(), m.Config, "select n from t where n <> 2 limit 2")
	if err != nil {
		t.Fatal(err)
	}
	var rows []string
	flushes := 0
	a, err := q.Stream(t.Context(), func(row query.Row) error {
		rows = append(rows, row[0].String())
		return nil
	}, func() error {
		if flushes++; flushes == 2 {
			m.produce(&kgo.Record{Topic: "t", Value: []byte(`{"n": 3}`)})
		}
		return nil
	})
	if err != nil || len(a.Incomplete) > 0 || fmt.Sprint(rows) != "[1 3]" {
		t.Errorf("%v, %+v, %v", rows, a, err)
	}
	if _, err := query.Prepare(t.Context(), m.Config, "select count(*) from t"); err == nil {
		t.Error("a count follows")
	}
}

// What a query keeps is at most half of its budget, since the collector doubles it. BenchmarkLargeTopic in conformance/sql measures the process.
func TestMemoryStaysWithinTheBudget(t *testing.T) {
	testrun.NeedsWhole(t)
	m := start(t)
	m.numbers("t", 60_000)
	m.Budget.Memory = 6 << 20
	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // a sync.Pool keeps its content through one collection
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, statement := range []string{"select key, count(*), sum(n), min(key) from t group by key", "select key, n from t order by n", "select n from table(t)",
		"select count(distinct key) from t", "select 1 from t a join t b on a.key = b.key", "select 1 where '' in (select key from t)",
		"select 1 from t a where exists (select 1 from t b where b.key = a.key)",
		"select lag(key) over (partition by n order by key) from t",
		"select distinct on (key) n from t order by key", "select count(array_agg) from (select array_agg(n order by key) from t)"} {
		last := m.is(statement, "*", "memory").Read - 1
		read, before, after := int64(0), int64(0), int64(0)
		m.onRecord(func(*record.Record) {
			if read++; read == 1 {
				before = live()
			} else if read == last {
				after = live()
			}
		}).is(statement, "*", "memory")
		// The node runs in this process. It may still hold its copy of the last response, which has a chunk of each partition.
		const noise = 2*scan.MinChunk + 128<<10
		if kept := after - before; kept > m.Budget.Memory/2+noise || kept < m.Budget.Memory/8 {
			t.Errorf("%s keeps %d bytes of %d records", statement, kept, read)
		}
	}
}
