package console_test

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// guardedSite is a console with a rights file, in which the user admin has all rights.
type guardedSite struct {
	*site
	file string

	mu  sync.Mutex
	log bytes.Buffer
}

func (s *guardedSite) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func openGuarded(t *testing.T, cfg console.Config, rights string) *guardedSite {
	s := &guardedSite{site: &site{t: t}, file: filepath.Join(t.TempDir(), "rights")}
	s.setRights(rights)
	cfg.Login, cfg.RightsFile, cfg.Log = true, s.file, slog.New(slog.NewJSONHandler(s, nil))
	s.site = open(t, cfg)
	return s
}

func (s *guardedSite) setRights(text string) {
	s.t.Helper()
	next := s.file + ".new"
	if err := os.WriteFile(next, []byte("role.admin.users=admin\nrole.admin.manage=*\nrole.admin.unmask=*\n"+text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	if err := os.Chtimes(next, time.Time{}, time.Now().Add(-time.Minute)); err != nil { // a file that was just written is not read yet
		s.t.Fatal(err)
	}
	if err := os.Rename(next, s.file); err != nil {
		s.t.Fatal(err)
	}
}

func basicLogin(user string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"))
}

// by sends a request, such as "GET /api/topics", as a user. The answer must have the status, and contain the texts.
func (s *guardedSite) by(user, request, body string, status int, texts ...string) string {
	s.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	got, answer := s.send(method, path, body, "Authorization", basicLogin(user))
	if got != status {
		s.t.Errorf("%s by %s: %d %s, want %d", request, user, got, answer, status)
	}
	for _, text := range texts {
		if !strings.Contains(answer, text) {
			s.t.Errorf("%s by %s: %s lacks %s", request, user, answer, text)
		}
	}
	return answer
}

// follow opens the tail of a topic.
func (s *guardedSite) follow(user, path string) *bufio.Reader {
	s.t.Helper()
	request, _ := http.NewRequest("GET", s.url+path, nil)
	request.Close = true
	request.Header.Set("Authorization", basicLogin(user))
	answer, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil || answer.StatusCode != 200 {
		s.t.Fatalf("%s by %s: %v, %v", path, user, answer, err)
	}
	s.t.Cleanup(func() { answer.Body.Close() })
	return bufio.NewReader(answer.Body)
}

func TestTwoClustersWithDifferentRights(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	const rights = "role.dev.users=ada\nrole.dev.clusters=test\nrole.dev.manage=topic:shop-*\n" +
		"role.look.users=ada, bob\nrole.look.clusters=prod\nrole.look.read=topic:shop-*\n"
	prod := kafkatest.Start(t)
	prod.CreateTopic("shop-live", 1)
	s := openGuarded(t, console.Config{Clusters: []console.Cluster{
		{ID: "prod", Kafka: prod.KafkaOpts()}, {ID: "test", Name: "Staging", Kafka: kafkatest.Start(t).KafkaOpts()}}}, rights)

	s.by("ada", "POST /clusters/test/api/topics", `{"name": "shop-new"}`, 200)
	s.by("ada", "POST /clusters/test/api/topics", `{"name": "bank"}`, 403, "manage the topic bank")
	s.by("ada", "POST /clusters/prod/api/topics", `{"name": "shop-new"}`, 403, "FORBIDDEN")
	s.by("ada", "GET /clusters/prod/api/topics/shop-new", "", 404)
	s.by("ada", "GET /clusters/prod/api/topics/shop-live/records", "", 200)
	s.by("ada", "GET /api/topics", "", 200, "shop-live") // the first cluster
	s.by("ada", "GET /clusters/test/api/topics", "", 200, "shop-new")
	s.by("ada", "GET /api/session", "", 200, `{"id":"test","name":"Staging","url":"/clusters/test/"}`, `"level":"read","pattern":"shop-*"`)
	s.by("bob", "GET /api/session", "", 200, `"clusters":[{"id":"prod","name":"prod","url":"/clusters/prod/"}]`)
	s.by("bob", "GET /clusters/test/api/topics", "", 404, "no cluster")
	s.by("eve", "GET /", "", 403, "no permissions")
	s.by("", "GET /api/topics", "", 403)

	// A changed file acts at once, also on a page that follows a topic. An invalid one changes nothing.
	tail := s.follow("bob", "/api/topics/shop-live/tail")
	s.setRights("role.dev.user=ada\n")
	s.by("bob", "GET /api/topics/shop-live", "", 200)
	s.setRights(strings.Replace(rights, "ada, bob", "ada", 1))
	s.by("bob", "GET /api/topics/shop-live", "", 403)
	if _, err := io.ReadAll(tail); err != nil {
		t.Errorf("the tail of a user without the right goes on: %v", err)
	}
}

func TestChangesAreLogged(t *testing.T) {
	c := kafkatest.Start(t)
	s := openGuarded(t, console.Config{Clusters: []console.Cluster{{ID: "eu", Kafka: c.KafkaOpts(), Connect: startTwoConnectors(t)}},
		Viewer: func(user string) bool { return user == "bob" }}, "role.a.users=bob, eve\nrole.a.read=*\n")
	s.by("admin", "POST /api/topics", `{"name": "t", "configs": {"retention.ms": "7000000"}}`, 200)
	s.by("admin", "POST /api/topics/t/records", `{"key": "hush", "value": "hush"}`, 200)
	s.by("admin", "PUT /api/users/u", `{"password": "hush"}`, 200)
	s.by("admin", "PUT /api/connect/c/connectors/x/config", `{"config": {"hook": "hush"}}`, 200)
	s.by("admin", "POST /api/connect/c/validate", `{"config": {"connector.class": "hush"}}`, 200)
	commitStart(t, c, "g", "t")
	s.by("admin", "POST /api/groups/g/reset", `{"to": "offset", "value": 1, "dryRun": true}`, 200)
	s.by("admin", "POST /api/groups/g/reset", `{"to": "offset", "value": 1}`, 200)
	s.by("bob", "POST /api/groups/g/reset", `{"to": "latest"}`, 403)
	s.by("bob", "GET /api/topics/t/records", "", 200)
	s.by("eve", "DELETE /api/topics/t", "", 403)

	s.mu.Lock()
	defer s.mu.Unlock()
	var got strings.Builder
	for text := range strings.Lines(s.log.String()) {
		var l struct{ Level, User, Cluster, Method, Path, Details, Code string }
		if json.Unmarshal([]byte(text), &l); l.User != "" {
			fmt.Fprintln(&got, strings.Join(strings.Fields(fmt.Sprintln(l.Level, l.User, l.Cluster, l.Method, l.Path, l.Details, l.Code)), " "))
		}
	}
	const want = `INFO admin eu POST /api/topics {"configs":{"retention.ms":"7000000"},"name":"t"}
INFO admin eu POST /api/topics/t/records
INFO admin eu PUT /api/users/u
INFO admin eu PUT /api/connect/c/connectors/x/config {"config":["hook"]}
INFO admin eu POST /api/groups/g/reset {"to":"offset","value":1}
WARN bob eu POST /api/groups/g/reset {"to":"latest"} READ_ONLY
WARN eve eu DELETE /api/topics/t FORBIDDEN
`
	if got.String() != want || strings.Contains(s.log.String(), "hush") {
		t.Errorf("the log is\n%s\nin short\n%s", &s.log, &got)
	}
}

func commitStart(t *testing.T, c *kafkatest.Cluster, group string, topics ...string) {
	t.Helper()
	var offsets kadm.Offsets
	for _, topic := range topics {
		offsets.AddOffset(topic, 0, 0, -1)
	}
	if err := kadm.NewClient(c.Client()).CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

// startTwoConnectors returns a worker with the failed sinks shop-1 and bank-sink, which have passwords.
func startTwoConnectors(t *testing.T) []console.Service {
	const (
		status = `{"type":"sink","connector":{"state":"FAILED","trace":"no jdbc://u:bankpw@db"},"tasks":[]}`
		config = `{"connector.class":"Sink","topics":"shop-1","connection.password":"bankpw"}`
		info   = `{"type":"sink","config":` + config + `}`
	)
	answers := map[string]string{
		"/connectors":        `{"shop-1":{"status":` + status + `,"info":` + info + `},"bank-sink":{"status":` + status + `,"info":` + info + `}}`,
		"/connectors/shop-1": info, "/connectors/shop-1/status": status, "/connectors/shop-1/config": config,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, answers[r.URL.Path]) }))
	t.Cleanup(server.Close)
	return []console.Service{{Name: "c", URL: server.URL}}
}

