package console_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/system/work"
	"github.com/millrace-io/millrace/kafkatest"
)

type markedDatum struct {
	Text, Format string
	Truncated    bool
	Hits, Broken [][2]int
	Excerpt      struct{ Before, Hit, After string }
}

type markedRecord struct {
	Partition, Offset int
	Key, Value        markedDatum
}

type foundRecords struct {
	Records         []markedRecord
	Scanned, Total  int
	SearchedAs      string
	Notes, Problems []string
}

func (f foundRecords) keys() string {
	var keys []string
	for _, r := range f.Records {
		keys = append(keys, r.Key.Text)
	}
	return strings.Join(keys, " ")
}

// findIn searches a topic from its oldest record on. Parameters are names and values in turn.
func (s *site) findIn(topic string, parameters ...string) (found foundRecords) {
	s.t.Helper()
	query := url.Values{"from": {"oldest"}}
	for i := 0; i < len(parameters); i += 2 {
		query.Set(parameters[i], parameters[i+1])
	}
	s.get("/api/topics/"+topic+"/records?"+query.Encode(), &found)
	return found
}

func statementBody(statement string) string {
	text, _ := json.Marshal(map[string]string{"statement": statement})
	return string(text)
}

func produceAll(t *testing.T, client *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// twelveOrders writes the orders 0 to 11 by their keys, a minute apart from the beginning of 2026 on.
func twelveOrders(t *testing.T) *kafkatest.Cluster {
	c := kafkatest.Start(t)
	c.CreateTopic("orders", 4, "retention.ms", "-1")
	var records []*kgo.Record
	for i := range 12 {
		records = append(records, &kgo.Record{Topic: "orders", Key: fmt.Append(nil, "o", i), Timestamp: time.Date(2026, 1, 1, 0, i, 0, 0, time.UTC),
			Value: fmt.Appendf(nil, `{"😀":"%s","orderId":%d,"total":%d.5,"card":{"pin":%d}}`, strings.Repeat("ä", 30), i, 10*i, 1230+i)})
	}
	produceAll(t, c.Client(), records...)
	return c
}

func TestFindARecord(t *testing.T) {
	c := twelveOrders(t)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	for _, c := range []struct {
		parameters []string
		keys       string
		scanned    int
	}{
		{[]string{"from", "newest", "text", "orderId\":1"}, "o11 o10 o1", 12},
		{[]string{"where", "value.orderId = 11 and value.total > 100"}, "o11", 12},
		{[]string{"q", "card.pin in (1231, 1232)"}, "o1 o2", 12},
		{[]string{"q", "110.5"}, "o11", 12},
		{[]string{"where", "rowtime >= '2026-01-01 00:10' and orderId < 11"}, "o10", 2},
		{[]string{"from", "time:2026-01-01T01:10:00+01:00"}, "o10 o11", 2},
		{[]string{"from", "newest", "limit", "3"}, "o11 o10 o9", 3},
		{[]string{"exactKey", "o1", "allPartitions", "true"}, "o1", 12},
	} {
		if found := s.findIn("orders", c.parameters...); found.keys() != c.keys || found.Scanned != c.scanned || found.Total != 12 || len(found.Problems) > 0 {
			t.Errorf("%q finds %q in %d of %d records, %q; want %q in %d", c.parameters, found.keys(), found.Scanned, found.Total, found.Problems, c.keys, c.scanned)
		}
	}
	byKey := s.findIn("orders", "exactKey", "o1")
	if byKey.keys() != "o1" {
		t.Fatalf("by its key: %+v", byKey)
	}
	elsewhere := int32(byKey.Records[0].Partition+1) % 4
	produceAll(t, c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())), &kgo.Record{Topic: "orders", Partition: elsewhere, Key: []byte("o1"), Value: []byte(`{"total":"n/a"}`)})
	if all := s.findIn("orders", "exactKey", "o1"); all.keys() != "o1 o1" {
		t.Errorf("a key in two partitions is found as %q", all.keys())
	}

	found := s.findIn("orders", "q", "total > 110")
	if v := found.Records[0].Value; found.SearchedAs != "condition" || fmt.Sprint(v.Hits) != "[[60 65]]" || v.Excerpt.Hit != "110.5" ||
		v.Excerpt.Before != "…"+strings.Repeat("ä", 8)+`","orderId":11,"total":` ||
		!strings.Contains(fmt.Sprint(found.Problems), `the string "n/a" cannot be compared`) {
		t.Errorf("the hit of a condition: %+v", found)
	}
	for text, note := range map[string]string{"total >": "mistake in line 1, column 8", "region = eu": "single quotes", "totl = 1": `has a field "totl"`} {
		if found := s.findIn("orders", "q", text); !strings.Contains(fmt.Sprint(found.Notes), note) {
			t.Errorf("%s has the notes %q", text, found.Notes)
		}
	}
	s.fails(400, "INVALID_SQL", "GET", "/api/topics/orders/records?where=total+%3E", "")
	s.fails(400, "INVALID_SQL", "GET", "/api/topics/orders/tail?where=count(*)", "")
	s.fails(400, "INVALID_REQUEST", "GET", "/api/topics/orders/records?q=a&where=true", "")
}

