package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	connectworker "github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

// startWorker runs a Connect worker until the test ends. The console knows it as w.
func startWorker(t *testing.T, c *kafkatest.Cluster) []console.Service {
	t.Helper()
	w, err := connectworker.New(connectworker.Config{Properties: client.Properties{"bootstrap.servers": strings.Join(c.Addrs(), ","),
		"key.converter": "StringConverter", "value.converter": "StringConverter"}})
	if err == nil {
		err = w.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(w.Handler())
	t.Cleanup(func() { server.Close(); w.Close() })
	return []console.Service{{Name: "w", URL: server.URL}}
}

// try sends a request of the form "METHOD PATH BODY", whose path is below /api/.
func (s *site) try(request string, headers ...string) (int, string) {
	s.t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	return s.send(words[0], "/api/"+words[1], words[2], headers...)
}

// must sends requests that succeed. One of the form "GET PATH => TEXT" is repeated until its response has the text.
func (s *site) must(requests ...string) (answer string) {
	s.t.Helper()
	for _, request := range requests {
		var status int
		request, text, waits := strings.Cut(request, " => ")
		testrun.Await(s.t, time.Minute, request+" with "+text, func() bool {
			status, answer = s.try(request)
			return !waits || status == 200 && strings.Contains(answer, text)
		})
		if status != 200 {
			s.t.Fatalf("%s: %d %s", request, status, answer)
		}
	}
	return answer
}

// preview returns the version and the state of the preview of a request.
func (s *site) preview(request string) (version, state string) {
	s.t.Helper()
	var p struct {
		Version string
		State   json.RawMessage
	}
	if err := json.Unmarshal([]byte(s.must(strings.Replace(request, " ", " preview/", 1))), &p); err != nil {
		s.t.Fatal(err)
	}
	return p.Version, string(p.State)
}

// refuses checks the status and a text of the response to a request.
func (s *site) refuses(status int, text, request string, headers ...string) {
	s.t.Helper()
	if got, answer := s.try(request, headers...); got != status || !strings.Contains(answer, text) {
		s.t.Errorf("%s: %d %s, want %d with %s", request, got, answer, status, text)
	}
}

// unconditional has the routes that may change something and have no preview, each with the reason.
var unconditional = map[string][]string{
	"It changes nothing.": {"POST sql", "POST topics/{topic}/export", "POST subjects/{subject}/check", "POST links/{link}/check",
		"POST connect/{cluster}/validate", "POST connect/{cluster}/connectors/{connector}/view/export"},
	"It only adds, and the cluster refuses a name that exists.": {"POST topics", "POST links", "POST acls", "POST topics/{topic}/records"},
	"The request names all that it affects.": {"DELETE acls", "POST findings/mute", "POST findings/unmute", "POST links/{link}/back",
		"POST connect/{cluster}/connectors/{connector}/skip", "POST transfers/{id}/stop", "POST session/end"},
	"It loses nothing, and a repetition has the same result.": {"POST elections", "POST links/{link}/pause",
		"POST connect/{cluster}/connectors/{connector}/pause", "POST connect/{cluster}/connectors/{connector}/resume",
		"POST connect/{cluster}/connectors/{connector}/stop", "POST connect/{cluster}/connectors/{connector}/restart",
		"POST connect/{cluster}/connectors/{connector}/tasks/{task}/restart"},
	"It is limited to the offsets of its dry run.": {"POST topics/{topic}/resend", "POST groups/{group}/resend"},
}

// staleCase is a change whose preview a colleague makes stale.
type staleCase struct {
	before, colleague []string
	request           string
	// repeats is set if the request leaves its own basis as it is, or changes it only later, so that both of two may succeed.
	repeats bool
}

func staleCases(dir, source string) []staleCase {
	sink := func(batch string) string {
		return fmt.Sprintf(`PUT connect/w/connectors/c/config {"config":{"connector.class":"FileStreamSink","topics":"g","file":%q,"db.password":%q}}`,
			filepath.Join(dir, "out"), batch)
	}
	offset := func(n int) string {
		return fmt.Sprintf(`PATCH connect/w/connectors/c/offsets {"of":"{\"kafka_topic\":\"g\",\"kafka_partition\":0}",`+
			`"offset":"{\"kafka_offset\":%d}"}`, n)
	}
	schema := func(kind string) string { return `POST subjects/s/versions {"schema":"\"` + kind + `\""}` }
	reset := func(to int) string {
		return fmt.Sprintf(`POST groups/g/reset {"to":"offset","value":%d,"topics":[{"topic":"g"}]}`, to)
	}
	quota := func(n int) string {
		return fmt.Sprintf(`PUT quotas {"entity":[{"type":"user","name":"u"}],"values":{"producer_byte_rate":%d000000}}`, n)
	}
	set := func(of, key string, n int) string {
		return fmt.Sprintf(`PATCH %s/configs {"set":{%q:"%d"}}`, of, key, n)
	}
	configs := func(of, key string, n int) staleCase {
		return staleCase{colleague: []string{set(of, key, n), fmt.Sprintf(`GET %s/configs => "%d"`, of, n)}, request: set(of, key, n+1), repeats: true}
	}
	move := func(broker int) string {
		return fmt.Sprintf(`POST reassignments {"partitions":[{"topic":"m","partition":0,"replicas":[%d]}]}`, broker)
	}
	role := func(request, setting string) []string {
		return []string{request, `GET reassignments => "setting":"` + setting + `"`}
	}
	link := func(topics string) string {
		return fmt.Sprintf(`POST links {"name":"l","config":{"bootstrap.servers":%q,"link.topics":%q}}`, source, topics)
	}
	of := func(requests ...string) []string { return requests }
	const settled, create, record = `GET reassignments => "reassignments":[]`, `POST topics {"name":"t"}`, `POST topics/t/records {"value":"1"}`
	return []staleCase{
		{before: of(create), colleague: of(`POST topics/t/partitions {"total":2}`, `GET topics/t => "partitions":2`),
			request: `POST topics/t/partitions {"total":3}`},
		{colleague: of("DELETE topics/t", create), request: "POST topics/t/purge {}", repeats: true},
		configs("topics/t", "retention.ms", 777777777),
		{colleague: of(record), request: "DELETE topics/t"},
		configs("brokers/1", "log.retention.ms", 888888888),
		configs("groups/g", "consumer.session.timeout.ms", 50123),
		{colleague: of(reset(1)), request: reset(2)},
		{colleague: of(reset(3)), request: "DELETE groups/g/offsets?topic=g"},
		{colleague: of(`POST groups/g2/reset {"to":"latest"}`), request: "DELETE groups/g2"},
		{colleague: of(`PUT users/u {"password":"a"}`, "GET users => SCRAM-SHA-256"), request: `PUT users/u {"password":"b"}`, repeats: true},
		{colleague: of(quota(1), "GET quotas => 1000000"), request: quota(2), repeats: true},
		{before: of(`PUT compatibility {"compatibility":"FULL"}`), colleague: of(`PUT compatibility {"compatibility":"FORWARD"}`),
			request: `PUT compatibility {"compatibility":"NONE"}`},
		{colleague: of(schema("int")), request: schema("long")},
		{colleague: of(`PUT subjects/s/compatibility {"compatibility":"FULL"}`), request: `PUT subjects/s/compatibility {"compatibility":"NONE"}`},
		{colleague: of(schema("string")), request: "DELETE subjects/s/versions/1"},
		{colleague: of(schema("bytes")), request: "DELETE subjects/s"},
		{before: of(sink("one")), colleague: of(sink("two")), request: sink("three")},
		{before: of("POST connect/w/connectors/c/stop", `GET connect/w/connectors/c => "tasks":[]`, offset(0)), colleague: of(offset(1)),
			request: offset(2)},
		{colleague: of(offset(3)), request: "DELETE connect/w/connectors/c/offsets"},
		{colleague: of(sink("four")), request: "DELETE connect/w/connectors/c"},
		{before: of(`POST topics {"name":"m","partitions":1,"replicas":1}`, move(1), settled, `GET topics/m => "replicas":[1]`),
			colleague: of(move(2), settled, `GET topics/m => "replicas":[2]`), request: move(1), repeats: true},
		{colleague: role("POST brokers/2/demotion", "demote"), request: "DELETE brokers/2/demotion", repeats: true},
		{before: of(link("a"), `GET links => "topic":"a"`), colleague: of(`POST links/l/promote {"force":true}`, `GET links => "topics":[]`),
			request: "DELETE links/l"},
	}
}

// sameBasis has the conditional routes that have no case of their own, each with the route whose case or test covers its basis.
var sameBasis = map[string]string{
	"DELETE users/{user}":        "PUT users/{user}",
	"POST brokers/{id}/demotion": "DELETE brokers/{id}/demotion",
	"POST brokers/{id}/drain":    "DELETE brokers/{id}/demotion",
	"DELETE brokers/{id}/drain":  "DELETE brokers/{id}/demotion",
	"POST links/{link}/promote":  "DELETE links/{link}",
	"POST links/{link}/restart":  "DELETE links/{link}",
	"POST links/{link}/resume":   "DELETE links/{link}",
	"DELETE reassignments":       "TestAMovingPartitionIsNotReassigned",

	"POST connect/{cluster}/connectors/{connector}/dismiss": "TestFindingsOfAConnectorAreDismissed",
	"POST connect/{cluster}/connectors/{connector}/replay":  "TestAReplayTakesOnlyThePreviewedQueue",
}

func TestEveryWriteRouteIsConditionalOrHasAReason(t *testing.T) {
	routes, tried := http.NewServeMux(), map[string]bool{}
	for _, pattern := range console.RoutePatterns() {
		routes.Handle(pattern, http.NotFoundHandler())
	}
	for _, c := range staleCases("", "") {
		words := strings.Fields(c.request)
		_, pattern := routes.Handler(httptest.NewRequest(words[0], "/api/"+words[1], nil))
		tried[pattern] = true
	}
	for _, pattern := range console.RoutePatterns() {
		short, exempt := strings.Replace(pattern, "/api/", "", 1), strings.HasPrefix(pattern, "GET ")
		for _, list := range unconditional {
			exempt = exempt || slices.Contains(list, short)
		}
		if covered := tried[pattern] || sameBasis[short] != ""; covered != console.HasPreview(pattern) || covered == exempt {
			t.Errorf("%s needs a basis and a row of staleCases, or else a reason in unconditional", pattern)
		}
	}
}

func TestAStalePageChangesNothing(t *testing.T) {
	t.Parallel()
	c, source := kafkatest.Start(t, kafkatest.Brokers(2)), kafkatest.Start(t)
	source.CreateTopic("a", 1)
	c.CreateTopic("g", 1)
	produce(t, c.Client(kgo.DefaultProduceTopic("g")), &kgo.Record{}, &kgo.Record{}, &kgo.Record{})
	commitStart(t, c, "g", "g")
	commitStart(t, c, "g2", "g")
	cfg := console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}, Connect: startWorker(t, c)}
	s, colleague := open(t, cfg), open(t, cfg)
	for _, one := range staleCases(t.TempDir(), source.Addrs()[0]) {
		s.must(one.before...)
		stale, _ := s.preview(one.request)
		colleague.must(one.colleague...)
		var fresh string
		testrun.Await(t, time.Minute, "another version for "+one.request, func() bool { // the next broker may be behind
			fresh, _ = s.preview(one.request)
			again, _ := colleague.preview(one.request)
			return fresh != stale && fresh == again
		})
		s.refuses(412, "CHANGED", one.request, "If-Match", stale)
		if after, _ := s.preview(one.request); after != fresh {
			t.Errorf("%s has changed something although it was refused", one.request)
		}
		var clicks sync.WaitGroup
		statuses, answers := make([]int, 2), make([]string, 2)
		for i := range statuses {
			clicks.Go(func() { statuses[i], answers[i] = s.try(one.request, "If-Match", fresh) })
		}
		clicks.Wait()
		if slices.Sort(statuses); statuses[0] != 200 || statuses[1] == 200 && !one.repeats {
			t.Errorf("a double click on %s gives %v: %s", one.request, statuses, answers)
		}
	}
}

