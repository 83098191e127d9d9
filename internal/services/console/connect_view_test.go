package console_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAViewQuotesRecordsOnlyToAUserWhoMayReadThem(t *testing.T) {
	t.Parallel()
	const card = "4111222233334444"
	c := kafkatest.Start(t)
	c.CreateTopic("orders", 1)
	config, _ := json.Marshal(view.Spec{Name: "cards", Query: "select card from table(orders)", Key: []string{"card"},
		Columns: []view.Column{{Name: "card", Type: "text"}}}.Props())
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, has := map[string]string{
			"/connectors/cards/config":  string(config),
			"/connectors/cards/status":  `{"connector":{"state":"RUNNING"},"tasks":[{"state":"RUNNING"}]}`,
			"/connectors/cards/offsets": `{"offsets":[{"offset":{"at_ms":1,"rows":7}}]}`,
			"/connectors/cards/explain": fmt.Sprintf(`{"findings":["The last refresh wrote nothing: two rows have the key %s."],
				"progress":["The last refresh noted: orders has %[1]s."]}`, card),
		}[r.URL.Path]
		if !has {
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, answer)
	}))
	defer worker.Close()
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Connect: []console.Service{{Name: "c", URL: worker.URL}}},
		"role.masked.users=masked\nrole.masked.read=*\nrole.viewer.users=viewer\nrole.viewer.view=*\nrole.viewer.unmask=*\n"+
			"role.other.users=other\nrole.other.read=topic:*\nmask.cards.topics=orders\nmask.cards.fields=value.card\n")
	const path = "GET /api/connect/c/connectors/cards/"
	s.by("admin", path+"view", "", 200, `"state":"blocked"`, `"rows":7`, "select card from", `"outputVersion":""`,
		"The topic cards was deleted", "the key "+card, "orders has "+card)
	s.by("other", path+"view", "", 403)
	for _, user := range []string{"masked", "viewer"} {
		for _, route := range []string{"view", "explain"} {
			if answer := s.by(user, path+route, "", 200, "without masks"); strings.Contains(answer, card) {
				t.Errorf("%s sees %s", user, answer)
			}
		}
	}
}

// workerWith stands in for a worker that has these views, and says nothing about their status.
func workerWith(t *testing.T, views ...view.Spec) []console.Service {
	answers, list := make(map[string]any), make(map[string]any)
	for _, v := range views {
		answers["/connectors/"+v.Name+"/config"] = v.Props()
		list[v.Name] = map[string]any{"info": map[string]any{"config": v.Props()}}
	}
	answers["/connectors"] = list
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if answers[r.URL.Path] == nil {
			w.WriteHeader(http.StatusNotFound)
		}
		json.NewEncoder(w).Encode(answers[r.URL.Path])
	}))
	t.Cleanup(worker.Close)
	return []console.Service{{Name: "c", URL: worker.URL}}
}

var totals = view.Spec{Name: "totals", Stored: true, Query: "select id, max(card) as card, sum(n) as n from stream(orders) group by 1", Key: []string{"id"},
	Columns: []view.Column{{Name: "id", Type: "bigint"}, {Name: "card", Type: "text"}, {Name: "n", Type: "numeric(9,2)"}}}

func TestTheDownloadOfAViewHasAllRowsThatTheUserMaySee(t *testing.T) {
	t.Parallel()
	const rows = 1500 // more than an answer of /api/sql has
	c := kafkatest.Start(t)
	c.CreateTopic("totals", 1, "cleanup.policy=compact")
	var records []*kgo.Record
	for id := range rows + 1 {
		records = append(records, &kgo.Record{Topic: "totals", Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"id":%d,"card":"=secret","n":1.25}`, id)})
	}
	produce(t, c.Client(), append(records, &kgo.Record{Topic: "totals", Key: []byte("0")})...)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Connect: workerWith(t, totals)},
		"role.masked.users=masked\nrole.masked.read=*\nrole.viewer.users=viewer\nrole.viewer.view=*\nmask.m.topics=totals\nmask.m.fields=value.card\n")
	const export = "POST /api/connect/c/connectors/totals/view/export"
	s.by("viewer", export, "{}", 403)
	for user, card := range map[string]string{"admin": "'=secret", "masked": "[hidden]"} {
		var job struct{ ID string }
		if err := json.Unmarshal([]byte(s.by(user, export, "{}", 200)), &job); err != nil {
			t.Fatal(err)
		}
		file := s.by(user, "GET /api/transfers/"+job.ID+"/file", "", 200)
		if begin := "\ufeffid,card,n\n1," + card + ",1.25\n2,"; !strings.HasPrefix(file, begin) || !strings.Contains(file, fmt.Sprintf("\n%d,", rows)) {
			t.Errorf("%s gets %d lines: %.100q", user, strings.Count(file, "\n"), file)
		}
		s.by(user, "GET /api/transfers/"+job.ID, "", 200, `"state":"done"`, fmt.Sprintf(`"written":%d`, rows))
	}
}

func TestATopicNamesItsViewsToUsersWhoMaySeeThem(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Connect: workerWith(t, totals)}, "role.other.users=other\nrole.other.manage=topic:*\n")
	s.by("admin", "GET /api/topics/orders/views", "", 200, "The view totals reads orders. It will be blocked", "the topics totals and totals-state")
	s.by("admin", "GET /api/topics/totals/views", "", 200, "The view totals writes totals")
	s.by("admin", "GET /api/topics/totals-state/views", "", 200, "loses the totals")
	s.by("admin", "GET /api/topics/other/views", "", 200, `{"onDeletion":[],"onPurge":[]}`)
	if answer := s.by("other", "GET /api/topics/orders/views", "", 200, "1 view that your user may not see"); strings.Contains(answer, "totals") {
		t.Error(answer)
	}
}

func TestTheStateOfAViewIsHidden(t *testing.T) {
	t.Parallel()
	const card = "4111222233334444"
	c := kafkatest.Start(t)
	c.CreateTopic("copy", 1)
	entry := state.Entry(1, []byte(card), []byte(card))
	produce(t, c.Client(), &kgo.Record{Topic: "copy", Key: entry.Key, Value: entry.Value})
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()},
		"role.masked.users=masked\nrole.masked.manage=*\nmask.m.topics=orders\nmask.m.fields=value.card\n")
	for _, user := range []string{"admin", "masked"} {
		answers := s.by(user, "GET /api/topics/copy/records", "", 200, "the state of a view") +
			s.by(user, "POST /api/sql", `{"statement":"select key, value from copy"}`, 200, "[hidden]") +
			s.by(user, "GET "+s.export(user, "copy", `{"format":"csv"}`)+"/file", "", 200, "[hidden]")
		if strings.Contains(answers, card) || strings.Contains(answers, fmt.Sprintf("%x", card)) {
			t.Errorf("%s sees %s", user, answers)
		}
	}
	// A search must not tell a user with masks whether the state has a value.
	s.by("admin", "GET /api/topics/copy/records?value="+card, "", 200, `"offset":0`)
	s.by("masked", "GET /api/topics/copy/records?value="+card, "", 200, `"records":[]`)
}
