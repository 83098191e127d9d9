package cli_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// operation is one step as the command, Kafka's script, the console and the REST proxy take it, and the state after it. A front end
// that lacks it leaves it to the command.
type operation struct {
	command, script, console, proxy string
	outcome
	state string
}

// outcome is the same in all front ends and in a dry run.
type outcome struct {
	refused bool
	says    string // a part of the reason, a warning or a mark, in the command and the console
	awaited bool   // an earlier step takes effect by itself
}

func success(says string) outcome { return outcome{says: says} }
func refusal(says string) outcome { return outcome{refused: true, says: says} }
func soon(says string) outcome    { return outcome{says: says, awaited: true} }

// operations has a row for each command that changes something; TestEveryCommandIsEven demands it. Those with scripts come first.
var operations = []operation{
	{"topic create t -p 2 --config retention.ms=x", "topics --create --topic t --partitions 2 --config retention.ms=x",
		`POST topics {"name":"t","partitions":2,"configs":{"retention.ms":"x"}}`,
		`POST topics {"topic_name":"t","partitions_count":2,"configs":[{"name":"retention.ms","value":"x"}]}`,
		refusal("retention.ms"), "g=4"},
	{"topic create t -p 2 --config retention.ms=5", "topics --create --topic t --partitions 2 --config retention.ms=5",
		`POST topics {"name":"t","partitions":2,"configs":{"retention.ms":"5"}}`,
		`POST topics {"topic_name":"t","partitions_count":2,"configs":[{"name":"retention.ms","value":"5"}]}`,
		success(""), "t/2 retention.ms=5 g=4"},
	{"topic create t", "topics --create --topic t", `POST topics {"name":"t"}`, `POST topics {"topic_name":"t"}`,
		refusal("already exists"), "t/2 retention.ms=5 g=4"},
	{"config set topic t retention.ms=7", "configs --alter --topic t --add-config retention.ms=7",
		`PATCH topics/t/configs {"set":{"retention.ms":"7"}}`, `PUT topics/t/configs/retention.ms {"value":"7"}`,
		success(""), "t/2 retention.ms=7 g=4"},
	{"config set topic t retention.ms=x", "configs --alter --topic t --add-config retention.ms=x",
		`PATCH topics/t/configs {"set":{"retention.ms":"x"}}`, `PUT topics/t/configs/retention.ms {"value":"x"}`,
		refusal("retention.ms"), "t/2 retention.ms=7 g=4"},
	{"config delete topic t retention.ms", "configs --alter --topic t --delete-config retention.ms",
		`PATCH topics/t/configs {"reset":["retention.ms"]}`, "DELETE topics/t/configs/retention.ms", success(""), "t/2 g=4"},
	{"topic alter t --partitions 3", "topics --alter --topic t --partitions 3",
		`POST topics/t/partitions {"total":3}`, `PATCH topics/t {"partitions_count":3}`, success(""), "t/3 g=4"},
	{"topic alter t --partitions 1", "topics --alter --topic t --partitions 1",
		`POST topics/t/partitions {"total":1}`, `PATCH topics/t {"partitions_count":1}`, refusal(""), "t/3 g=4"},
	{"topic delete t", "topics --delete --topic t", "DELETE topics/t", "DELETE topics/t", success(""), "g=4"},
	{"topic delete t", "topics --delete --topic t", "DELETE topics/t", "DELETE topics/t", refusal(""), "g=4"},

	{"acl allow a read topic:x", "acls --add " + scriptRule, "POST acls " + consoleRule,
		`POST acls {"principal":"User:a","host":"*","operation":"READ","permission":"ALLOW","resource_type":"TOPIC","resource_name":"x",` +
			`"pattern_type":"LITERAL"}`, success(""), "g=4 allow User:a read topic:x"},
	{"acl remove a read topic:x", "acls --remove --force " + scriptRule, "DELETE acls " + consoleRule,
		"DELETE acls?principal=User:a&operation=READ&permission=ALLOW&resource_type=TOPIC&pattern_type=LITERAL", success(""), "g=4"},

	{commandReset + "--shift 2", scriptReset + "--shift-by 2", consoleReset + `"shift","value":2}`, "", success(""), "g=6"},
	{commandReset + "--shift 9223372036854775807", scriptReset + "--shift-by 9223372036854775807",
		consoleReset + `"shift","value":9223372036854775807}`, "", success(""), "g=9"},
	{commandReset + "--to earliest", scriptReset + "--to-earliest", consoleReset + `"earliest"}`, "", success(""), "g=0"},
	{commandReset + "--to 99", scriptReset + "--to-offset 99", consoleReset + `"offset","value":99}`, "", refusal("beyond the end"), "g=0"},
	{commandReset + "--to 9", scriptReset + "--to-offset 9", consoleReset + `"offset","value":9}`, "", success(""), "g=9"},
	{commandReset + "--to 1969-12-31T23:59:59.999Z", scriptReset + "--to-datetime 1970-01-01T00:00:00.000",
		consoleReset + `"time","value":-1}`, "", success(""), "g=0"},
	{commandReset + "--to 2200-01-01", scriptReset + "--to-datetime 2200-01-01T00:00:00.000",
		consoleReset + `"time","value":7258118400000}`, "", success(""), "g=9"},
	{"group delete g", "consumer-groups --timeout 60000 --delete --group g", "DELETE groups/g", "", success(""), ""},

	{"group delete g", "", "DELETE groups/g", "", refusal(""), ""},
	{"acl allow User: read topic:x", "",
		`POST acls {"acls":[{"principal":"User:","operation":"READ","permission":"ALLOW",` +
			`"resourceType":"TOPIC","resourceName":"x","patternType":"LITERAL"}]}`, "", refusal("type:name"), ""},
	{"acl deny a read topic:x", "", "POST acls " + strings.Replace(consoleRule, "ALLOW", "DENY", 1), "",
		success(""), "deny User:a read topic:x"},
	{"acl remove a read topic:x", "", "", "", success(""), ""},
	{"acl remove a read topic:x", "", "", "", refusal("no such entry"), ""},
	{"user add u", "", `PUT users/u {"password":"p"}`, "", success(""), "user:u"},
	{"user remove u", "", "DELETE users/u", "", success(""), ""},
	{"user remove u", "", "DELETE users/u", "", refusal(""), ""},
	{"quota set user=u produce=-1", "", consoleQuota + "-1}}", "", refusal("producer_byte_rate"), ""},
	{"quota set user=u produce=5", "", consoleQuota + "5}}", "", success(""), "producer_byte_rate"},
	{"quota remove user=u", "", consoleQuota + "null}}", "", success(""), ""},
	{"config set group w share.delivery.count.limit=99", "", `PATCH groups/w/configs {"set":{"share.delivery.count.limit":"99"}}`, "",
		refusal("share.delivery.count.limit"), ""},
	{"config set group w share.retry.backoff.ms=1234", "", `PATCH groups/w/configs {"set":{"share.retry.backoff.ms":"1234"}}`, "",
		success(""), "share.retry.backoff.ms=1234"},
	{"config describe group w", "", "GET groups/w/configs", "", success("1234"), "share.retry.backoff.ms=1234"},
	{"config delete group w share.retry.backoff.ms", "", `PATCH groups/w/configs {"reset":["share.retry.backoff.ms"]}`, "",
		success(""), ""},
	{"group resend w", "", "POST groups/w/resend {}", "", refusal("dead"), ""},

	{"topic create t -p 2 -c cleanup.policy=compact", "", "", "", success(""), "t/2 cleanup.policy=compact"},
	{"produce t", "", `POST topics/t/records {"value":"1"}`, "", refusal("key"), "t/2 cleanup.policy=compact"},
	{"topic trim t --before end", "", "POST topics/t/purge {}", "", refusal("t is compacted"), "t/2 cleanup.policy=compact"},
	{"resend log t", "", "", "", refusal("was not written"), "t/2 cleanup.policy=compact"},
	{"config delete topic t cleanup.policy", "", "", "", success(""), "t/2"},
	{"topic erase t k", "", "", "", refusal("is not compacted"), "t/2"},
	{"config set topic t deletion.protection.enable=true", "", "", "", success(""), "t/2 deletion.protection.enable=true"},
	{"topic delete t", "topics --delete --topic t", "DELETE topics/t", "DELETE topics/t", refusal("removes the protection"),
		"t/2 deletion.protection.enable=true"},
	{"config delete topic t deletion.protection.enable", "", "", "", success(""), "t/2"},
	{"topic compact t", "", "", "", refusal("only those with compact"), "t/2"},
	{"produce t -p 2", "", `POST topics/t/records {"value":"1","partition":2}`, "", refusal("no partition 2"), "t/2"},
	{"produce t -p 1", "", `POST topics/t/records {"value":"1","partition":1}`, "", success(""), "t/2 records=1"},
	{"group reset g log --to 1 --execute", "", "", "", success(""), "t/2 g=1 records=1"},
	{"group reset g t:2 --to latest --execute", "", consoleReset + `"latest","topics":[{"topic":"t","partitions":[2]}]}`, "",
		refusal("no partition 2"), "t/2 g=1 records=1"},
	{"group reset g t:1 --to latest --execute", "", consoleReset + `"latest","topics":[{"topic":"t","partitions":[1]}]}`, "",
		success(""), "t/2 g=1 g=1 records=1"},
	{"group delete g", "", "", "", success(""), "t/2 records=1"},
	{"produce __consumer_offsets --key k", "", "", "", refusal("invalid topic"), "t/2 records=1"},
	{"resend log none", "", `POST topics/log/resend {"to":"none"}`, "", refusal("no topic"), "t/2 records=1"},
	{"topic trim t -p 1 --before 2", "", `POST topics/t/purge {"partitions":[{"partition":1,"before":2}]}`, "",
		refusal(""), "t/2 records=1"},
	{"topic trim t -p 0 --before end", "", `POST topics/t/purge {"partitions":[{"partition":0}]}`, "", success(""), "t/2 records=1"},
	{"topic trim t --before end", "", "POST topics/t/purge {}", "", success(""), "t/2"},
	{"resend log t", "", "", "", success(""), "t/2 records=9"},
	{"config set topic t max.message.bytes=70", "", "", "", success(""), "t/2 max.message.bytes=70 records=9"},
	{"produce t --key long", "", `POST topics/t/records {"key":"long","value":"1"}`, "",
		refusal("large"), "t/2 max.message.bytes=70 records=9"},
	{"topic delete t", "", "", "", success(""), ""},
	{"produce t --value-schema $DIR/int.avsc", "", "", "", success(""), "t/1 records=1 POST /subjects/t-value/versions"},
	{"produce t --value-schema $DIR/string.avsc", "", "", "", refusal(""), "t/1 records=1"},
	{"topic delete t", "", "", "", success(""), ""},

	{"schema register s $DIR/bad.avsc", "", `POST subjects/s/versions {"schema":"\"bad\""}`, "", refusal("bad"), ""},
	{"schema register s $DIR/int.avsc", "", `POST subjects/s/versions {"schema":"\"int\""}`, "",
		success(""), "POST /subjects/s/versions"},
	{"schema register s $DIR/string.avsc", "", `POST subjects/s/versions {"schema":"\"string\""}`, "", refusal("reader type"), ""},
	{"schema compatibility s some", "", `PUT subjects/s/compatibility {"compatibility":"SOME"}`, "",
		refusal("compatibility level"), ""},
	{"schema compatibility s none", "", `PUT subjects/s/compatibility {"compatibility":"NONE"}`, "", success(""), "PUT /config/s"},
	{"schema register s $DIR/string.avsc", "", `POST subjects/s/versions {"schema":"\"string\""}`, "",
		success(""), "POST /subjects/s/versions"},
	{"schema delete s:3", "", "DELETE subjects/s/versions/3", "", refusal("not found"), ""},
	{"schema delete s:2", "", "DELETE subjects/s/versions/2", "", success(""), "DELETE /subjects/s/versions/2"},
	{"schema delete s:latest --permanent", "", "DELETE subjects/s/versions/latest?permanent=true", "",
		refusal("is marked as deleted"), ""},
	{"schema import $DIR/taken.json", "", "", "", refusal("id 1"), "PUT /mode/i DELETE /mode/i"},
	{"schema import $DIR/free.json", "", "", "", success(""), "PUT /mode/i POST /subjects/i/versions DELETE /mode/i"},

	{"connect pause c", "", "POST $C/pause", "", refusal(""), ""},
	{"connect skip c", "", "POST $C/skip {}", "", refusal("not found"), ""},
	{"connect create c connector.class=FileStreamSink", "", `PUT $C/config {"config":{"connector.class":"FileStreamSink"}}`, "",
		refusal("topics"), ""},
	{"connect create c $DIR/sink.json", "", `PUT $C/config {"config":$SINK}`, "",
		success("db.password is unknown"), "PUT /connectors/c/config"},
	{"connect show c", "", "GET $C", "", success("[hidden]"), ""},
	{"connect create c $DIR/sink.json db.password=[hidden]", "", `PUT $C/config {"config":{"db.password":"[hidden]"}}`, "",
		refusal("in place of its value"), ""},
	{"connect set c tasks.max=x", "", "", "", refusal("tasks.max"), ""},
	{"connect set c errors.log.enable=true", "", "", "", success("errors.log.enable of connector c"), "PATCH /connectors/c/config"},
	{"connect offsets c", "", "GET $C/offsets", "", soon(":9}"), ""},
	{"connect reset c", "", "DELETE $C/offsets", "", refusal("STOPPED"), ""},
	{"connect replay c --to dead", "", `POST $C/replay {"topic":"dead"}`, "", refusal("the dead-letter queue itself"), ""},
	{"connect replay c", "", "POST $C/replay {}", "", success(""), "POST /connectors/c/replay"},
	{"connect dismiss c", "", "", "", success(""), "POST /connectors/c/verify"},
	{"connect restart c", "", "POST $C/restart", "", success(""), "POST /connectors/c/restart"},
	{"connect pause c", "", "POST $C/pause", "", success(""), "PUT /connectors/c/pause"},
	{"connect resume c", "", "POST $C/resume", "", success(""), "PUT /connectors/c/resume"},
	{"connect stop c", "", "POST $C/stop", "", success(""), "PUT /connectors/c/stop"},
	{"connect status c", "", "GET $C", "", soon("stopped"), ""},
	{"connect status c -o json", "", "GET $C", "", soon(`"tasks":[]`), ""},
	{"group describe connect-c", "", "GET groups/connect-c", "", soon("Empty"), ""},
	{"connect reset c", "", "DELETE $C/offsets", "", success(""), "DELETE /connectors/c/offsets"},
	{"connect delete c", "", "DELETE $C", "", success(""), "DELETE /connectors/c"},
	{"connect delete c", "", "DELETE $C", "", refusal("not found"), ""},

	{"link create l --from $SOURCE", "", `POST links {"name":"l","config":{"bootstrap.servers":"$SOURCE"}}`, "", success(""), "link:l"},
	{"link alter l --topics t", "", "", "", success(""), "t/1 link=l link:l"},
	{"topic list -o json", "", "GET topics", "", soon(`:"l"`), "t/1 link=l link:l"},
	{"topic trim t --before end", "", "POST topics/t/purge {}", "", refusal("copy of the link l"), "t/1 link=l link:l"},
	{"resend log t", "", `POST topics/log/resend {"to":"t"}`, "", refusal("copy of the link l"), "t/1 link=l link:l"},
	{"link delete l", "", "DELETE links/l", "", refusal(""), "t/1 link=l link:l"},
	{"link pause l log", "", `POST links/l/pause {"topics":["log"]}`, "", refusal("is not a copy"), "t/1 link=l link:l"},
	{"link pause l t", "", `POST links/l/pause {"topics":["t"]}`, "", success(""), "t/1 link=l link.paused=true link:l"},
	{"link resume l t", "", `POST links/l/resume {"topics":["t"]}`, "", success(""), "t/1 link=l link:l"},
	{"link restart l log", "", `POST links/l/restart {"topics":["log"]}`, "", refusal("is not a copy"), "t/1 link=l link:l"},
	{"link promote l log", "", `POST links/l/promote {"topics":["log"]}`, "", refusal("is not a copy"), "t/1 link=l link:l"},
	{"link back l t", "", `POST links/l/back {"topics":["t"]}`, "", refusal("a copy of the link l already"), "t/1 link=l link:l"},
	{"link alter l --unset bootstrap.servers", "", "", "", refusal("a link needs"), "t/1 link=l link:l"},
	{"topic delete t", "", "", "", success(""), "link:l"},
	{"link pause l", "", "POST links/l/pause {}", "", success(""), "link:l paused"},
	{"link delete l", "", "DELETE links/l", "", success(""), ""},

	{"cluster mute node.down --for 1h", "", `POST findings/mute {"code":"node.down","seconds":3600}`, "", success(""), "muted"},
	{"cluster unmute node.down", "", `POST findings/unmute {"code":"node.down"}`, "", success(""), ""},
	{"cluster unmute node.down", "", `POST findings/unmute {"code":"node.down"}`, "", refusal("no mute has the code"), ""},
	{"cluster forget x", "", "", "", refusal("knows no service"), ""},
	{"cluster demote 9", "", "POST brokers/9/demotion {}", "", refusal("no broker 9"), ""},
	{"cluster demote 1 --cancel", "", "DELETE brokers/1/demotion", "", refusal("is not demoted"), ""},
	{"cluster drain 1", "", "", "", refusal(""), ""},
	{"cluster recopy log 0 --node 1", "", "", "", refusal("cannot re-replicate"), ""},
	{"cluster balance --execute --without 1", "", "", "", refusal(""), ""},
	{"streams reset none --execute", "", "", "", refusal("no application"), ""},
	{`view create v --key n select(1)"m"from"log"`, "", "", "", refusal("has no column n"), ""},
	{"view delete none", "", "", "", refusal("no view none"), ""},
	{"view rebuild none", "", "", "", refusal("no view none"), ""},
	{"txn abort log/0 0", "", "", "", refusal("no transaction"), ""},
	{"cluster balance --mode off", "", "", "", success(""), "balance=off"},
}

