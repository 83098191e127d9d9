package cli_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/console"
	"github.com/millrace-io/millrace/internal/client/access"
	"github.com/millrace-io/millrace/internal/client/configs"
	"github.com/millrace-io/millrace/internal/client/groups"
	"github.com/millrace-io/millrace/internal/client/moves"
	"github.com/millrace-io/millrace/internal/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/restproxy"
)

// operations has each operation as the command, Kafka's script, the console and the REST proxy take it, and the state after it. The
// proxy has no resets and deletes no groups, so it leaves these to the command.
var operations = []struct {
	command, script, console, proxy string
	refused                         bool
	state                           string
}{
	{"topic create t -p 2 --config retention.ms=x", "topics --create --topic t --partitions 2 --config retention.ms=x",
		`POST topics {"name":"t","partitions":2,"configs":{"retention.ms":"x"}}`,
		`POST topics {"topic_name":"t","partitions_count":2,"configs":[{"name":"retention.ms","value":"x"}]}`, true, "g=4"},
	{"topic create t -p 2 --config retention.ms=5", "topics --create --topic t --partitions 2 --config retention.ms=5",
		`POST topics {"name":"t","partitions":2,"configs":{"retention.ms":"5"}}`,
		`POST topics {"topic_name":"t","partitions_count":2,"configs":[{"name":"retention.ms","value":"5"}]}`, false, "t/2 retention.ms=5 g=4"},
	{"topic create t", "topics --create --topic t", `POST topics {"name":"t"}`, `POST topics {"topic_name":"t"}`, true, "t/2 retention.ms=5 g=4"},
	{"config set topic t retention.ms=7", "configs --alter --topic t --add-config retention.ms=7",
		`PATCH topics/t/configs {"set":{"retention.ms":"7"}}`, `PUT topics/t/configs/retention.ms {"value":"7"}`, false, "t/2 retention.ms=7 g=4"},
	{"config set topic t retention.ms=x", "configs --alter --topic t --add-config retention.ms=x",
		`PATCH topics/t/configs {"set":{"retention.ms":"x"}}`, `PUT topics/t/configs/retention.ms {"value":"x"}`, true, "t/2 retention.ms=7 g=4"},
	{"config delete topic t retention.ms", "configs --alter --topic t --delete-config retention.ms",
		`PATCH topics/t/configs {"reset":["retention.ms"]}`, "DELETE topics/t/configs/retention.ms", false, "t/2 g=4"},
	{"topic alter t --partitions 3", "topics --alter --topic t --partitions 3",
		`POST topics/t/partitions {"total":3}`, `PATCH topics/t {"partitions_count":3}`, false, "t/3 g=4"},
	{"topic alter t --partitions 1", "topics --alter --topic t --partitions 1",
		`POST topics/t/partitions {"total":1}`, `PATCH topics/t {"partitions_count":1}`, true, "t/3 g=4"},
	{"topic delete t", "topics --delete --topic t", "DELETE topics/t", "DELETE topics/t", false, "g=4"},
	{"topic delete t", "topics --delete --topic t", "DELETE topics/t", "DELETE topics/t", true, "g=4"},

	{"acl allow a read topic:x", "acls --add " + scriptRule, "POST acls " + consoleRule,
		`POST acls {"principal":"User:a","host":"*","operation":"READ","permission":"ALLOW","resource_type":"TOPIC","resource_name":"x",` +
			`"pattern_type":"LITERAL"}`, false, "g=4 allow User:a read topic:x"},
	{"acl remove a read topic:x", "acls --remove --force " + scriptRule, "DELETE acls " + consoleRule,
		"DELETE acls?principal=User:a&operation=READ&permission=ALLOW&resource_type=TOPIC&pattern_type=LITERAL", false, "g=4"},

	{commandReset + "--shift 2", scriptReset + "--shift-by 2", consoleReset + `"shift","value":2}`, "", false, "g=6"},
	{commandReset + "--shift 9223372036854775807", scriptReset + "--shift-by 9223372036854775807",
		consoleReset + `"shift","value":9223372036854775807}`, "", false, "g=9"},
	{commandReset + "--to earliest", scriptReset + "--to-earliest", consoleReset + `"earliest"}`, "", false, "g=0"},
	{commandReset + "--to 99", scriptReset + "--to-offset 99", consoleReset + `"offset","value":99}`, "", false, "g=9"},
	{commandReset + "--to 1969-12-31T23:59:59.999Z", scriptReset + "--to-datetime 1970-01-01T00:00:00.000",
		consoleReset + `"time","value":-1}`, "", false, "g=0"},
	{commandReset + "--to 2200-01-01", scriptReset + "--to-datetime 2200-01-01T00:00:00.000",
		consoleReset + `"time","value":7258118400000}`, "", false, "g=9"},
	{"group delete g", "consumer-groups --timeout 60000 --delete --group g", "DELETE groups/g", "", false, ""},
}

const (
	scriptRule  = "--allow-principal User:a --operation Read --topic x"
	consoleRule = `{"acls":[{"principal":"User:a","operation":"READ","permission":"ALLOW","resourceType":"TOPIC","resourceName":"x",` +
		`"patternType":"LITERAL"}]}`
	commandReset = "group reset g --execute "
	scriptReset  = "consumer-groups --timeout 60000 --reset-offsets --group g --all-topics --execute "
	consoleReset = `POST groups/g/reset {"to":`
)

