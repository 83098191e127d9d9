package query_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/kafkatest"
)

// epoch is the time from which stamped counts seconds.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// stamped returns a record. The value "" makes a tombstone.
func stamped(topic string, second int, key, value string) *kgo.Record {
	r := &kgo.Record{Topic: topic, Key: []byte(key), Timestamp: epoch.Add(time.Duration(second) * time.Second)}
	if value != "" {
		r.Value = []byte(value)
	}
	return r
}

func (m mill) createLasting(topics ...string) {
	for _, topic := range topics {
		m.CreateTopic(topic, 1, "retention.ms", "-1")
	}
}

func (m mill) gives(statement, want string) {
	m.t.Helper()
	if got := m.outcome(statement); !strings.Contains(got, want) {
		m.t.Errorf("%s\ngives %s\nwant  %s", statement, got, want)
	}
}

func TestSessions(t *testing.T) {
	m := start(t)
	m.write("c", `{"uid":1,"at":"2026-01-01T11:00:01Z"}`, `{"uid":1,"at":"2026-01-01T10:00:00Z"}`, `{"uid":2,"at":"2026-01-01T10:10:00Z"}`,
		`{"uid":1,"at":"2026-01-01T12:30:00+02:00"}`, `{"uid":1,"at":null}`, `{"uid":1,"at":"2026-01-01T11:20:00Z"}`)
	for _, m.Strict = range []bool{false, true} {
		m.is(`select uid, began, count(*) from (select uid, session_start(interval '30 minutes') over (partition by uid order by at) as began
			from stream(c) with (event_time = 'at', lateness = '1 second')) c group by 1, 2 order by 1, 2`,
			"[[1 2026-01-01T10:00:00Z 2] [1 2026-01-01T11:00:01Z 2] [1  1] [2 2026-01-01T10:10:00Z 1]]", "")
	}
	for statement, want := range map[string]string{
		"select session_start('1 month') over (order by at) from c":     "a constant interval of days or smaller units",
		"select session_start('0 s') over (order by at) from c":         "greater than zero",
		"select session_start('1 hour') over (order by at desc) from c": "one time in ascending order",
		"select session_start('1 hour') over () from c":                 "one time in ascending order",
		"select session_start('1 hour') over (order by uid = 1) from c": "session_start does not take boolean",
		"select 1 from c with (lateness = '-1 hour')":                   "lateness takes an interval",
		"select 1 from c with (lateness = 'soon')":                      "lateness takes an interval",
	} {
		m.gives(statement, want)
	}
}

func TestHoppingWindows(t *testing.T) {
	m := start(t)
	m.write("c", `{"at":"2026-01-01T10:00:00Z"}`, `{"at":"2026-01-01T10:07:00Z"}`)
	m.Strict = true
	m.is(`select w, count(*) from c, generate_series(date_bin('5 minutes', at) - interval '5 minutes', at, '5 minutes') as w group by 1 order by 1`,
		"[[2026-01-01T09:55:00Z 1] [2026-01-01T10:00:00Z 2] [2026-01-01T10:05:00Z 1]]", "")
}

func TestTiesDoNotDependOnTheOrderOfRecords(t *testing.T) {
	m := start(t)
	records := []string{`a={"n":1,"s":"x","d":1.0}`, `b={"n":1,"s":"y","d":1.00}`, `c={"n":1,"s":null,"d":2}`, `d={"n":0,"s":"z","d":2}`}
	m.write("forward", records...)
	slices.Reverse(records)
	m.write("backward", records...)
	for _, topic := range []string{"forward", "backward"} {
		m.is("select s from "+topic+" order by n desc limit 2", "[[x] [y]]", "")
		m.is("select d from "+topic+" order by d limit 1", "[[1.0]]", "")
		m.is("select distinct on (n) s from "+topic+" order by n", "[[z] [x]]", "")
		m.is("select s, row_number() over (order by n), rank() over (order by n) from table("+topic+") order by 2", "[[z 1 1] [x 2 2] [y 3 2] [ 4 2]]", "")
	}
	// The records of a stream keep their order.
	m.is("select key, lag(key) over (order by n) from backward order by rowoffset", "[[d ] [c d] [b c] [a b]]", "")
	m.is("select s, row_number() over () from (select s from forward order by s desc) t", "[[ 1] [z 2] [y 3] [x 4]]", "")
}

