package console_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestADrainedBrokerIsShownAndGetsNoReplica(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3), kafkatest.Property("default.replication.factor", "1"))
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "")
	s.by("admin", "POST /api/brokers/3/drain", "", 200)
	s.by("admin", "GET /api/cluster", "", 200, `"activity":"drained"`)
	s.by("admin", "POST /api/topics", `{"name": "t", "partitions": 2, "replicas": 1}`, 200)
	const plan = `{"partitions": [{"topic": "t", "partition": 0, "replicas": [1, 2]}, {"topic": "t", "partition": 1, "replicas": [1, 3]}]}`
	s.by("admin", "POST /api/preview/reassignments", plan, 400, "Broker 3 is drained")
	s.by("admin", "POST /api/reassignments", plan, 200, `"applied":[{"topic":"t","partitions":[0]}]`, `"partition":1`)
}

func TestAReassignmentOfThisControllerIsByHand(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Brokers(3), kafkatest.Controllers(1), kafkatest.Property("default.replication.factor", "1"))
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	s.do("POST", "/api/topics", `{"name": "t", "partitions": 1, "replicas": 1}`, nil)
	var cluster struct{ Brokers []struct{ ID, Replicas int } }
	s.get("/api/cluster", &cluster)
	target := cluster.Brokers[2].ID
	if cluster.Brokers[2].Replicas > 0 {
		target = cluster.Brokers[1].ID
	}
	c.StopNode(target) // so that the move lasts
	s.do("POST", "/api/reassignments", fmt.Sprintf(`{"partitions": [{"topic": "t", "partition": 0, "replicas": [%d]}]}`, target), nil)
	awaitText(s, "/api/reassignments", `"why":"reassigned by hand"`)
}

func TestChangesDoWhatTheirUserMeansOrSayWhatTheyDid(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("super.users", "User:ANONYMOUS"))
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}}, "role.a.users=ada\nrole.a.manage=subject:money\n")
	by := func(request, body string, status int, texts ...string) string {
		t.Helper()
		return s.by("admin", request, body, status, texts...)
	}

	const quota = `{"entity": [{"type": "user", "name": "User:%s"}], "values": {"producer_byte_rate": %s}}`
	by("PUT /api/quotas", fmt.Sprintf(quota, "bob", "4096"), 200)
	by("GET /api/quotas", "", 200, `"name":"bob"`)
	literal := kadm.ClientQuotaEntity{{Type: "user", Name: new("User:cy")}}
	if err := access.AlterQuotas(t.Context(), c.Client(), literal, []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1}}, false); err != nil {
		t.Fatal(err)
	}
	if by("PUT /api/quotas", fmt.Sprintf(quota, "cy", "null"), 200); strings.Contains(by("GET /api/quotas", "", 200), "cy") {
		t.Error("a quota that is stored with the prefix cannot be removed")
	}
	s.fails(400, "INVALID_REQUEST", "PUT", "/api/users/a:b", `{"password": "tea"}`, "If-None-Match", "*", "Authorization", basicLogin("admin"))

	const entry = `{"principal": "User:%s", "host": %q, "operation": "READ", "permission": "ALLOW", "resourceType": "TOPIC", "resourceName": "t",
		"patternType": "LITERAL"%s}`
	by("POST /api/acls", `{"acls": [`+fmt.Sprintf(entry, "ann", "10.0.0.0/33", "")+","+fmt.Sprintf(entry, "bob", "*", "")+"]}", 400,
		"applied in part: these ACLs were created: `allow User:bob read topic:t`", "is not a network")
	stored := access.Rule{Resource: access.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: "t", Pattern: kmsg.ACLResourcePatternTypeLiteral},
		Principal: "User:cy", Host: "10.0.0.0/8", Operation: kmsg.ACLOperationRead, Permission: kmsg.ACLPermissionTypeAllow, Inactive: true}
	if err := access.AddRules(t.Context(), c.Client(), []access.Rule{stored}); err != nil {
		t.Fatal(err)
	}
	by("POST /api/acls", `{"acls": [`+fmt.Sprintf(entry, "cy", stored.Host, `, "inactive": true`)+"]}", 400, "would activate it")
	if list := by("GET /api/acls", "", 200); strings.Count(list, `"inactive":true`) != 1 {
		t.Errorf("the ACLs are %s", list)
	}
	by("POST /api/acls", `{"acls": [`+fmt.Sprintf(entry, "cy", stored.Host, "")+"]}", 200)
	if list := by("GET /api/acls", "", 200); strings.Contains(list, "inactive") {
		t.Errorf("after the activation, the ACLs are %s", list)
	}

	by("POST /api/topics", `{"name": "t", "configs": {"retention.ms": "0"}}`, 200, "retention.ms=0 deletes records")
	c.CreateTopic("orders", 1)
	produce(t, c.Client(), &kgo.Record{Topic: "orders"})
	commit(t, c, "g", "orders", 0)
	by("POST /api/preview/groups/g/reset", fmt.Sprintf(`{"to": "time", "value": %d}`, time.Now().Add(time.Hour).UnixMilli()), 200, `"after":1`, `"end":1`)
	by("POST /api/links", fmt.Sprintf(`{"name": "l", "config": {"bootstrap.servers": %q}, "dryRun": true}`, kafkatest.Start(t).Addrs()[0]), 200,
		"names no topics")

	const money = `{"schema": "{\"type\":\"record\",\"name\":\"Money\",\"fields\":[]}"}`
	by("POST /api/subjects/money/versions", money, 200)
	by("POST /api/subjects/money/check", `{"schema": "{"}`, 400, "REGISTRY_42201")
	by("POST /api/subjects/bill/versions", `{"schema": "{\"type\":\"array\",\"items\":\"Money\"}",
		"references": [{"name": "Money", "subject": "money", "version": 1}]}`, 200)
	for _, path := range []string{"money", "money/versions/1", "money?permanent=true"} {
		by("DELETE /api/subjects/"+path, "", 400, "referenced by version 1 of bill")
	}
	if answer := s.by("ada", "DELETE /api/subjects/money", "", 400, "may not see"); strings.Contains(answer, "bill") {
		t.Errorf("a user without a right on the other subject gets %s", answer)
	}
	by("DELETE /api/subjects/bill", "", 200)
	by("DELETE /api/subjects/money?permanent=true", "", 400, "applied in part: the schemas were soft-deleted")
}