func TestFrontEndsAgree(t *testing.T) {
	t.Parallel()
	for _, frontEnd := range []string{"command", "script", "console", "proxy"} {
		t.Run(frontEnd, func(t *testing.T) {
			s := newShell(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
				kafkatest.Property("super.users", "User:ANONYMOUS"))
			s.cluster.CreateTopic("log", 1)
			s.run(strings.Repeat("record\n", 9), "produce", "log")
			s.run("", "group", "reset", "g", "log", "--to", "4", "--execute", "-o", "json")
			client := s.cluster.Client()
			meta, metaErr := kadm.NewClient(client).BrokerMetadata(t.Context())
			pages, consoleErr := console.New(console.Config{Kafka: s.cluster.KafkaOpts()})
			proxy, proxyErr := restproxy.New(restproxy.Config{Kafka: s.cluster.KafkaOpts()})
			if err := errors.Join(metaErr, consoleErr, proxyErr); err != nil {
				t.Fatal(err)
			}
			defer pages.Close()
			defer proxy.Close()
			for _, o := range operations {
				var code int
				var out, errOut string
				switch {
				case frontEnd == "script":
					words := strings.Fields(o.script + " --bootstrap-server " + s.cluster.Addrs()[0])
					code, out, errOut = s.tool("", "kafka-"+words[0], words[1:]...)
				case frontEnd == "console":
					code, out = overHTTP(pages.Handler(), "/api/", o.console)
				case frontEnd == "proxy" && o.proxy != "":
					code, out = overHTTP(proxy.Handler(), "/v3/clusters/"+meta.Cluster+"/", o.proxy)
				default:
					code, out, errOut = s.try("", strings.Fields(o.command)...)
				}
				if refused := code != 0; refused != o.refused {
					t.Fatalf("%s: code %d: %s%s", o.command, code, out, errOut)
				}
				s.agree()
				if got := stateOf(t, client); got != o.state {
					t.Fatalf("%s: the state is %q, want %q", o.command, got, o.state)
				}
			}
		})
	}
}

// overHTTP sends "METHOD PATH BODY". The code is 0 after a success.
func overHTTP(to http.Handler, base, line string) (code int, body string) {
	words := append(strings.Fields(line), "")
	request, response := httptest.NewRequest(words[0], "http://localhost"+base+words[1], strings.NewReader(words[2])), httptest.NewRecorder()
	request.Header.Set("Content-Type", "application/json")
	if to.ServeHTTP(response, request); response.Code >= 300 {
		code = response.Code
	}
	return code, response.Body.String()
}

// stateOf describes the topic t, the offset of the group g, and the rules.
func stateOf(t *testing.T, client *kgo.Client) string {
	t.Helper()
	_, replicas, topicErr := moves.Current(t.Context(), client, "t")
	settings, settingsErr := configs.Query{Kind: configs.Topic}.Describe(t.Context(), client, "t")
	rules, rulesErr := access.Rules(t.Context(), client, nil)
	g := &groups.Group{Name: "g", Type: groups.Classic}
	groups.FetchOffsets(t.Context(), client, g)
	if err := errors.Join(topicErr, settingsErr, rulesErr, g.OffsetsErr); err != nil {
		t.Fatal(err)
	}
	var state []string
	if len(replicas) > 0 {
		state = append(state, fmt.Sprint("t/", len(replicas)))
	}
	for _, e := range settings["t"].Entries {
		if e.Source == kmsg.ConfigSourceDynamicTopicConfig {
			state = append(state, e.Name+"="+*e.Value)
		}
	}
	for _, tp := range g.Committed() {
		state = append(state, fmt.Sprint("g=", *g.Offsets[tp].At))
	}
	for _, r := range rules {
		state = append(state, r.String())
	}
	return strings.Join(state, " ")
}

func TestTheProxyListsAReassignment(t *testing.T) {
	t.Parallel()
	s := newShell(t, kafkatest.Brokers(2), kafkatest.Controllers(1), kafkatest.Property("balance.mode", "off"))
	s.run("", "topic", "create", "t", "--assignment", "1")
	s.cluster.StopNode(2) // so the move does not end
	client := s.cluster.Client()
	refused, assignErr := moves.Assign(t.Context(), client, moves.Replicas{{Topic: "t"}: {2}}, true)
	meta, metaErr := kadm.NewClient(client).BrokerMetadata(t.Context())
	proxy, proxyErr := restproxy.New(restproxy.Config{Kafka: s.cluster.KafkaOpts()})
	if err := errors.Join(refused.Err(), assignErr, metaErr, proxyErr); err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()
	_, body := overHTTP(proxy.Handler(), "/v3/clusters/"+meta.Cluster, "GET /topics/-/partitions/-/reassignment")
	if !strings.Contains(body, `"adding_replicas":[2],"removing_replicas":[1]`) {
		t.Errorf("the list is %s", body)
	}
}

func TestTheConsoleRefusesAReassignmentWithoutTheRight(t *testing.T) {
	s := newShell(t, kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
	s.cluster.CreateTopic("t", 1)
	s.run("", "acl", "allow", "*", "cluster-action,describe", "cluster")
	pages, err := console.New(console.Config{Kafka: s.cluster.KafkaOpts()})
	if err != nil {
		t.Fatal(err)
	}
	defer pages.Close()
	testrun.Await(t, time.Minute, "the answer 403", func() bool {
		code, _ := overHTTP(pages.Handler(), "/api/", `POST reassignments {"partitions":[{"topic":"t","partition":0,"replicas":[1]}]}`)
		return code == http.StatusForbidden
	})
}
