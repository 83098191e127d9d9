package console_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
)

// startRegistry runs a schema registry until the test ends.
func startRegistry(t *testing.T, c *kafkatest.Cluster) string {
	t.Helper()
	server := httptest.NewUnstartedServer(nil)
	url := "http://" + server.Listener.Addr().String()
	r, err := registry.New(registry.Config{Kafka: c.KafkaOpts(), URL: url})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	server.Config.Handler = r.Handler()
	server.Start()
	t.Cleanup(func() { server.Close(); r.Close() })
	return url
}

func TestSchemas(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("orders", 1)
	away := "http://" + testrun.Address(t)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: away + ", " + startRegistry(t, c)}})
	order := func(more string) string {
		return `{"schema": "{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"item\",\"type\":\"string\"}` + more + `]}"}`
	}
	var id struct{ ID int }
	s.do("POST", "/api/subjects/orders-value/versions", order(""), &id)
	var check struct {
		Compatible bool
		Messages   []string
	}
	if s.do("POST", "/api/subjects/orders-value/check", order(`,{\"name\":\"n\",\"type\":\"int\"}`), &check); check.Compatible || len(check.Messages) == 0 {
		t.Errorf("a field without a default is %+v", check)
	}
	if s.do("POST", "/api/subjects/new/check", order(""), &check); !check.Compatible {
		t.Errorf("a first version is %+v", check)
	}
	s.fails(409, "REGISTRY_40901", "POST", "/api/subjects/orders-value/versions", order(`,{\"name\":\"n\",\"type\":\"int\"}`))
	s.fails(400, "REGISTRY_42201", "POST", "/api/subjects/orders-value/versions", `{"schema": "{"}`)
	s.do("PUT", "/api/subjects/orders-value/compatibility", `{"compatibility": "NONE"}`, nil)
	s.do("POST", "/api/subjects/orders-value/versions", order(`,{\"name\":\"n\",\"type\":\"int\"}`), nil)

	var list struct {
		Subjects []struct {
			Name, SchemaType string
			Version, ID      int
		}
		Compatibility string
	}
	if s.get("/api/subjects", &list); len(list.Subjects) != 1 || list.Subjects[0].Version != 2 || list.Subjects[0].SchemaType != "AVRO" || list.Compatibility != "BACKWARD" {
		t.Errorf("the subjects are %+v", list)
	}
	var subject struct {
		Versions           []int
		Compatibility      string
		CompatibilityIsSet bool
		Latest             struct{ Schema string }
	}
	if s.get("/api/subjects/orders-value", &subject); len(subject.Versions) != 2 || subject.Compatibility != "NONE" || !subject.CompatibilityIsSet || !strings.Contains(subject.Latest.Schema, `"n"`) {
		t.Errorf("the subject is %+v", subject)
	}
	s.do("PUT", "/api/subjects/orders-value/compatibility", `{"compatibility": null}`, nil)
	if s.get("/api/subjects/orders-value", &subject); subject.CompatibilityIsSet || subject.Compatibility != "BACKWARD" {
		t.Errorf("after a reset the subject is %+v", subject)
	}
	var schema struct {
		Schema   string
		Versions []struct {
			Subject string
			Version int
		}
	}
	if s.get(fmt.Sprint("/api/schemas/", id.ID), &schema); len(schema.Versions) != 1 || schema.Versions[0].Subject != "orders-value" {
		t.Errorf("the schema is %+v", schema)
	}

	// A record by a schema is read with it, and found by what is in it.
	s.do("POST", "/api/topics/orders/records", fmt.Sprintf(`{"value": "{\"item\": \"tea\"}", "valueSchema": %d}`, id.ID), nil)
	s.fails(400, "INVALID_REQUEST", "POST", "/api/topics/orders/records", fmt.Sprintf(`{"value": "{\"piece\": 1}", "valueSchema": %d}`, id.ID))
	s.do("POST", "/api/topics/orders/records", `{"value": "00000003e7ff", "valueFormat": "hex"}`, nil) // an id that there is not
	var p page
	s.get("/api/topics/orders/records?from=oldest", &p)
	if v := p.Records[0].Value; v.Text != `{"item":"tea"}` || v.Format != "avro" || v.Schema == nil || *v.Schema != id.ID || p.Records[1].Value.Format != "hex" {
		t.Errorf("the records are %+v and %+v", v, p.Records[1].Value)
	}
	if s.get("/api/topics/orders/records?value=item", &p); len(p.Records) != 1 {
		t.Errorf("%d records have an item", len(p.Records))
	}

	s.fails(404, "REGISTRY_40401", "GET", "/api/subjects/none", "")
	s.do("DELETE", "/api/subjects/orders-value/versions/latest", "", nil)
	s.fails(400, "INVALID_REQUEST", "DELETE", "/api/subjects/orders-value/versions/latest?permanent=true", "")
	s.fails(400, "INVALID_REQUEST", "DELETE", "/api/subjects/orders-value/versions/-1?permanent=true", "")
	s.do("DELETE", "/api/subjects/orders-value/versions/2?permanent=true", "", nil)
	s.do("POST", "/api/subjects/orders-value/versions", order(`,{\"name\":\"m\",\"type\":\"int\",\"default\":0}`), nil)
	s.do("DELETE", "/api/subjects/orders-value/versions/latest?permanent=true", "", nil)
	s.do("DELETE", "/api/subjects/orders-value", "", nil)
	s.do("DELETE", "/api/subjects/orders-value?permanent=true", "", nil)
	if s.get("/api/subjects", &list); len(list.Subjects) != 0 {
		t.Errorf("after a deletion the subjects are %+v", list)
	}

	alone := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: away}})
	alone.fails(502, "REGISTRY_UNREACHABLE", "GET", "/api/subjects", "")
	alone.fails(502, "REGISTRY_UNREACHABLE", "POST", "/api/topics/orders/records", `{"value": "{}", "valueSchema": 1}`)
	if alone.get("/api/topics/orders/records", &p); len(p.Records) != 2 {
		t.Errorf("without the registry there are %d records", len(p.Records))
	}
	open(t, console.Config{Kafka: c.KafkaOpts()}).fails(404, "NOT_FOUND", "GET", "/api/subjects", "")
}

