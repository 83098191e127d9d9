package restproxy_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// The leader has neither a controller nor its follower, so it does not say where the partition ends.
func TestASeekFailsIfItsOffsetIsNotKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(2), kafkatest.Controllers(1),
			kafkatest.Property("default.replication.factor", "2"))
		c.CreateTopic("t", 1)
		p, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts()})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		post := func(path, body string, ok bool) {
			t.Helper()
			r, w := httptest.NewRequest("POST", "http://localhost/consumers/g"+path, strings.NewReader(body)), httptest.NewRecorder()
			r.Header.Set("Content-Type", v2)
			if p.Handler().ServeHTTP(w, r); w.Code < http.StatusMultipleChoices != ok {
				t.Errorf("%s %s: %d %s", path, body, w.Code, w.Body)
			}
		}
		const partitions = `{"partitions":[{"topic":"t","partition":0}]}`
		const byTime = `{"timestamps":[{"topic":"t","partition":0,"timestamp":"2000-01-01T00:00:00Z"}]}`
		post("", `{"name":"a","auto.commit.enable":"false"}`, true)
		post("/instances/a/assignments", partitions, true)
		post("/instances/a/positions", byTime, true)

		topics, err := kadm.NewClient(c.Client()).ListTopics(t.Context(), "t")
		if err != nil {
			t.Fatal(err)
		}
		c.KillNode(3)
		c.KillNode(int(topics["t"].Partitions[0].Replicas[1]))
		time.Sleep(5 * time.Second)
		post("/instances/a/positions", byTime, false)
		post("/instances/a/positions/end", partitions, false)
	})
}
