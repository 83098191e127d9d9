package console_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestLinks(t *testing.T) {
	t.Parallel()
	source := kafkatest.Start(t)
	source.CreateTopic("shop-orders", 2)
	source.CreateTopic("bank", 1)
	if err := source.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "shop-orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s := openGuarded(t, console.Config{Kafka: kafkatest.Start(t).KafkaOpts()},
		"role.shop.users=ada\nrole.shop.manage=cluster, topic:shop-*\nrole.owner.users=bob\nrole.owner.manage=topic:*\n")
	create := fmt.Sprintf(`{"name": "eu", "config": {"bootstrap.servers": %q, "link.topics": ".*", "acks": "1"}}`, source.Addrs()[0])
	const orders = `{"topics": ["shop-orders"]}`

	s.by("ada", "GET /api/links", "", 200, `"links":[]`, `"supported":true`)
	s.by("ada", "POST /api/links", create, 403, "manage all topics")
	s.by("admin", "POST /api/links", create, 200, `"ignored":["acks"]`)
	s.by("admin", "POST /api/links", create, 409, "The link eu exists already")
	for deadline := time.After(time.Minute); strings.Count(s.by("admin", "GET /api/links", "", 200), `"state":"copying","behind":0`) < 2; {
		select {
		case <-deadline:
			testrun.TimedOut(t, "%v", s.by("admin", "GET /api/links", "", 200))
		case <-time.After(20 * time.Millisecond):
		}
	}
	if answer := s.by("ada", "GET /api/links", "", 200, `"topic":"shop-orders"`, `"partitions":2`); strings.Contains(answer, "bank") {
		t.Errorf("a user sees a topic without the right: %s", answer)
	}
	s.by("bob", "GET /api/links", "", 403)
	s.by("bob", "PATCH /api/topics/bank/configs", `{"reset": ["link"]}`, 403, "manage the cluster")
	s.by("ada", "POST /api/links/eu/promote", `{"topics": ["bank"]}`, 403, "the topic bank")
	s.by("ada", "POST /api/links/eu/promote", `{}`, 403, "all topics")
	s.by("ada", "POST /api/links/us/promote", orders, 404)
	s.by("admin", "POST /api/links/eu/restart", `{}`, 400)
	s.by("ada", "POST /api/links/eu/back", orders, 409, "already")

	s.by("ada", "POST /api/links/eu/pause", orders, 200)
	s.by("ada", "POST /api/links/eu/promote", orders, 409, "the copy is paused")
	s.by("ada", "POST /api/links/eu/resume", orders, 200)
	s.by("ada", "POST /api/links/eu/check", orders, 200, `"records":1`, `"differences":[]`)
	s.by("admin", "DELETE /api/links/eu", "", 400, "bank")
	s.by("admin", "POST /api/links/eu/promote", `{"force": true}`, 200, `"topics":["bank","shop-orders"]`)
	s.by("ada", "POST /api/topics/shop-orders/records", `{"value": "here"}`, 200)
	s.by("admin", "DELETE /api/links/eu", "", 200)

	s.mu.Lock()
	defer s.mu.Unlock()
	if log := s.log.String(); !strings.Contains(log, `\"force\":true`) || strings.Contains(log, source.Addrs()[0]) {
		t.Errorf("the log of changes is %s", log)
	}
}

func TestTheLagOfAPausedCopyIsUnknown(t *testing.T) {
	t.Parallel()
	source := kafkatest.Start(t)
	source.CreateTopic("a", 1)
	open(t, console.Config{Kafka: kafkatest.Start(t).KafkaOpts()}).must(
		`POST links {"name":"l","config":{"bootstrap.servers":"`+source.Addrs()[0]+`","link.topics":"a"}}`,
		`GET links => "state":"copying","behind":0`, "POST links/l/pause {}", `GET links => "state":"paused","behind":null`)
}