// worker answers as a Connect worker, and notes what it was asked.
type worker struct {
	mu    sync.Mutex
	asked []string
}

func (w *worker) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.mu.Lock()
	w.asked = append(w.asked, strings.TrimSpace(r.Method+" "+r.URL.RequestURI()+" "+string(body)))
	w.mu.Unlock()
	if name, password, _ := r.BasicAuth(); name != "ada" || password != "tea" {
		out.WriteHeader(http.StatusUnauthorized)
		return
	}
	status := `{"name":"a/b","type":"source","connector":{"state":"RUNNING","worker_id":"w:1"},"tasks":[{"id":0,"state":"FAILED","worker_id":"w:1","trace":"it broke"}]}`
	info := `{"name":"a/b","type":"source","config":{"connector.class":"FileStreamSource","file":"x"},"tasks":[]}`
	switch r.Method + " " + r.URL.EscapedPath() {
	case "GET /connectors":
		fmt.Fprintf(out, `{"a/b":{"status":%s,"info":%s}}`, status, info)
	case "GET /connectors/a%2Fb":
		io.WriteString(out, info)
	case "GET /connectors/secret", "GET /connectors/secret/config":
		config := `{"connector.class":"Db","db.pass":"honey","ssl.key.password":"honey","basic.auth.user.info":"ada:honey","url":"jdbc:x://ada:honey@h/d?password=honey&a=b","api.token":"${file:/x:honey}","topics":"t"}`
		if strings.HasSuffix(r.URL.Path, "secret") {
			config = `{"name":"secret","config":` + config + `}`
		}
		io.WriteString(out, config)
	case "GET /connector-plugins/Db/config":
		io.WriteString(out, `[{"name":"db.pass","type":"PASSWORD"},{"name":"url","type":"STRING"}]`)
	case "GET /connectors/a%2Fb/status":
		io.WriteString(out, status)
	case "GET /connectors/a%2Fb/topics":
		io.WriteString(out, `{"a/b":{"topics":["t"]}}`)
	case "PUT /connectors/a%2Fb/config", "POST /connectors/a%2Fb/restart":
		io.WriteString(out, "{}")
	case "PUT /connectors/a%2Fb/pause":
		out.WriteHeader(http.StatusAccepted)
	case "GET /connector-plugins":
		io.WriteString(out, `[{"class":"FileStreamSource","type":"source","version":"1"}]`)
	case "PUT /connector-plugins/FileStreamSource/config/validate":
		io.WriteString(out, `{"name":"FileStreamSource","error_count":1,"configs":[]}`)
	default:
		out.WriteHeader(http.StatusNotFound)
		io.WriteString(out, `{"error_code":404,"message":"Connector none not found"}`)
	}
}

