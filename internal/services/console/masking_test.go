package console_test

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestSQLNeedsTheRightToRead(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("shop-1", 1)
	c.CreateTopic("bank-1", 1)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "role.a.users=ada\nrole.a.read=topic:shop-*, topic:bunk-1\n")
	for _, topic := range []string{"bank-1", "bank-that-is-not"} {
		s.by("ada", "POST /api/sql", `{"statement": "select * from \"`+topic+`\""}`, 403)
		s.by("ada", "POST /api/sql", `{"statement": "explain select * from table(\"`+topic+`\")"}`, 403)
	}
	s.by("ada", "POST /api/sql", `{"statement": "select * from \"shop-1\""}`, 200)
	if answer := s.by("ada", "POST /api/sql", `{"statement": "select * from \"bunk-1\""}`, 404); strings.Contains(answer, "bank") {
		t.Errorf("a hint names a topic that the user may not see: %s", answer)
	}
}

func TestMasksHoldInEveryPath(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const card = "4111222233334444"
	c := kafkatest.Start(t)
	c.CreateTopic("orders", 1)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}},
		"role.a.users=ada\nrole.a.read=*\nmask.cards.topics=ord*\nmask.cards.fields=value.card, key, headers.card\n")
	schemas := []map[string]string{
		{"schemaType": "AVRO", "schema": `{"type":"record","name":"O","fields":[{"name":"item","type":"string"},{"name":"card","type":"string"}]}`},
		{"schemaType": "PROTOBUF", "schema": `syntax = "proto3"; message O { string item = 1; string card = 2; int64 n = 3; }`},
		{"schemaType": "JSON", "schema": `{"type":"object"}`},
	}
	text := func(v any) string { b, _ := json.Marshal(v); return string(b) }
	order := `{"item":"tea","card":"` + card + `"}`
	tail := s.follow("ada", "/api/topics/orders/tail")
	for i, schema := range schemas {
		s.by("admin", fmt.Sprintf("POST /api/subjects/s%d/versions", i), text(schema), 200)
		s.by("admin", "POST /api/topics/orders/records", text(map[string]any{"value": order, "valueSchema": i + 1}), 200)
	}
	plain := []*kgo.Record{
		{Topic: "orders", Value: []byte(order), Key: []byte(card), Headers: []kgo.RecordHeader{{Key: "card", Value: []byte(card)}}},
		{Topic: "orders", Value: []byte(order[:len(order)-1])},
		{Topic: "orders", Value: []byte("\x00\x00\x00\x03\xe7" + card)}, // of an unknown schema
	}
	if err := c.Client().ProduceSync(t.Context(), plain...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	const records, readable = 6, 4
	masked := func(what, answer string) {
		t.Helper()
		if strings.Contains(answer, card[:8]) || strings.Contains(answer, hex.EncodeToString([]byte(card[:8]))) {
			t.Errorf("%s shows the card: %s", what, answer)
		}
	}
	for seen := 0; seen < records; {
		line, err := tail.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		masked("the tail", line)
		seen += strings.Count(line, `"offset":`)
	}
	const path = "GET /api/topics/orders/records"
	if all := s.by("ada", path, "", 200); strings.Count(all, "tea") != readable || strings.Count(all, `"text":"[hidden]"`) != 4 {
		t.Errorf("want four items, and two values, a key and a header that are hidden whole: %s", all)
	}
	for _, as := range []string{"auto", "text", "json", "hex"} {
		masked(as, s.by("ada", path+"?decode="+as, "", 200))
		for offset := range records {
			masked(as, s.by("ada", fmt.Sprintf("%s/0/%d?decode=%s", path, offset, as), "", 200))
		}
	}
	for offset := range records {
		s.by("admin", fmt.Sprintf("%s/0/%d/value", path, offset), "", 200, card)
		s.by("ada", fmt.Sprintf("%s/0/%d/value", path, offset), "", 403)
	}
	s.by("ada", path+"/0/3/key", "", 403)
	masked("the statistics", s.by("ada", "GET /api/topics/orders/statistics", "", 200, "[hidden]", "count as one key"))

	// A right guess and a wrong one get the same answer.
	conditions := []string{"card = 'X'", "value.CARD like 'X%'", "key = 'X'", "headers.card = 'X'"}
	probes := []string{"text=X", "value=X", "key=X", "header=X", "q=X", "exactKey=X", "decode=text&value=X"}
	for _, condition := range conditions {
		probes = append(probes, "where="+url.QueryEscape(condition))
		count := text(map[string]string{"statement": "select count(*) from orders where " + strings.ReplaceAll(condition, "X", card)})
		s.by("ada", "POST /api/sql", count, 200, `"rows":[["0"]]`)
		if answer := s.by("admin", "POST /api/sql", count, 200); strings.Contains(answer, `"rows":[["0"]]`) {
			t.Errorf("%s finds nothing without the mask: %s", count, answer)
		}
	}
	for _, probe := range probes {
		ask := func(user, guess string) string {
			return s.by(user, path+"?"+strings.ReplaceAll(probe, "X", guess), "", 200)
		}
		if right, wrong := ask("ada", card), ask("ada", "5111222233334444"); right != wrong || !strings.Contains(ask("admin", card), `"offset":`) {
			t.Errorf("%s: a right guess gets %s, a wrong one %s", probe, right, wrong)
		}
	}
	for _, statement := range []string{"select * from orders", "select key, value, headers from orders", "select * from table(orders)",
		"select card, count(*) from orders group by card", "select max(card) from orders"} {
		masked(statement, s.by("ada", "POST /api/sql", text(map[string]string{"statement": statement}), 200, "[hidden]"))
	}
	s.by("ada", "POST /api/sql", `{"statement": "select count(*) from orders where item = 'tea'"}`, 200, fmt.Sprintf(`"rows":[["%d"]]`, readable))
	s.by("ada", "POST /api/sql", `{"statement": "select count(*) from orders where n = 0"}`, 200, `"rows":[["1"]]`) // Protobuf omits a zero
}