func TestOneRecordWhole(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1, "max.message.bytes", "6000000")
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	large := append(bytes.Repeat([]byte("x"), 5<<20), "needle"...)
	produceAll(t, c.Client(kgo.ProducerBatchMaxBytes(6_000_000), kgo.DefaultProduceTopic("t")), &kgo.Record{Value: large}, &kgo.Record{Value: []byte("K\xe4se")})

	if v := s.findIn("t", "text", "NEEDLE").Records[0].Value; !v.Truncated || v.Excerpt.Hit != "needle" || len(v.Hits) > 0 {
		t.Errorf("in a list: cut %v, excerpt %+v, hits %v", v.Truncated, v.Excerpt, v.Hits)
	}
	var r markedRecord
	if s.get("/api/topics/t/records/0/0?text=needle", &r); r.Value.Text != string(large) || r.Value.Truncated || len(r.Value.Hits) != 1 {
		t.Errorf("alone it has %d bytes, and the hits %v", len(r.Value.Text), r.Value.Hits)
	}
	if s.get("/api/topics/t/records/0/1", &r); r.Value.Text != `K\xe4se` || r.Value.Format != "broken" || fmt.Sprint(r.Value.Broken) != "[[1 5]]" {
		t.Errorf("Latin-1 is %+v", r.Value)
	}
	for offset, want := range []string{string(large), "K\xe4se"} {
		if status, got := s.send("GET", fmt.Sprintf("/api/topics/t/records/0/%d/value", offset), ""); status != 200 || got != want {
			t.Errorf("the download of offset %d is %d, with %d bytes", offset, status, len(got))
		}
	}
	for _, path := range []string{"0/2", "0/0/key", "0/0/other"} {
		s.fails(404, "NOT_FOUND", "GET", "/api/topics/t/records/"+path, "")
	}
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "GET", "/api/topics/t/records/1/0", "")
	s.fails(400, "INVALID_REQUEST", "GET", "/api/topics/t/records/0/-1", "")
}

func TestSQL(t *testing.T) {
	s := open(t, console.Config{Kafka: twelveOrders(t).KafkaOpts(), ReadOnly: true})
	_, got := s.send("POST", "/api/sql", statementBody("select orderId > 5 as late, sum(total), null as nothing from orders group by 1 order by 1"))
	if want := `{"columns":[{"name":"late","type":"boolean"},{"name":"sum","type":"number"},{"name":"nothing","type":"null"}],` +
		`"rows":[["false","153.0",null],["true","513.0",null]],"complete":true,"incomplete":[],"notes":[],"read":12,"total":12,`; !strings.HasPrefix(got, want) {
		t.Errorf("the answer is\n%s\nwant\n%s", got, want)
	}
	s.fails(400, "INVALID_SQL", "POST", "/api/sql", statementBody("create stream s as select * from orders"))
	s.fails(400, "INVALID_SQL", "POST", "/api/sql", statementBody("select 1 / orderId from orders"))
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "POST", "/api/sql", statementBody("select * from none"))
}

