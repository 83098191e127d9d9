package console_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/transfer"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// export returns the path of an export that a user has prepared.
func (s *guardedSite) export(user, topic, body string) string {
	s.t.Helper()
	var view struct{ ID string }
	if err := json.Unmarshal([]byte(s.by(user, "POST /api/topics/"+topic+"/export", body, 200)), &view); err != nil {
		s.t.Fatal(err)
	}
	return "/api/transfers/" + view.ID
}

func TestTransfersAndCopiesKeepToRightsAndMasks(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const card = "4111222233334444"
	c := kafkatest.Start(t)
	for _, topic := range []string{"shop-cards", "shop-open", "bank"} {
		c.CreateTopic(topic, 1)
	}
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}},
		"role.a.users=ada\nrole.a.write=topic:shop-*\nmask.m.topics=shop-cards\nmask.m.fields=value.card, value.payload.pin\n")
	s.by("admin", "POST /api/subjects/s/versions",
		`{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message O { string item = 1; string card = 2; }"}`, 200)
	captured := fmt.Sprintf(`{"schema":{"type":"struct"},"payload":{"item":"tea","card":"%s","pin":"%[1]s"}}`, card)
	byHeader := []kgo.RecordHeader{{Key: "__value_schema_id", Value: []byte{0, 0, 0, 0, 1, 0}}}
	if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "shop-cards", Value: []byte(captured)},
		&kgo.Record{Topic: "shop-cards", Value: []byte("\x0a\x03tea\x12\x10" + card), Headers: byHeader}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	for user, cards := range map[string]int{"admin": 3, "ada": 0} {
		for _, answer := range []string{
			s.by(user, "GET /api/topics/shop-cards/records", "", 200),
			s.by(user, "POST /api/sql", `{"statement": "select value from \"shop-cards\""}`, 200),
			s.by(user, "GET "+s.export(user, "shop-cards", `{"format": "csv"}`)+"/file", "", 200),
		} {
			if strings.Count(answer, card) != cards || strings.Count(answer, "tea") != 2 {
				t.Errorf("%s sees %s", user, answer)
			}
		}
	}
	s.by("ada", "POST /api/topics/shop-cards/export", `{}`, 403, "MASKED")
	s.by("ada", "POST /api/topics/shop-cards/resend", `{"to": "shop-open"}`, 403, "MASKED")
	s.by("ada", "POST /api/topics/shop-cards/records", `{"copy": {"value": true}}`, 403, "MASKED")
	s.by("ada", "POST /api/topics/shop-open/resend", `{"to": "bank", "dryRun": true}`, 403)
	s.by("ada", "GET /api/topics/shop-open/records?valueSchema=s", "", 403)
	s.by("ada", "POST /api/sql", `{"statement": "select * from \"shop-open\" with (value_schema = 's')"}`, 403)

	others := s.export("admin", "shop-cards", `{}`)
	s.by("ada", "GET "+others, "", 404)
	s.by("ada", "GET "+others+"/file", "", 404)
	s.by("admin", "POST "+others+"/stop", "{}", 200)
	s.by("admin", "GET "+others, "", 200, `"state":"stopped"`)

	// An edited value has its id in front, so the header of the original goes.
	s.by("admin", "POST /api/topics/shop-cards/records",
		`{"value": "{\"item\": \"bun\"}", "valueSchema": 1, "copy": {"offset": 1, "key": true, "headers": [0]}}`, 200)
	s.by("admin", "GET /api/topics/shop-cards/records?where="+url.QueryEscape("item = 'bun'"), "", 200, `"offset":2`, `"headers":[]`)
	s.by("admin", "POST /api/topics/shop-cards/records", `{"copy": {"offset": 1, "headers": [1]}}`, 400)
}

func TestALetterMadeByHandCannotGuessAMaskedField(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("jobs", 1)
	c.CreateTopic("dlq.jobs", 1)
	client := c.Client()
	queue := configs.To("errors.deadletterqueue.topic.name", new("dlq.jobs"))
	if err := (configs.Editor{To: client, Kind: configs.Group}).Alter(t.Context(), "w", queue); err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, "the group's setting", func() bool {
		_, err := transfer.FindQueue(t.Context(), client, "w")
		return err == nil
	})
	job := []byte(`{"pin":"1234"}`)
	letter := &kgo.Record{Topic: "dlq.jobs", Value: job}
	for name, value := range map[string]string{"group": "w", "topic": "jobs", "partition": "0", "offset": "0"} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: []byte(value)})
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Value: job}, letter).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "role.a.users=ada,bob\nrole.a.manage=group:w\nrole.a.write=topic:jobs\n"+
		"role.a.read=topic:dlq.jobs\nrole.b.users=ada\nrole.b.write=topic:dlq.jobs\nmask.m.topics=jobs\nmask.m.fields=value.pin\n")
	for user, want := range map[string]string{"ada": "are hidden from your user", "bob": `"written":1`} {
		var view struct{ ID string }
		if err := json.Unmarshal([]byte(s.by(user, "POST /api/groups/w/resend", `{"dryRun": true}`, 200)), &view); err != nil {
			t.Fatal(err)
		}
		testrun.Await(t, time.Minute, "the end of the resend", func() bool {
			return !strings.Contains(s.by(user, "GET /api/transfers/"+view.ID, "", 200), `"running"`)
		})
		s.by(user, "GET /api/transfers/"+view.ID, "", 200, want)
	}
}

func TestPurgingACompactedTopicSaysWhyItCannot(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1, "cleanup.policy", "compact")
	openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "").by("admin", "POST /api/topics/t/purge", "{}", 400, "t is compacted")
}
