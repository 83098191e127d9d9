package console_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestSecretsStayInTheWorkerAndSavingKeepsThem(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Connect: startWorker(t, c)})
	const at = "connect/w/connectors/c"
	s.must("PUT " + at + `/config {"config":{"connector.class":"FileStreamSink","topics":"t","db.password":"swordfish",` +
		`"connection.url":"jdbc:postgresql://db/shop?password=swordfish","column.mask.hash.SHA-256.with.salt.swordfish":"s.t.c"}}`)
	var shown struct {
		Config map[string]string `json:"config"`
	}
	s.get("/api/"+at, &shown)
	shown.Config["topics"] = "u"
	body, _ := json.Marshal(shown)
	for _, request := range []string{"GET " + at, "GET " + at + "/explain => summary", "GET connect/w/connectors", "PUT preview/" + at + "/config",
		"DELETE preview/" + at, "POST connect/w/validate " + string(body), "PUT " + at + "/config " + string(body)} {
		if answer := s.must(request); strings.Contains(answer, "swordfish") {
			t.Errorf("%s reveals the password: %s", request, answer)
		}
	}
	if stored := s.must("GET " + at + "/config"); strings.Count(stored, "swordfish") != 3 || !strings.Contains(stored, `"topics":"u"`) {
		t.Errorf("after saving, the configuration is %s", stored)
	}
	s.refuses(400, "still has [hidden]", "PUT "+at+"/config "+strings.Replace(string(body), `"[hidden]"`, `"[hidden]2"`, 1))
	s.refuses(400, "in place of its salt", "PUT connect/w/connectors/other/config "+strings.Replace(string(body), `"c"`, `"other"`, 1))
}

func TestACauseEndsWithItsReason(t *testing.T) {
	trace, _ := json.Marshal("failed to connect to " + strings.Repeat("a long address, ", 100) +
		":\n\t127.0.0.1: FATAL: password authentication failed\n\tat org.example.Task.put(Task.java:1)")
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"c":{"status":{"connector":{"state":"FAILED","trace":`+string(trace)+`}}}}`)
	}))
	defer worker.Close()
	var list struct{ Connectors []struct{ Cause string } }
	open(t, console.Config{Connect: []console.Service{{Name: "w", URL: worker.URL}}}).get("/api/connect/w/connectors", &list)
	if cause := list.Connectors[0].Cause; !strings.HasPrefix(cause, "failed to connect") || !strings.HasSuffix(cause, "password authentication failed") {
		t.Errorf("the cause is %s", cause)
	}
}

func TestFindingsOfAConnectorAreDismissed(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Connect: startWorker(t, c)})
	const at = "connect/w/connectors/c"
	s.must(fmt.Sprintf(`PUT %s/config {"config":{"connector.class":"FileStreamSink","topics":"t","file":%q,"errors.tolerance":"all",`+
		`"value.converter":"org.apache.kafka.connect.json.JsonConverter"}}`, at, filepath.Join(t.TempDir(), "out")))
	none, _ := s.preview("POST " + at + "/dismiss")
	s.must(`POST topics/t/records {"value":"no JSON"}`, "GET "+at+"/explain => connect dismiss")
	s.refuses(412, "CHANGED", "POST "+at+"/dismiss", "If-Match", none)
	s.refuses(200, `"dismissed":1`, "POST "+at+"/dismiss")
	s.must("POST preview/" + at + `/dismiss => "state":[]`)
}

func TestAFileSourceSaysThatItsFileIsMissing(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	open(t, console.Config{Kafka: c.KafkaOpts(), Connect: startWorker(t, c)}).must(
		fmt.Sprintf(`PUT connect/w/connectors/c/config {"config":{"connector.class":"FileStreamSource","topic":"t","file":%q}}`,
			filepath.Join(t.TempDir(), "none")),
		"GET connect/w/connectors/c/explain => none does not exist. The task waits")
}

// The worker runs on the console's machine, so it sees a local caller.
func TestAnAnonymousCallerOnAnotherMachineOpensNoFileOfTheWorker(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	cfg := console.Config{Kafka: c.KafkaOpts(), Connect: startWorker(t, c)}
	site, err := console.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	files := fmt.Sprintf(`{"config":{"connector.class":"FileStreamSource","topic":"t","file":%q}}`, filepath.Join(t.TempDir(), "in"))
	const harmless = `{"config":{"connector.class":"HttpSinkConnector","topics":"t","http.api.url":"http://127.0.0.1:1"}}`
	for i, row := range []struct {
		peer, header, body string
		refused            bool
	}{
		{"192.0.2.7:1", "X-Other", files, true}, {"127.0.0.1:1", "X-Forwarded-For", files, true},
		{"192.0.2.7:1", "X-Other", harmless, false}, {"127.0.0.1:1", "X-Other", files, false},
	} {
		local := context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 8080})
		path := fmt.Sprintf("http://192.0.2.1:8080/api/connect/w/connectors/c%d/config", i)
		r := httptest.NewRequestWithContext(local, "PUT", path, strings.NewReader(row.body))
		r.RemoteAddr = row.peer
		r.Header.Set(row.header, "192.0.2.7")
		answer := httptest.NewRecorder()
		site.Handler().ServeHTTP(answer, r)
		if strings.Contains(answer.Body.String(), "file.connectors.directories") != row.refused || (answer.Code != 200) != row.refused {
			t.Errorf("%+v: %d %s", row, answer.Code, answer.Body)
		}
	}
}