func TestConnectors(t *testing.T) {
	w := &worker{}
	server := httptest.NewServer(w)
	defer server.Close()
	c := kafkatest.Start(t)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Connect: []console.Service{
		{Name: "etl", URL: strings.Replace(server.URL, "//", "//ada:tea@", 1)}, {Name: "closed", URL: server.URL}}})
	type connector struct {
		Name, Type, Class, State string
		Tasks                    []struct{ State, Trace string }
		Topics                   []string
		Config                   map[string]string
	}
	var list struct{ Connectors []connector }
	if s.get("/api/connect/etl/connectors", &list); len(list.Connectors) != 1 || list.Connectors[0].State != "running" || list.Connectors[0].Tasks[0].Trace != "it broke" || list.Connectors[0].Class != "FileStreamSource" {
		t.Errorf("the connectors are %+v", list)
	}
	var one connector
	if s.get("/api/connect/etl/connectors/a%2Fb", &one); one.Config["connector.class"] != "FileStreamSource" ||
		one.Topics[0] != "t" || one.Tasks[0].State != "failed" {
		t.Errorf("the connector is %+v", one)
	}
	s.do("PUT", "/api/connect/etl/connectors/a%2Fb/config", `{"config": {"file": "y"}}`, nil)
	s.do("POST", "/api/connect/etl/connectors/a%2Fb/pause", "", nil)
	s.do("POST", "/api/connect/etl/connectors/a%2Fb/restart?failed=true", "", nil)
	s.do("POST", "/api/connect/etl/validate", `{"config": {"connector.class": "FileStreamSource"}}`, nil)
	s.do("GET", "/api/connect/etl/plugins", "", nil)
	s.fails(404, "WORKER_404", "DELETE", "/api/connect/etl/connectors/none", "")
	s.fails(404, "NOT_FOUND", "GET", "/api/connect/none/connectors", "")
	s.fails(502, "WORKER_401", "GET", "/api/connect/closed/connectors", "") // the console's own login; the browser must not ask for one
	s.fails(400, "INVALID_REQUEST", "POST", "/api/connect/etl/validate", `{"config": {}}`)

	// Users who may not change a connector do not see its passwords.
	looking := open(t, console.Config{Kafka: c.KafkaOpts(), ReadOnly: true, Connect: []console.Service{{Name: "etl", URL: strings.Replace(server.URL, "//", "//ada:tea@", 1)}}})
	for path, secrets := range map[string]int{"/api/connect/etl/connectors/secret": 1, "/api/connect/etl/connectors/secret/config": 6} {
		if _, all := s.send("GET", path, ""); strings.Count(all, "honey") != secrets {
			t.Errorf("an editor gets %s", all)
		}
		_, some := looking.send("GET", path, "")
		for _, want := range []string{`"db.pass":"[hidden]"`, `"ssl.key.password":"[hidden]"`, `"basic.auth.user.info":"[hidden]"`, `"url":"jdbc:x://[hidden]@h/d?[hidden]"`, `"api.token":"${file:/x:honey}"`, `"topics":"t"`} {
			if !strings.Contains(some, want) || strings.Count(some, "honey") != 1 {
				t.Errorf("a viewer gets %s, want %s", some, want)
			}
		}
	}
	asked := strings.Join(w.asked, "\n")
	for _, want := range []string{`PUT /connectors/a%2Fb/config {"file":"y"}`, "PUT /connectors/a%2Fb/pause", "POST /connectors/a%2Fb/restart?includeTasks=true&onlyFailed=true"} {
		if !strings.Contains(asked, want) {
			t.Errorf("the worker was not asked for %s, but\n%s", want, asked)
		}
	}
}

