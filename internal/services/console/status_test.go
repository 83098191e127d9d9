package console_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/store"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// awaitText waits until the response to a GET request has a text, and returns it.
func awaitText(s *site, path, text string) string {
	s.t.Helper()
	return string(await(s, path, func(answer json.RawMessage) bool { return strings.Contains(string(answer), text) }))
}

// joinAsWorker gives the cluster a group of Connect workers, without which the overview asks no worker.
func joinAsWorker(t *testing.T, c *kafkatest.Cluster) {
	t.Helper()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = "workers", "connect", 300_000, 300_000
	join.InstanceID, join.Protocols = new("one"), []kmsg.JoinGroupRequestProtocol{{Name: "default"}}
	if _, err := join.RequestWith(t.Context(), c.Client()); err != nil {
		t.Fatal(err)
	}
}

func TestTheStatusOfASinkIsTrue(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	cfg := console.Config{Kafka: c.KafkaOpts(), Connect: startWorker(t, c)}
	admin := open(t, cfg)
	create := func(t *testing.T, name string, settings ...string) (*site, string) {
		config := connect.Config{}.With("connector.class", "FileStreamSink", "file", filepath.Join(t.TempDir(), "out"), "errors.restart", "none",
			"value.converter", "JsonConverter")
		body, _ := json.Marshal(map[string]map[string]string{"config": config.With(settings...).Map()})
		own, path := &site{t, admin.url, admin.Console}, "/api/connect/w/connectors/"+name
		own.do("PUT", path+"/config", string(body), nil)
		return own, path
	}
	bad := func(topic string) *kgo.Record { return &kgo.Record{Topic: topic, Value: []byte("no JSON")} }
	t.Run("without its topic", func(t *testing.T) {
		s, path := create(t, "waits", "topics", "ordres,later")
		if answer := awaitText(s, path+"/explain", "It waits for a topic"); !strings.Contains(answer, "There is no topic ordres, later.") {
			t.Errorf("the explanation is %s", answer)
		}
		c.CreateTopic("later", 1)
		if answer := awaitText(s, path+"/explain", "It runs"); !strings.Contains(answer, "There is no topic ordres, so") {
			t.Errorf("with one of its topics, the explanation is %s", answer)
		}
		s, path = create(t, "matches", "topics.regex", "none.*")
		awaitText(s, path+"/explain", "matches topics.regex")
	})
	t.Run("after two skips", func(t *testing.T) {
		c.CreateTopic("lines", 1)
		produce(t, c.Client(), bad("lines"), bad("lines"))
		s, path := create(t, "skips", "topics", "lines")
		for offset := range 2 {
			awaitText(s, path+"/skip", fmt.Sprintf(`"offset":%d`, offset))
			s.do("POST", path+"/skip", fmt.Sprintf(`{"topic": "lines", "partition": 0, "offset": %d}`, offset), nil)
		}
		awaitText(s, path+"/explain", "Task 0 has skipped 2 records, as a user has requested")
	})
	t.Run("after a replay", func(t *testing.T) {
		c.CreateTopic("events", 1)
		c.CreateTopic("repaired", 1)
		produce(t, c.Client(), bad("events"), bad("events"))
		s, path := create(t, "tolerates", "topics", "events", "errors.tolerance", "all", "errors.deadletterqueue.topic.name", "dead",
			"errors.deadletterqueue.topic.replication.factor", "1")
		awaitText(s, path+"/replay", `"records":2,"pending":2`)
		s.fails(400, "WORKER_400", "POST", path+"/replay", `{"topic": "re paired"}`)
		s.do("POST", path+"/replay", `{"topic": "repaired "}`, nil)
		awaitText(s, path+"/replay", `"records":2,"pending":0`)
	})
	openGuarded(t, cfg, "role.a.users=ada\nrole.a.view=connector:*\n").by("ada", "GET /api/connect/w/connectors/tolerates/replay", "", 403)
}

// Apache Kafka's worker stores any offset.
func TestASinksOffsetBeyondTheEndReachesNoWorker(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	produce(t, c.Client(), &kgo.Record{Topic: "t"})
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"type":"sink","config":{}}`) }))
	defer worker.Close()
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Connect: []console.Service{{Name: "w", URL: worker.URL}}}, "")
	for offset, status := range map[string]int{"1": 200, "2": 400, `\"2\"`: 400} {
		s.by("admin", "PATCH /api/connect/w/connectors/c/offsets",
			`{"of": "{\"kafka_topic\":\"t\",\"kafka_partition\":0}", "offset": "{\"kafka_offset\":`+offset+`}"}`, status)
	}
}

func TestTheOverviewLeavesSkippedRecordsToTheWorker(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	worker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/findings" { // its finding was dismissed
			io.WriteString(w, `{"findings":[]}`)
			return
		}
		io.WriteString(w, `{"replayed":{"status":{"connector":{"state":"RUNNING"},"tasks":[{"state":"RUNNING","trace":"skipped 12 records, why"}]}},
			"db":{"status":{"connector":{"state":"RUNNING"},"tasks":[{"state":"FAILED","trace":"cannot connect:\n\tpassword authentication failed"}]}}}`)
	}))
	defer worker.Close()
	joinAsWorker(t, c)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Connect: []console.Service{{Name: "w", URL: worker.URL}}})
	if got := awaitFinding(s, "cannot connect: password authentication failed"); strings.Contains(got, "replayed") {
		t.Errorf("the findings are\n%s", got)
	}
}

func TestTheBackupPageSaysWhetherTheBackupRuns(t *testing.T) {
	t.Parallel()
	c, dir := kafkatest.Start(t), t.TempDir()
	to, err := store.Open(dir)
	if err == nil {
		err = backup.Run(t.Context(), backup.Options{Client: c.KafkaOpts(), Store: to, Once: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	state := func(want string) {
		t.Helper()
		await(open(t, console.Config{Kafka: c.KafkaOpts(), Backup: dir}), "/api/backup", func(b struct{ State json.RawMessage }) bool {
			return string(b.State) == want
		})
	}
	state("null")
	r := reporter.New(reporter.Config{Service: finding.BackupKind + "/" + to.String()})
	r.Enrol()
	r.Start(c.KafkaOpts())
	defer r.Stop(nil)
	state(`"reporting"`)
	r.Stop(nil)
	state(`"stopped"`)
}

func TestWhatAUserMayNotSeeOfABrokerIsUnknown(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	cluster := access.Resource{Kind: kmsg.ACLResourceTypeCluster, Name: access.ClusterName, Pattern: kmsg.ACLResourcePatternTypeLiteral}
	rule := access.Rule{Resource: cluster, Principal: "User:ANONYMOUS", Host: "*", Operation: kmsg.ACLOperationClusterAction,
		Permission: kmsg.ACLPermissionTypeAllow} // for the node itself
	if err := access.AddRules(t.Context(), c.Client(), []access.Rule{rule}); err != nil {
		t.Fatal(err)
	}
	var v struct {
		Brokers []struct {
			Controller *bool
			DirsHidden bool
		}
	}
	if open(t, console.Config{Kafka: c.KafkaOpts()}).get("/api/cluster", &v); v.Brokers[0].Controller != nil || !v.Brokers[0].DirsHidden {
		t.Errorf("the broker is %+v", v.Brokers[0])
	}
}