func TestCreateNeverOverwrites(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}, Connect: startWorker(t, c)})
	for _, request := range []string{
		`PUT users/ada {"password":"a"}`,
		`PUT quotas {"entity":[{"type":"client-id","name":"c"},{"type":"user","name":"u"}],"values":{"producer_byte_rate":1000000}}`,
		`POST subjects/s/versions {"schema":"\"int\""}`,
		`PUT connect/w/connectors/c/config {"config":{"connector.class":"FileStreamSink","topics":"t"}}`,
	} {
		s.refuses(200, "", request, "If-None-Match", "*")
		s.refuses(412, "ALREADY_EXISTS", request, "If-None-Match", "*")
	}
	const configure = `PUT connect/w/connectors/c/config {"config":{"connector.class":"FileStreamSink","topics":"t"}}`
	version, _ := s.preview(configure)
	s.must("DELETE connect/w/connectors/c")
	s.refuses(404, "not found", configure, "If-Match", version)
	s.refuses(400, "has no preview", `POST topics {"name":"t"}`, "If-Match", version)
}

func TestABusyTopicIsChangedAsPreviewed(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	c.CreateTopic("copy", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	const write = `POST topics/t/records {"value":"1"}`
	s.must(write, write)
	commitStart(t, c, "g", "t")
	reset, state := s.preview(`POST groups/g/reset {"to":"latest"}`)
	if !strings.Contains(state, `"after":2`) {
		t.Fatalf("the preview is %s", state)
	}
	deletion, _ := s.preview("DELETE topics/t?growing=true")
	var trial, sent struct{ ID string }
	s.do("POST", "/api/topics/t/resend", `{"to":"copy","dryRun":true}`, &trial)
	s.must("GET transfers/"+trial.ID+` => "state":"done"`, write)

	s.refuses(200, `"after":2`, `POST groups/g/reset {"to":"offsets","offsets":[{"topic":"t","partition":0,"offset":2}]}`, "If-Match", reset)
	s.must(`GET groups/g => "committed":2`)
	resend := `{"to":"copy","preview":"` + trial.ID + `"}`
	s.do("POST", "/api/topics/t/resend", resend, &sent)
	if answer := s.must("GET transfers/" + sent.ID + ` => "state":"done"`); !strings.Contains(answer, `"written":2`) {
		t.Errorf("the resend of two previewed records is %s", answer)
	}
	s.refuses(412, "CHANGED", "POST topics/t/resend "+resend)
	s.refuses(200, "", "DELETE topics/t?growing=true", "If-Match", deletion)
}

func TestAMovingPartitionIsNotReassigned(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t, kafkatest.Brokers(3))
	s := open(t, console.Config{Kafka: c.KafkaOpts()})
	move := func(broker int) string {
		return fmt.Sprintf(`POST reassignments {"partitions":[{"topic":"m","partition":0,"replicas":[%d]}]}`, broker)
	}
	s.must(`POST topics {"name":"m","partitions":1,"replicas":1}`, move(1), `GET topics/m => "replicas":[1]`)
	const cancel = `DELETE reassignments {"partitions":[{"topic":"m","partition":0}]}`
	idle, _ := s.preview(cancel)
	c.StopNode(3) // so that the move does not end
	s.must(move(3)+` => "accepted":1`, `GET reassignments => "adding":[3]`)
	s.refuses(409, "already moving", strings.Replace(move(2), " ", " preview/", 1))
	s.refuses(412, "CHANGED", cancel, "If-Match", idle)
}