// What a viewer sees of connectors has no secrets: errors with addresses, headers, and the topic in which workers keep configurations.
func TestAViewerSeesNoSecretsOfConnectors(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := `{"name":"a","type":"sink","connector":{"state":"RUNNING"},"tasks":[{"id":0,"state":"FAILED","trace":"Post \"https://ada:honey@h/x?access_token=honey&a=b\": refused honeycomb"}]}`
		info := `{"name":"a","type":"sink","config":{"connector.class":"Http","http.api.url":"https://h/x?sig=honey&a=b","headers":"Authorization:Bearer honeycomb|A:b"}}`
		switch r.URL.Path {
		case "/connectors":
			fmt.Fprintf(w, `{"a":{"status":%s,"info":%s}}`, status, info)
		case "/connectors/a":
			io.WriteString(w, info)
		case "/connectors/a/status":
			io.WriteString(w, status)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer server.Close()
	c := kafkatest.Start(t)
	c.CreateTopic("configs", 1)
	records := map[string]string{"connector-a": `{"properties":{"password":"honey"}}`, "task-a-0": `{"properties":{"password":"honey"}}`, "session-key": `{"key":"honey"}`, "target-state-a": `{"state":"STARTED"}`}
	for key, value := range records {
		if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "configs", Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	config := console.Config{Kafka: c.KafkaOpts(), Connect: []console.Service{{Name: "etl", URL: server.URL}}}
	editor := open(t, config)
	config.ReadOnly = true
	viewer := open(t, config)
	for path, want := range map[string]string{
		"/api/connect/etl/connectors":   `https://[hidden]@h/[hidden]`,
		"/api/connect/etl/connectors/a": `"headers":"[hidden]","http.api.url":"https://h/[hidden]"`,
		"/api/topics/configs/records":   "STARTED",
	} {
		if status, all := editor.send("GET", path, ""); status != 200 || strings.Contains(all, "honey") != strings.HasSuffix(path, "/records") {
			t.Errorf("an editor gets %s: %d %s", path, status, all)
		}
		if status, some := viewer.send("GET", path, ""); status != 200 || strings.Contains(some, "honey") || !strings.Contains(some, want) {
			t.Errorf("a viewer gets %s: %d %s\nwant %s", path, status, some, want)
		}
	}
	var found page
	if viewer.get("/api/topics/configs/records?value=honey", &found); len(found.Records) != 0 {
		t.Errorf("a viewer finds %d records by their passwords", len(found.Records))
	}
}

func TestAccess(t *testing.T) {
	c := kafkatest.Start(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("super.users", "User:ANONYMOUS"))
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	entry := `{"acls": [{"principal": "User:ada", "operation": "READ", "permission": "ALLOW", "resourceType": "TOPIC", "resourceName": "orders", "patternType": "PREFIXED"}]}`
	s.do("POST", "/api/acls", entry, nil)
	var acls struct {
		ACLs []struct{ Principal, Host, Operation, PatternType string }
	}
	if s.get("/api/acls", &acls); len(acls.ACLs) != 1 || acls.ACLs[0].Principal != "User:ada" || acls.ACLs[0].Host != "*" || acls.ACLs[0].Operation != "READ" || acls.ACLs[0].PatternType != "PREFIXED" {
		t.Errorf("the entries are %+v", acls)
	}
	var deleted struct{ Deleted int }
	if s.do("DELETE", "/api/acls", entry, &deleted); deleted.Deleted != 1 {
		t.Errorf("%d entries were deleted", deleted.Deleted)
	}
	for _, wrong := range []string{`"operation": "ANY"`, `"operation": "LOOK"`, `"permission": "MAYBE"`, `"resourceType": "ANY"`, `"patternType": "MATCH"`} {
		key, _, _ := strings.Cut(wrong, ":")
		i := strings.Index(entry, key)
		rest := entry[i:]
		s.fails(400, "INVALID_REQUEST", "POST", "/api/acls", entry[:i]+wrong+rest[strings.IndexAny(rest, ",}"):])
	}

	s.do("PUT", "/api/users/ada", `{"password": "honey"}`, nil)
	var users struct {
		Users []struct {
			Name       string
			Mechanisms []string
		}
	}
	if s.get("/api/users", &users); len(users.Users) != 1 || len(users.Users[0].Mechanisms) != 2 {
		t.Errorf("the users are %+v", users)
	}
	s.fails(400, "INVALID_REQUEST", "PUT", "/api/users/ada", `{"password": ""}`)
	s.do("DELETE", "/api/users/ada", "", nil)
	s.fails(404, "RESOURCE_NOT_FOUND", "DELETE", "/api/users/ada", "")

	s.do("PUT", "/api/quotas", `{"entity": [{"type": "user", "name": null}], "values": {"producer_byte_rate": 1024}}`, nil)
	var quotas struct {
		Quotas []struct {
			Entity []struct {
				Type string
				Name *string
			}
			Values map[string]float64
		}
	}
	if s.get("/api/quotas", &quotas); len(quotas.Quotas) != 1 || quotas.Quotas[0].Entity[0].Name != nil || quotas.Quotas[0].Values["producer_byte_rate"] != 1024 {
		t.Errorf("the quotas are %+v", quotas)
	}
	s.do("PUT", "/api/quotas", `{"entity": [{"type": "user", "name": null}], "values": {"producer_byte_rate": null}}`, nil)
	if s.get("/api/quotas", &quotas); len(quotas.Quotas) != 0 {
		t.Errorf("after a removal the quotas are %+v", quotas)
	}
	s.fails(400, "INVALID_REQUEST", "PUT", "/api/quotas", `{"entity": [{"type": "cat", "name": "x"}], "values": {"producer_byte_rate": 1}}`)
}

// A login that may do nothing sees an empty cluster, and the reasons.
func TestALoginWithoutPermissions(t *testing.T) {
	c := kafkatest.Start(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), kafkatest.Property("super.users", "User:ada"))
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	var cluster struct {
		Brokers []struct {
			Size *int64
			Dirs []any
		}
		Topics int
	}
	if s.get("/api/cluster", &cluster); len(cluster.Brokers) != 1 || cluster.Brokers[0].Size != nil || cluster.Topics != 0 {
		t.Errorf("the cluster is %+v", cluster)
	}
	s.do("GET", "/api/topics", "", nil)
	s.do("GET", "/api/groups", "", nil)
	s.fails(403, "TOPIC_AUTHORIZATION_FAILED", "GET", "/api/topics/t/records", "")
	s.fails(403, "TOPIC_AUTHORIZATION_FAILED", "POST", "/api/topics/t/records", `{"value": "x"}`)
	s.fails(403, "TOPIC_AUTHORIZATION_FAILED", "POST", "/api/topics", `{"name": "t"}`)
	s.fails(403, "CLUSTER_AUTHORIZATION_FAILED", "GET", "/api/acls", "")
	s.fails(403, "CLUSTER_AUTHORIZATION_FAILED", "GET", "/api/quotas", "")
}

// Replicas move, and leaders go back to where they belong.
func TestMoves(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	s.do("POST", "/api/topics", `{"name": "t", "partitions": 1, "replicas": 2}`, nil)
	replicas := func() []int32 {
		var one topic
		s.get("/api/topics/t", &one)
		return one.PartitionList[0].Replicas
	}
	before := replicas()
	third := 6 - before[0] - before[1]
	var answer struct {
		Accepted, Elected int
		Failed            []struct{ Code string }
	}
	s.do("POST", "/api/reassignments", fmt.Sprintf(`{"partitions": [{"topic": "t", "partition": 0, "replicas": [%d, %d]}, {"topic": "none", "partition": 0, "replicas": [1]}]}`, third, before[0]), &answer)
	if answer.Accepted != 1 || len(answer.Failed) != 1 || answer.Failed[0].Code != "UNKNOWN_TOPIC_OR_PARTITION" {
		t.Errorf("the moves are %+v", answer)
	}
	testrun.Await(t, time.Minute, "the move", func() bool { return slices.Equal(replicas(), []int32{third, before[0]}) })
	var moves struct{ Reassignments []any }
	if s.get("/api/reassignments", &moves); len(moves.Reassignments) != 0 {
		t.Errorf("still on the move: %v", moves)
	}
	s.do("DELETE", "/api/reassignments", `{}`, &answer)
	s.do("POST", "/api/elections", `{}`, &answer)
	if len(answer.Failed) > 0 {
		t.Errorf("the elections are %+v", answer)
	}
	s.fails(404, "UNKNOWN_TOPIC_OR_PARTITION", "POST", "/api/elections", `{"topics": [{"topic": "none"}]}`)
}

func TestAnInvalidAddressIsRefusedWithoutItsPassword(t *testing.T) {
	_, err := console.New(console.Config{Kafka: kafkatest.Start(t).KafkaOpts(),
		Connect: []console.Service{{Name: "etl", URL: "http://ada:wild honey@127.0.0.1:1"}}})
	if err == nil || strings.Contains(err.Error(), "honey") || !strings.Contains(err.Error(), "127.0.0.1:1") {
		t.Error(err)
	}
}