func TestReadingUpToOffsetsAndWithoutSomeRecords(t *testing.T) {
	m := start(t)
	m.write("t", `a={"n":1}`, `a={"n":0}`, `b={"n":`, `b={"n":4}`)
	if a := m.is("select n from t", "[[1] [0] [4]]", "could not be decoded"); !slices.Equal(a.Bad, []query.Position{{Topic: "t", Offset: 2}}) {
		t.Errorf("the bad records are %v", a.Bad)
	}
	_, err := m.try(t.Context(), "select 1 / n from t")
	if f, is := errors.AsType[*query.Failure](err); !is {
		t.Errorf("got %v", err)
	} else if at, known := f.At(); !known || at != (query.Position{Topic: "t", Offset: 1}) {
		t.Errorf("%v is at %v", err, at)
	}
	m.Skip = func(topic string, _ int32, offset int64) bool { return topic == "t" && (offset == 1 || offset == 2) }
	m.is("select n from t", "[[1] [4]]", "")
	m.is("select key, n from table(t)", "[[a 1] [b 4]]", "")
	m.Until = map[string]map[int32]int64{"t": {0: 3}}
	m.is("select n from t", "[[1]]", "")
	m.is("select key, n from table(t)", "[[a 1]]", "")
	m.Until["t"] = nil
	m.is("select n from t", "[]", "")
	m.Until["t"] = map[int32]int64{0: 5}
	m.is("select n from t", "[[1] [4]]", "The log ends before offset 4 of partition 0 of t.")
}

const asOf = " join table(r) for system_time as of p.rowtime r on r.uid = p.uid"

// The reference looks at all records of the table for each event.
func TestAsOfJoinEqualsItsDefinition(t *testing.T) {
	m, random := start(t), rand.New(rand.NewPCG(uint64(testrun.Seed(t)), 0))
	m.createLasting("p", "r")
	type change struct{ second, key, uid, limit int } // a limit of 0 is a tombstone
	changes := []change{{0, 0, 0, 1}}
	for i := range 300 {
		changes = append(changes, change{i/3 + random.IntN(10), random.IntN(6), random.IntN(4), random.IntN(5)})
	}
	var records []*kgo.Record
	for _, c := range changes {
		r := stamped("r", c.second, fmt.Sprint("k", c.key), fmt.Sprintf(`{"uid":%d,"max":%d}`, c.uid, c.limit))
		if c.limit == 0 {
			r.Value = nil
		}
		records = append(records, r)
	}
	var inner, left [][2]int
	for id := range 300 {
		second, uid := random.IntN(120), random.IntN(5)
		records = append(records, stamped("p", second, "", fmt.Sprintf(`{"id":%d,"uid":%d}`, id, uid)))
		table := make(map[int]change)
		for _, c := range changes {
			if c.second <= second {
				table[c.key] = c
			}
		}
		before := len(inner)
		for _, c := range table {
			if c.uid == uid && c.limit > 1 {
				inner = append(inner, [2]int{id, c.limit})
			}
		}
		if left = append(left, inner[before:]...); len(inner) == before {
			left = append(left, [2]int{id, 0})
		}
	}
	m.produce(records...)
	for kind, want := range map[string][][2]int{"inner": inner, "left": left} {
		slices.SortFunc(want, func(a, b [2]int) int { return slices.Compare(a[:], b[:]) })
		m.is("select p.id, coalesce(r.max, 0) from p "+kind+asOf+" and r.max > 1 order by 1, 2", fmt.Sprint(want), "")
	}
}