func TestAMaskHidesAPartOfADate(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("people", 1)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}},
		"role.a.users=ada\nrole.a.read=*\nmask.age.topics=people\nmask.age.fields=value.born.year\n")
	const schema = `syntax = \"proto3\"; import \"google/type/date.proto\"; message P { google.type.Date born = 1; }`
	s.by("admin", "POST /api/subjects/s/versions", `{"schemaType":"PROTOBUF","schema":"`+schema+`"}`, 200)
	s.by("admin", "POST /api/topics/people/records", `{"value":"{\"born\":{\"year\":1815,\"month\":12,\"day\":10}}","valueSchema":1}`, 200)
	s.by("admin", "POST /api/sql", `{"statement": "select born from people"}`, 200, "1815-12-10")
	s.by("ada", "POST /api/sql", `{"statement": "select born.year, born.day from people"}`, 200, `"rows":[["[hidden]","10"]]`)
}

func TestAMaskThatNeverMatchedIsLogged(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("orders", 1)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "role.a.users=ada\nrole.a.read=*\n"+
		"mask.typo.topics=odrers\nmask.typo.fields=key\n"+
		"mask.cards.topics=ord*\n"+
		"mask.cards.fields=value.payload, value.payload.card, value.**.card, headers.user, headers.usr, value.card, value.crad\n")
	record := &kgo.Record{Topic: "orders", Value: []byte(`{"schema":null,"payload":{"card":1}}`), Headers: []kgo.RecordHeader{{Key: "User"}}}
	if err := c.Client().ProduceSync(t.Context(), record).FirstErr(); err != nil {
		t.Fatal(err)
	}
	logged := func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.log.String()
	}
	testrun.Await(t, time.Minute, "the warnings", func() bool {
		s.by("ada", "GET /api/topics", "", 200)
		s.by("ada", "GET /api/topics/orders/records", "", 200)
		return strings.Count(logged(), `"field":`) >= 2
	})
	s.by("ada", "GET /api/topics", "", 200)
	s.by("ada", "GET /api/topics/orders/records", "", 200)
	for text, want := range map[string]int{
		`"mask":"cards"`: 2, `"field":"value.crad","topic":"orders","records":1`: 1, `"field":"headers.usr"`: 1,
		`"mask":"typo","topics":"odrers"`: 1,
	} {
		if log := logged(); strings.Count(log, text) != want {
			t.Errorf("the log does not have %s %d times: %s", text, want, log)
		}
	}
}

func TestRecordsOfConnectHideSecretsUntilTheyAreDownloaded(t *testing.T) {
	t.Parallel()
	s := open(t, console.Config{Kafka: kafkatest.Start(t).KafkaOpts()})
	s.must(`POST topics {"name":"t","partitions":1}`, `POST topics/t/records {"key":"task-1","value":"{\"properties\":\"shown\"}"}`,
		`POST topics/t/records {"key":"connector-c","value":"{\"properties\":{\"connector.class\":\"swordfish\"}}"}`)
	s.refuses(200, "shown", "GET topics/t/records/0/0")
	s.refuses(200, "[hidden]", "GET topics/t/records/0/1")
	s.refuses(200, "swordfish", "GET topics/t/records/0/1/value")
	s.refuses(200, "[hidden]", `POST sql {"statement":"select value from t where key = 'connector-c'"}`)
	s.refuses(200, "shown", `POST sql {"statement":"select value from t where key = 'task-1'"}`)
}

func TestACSVFileHidesTheSecretsOfConnect(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "")
	s.by("admin", "POST /api/topics/t/records", `{"key":"connector-c","value":"{\"properties\":{\"connector.class\":\"swordfish\"}}"}`, 200)
	s.by("admin", "GET "+s.export("admin", "t", `{"format": "csv"}`)+"/file", "", 200, "[hidden]")
	s.by("admin", "GET "+s.export("admin", "t", `{"format": "json"}`)+"/file", "", 200, "swordfish")
}