func TestQueriesKeepTheirRowsWithinTheMemoryOfTheProcess(t *testing.T) {
	const size = 16 << 20
	pools := work.Process()
	pools.Records = work.NewPool(size, nil)
	defer work.SetProcess(pools)()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	produceAll(t, c.Client(), &kgo.Record{Topic: "t", Value: []byte(`{"a":"` + strings.Repeat("a", 600_000) + `"}`)})
	produceAll(t, c.Client(), &kgo.Record{Topic: "t", Value: []byte(`{"a":"` + strings.Repeat("b", 600_000) + `"}`)})
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	expect := func(statement, want string) {
		t.Helper()
		var answer struct{ Incomplete []string }
		if s.do("POST", "/api/sql", statementBody(statement), &answer); strings.Join(answer.Incomplete, " ") != want {
			t.Errorf("%s: %q, want %q", statement, answer.Incomplete, want)
		}
	}
	expect("select a from t", "")
	testrun.Await(t, time.Minute, "all memory", func() bool { return pools.Records.TryAcquire(size) })
	expect("select a from t", "The budget of memory for all queries and pipelines ran out (16.0 MiB).")
	expect("select count(*) from t", "")
}

func TestAnAnswerWithTooManyRowsIsIncomplete(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	var records []*kgo.Record
	for range 1001 {
		records = append(records, &kgo.Record{Topic: "t"})
	}
	produceAll(t, c.Client(), records...)
	var answer struct {
		Rows       [][]string
		Complete   bool
		Incomplete []string
	}
	open(t, console.Config{Kafka: c.KafkaOpts()}).do("POST", "/api/sql", statementBody("select rowoffset from t"), &answer)
	if len(answer.Rows) != 1000 || answer.Complete || len(answer.Incomplete) != 1 {
		t.Errorf("%d rows, complete: %v, %q", len(answer.Rows), answer.Complete, answer.Incomplete)
	}
}

func TestNeitherSearchNorSQLSeesWhatIsHidden(t *testing.T) {
	c := twelveOrders(t)
	c.CreateTopic("salaries", 1)
	rights := filepath.Join(t.TempDir(), "rights")
	const rules = "role.a.users=ada\nrole.a.read=topic:orders\nmask.m.topics=orders\nmask.m.fields=value.card.pin\n"
	if err := os.WriteFile(rights, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Login: true, RightsFile: rights})
	s.url = strings.Replace(s.url, "//", "//ada:x@", 1)
	for _, parameters := range [][]string{{"text", "1231"}, {"text", "1231", "decode", "hex"}, {"where", "card.pin::text = '1231'"}, {"where", "value like '%1231%'"}} {
		if found := s.findIn("orders", parameters...); len(found.Records) > 0 || found.Scanned != 12 {
			t.Errorf("%q finds %+v", parameters, found)
		}
	}
	r := s.findIn("orders", "where", "orderId = 1").Records[0]
	path := fmt.Sprintf("/api/topics/orders/records/%d/%d", r.Partition, r.Offset)
	for _, request := range [][3]string{{"GET", path}, {"POST", "/api/sql", statementBody("select *, value, card.pin from table(orders)")}} {
		if status, got := s.send(request[0], request[1], request[2]); status != 200 || strings.Contains(got, ":1231") || !strings.Contains(got, "[hidden]") {
			t.Errorf("%s answers %d %s", request[1], status, got)
		}
	}
	s.fails(403, "MASKED", "GET", path+"/value", "")
	s.fails(403, "FORBIDDEN", "POST", "/api/sql", statementBody("select 1 from orders o join salaries s on o.key = s.key"))
}
