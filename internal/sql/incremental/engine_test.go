package incremental_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/sql/incremental"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/internal/values/unavailable"
	"github.com/millrace-io/millrace/registry/format"
)

// put adds records to the first partition of a topic. A record is KEY=VALUE, or a value alone.
func (w *world) put(topic string, records ...string) {
	if w.ends[topic] == nil {
		w.topic(topic, 1)
	}
	for _, text := range records {
		key, value, has := strings.Cut(text, "=")
		if !has {
			key, value = "", text
		}
		w.add(topic, 0, epoch, key, value)
	}
}

func (v *view) expectBlocked(cause string) *incremental.Blocked {
	v.Helper()
	v.pushAll()
	blocked := v.step()
	if blocked == nil || !strings.Contains(blocked.Error(), cause) || v.stepAndCompare() {
		v.fatalf("the step is blocked by %v, want %s", blocked, cause)
	}
	return blocked
}

func (w *world) recordsOf(topic string) (all []scan.Record) {
	for _, e := range w.history {
		if e.topic == topic {
			all = append(all, e.Record)
		}
	}
	return all
}

func TestABadRecordLeavesNoTrace(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"id":1,"all":[1,2]}`, `{"id":2,"all":[3,0]}`, `{"id":2,"all":[3]}`, `{"id":`)
	for statement, rows := range map[string]string{
		`select count(*), sum(6 / n)::int from s, unnest("all") as n`:                                          "3 11",
		`select count(*), sum(6 / n)::int from (select distinct on (id) "all" from s) a, unnest(a."all") as n`: "3 11",
		`select count(*) from s union all select sum(6 / n)::int from s, unnest("all") as n`:                   "11; 2",
	} {
		v := w.follow(statement, incremental.Output{})
		if v.expect(rows); len(v.skipped) != 2 || !strings.HasPrefix(v.skipped[0].Error(), "offset 1 of partition 0 of s: 6 / n") {
			t.Errorf("%s has skipped %v", statement, v.skipped)
		}
	}
}

func TestARecordThatWouldGiveANullKeyIsBad(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"k":"a","n":1}`, `{"n":2}`, "gone=", `{"k":"b","n":3}`)
	const sessions = "(select k, n, session_start(interval '1 minute') over (partition by k order by rowtime) as began from s) a"
	for statement, bad := range map[string]int{
		"select k, sum(n)::int from s group by 1":                                        2,
		"select k, sum(n)::int from " + sessions + " group by k, began":                  2,
		"select k, n::int from s":                                                        2,
		"select distinct on (k) k, n::int from s":                                        2,
		"select distinct on (k) k, n::int from s order by k, n":                          2,
		"select k, sum(n)::int from s group by 1 having k is not null":                   0,
		"select k, sum(n)::int from s group by 1 order by 1 limit 2":                     0,
		"select k, n::int from s order by 1 limit 2":                                     0,
		"select k, n::int from (select k, sum(n) as n from s group by 1) a where k > ''": 0,
	} {
		v := w.follow(statement, incremental.Output{Key: []string{"k"}})
		if v.expect("a 1; b 3"); len(v.skipped) != bad || bad > 0 && !strings.Contains(v.skipped[0].Error(), "the key column k is null") {
			t.Errorf("%s has skipped %v", statement, v.skipped)
		}
	}
}

func TestAnAggregateThatRefusesAValueKeepsTheOthersFromTakingIt(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"v":[1]}`, `{"v":["text"]}`, `{"v":[3]}`)
	w.types["s"] = map[string]string{".v[]": "object or array"} // so each value has its own type
	v := w.follow("select count(*), count(distinct v[0]), max(v[0]) from s", incremental.Output{})
	v.expect("2 2 3")
	v.restart()
}

func TestACorrectionUnblocksAStep(t *testing.T) {
	w := newWorld(t)
	w.put("t", `a={"k":1,"v":2}`)
	v := w.follow("select k, (6 / v)::int as n from table(t)", incremental.Output{Key: []string{"k"}})
	v.expect("1 3")
	w.put("t", `b={"k":2,"v":3}`, `a={"k":1,"v":0}`)
	if b := v.expectBlocked("division by zero"); b.Record.Offset != 2 {
		t.Error(b)
	}
	w.put("t", `a={"k":2,"v":1}`)
	v.expectBlocked(`two rows have the key "2"`)
	w.put("t", `a={"k":1,"v":1}`, `a={"k":`)
	v.expect("1 6; 2 2")
	w.put("t", "a=")
	v.expect("2 2")
}

func TestAFailedPairNamesTheRecordOfTheStream(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"k":1,"v":1}`, `{"k":1,"v":0}`)
	w.put("t", `a={"k":1,"v":2}`)
	v := w.follow("select t.v / s.v from s join table(t) on s.k = t.k", incremental.Output{})
	if b := v.expectBlocked("division by zero"); b.Record.Topic != "s" || b.Record.Offset != 1 {
		t.Error(b)
	}
}

