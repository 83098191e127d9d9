package query_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/values/envelope"
	"github.com/millrace-io/millrace/kafkatest"
)

// trim deletes the records of a partition before an offset.
func (m mill) trim(topic string, partition int32, offset int64) {
	m.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, partition, offset, -1)
	deleted, err := kadm.NewClient(m.Config.Client).DeleteRecords(m.t.Context(), offsets)
	if err != nil || deleted.Error() != nil {
		m.t.Fatal(err, deleted.Error())
	}
}

// event returns a record. A header is KEY=VALUE.
func event(topic, key, value string, headers ...string) *kgo.Record {
	r := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
	if key == "" {
		r.Key = nil
	}
	for _, header := range headers {
		name, text, _ := strings.Cut(header, "=")
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(text)})
	}
	return r
}

const deletedStart = "were deleted, so"

func TestATableOverDeletedRecordsIsIncomplete(t *testing.T) {
	m := start(t)
	m.write("t", "a=1", "b=2", "a=3")
	m.is("select count(*) from table(t)", "[[2]]", "")
	m.trim("t", 0, 2)
	m.is("select count(*) from table(t)", "[[1]]", "The records before offset 2 of partition 0 of t were deleted, so table(t) lacks")
	m.is("select 'b' in (select key from table(t))", "*", deletedStart)
	m.is("select count(*) from table(t) with (history = 'partial')", "[[1]]", "")
	m.is("select count(*) from t", "[[1]]", "")
	m.is("select count(*) from stream(t)", "[[1]]", "")
	m.trim("t", 0, 3)
	m.is("select count(*) from table(t)", "[[0]]", deletedStart)
	m.is("select count(*) from table(t)", "[[0]]", "unless the table is empty. To accept the rows that are left")
}

func TestOnlyAWholeSnapshotOrATruncationMakesUpForDeletedRecords(t *testing.T) {
	m := start(t)
	const begin, end = envelope.SnapshotBeginHeader + "=eu.t", envelope.SnapshotEndHeader + "=eu.t"
	for name, c := range map[string]struct {
		headers  [][]string // of the records that are left
		complete bool
	}{
		"whole":       {[][]string{nil, {begin}, nil, {end}, nil}, true},
		"one-row":     {[][]string{{begin, end}}, true},
		"then-begun":  {[][]string{{begin}, {end}, {begin}}, true},
		"unfinished":  {[][]string{{begin}, nil}, false},
		"cut":         {[][]string{nil, {end}, {begin}}, false},
		"other-table": {[][]string{{begin + "2"}, {end + "2"}}, false},
	} {
		topic := name + ".eu.t"
		m.write(topic, "gone=1")
		for i, headers := range c.headers {
			m.produce(event(topic, fmt.Sprint(i), "1", headers...))
		}
		m.trim(topic, 0, 1)
		m.is("select 1 from table("+topic+")", "*", map[bool]string{false: deletedStart}[c.complete])
	}

	m.write("eu.t", "a=1", "b=1", `{"op":"t","source":{"connector":"mysql","db":"eu","table":"t"}}`, "c=1")
	m.trim("eu.t", 0, 1)
	m.is("select key from table(eu.t)", "[[c]]", "")

	m.CreateTopic("two.eu.t", 2)
	for i, r := range []*kgo.Record{event("", "a", "1"), event("", "b", "1"), event("", "c", "1", begin), event("", "d", "1"),
		event("", "e", "1", end)} {
		r.Topic, r.Timestamp = "two.eu.t", time.Now().Add(time.Duration(i-10)*time.Second)
		if i != 2 {
			r.Partition = 1
		}
		m.produce(r)
	}
	m.trim("two.eu.t", 1, 1)
	m.is("select count(*) from table(two.eu.t)", "[[4]]", "")
	m.trim("two.eu.t", 1, 3)
	m.is("select count(*) from table(two.eu.t)", "[[2]]", deletedStart)
}

func TestACompactedTopicIsComplete(t *testing.T) {
	m := start(t, kafkatest.Property("log.cleaner.backoff.ms", "10"))
	m.CreateTopic("t", 1, "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	testrun.Await(t, time.Minute, "compaction", func() bool {
		m.produce(event("t", "a", "1"))
		return m.is("select min(rowoffset) from t", "*", "").Rows[0][0].String() != "0"
	})
	m.is("select count(*) from table(t)", "[[1]]", "")
}

func TestABoundThatReachesIntoDeletedRecordsIsIncomplete(t *testing.T) {
	m := start(t)
	m.CreateTopic("t", 1, "retention.ms", "604800000")
	for _, days := range []time.Duration{6, 4, 2} {
		m.produce(&kgo.Record{Topic: "t", Value: []byte("{}"), Timestamp: time.Now().Add(-days * 24 * time.Hour)})
	}
	const within = "select count(*) from t where rowtime > now() - interval "
	m.is(within+"'30 days'", "[[3]]", "")
	m.trim("t", 0, 1)
	m.is(within+"'30 days'", "[[2]]", "the bound on rowtime may reach into them")
	m.is(within+"'5 days'", "[[2]]", "")
	m.is(within+"'3 days'", "[[1]]", "")
	const reaches, count = "the bound on rowtime may reach into them", "select count(*) from "
	for _, statement := range []string{
		count + "t where rowtime::date > current_date - DAYS",
		count + "t where date_trunc('day', rowtime) >= current_date - DAYS",
		count + "t where rowtime::date = current_date - DAYS",
		"with q as (select rowtime as at from t) " + count + "q where at > now() - interval 'DAYS days'",
		count + "(select rowtime as at from t) q where at - interval '1 second' < now() and at > now() - interval 'DAYS days'",
		count + "(select rowtime as at from t) q where at between now() - interval 'DAYS days' and now() - interval 'DAYS days' + interval '1 second'",
		count + "(select rowtime::date as day, count(*) as n from t group by 1) q where day > current_date - DAYS",
		count + "(select rowtime as at from t union all select now()) q where at > now() - interval 'DAYS days'",
		count + "(select rowtime as at, row_number() over (order by rowtime) from t) q where at > now() - interval 'DAYS days'",
		count + "(select 1 as n) a left join t on t.rowtime > now() - interval 'DAYS days'",
	} {
		m.is(strings.ReplaceAll(statement, "DAYS", "30"), "*", reaches)
		m.is(strings.ReplaceAll(statement, "DAYS", "5"), "*", "")
	}
	m.is(count+"t where rowtime < now() - interval '3 days'", "[[1]]", reaches)
	m.is(count+"(select rowtime as at, count(*) over () from t where rowtime::date > current_date - 30) q where at > current_date", "[[0]]", reaches)
	m.is(count+"t where rowtime is not null and extract(hour from rowtime) <> 9", "*", "")
	m.is(count+"(select max(rowtime) as at from t) q where at > now() - interval '30 days'", "[[1]]", "")

	m.CreateTopic("kept", 1, "retention.ms", "-1")
	for _, days := range []time.Duration{6, 4, 2} {
		m.produce(&kgo.Record{Topic: "kept", Value: []byte("{}"), Timestamp: time.Now().Add(-days * 24 * time.Hour)})
	}
	m.trim("kept", 0, 1)
	m.is(count+"kept where rowtime::date >= current_date - 5", "[[2]]", reaches)
	m.is(count+"kept where rowtime::date >= current_date - 3", "[[1]]", "")
	m.is("select count(*) from t", "[[2]]", "")
}