func TestAResetThatIsRefusedForOneTopicNamesTheOther(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	c.CreateTopic("closed", 1)
	c.CreateTopic("open", 2)
	commitStart(t, c, "g", "closed", "open")
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "")
	s.by("admin", "POST /api/acls", `{"acls": [{"principal": "User:ANONYMOUS", "operation": "DESCRIBE", "permission": "ALLOW", "resourceType": "TOPIC",
		"resourceName": "closed", "patternType": "LITERAL"}]}`, 200)
	s.by("admin", "POST /api/groups/g/reset", `{"to": "latest"}`, 403, "applied in part: the offsets of open [0 1] were reset")
}

func TestWhatIsCutOrUncommittedIsMarked(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	writer := c.Client(kgo.TransactionalID("x"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		if err := writer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produce(t, writer, &kgo.Record{Topic: "t", Value: fmt.Append(nil, "kept ", end)})
		if err := writer.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
	s := openGuarded(t, console.Config{Kafka: c.KafkaOpts()}, "")
	awaitText(open(t, console.Config{Kafka: c.KafkaOpts()}), "/api/topics/t/records", "kept true")
	var all struct{ ID string }
	if err := json.Unmarshal([]byte(s.by("admin", "POST /api/topics/t/export?isolation=read_uncommitted", `{"format": "csv"}`, 200)), &all); err != nil {
		t.Fatal(err)
	}
	s.by("admin", "GET /api/transfers/"+all.ID+"/file", "", 200, "\ufeffpartition,offset,time,key,value,headers,committed\n0,0,",
		",kept false,,false\n", ",kept true,,true")

	headers := []kgo.RecordHeader{{Key: "large", Value: bytes.Repeat([]byte("x"), 90_000)}, {Key: "a"}, {Key: "b"}}
	produce(t, c.Client(), &kgo.Record{Topic: "t", Value: []byte{0xff}, Headers: headers})
	s.by("admin", "GET /api/topics/t/records?header=large", "", 200, `"headersOmitted":2`)
	file := s.by("admin", "GET "+s.export("admin", "t", `{}`)+"/file", "", 200, `"key":null,"value":"kept true"}`, `"valueBase64":"/w==","key":null}`)
	if strings.Contains(file, "kept false") {
		t.Error("the JSON lines have an aborted record")
	}
}