func TestKeysThatCannotBeComparedBlockAJoin(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"k":[1]}`)
	w.put("t", `a={"k":[true]}`)
	w.types["s"], w.types["t"] = map[string]string{".k[]": "object or array"}, map[string]string{".k[]": "object or array"}
	v := w.follow("select count(*) from s join table(t) on s.k[0] = t.k[0]", incremental.Output{})
	v.expectBlocked("the keys of the join")
	w.put("t", `a={"k":[1]}`)
	v.expect("1")
}

func TestRowsThatCannotBeOrderedBlockUntilOneSideIsGone(t *testing.T) {
	w := newWorld(t)
	w.put("t", `a={"v":[1]}`, `b={"v":[2]}`)
	w.types["t"] = map[string]string{".v[]": "object or array"}
	top := w.follow("select v[0] from table(t) order by 1 limit 1", incremental.Output{})
	numbered := w.follow("select v[0], row_number() over (order by v[0]) from table(t)", incremental.Output{})
	w.put("t", `c={"v":["x"]}`, `d={"v":["y"]}`)
	top.expectBlocked("cannot be compared")
	numbered.expectBlocked("cannot be compared")
	w.put("t", "d=", "a=", `b={"v":["z"]}`)
	top.expect("x")
	numbered.expect("x 1; z 2")
}

func TestTheSpellingOfAKeyDecidesNoTie(t *testing.T) {
	w := newWorld(t)
	w.put("t", `a={"k":1,"g":"y"}`, `b={"k":1.0,"g":"x"}`)
	w.follow("select k, g from table(t) order by k limit 1", incremental.Output{}).expect("1.0 x")
}

func TestKeysWithACollation(t *testing.T) {
	w := newWorld(t)
	name := func(key, text string) string {
		const schema = `{"type":"struct","fields":[{"field":"name","type":"string","parameters":{"io.millrace.collation":"utf8mb4_0900_ai_ci"}}]}`
		return fmt.Sprintf(`%s={"schema":%s,"payload":{"name":%q}}`, key, schema, text)
	}
	var streams, tables []*view
	w.put("t", name("1", "Rene"), name("2", "RENE"))
	for _, statement := range []string{
		"select count(*) from (select name from %s group by name) a",
		"select count(distinct name) from %s",
		"select count(*) from (select distinct name from %s) a",
		"select count(*) from (select distinct on (name) name from %s order by name) a",
	} {
		streams = append(streams, w.follow(fmt.Sprintf(statement, "t"), incremental.Output{}))
		tables = append(tables, w.follow(fmt.Sprintf(statement, "table(t)"), incremental.Output{}))
	}
	for _, v := range streams {
		v.expect("1")
		v.restart()
	}
	w.put("t", name("2", "René"))
	for i, v := range streams {
		if v.expect("1"); len(v.skipped) != 1 {
			v.fatalf("the skipped records are %v", v.skipped)
		}
		tables[i].expectBlocked("differ only in accents")
	}
	w.put("t", "1=")
	for _, v := range tables {
		v.expect("1")
	}
}

func TestAnOutageOfTheRegistryMakesNoRecordBad(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"v":1}`)
	v := w.follow("select v from s", incremental.Output{Append: true})
	cfg, errDown := w.config(epoch), errors.New("down")
	cfg.Schemas = func(context.Context, int) (format.Parsed, error) { return nil, errDown }
	var err error
	if v.query, err = query.Prepare(t.Context(), cfg, v.statement); err != nil {
		t.Fatal(err)
	}
	v.start()
	w.put("s", "\x00\x00\x00\x00\x07\x02")
	taken, err := v.Push(0, w.recordsOf("s"))
	if _, isBad := errors.AsType[*incremental.BadRecord](err); isBad || taken != 1 || !errors.Is(err, errDown) {
		t.Error(taken, err)
	}
}