func TestABrokerIsDrained(t *testing.T) {
	t.Parallel()
	s := open(t, console.Config{Kafka: kafkatest.Start(t, kafkatest.Brokers(2)).KafkaOpts()})
	s.must(`POST topics {"name":"t","partitions":4,"replicas":1}`)
	s.refuses(400, "not being drained", "DELETE brokers/2/drain")
	s.must("POST brokers/2/drain", `GET reassignments => "setting":"drain","online":true,"replicas":0`, "DELETE brokers/2/drain")
}

func TestThePreviewOfAnImpossibleDrainFails(t *testing.T) {
	t.Parallel()
	s := open(t, console.Config{Kafka: kafkatest.Start(t, kafkatest.Brokers(2)).KafkaOpts()})
	s.must(`POST topics {"name":"t","partitions":1,"replicas":2}`, `GET reassignments => "replicas":1`)
	s.refuses(400, "cannot be drained", "POST preview/brokers/2/drain")
}

func TestAReplayTakesOnlyThePreviewedQueue(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Connect: startWorker(t, c)})
	sink := func(queue string) string {
		return fmt.Sprintf(`PUT connect/w/connectors/c/config {"config":{"connector.class":"FileStreamSink","topics":"t",`+
			`"errors.deadletterqueue.topic.name":%q,"errors.deadletterqueue.topic.replication.factor":"1"}}`, queue)
	}
	const replay = "POST connect/w/connectors/c/replay {}"
	s.must(sink("dlq"))
	version, state := s.preview(replay)
	if state != `"dlq"` {
		t.Errorf("the preview is %s", state)
	}
	s.must(sink("dlq2"))
	s.refuses(412, "CHANGED", replay, "If-Match", version)
}

func TestThePreviewOfASubjectHasItsSoftDeletedVersions(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}})
	s.must(`POST subjects/s/versions {"schema":"\"int\""}`, `POST subjects/s/versions {"schema":"\"long\""}`, "DELETE subjects/s/versions/1")
	if _, state := s.preview("DELETE subjects/s"); !strings.Contains(state, `"versions":[2],"deleted":[1]`) {
		t.Errorf("the preview is %s", state)
	}
}
