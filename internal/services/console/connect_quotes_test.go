package console_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAConnectorQuotesRecordsOnlyToAUserWhoMayReadThem(t *testing.T) {
	t.Parallel()
	const card = "4111222233334444"
	status := fmt.Sprintf(`{"connector":{"state":"RUNNING","trace":"%s"},"tasks":[{"state":"FAILED","trace":"bad value %[1]s"}]}`, card)
	explanation := fmt.Sprintf(`{"summary":"%s","findings":["%[1]s"],"events":["%[1]s"],"progress":["%[1]s"]}`, card)
	c := kafkatest.Start(t)
	for _, connector := range []struct{ config, explanation, readers string }{
		{`{"topics":"prices, orders"}`, explanation, "admin manager reader team"},
		{`{"topics":"prices"}`, "", "admin manager reader team masked partial"}, // Apache Kafka's worker has no explanation
		{`{"topics.regex":"ord.*"}`, "", "admin manager reader"},
		{`{"topics":"${env:TOPICS}"}`, explanation, "admin manager reader"},
	} {
		info := `{"config":` + connector.config + `}`
		worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			answer := map[string]string{
				"/connectors":             `{"out":{"status":` + status + `,"info":` + info + `}}`,
				"/connectors/out":         info,
				"/connectors/out/config":  connector.config,
				"/connectors/out/status":  status,
				"/connectors/out/explain": connector.explanation,
			}[r.URL.Path]
			if answer == "" {
				w.WriteHeader(http.StatusNotFound)
			}
			io.WriteString(w, answer)
		}))
		defer worker.Close()
		s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Connect: []console.Service{{Name: "c", URL: worker.URL}}},
			"role.viewer.users=viewer,team,partial\nrole.viewer.view=*\nrole.viewer.unmask=*\nrole.masked.users=masked\nrole.masked.read=*\n"+
				"role.reader.users=reader\nrole.reader.read=*\nrole.reader.unmask=*\nrole.manager.users=manager\nrole.manager.manage=connector:out\n"+
				"role.team.users=team\nrole.team.read=topic:orders, topic:prices\nrole.partial.users=partial\nrole.partial.read=topic:prices\n"+
				"mask.cards.topics=orders\nmask.cards.fields=value.card\n")
		for _, user := range strings.Fields("admin manager reader team masked partial viewer") {
			for route, state := range map[string]string{"": `"worst":"failed"`, "/out": `"worst":"failed"`, "/out/explain": `"findings":["`} {
				answer := s.by(user, "GET /api/connect/c/connectors"+route, "", 200, state)
				if want := strings.Contains(connector.readers, user); strings.Contains(answer, card) != want || strings.Contains(answer, "without masks") == want {
					t.Errorf("with %s, %s sees %s", connector.config, user, answer)
				}
			}
		}
	}
}