func TestARecordWithTooManyRowsIsBad(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"n":70}`, `{"n":1}`)
	v := w.follow("select count(distinct repeat('x', 1000000) || i) from s, generate_series(1, n::int) as i", incremental.Output{})
	if v.expect("1"); len(v.skipped) != 1 || !strings.Contains(v.skipped[0].Error(), "64 MiB") {
		t.Error(v.skipped)
	}
}

func TestABoundThatMovesBackAsksForARestart(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"v":1}`)
	v := w.follow("select v from s where rowtime > now() at time zone 'Europe/Berlin'", incremental.Output{})
	v.now = time.Date(2026, 10, 25, 0, 59, 0, 0, time.UTC)
	v.step()
	if _, err := v.Step(v.now.Add(time.Minute), nil); !errors.Is(err, incremental.ErrRestart) {
		t.Error(err)
	}
}

func TestCapturedTables(t *testing.T) {
	w := newWorld(t)
	change := func(op, row string) string {
		return fmt.Sprintf(`{"op":%q,"after":%s,"source":{"connector":"postgresql","schema":"public","table":"c"}}`, op, row)
	}
	const toast = `{"id":%d,"note":"` + unavailable.Default + `"}`
	w.put("public.c", "1="+change("r", `{"id":1,"note":"long"}`), "1="+change("u", fmt.Sprintf(toast, 1)))
	v := w.follow(`select id, note from captured("public.c")`, incremental.Output{Key: []string{"id"}})
	v.expect("1 long")
	w.put("public.c", "2="+change("u", fmt.Sprintf(toast, 2)))
	v.expectBlocked("lack a value")
	w.put("public.c", "2="+change("u", `{"id":2,"note":"short"}`))
	v.expect("1 long; 2 short")
	w.put("public.c", "3="+change("c", `{"id":3,"remark":"renamed"}`))
	v.expectBlocked(`no column "note"`)
	w.put("public.c", change("t", "null"), "4="+change("c", `{"id":4,"note":"new"}`))
	v.expect("4 new")

	w.topic("s", 1)
	w.add("s", 0, epoch, "", `{"v":0}`, record.RecordHeader{Key: []byte(envelope.LostHeader), Value: []byte("v")})
	w.put("s", `{"v":2}`)
	w.follow("select count(*), sum(v) from s", incremental.Output{}).expect("1 2")
}

func TestTheClockNeverMovesBack(t *testing.T) {
	w := newWorld(t)
	w.topic("s", 1)
	w.tick(0, 0, 10, 20)
	v := w.follow("select k from s where rowtime > now() - interval '10 seconds' and rowtime <= now()", incremental.Output{})
	v.expect("0")
	v.now = epoch.Add(10 * time.Second)
	v.expect("10")
	w.tick(0, 0)
	v.now = epoch
	if v.pushAll(); v.step() != nil || listed(v.rows) != "10" {
		t.Error(listed(v.rows))
	}
	v.now = epoch.Add(time.Hour)
	if v.expect(""); v.OperatorMemory() != 0 {
		t.Error(v.OperatorMemory())
	}
}

// many adds records with the fields id, k and v, of which each hundredth has the v 0.
func (w *world) many(topic string, count int) {
	for i := range count {
		w.put(topic, fmt.Sprintf(`key-%d={"id":%[1]d,"k":%d,"v":%d,"page":"/products/%[2]d"}`, i, i%977, i%100))
	}
}

func TestLanesKeepTheOrderOfRecordsAndStopAtABadOne(t *testing.T) {
	w := newWorld(t)
	w.many("s", 9000)
	var results []string
	for _, lanes := range []int{0, 3} {
		v := w.follow("select distinct on (k) k, id from s where 1 / (id % 2000 - 1999) < 1", incremental.Output{Append: true})
		v.lanes = lanes
		v.start()
		v.pushAll()
		step, err := v.Step(epoch, nil)
		if err != nil {
			t.Fatal(err)
		}
		var offsets []int64
		for c := range step.Changes {
			if offsets = append(offsets, c.Offset); c.Row[1].Int64() != c.Offset {
				t.Fatal(c)
			}
		}
		if len(offsets) != 977 || !slices.IsSorted(offsets) || len(v.skipped) != 4 {
			t.Fatal(len(offsets), v.skipped)
		}
		results = append(results, fmt.Sprint(offsets, v.skipped, step.Count, step.Checksum))
	}
	if results[0] != results[1] {
		t.Errorf("%.200s\n%.200s", results[0], results[1])
	}
}