// Every name that the user may not see has "bank" in it. The test asks every route that reads, so it covers those that are added.
func TestNoRouteNamesWhatTheUserMayNotSee(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}, Connect: startTwoConnectors(t)},
		"role.a.users=ada\nrole.a.read=topic:shop-*\nrole.a.view=group:shop-*, subject:shop-*\nrole.a.operate=connector:shop-*\n")
	for _, topic := range []string{"shop-1", "bank-1"} {
		c.CreateTopic(topic, 1)
		s.by("admin", "POST /api/topics/"+topic+"/records", `{"key": "k", "value": "{\"of\": \"`+topic+`\"}"}`, 200)
		s.by("admin", "POST /api/subjects/"+topic+"/versions", `{"schema": "\"string\""}`, 200, `"id":1`)
	}
	s.by("admin", "POST /api/subjects/bank-2/versions", `{"schema": "{\"type\":\"enum\",\"name\":\"bank\",\"symbols\":[\"A\"]}"}`, 200, `"id":2`)
	commitStart(t, c, "shop-1", "shop-1")
	commitStart(t, c, "bank-1", "shop-1", "bank-1")

	values := strings.NewReplacer("{cluster}", "c", "{id}", "1", "{version}", "1", "{partition}", "0", "{offset}", "0", "{part}", "value")
	names := regexp.MustCompile(`\{\w+\}`)
	for _, pattern := range console.RoutePatterns() {
		path, reads := strings.CutPrefix(names.ReplaceAllString(values.Replace(pattern), "shop-1"), "GET ")
		if !reads || strings.HasSuffix(path, "/tail") || strings.HasPrefix(path, "/api/transfers/") { // a transfer has one user
			continue
		}
		s.send("GET", path, "", "Authorization", basicLogin("admin")) // fills the caches
		status, answer := s.send("GET", path, "", "Authorization", basicLogin("ada"))
		noView := status == 404 && strings.HasSuffix(path, "/view") // these connectors are no materialized views
		if strings.Contains(answer, "bank") || status != 200 && status != 403 && !noView {
			t.Errorf("%s: %d %s", path, status, answer)
		}
	}
	for _, list := range []string{"topics", "groups", "topics/shop-1/groups", "subjects", "schemas/1", "connect/c/connectors"} {
		s.by("admin", "GET /api/"+list, "", 200, "shop-1", "bank-")
		s.by("ada", "GET /api/"+list, "", 200, "shop-1")
	}
	s.by("ada", "GET /api/cluster", "", 200, `"topics":1,`, `"user":"ada"`)
	s.by("ada", "GET /api/schemas/2", "", 403)
	for _, topic := range []string{"bank-1", "bank-that-is-not"} { // the same answer whether the topic exists or not
		s.by("ada", "GET /api/topics/"+topic, "", 403)
		s.by("ada", "POST /api/groups/shop-1/reset", `{"to": "latest", "dryRun": true, "topics": [{"topic": "`+topic+`"}]}`, 403)
	}
}