const (
	scriptRule  = "--allow-principal User:a --operation Read --topic x"
	consoleRule = `{"acls":[{"principal":"User:a","operation":"READ","permission":"ALLOW","resourceType":"TOPIC","resourceName":"x",` +
		`"patternType":"LITERAL"}]}`
	consoleQuota = `PUT quotas {"entity":[{"type":"user","name":"u"}],"values":{"producer_byte_rate":`
	commandReset = "group reset g --execute "
	scriptReset  = "consumer-groups --timeout 60000 --reset-offsets --group g --all-topics --execute "
	consoleReset = `POST groups/g/reset {"to":`
)

func TestFrontEndsAgree(t *testing.T) {
	t.Parallel()
	scripted := operations[:slices.IndexFunc(operations, func(o operation) bool { return o.script == "" })]
	for frontEnd, rows := range map[string][]operation{
		"command": operations, "console": operations, "script": scripted, "proxy": scripted,
	} {
		t.Run(frontEnd, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			for _, o := range rows {
				if frontEnd == "command" && s.find(o.command).Flag("dry-run") != nil {
					before := s.state()
					code, out, errOut := s.command(o.command + " --dry-run")
					if after := s.state(); !o.fits(code, out+errOut) || after != before {
						t.Errorf("%s --dry-run: code %d, the state %q after %q: %s%s", o.command, code, after, before, out, errOut)
					}
				}
				if frontEnd == "script" || frontEnd == "proxy" { // they have the words of Kafka's tools
					o.says = ""
				}
				if o.awaited {
					testrun.Await(t, time.Minute, o.command, func() bool { return o.fits(s.through(frontEnd, o)) })
				} else if code, said := s.through(frontEnd, o); !o.fits(code, said) {
					t.Errorf("%s: code %d, want %+v: %s", o.command, code, o.outcome, said)
				}
				if got := s.state(); got != o.state {
					t.Errorf("%s: the state is %q, want %q", o.command, got, o.state)
				}
			}
		})
	}
}

func (o outcome) fits(code int, said string) bool {
	return o.refused == (code != 0) && strings.Contains(said, o.says)
}

func (s *stage) through(frontEnd string, o operation) (code int, said string) {
	var out, errOut string
	switch {
	case frontEnd == "script":
		words := strings.Fields(o.script + " --bootstrap-server " + s.cluster.Addrs()[0])
		code, out, errOut = s.tool("", "kafka-"+words[0], words[1:]...)
	case frontEnd == "console" && o.console != "":
		return overHTTP(s.pages, "/api/", s.places.Replace(o.console))
	case frontEnd == "proxy" && o.proxy != "":
		return overHTTP(s.proxy, "/v3/clusters/"+s.id+"/", o.proxy)
	default:
		code, out, errOut = s.command(o.command)
	}
	return code, out + errOut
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