// TestLargeGroupsAndPartitions reaches the splits of trees, blocks and buckets, and the overflow of a top-N.
func TestLargeGroupsAndPartitions(t *testing.T) {
	w := newWorld(t)
	w.many("t", 1500)
	for i := range 1500 {
		w.put("t", fmt.Sprintf("key-%d=", i*7%1500))
	}
	for _, statement := range []string{
		"select count(distinct k), min(id), sum(id), percentile_cont(0.5) within group (order by k) from table(t)",
		"select id from table(t) order by k desc limit 300 offset 200",
		"select id from table(t) order by id * 643 % 1500 limit 3", // the order of the deletions
		"select id from (select id, rank() over (partition by id % 2 order by k % 7) as n from table(t)) a where n <= 2",
		"select k, count(*) from table(t) group by k order by 2 desc limit 10",
		"select a.id, b.n from table(t) a left join (select v, count(*) as n from table(t) group by v) b on a.id % 3 = b.v",
	} {
		v := w.follow(statement, incremental.Output{})
		v.step()
		atStart := v.OperatorMemory()
		for v.next < len(w.history) {
			v.push(v.next + 250)
			v.stepAndCompare()
		}
		const deletedKeys = 100 << 10 // a table may remember a thousand
		if v.step(); v.OperatorMemory() != atStart || v.Memory() > atStart+deletedKeys {
			t.Errorf("%s keeps %d bytes, and has begun with %d", statement, v.Memory(), atStart)
		}
	}
}

func TestMemoryIsCountedAndLimited(t *testing.T) {
	w := newWorld(t)
	w.many("s", 200)
	w.write()
	for i := range 20_000 {
		w.add("s", 0, epoch.Add(time.Duration(i)*time.Second), fmt.Sprint("key-", i), fmt.Sprintf(`{"id":%d,"k":%d,"v":%d,"page":"/%[1]d"}`, i, i%977, i%100))
	}
	w.written = len(w.history) // no rerun reads them
	records, heap := w.recordsOf("s"), func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, statement := range []string{
		"select distinct page from s",
		"select page, count(*), sum(v) from s group by page",
		"select k, count(distinct page) from s group by k",
		"select distinct on (page) page, v from s order by page, v",
		"select k, b, count(*) from (select k, session_start('1 minute') over (partition by k order by rowtime) as b from s) c group by 1, 2",
		"select count(*) from s a join s b on a.id = b.k",
		"select k, max(page) from table(s) group by k",
		"select page, sum(v) over (partition by k order by id) from s",
		"select count(page) from s where rowtime > now() - interval '1 day'",
	} {
		v := w.follow(statement, incremental.Output{})
		before := heap()
		for part := range slices.Chunk(records, 2000) {
			_, errPush := v.Push(0, part)
			if _, err := v.Step(epoch, nil); err != nil || errPush != nil {
				t.Fatal(errPush, err)
			}
		}
		v.Push(0, nil)
		if used := heap() - before; v.Memory() < used*3/4 || v.Memory() > used*3/2 {
			t.Errorf("%s counts %d bytes, and uses %d", statement, v.Memory(), used)
		}

		errFull := errors.New("full")
		v.options.Reserve = func(bytes int64) error { return map[bool]error{true: errFull}[bytes > 200<<10] }
		v.start()
		taken, err := v.Push(0, records)
		if _, errStep := v.Step(epoch, nil); !errors.Is(err, errFull) || errStep != err || taken > len(records)/2 {
			t.Errorf("%s has taken %d records: %v, %v", statement, taken, err, errStep)
		}
	}
}

func TestForget(t *testing.T) {
	w := newWorld(t)
	w.put("s", `{"who":"ada","id":7,"v":1}`, `{"who":"bob","id":8,"v":2}`, `{"who":"ada","id":7,"v":3}`)
	for _, statement := range []string{
		"select who, count(distinct v) from s group by rowtime, v > 0, who",
		"select id, count(*) from s group by id",
		"select distinct on (who) who, v from s order by who, v",
		"select who, v from (select who, v, rank() over (partition by who order by v) as n from s) a where n < 3",
		"select who, count(*) from (select who, session_start('1 minute') over (partition by who order by rowtime) as b from s) c group by b, who",
		"select distinct on (who) 1 from s",
	} {
		v := w.follow(statement, incremental.Output{})
		v.pushAll()
		v.step()
		v.restart()
		removed := v.Forget([]string{"ada", "7"})
		v.step()
		left := fmt.Sprint(listed(v.rows), slices.Collect(maps.Keys(v.state)))
		if removed != 1 || strings.Contains(left, "ada") || len(v.state) == 0 || len(v.rows) != 1 {
			t.Errorf("%s: %d were removed, and %q is left", statement, removed, left)
		}
		v.restart()
	}
}