func TestAnAsOfJoinKnowsWhereTheHistoryBegins(t *testing.T) {
	m := start(t, kafkatest.Property("log.cleaner.backoff.ms", "20"))
	m.createLasting("p", "r", "copied")
	m.produce(stamped("p", 5, "", `{"uid":1}`), stamped("p", 15, "", `{"uid":1}`), stamped("p", 25, "", `{"uid":1}`))
	versions := func(topic string) []*kgo.Record {
		return []*kgo.Record{stamped(topic, 10, "1", `{"uid":1,"max":10}`), stamped(topic, 20, "1", `{"uid":1,"max":20}`)}
	}
	m.produce(versions("r")...)
	m.is("select r.max from p left"+asOf, "[[10] [20]]", "The history of table(r) begins at 2026-01-01T00:00:10Z (its first record). "+
		"The join leaves out the rows that are earlier (1), such as offset 0 of partition 0 of p; "+
		"add the condition that the time is >= '2026-01-01T00:00:10Z'.")
	m.is("select r.max from p left"+asOf+" where p.rowtime >= '2026-01-01T00:00:10Z'", "[[10] [20]]", "")
	m.gives("explain select 1 from p"+asOf, "Keep all versions of the rows of r")
	m.gives("select 1 from p join table(r) for system_time as of p.uid = 1 r on true", "for system_time as of does not take boolean")

	snapshot := versions("copied")
	snapshot[0].Headers = []kgo.RecordHeader{{Key: envelope.SnapshotBeginHeader, Value: []byte("copied")}}
	snapshot[1].Headers = []kgo.RecordHeader{{Key: envelope.SnapshotEndHeader, Value: []byte("copied")}}
	copied := "select r.max from p" + strings.Replace(asOf, "(r)", "(copied)", 1)
	m.produce(snapshot[0])
	m.is(copied, "[]", "the end of its snapshot, which is still running")
	m.produce(snapshot[1])
	m.is(copied, "[[20]]", "00:00:20Z (the end of its snapshot)")

	m.CreateTopic("compacted", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	for _, r := range versions("compacted") {
		m.produce(r)
	}
	testrun.Await(t, time.Minute, "compaction", func() bool {
		m.produce(stamped("compacted", 22, "2", `{"uid":2,"max":0}`))
		return m.outcome("select count(*) from compacted where max = 10") == "[[0]]"
	})
	compacted := "select r.max from p left" + strings.Replace(asOf, "(r)", "(compacted)", 1)
	m.is(compacted, "[[20]]", "compaction may have removed older versions")

	m.Until = map[string]map[int32]int64{"compacted": {0: 2}}
	if a := m.is("select max from table(compacted)", "[[20]]", ""); !a.Sources[0].Overtaken {
		t.Error("a compacted table that has grown is not reported as overtaken")
	}
}

func TestAnAsOfJoinFollowsChangeEvents(t *testing.T) {
	m := start(t)
	m.createLasting("p", "db.public.r")
	event := func(second int, note string) *kgo.Record {
		return stamped("db.public.r", second, "1", fmt.Sprintf(`{"op":"u","after":{"uid":1,"max":%d,"note":%q}}`, second, note))
	}
	truncate := stamped("db.public.r", 30, "", `{"op":"t","source":{"connector":"postgresql","schema":"public","table":"r"}}`)
	truncate.Key = nil
	const unchanged = "__debezium_unavailable_value"
	m.produce(event(0, unchanged), event(10, "long"), event(20, unchanged), truncate, event(40, "new"))
	for second := 5; second < 50; second += 10 {
		m.produce(stamped("p", second, "", `{"uid":1}`))
	}
	statement := "select r.max, r.note from p left" + strings.Replace(asOf, "table(r)", "captured(db.public.r)", 1)
	m.is(statement+" where p.rowoffset > 0", "[[10 long] [20 long] [ ] [40 new]]", "")
	m.is(statement, "*", "00:00:10Z (an older version lacks a value")
}