func TestAWriterUsesOnlySchemasOfItsOwn(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}},
		"role.a.users=ada\nrole.a.write=topic:shop\nrole.a.view=subject:common\n")
	c.CreateTopic("shop", 1)
	for i, subject := range []string{"shop-value", "common", "bank"} {
		schema := `{"schema": "{\"type\":\"enum\",\"name\":\"e\",\"symbols\":[\"A\",\"` + subject[:4] + `\"]}"}`
		s.by("admin", "POST /api/subjects/"+subject+"/versions", schema, 200, fmt.Sprint(`"id":`, i+1))
	}
	for id, status := range map[int]int{1: 200, 2: 200, 3: 403} {
		body := fmt.Sprintf(`{"value": "\"A\"", "valueSchema": %d}`, id)
		s.by("ada", "POST /api/topics/shop/records", body, status)
		s.by("admin", "POST /api/topics/shop/records", body, 200)
	}
}

func TestTheOwnerOfAGroupCannotRedirectItsDeadLetters(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "role.a.users=ada\nrole.a.manage=group:w\n")
	const letters = `{"set":{"errors.deadletterqueue.topic.name":"dlq.bank"}}`
	s.by("admin", "POST /api/topics", `{"name":"dlq.bank","configs":{"errors.deadletterqueue.group.enable":"true"}}`, 200)
	s.by("ada", "PATCH /api/groups/w/configs", `{"set":{"share.delivery.count.limit":"3"}}`, 200)
	s.by("ada", "PATCH /api/groups/w/configs", letters, 403)
	s.by("admin", "PATCH /api/groups/w/configs", letters, 200)
	names := func(user string) bool {
		return strings.Contains(s.by(user, "GET /api/groups/w/configs", "", 200), "dlq.bank")
	}
	testrun.Await(t, time.Minute, "the setting", func() bool { return names("admin") })
	if names("ada") {
		t.Error("the settings name a topic that the user may not see")
	}
}

func TestOnlyTheManagerOfAConnectorSeesItsOffsets(t *testing.T) {
	t.Parallel()
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, map[string]string{
			"/connectors/a/offsets": `{"offsets":[{"partition":{},"offset":{"lsn":9007199254740993}}]}`,
			"/connectors/a/explain": `{"leaves":["The slot stays."]}`,
		}[r.URL.Path])
	}))
	defer worker.Close()
	s := openGuarded(t, console.Config{Kafka: kafkatest.Start(t).KafkaOpts(), Connect: []console.Service{{Name: "c", URL: worker.URL}}},
		"role.a.users=ada\nrole.a.operate=connector:a\n")
	s.by("admin", "GET /api/connect/c/connectors/a/offsets", "", 200, `"{\"lsn\":9007199254740993}"`)
	s.by("ada", "GET /api/connect/c/connectors/a/offsets", "", 403)
	s.by("ada", "GET /api/connect/c/connectors/a/explain", "", 200, "The slot stays.")
}
