package console_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/view"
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
	s.by("admin", path+"view", "", 200, `"state":"blocked"`, `"rows":7`, "select card from", "the key "+card, "orders has "+card)
	s.by("other", path+"view", "", 403)
	for _, user := range []string{"masked", "viewer"} {
		for _, route := range []string{"view", "explain"} {
			if answer := s.by(user, path+route, "", 200, "without masks"); strings.Contains(answer, card) {
				t.Errorf("%s sees %s", user, answer)
			}
		}
	}
}
