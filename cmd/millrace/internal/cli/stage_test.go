package cli_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/cmd/millrace/internal/commandtest"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/links"
	"github.com/millrace-io/millrace/internal/admin/moves"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/internal/system/retry"
	"github.com/millrace-io/millrace/kafkatest"
)

// stage is a cluster with all front ends and services, and a second cluster with the topic t.
type stage struct {
	withRegistry
	client       *kgo.Client
	examiner     *health.Examiner
	pages, proxy http.Handler
	id, worker   string
	places       *strings.Replacer // of the names with $ in a line

	mu     sync.Mutex
	writes []string // that the services have accepted since the last call of state
}

func newStage(t *testing.T) *stage {
	s := &stage{withRegistry: newRegistryShell(t, authorized, kafkatest.Property("super.users", "User:ANONYMOUS"),
		kafkatest.Property("offsets.topic.num.partitions", "1"), kafkatest.Property("group.initial.rebalance.delay.ms", "0"))}
	s.cluster.CreateTopic("log", 1)
	s.run(strings.Repeat("record\n", 9), "produce", "log")
	s.run("", "group", "reset", "g", "log", "--to", "4", "--execute", "-o", "json")
	s.client = s.cluster.Client()
	s.examiner = health.NewExaminer(s.client, time.Minute)
	t.Cleanup(s.examiner.Close)
	s.url, s.worker = s.watched(s.api), s.watched(s.startWorker())
	meta, metaErr := kadm.NewClient(s.client).BrokerMetadata(t.Context())
	pages, consoleErr := console.New(console.Config{Kafka: s.cluster.KafkaOpts(), Registry: &console.Service{URL: s.url},
		Connect: []console.Service{{Name: "w", URL: s.worker}}})
	proxy, proxyErr := restproxy.New(restproxy.Config{Kafka: s.cluster.KafkaOpts()})
	s.must(metaErr, consoleErr, proxyErr)
	t.Cleanup(func() { pages.Close() })
	t.Cleanup(func() { proxy.Close() })
	s.id, s.pages, s.proxy = meta.Cluster, pages.Handler(), proxy.Handler()

	source := kafkatest.Start(t)
	source.CreateTopic("t", 1)
	sink := fmt.Sprintf(`{"connector.class":"FileStreamSink","topics":"log","file":%q,"db.password":"swordfish","errors.tolerance":"all",`+
		`"errors.deadletterqueue.topic.name":"dead","errors.deadletterqueue.topic.replication.factor":"1"}`, filepath.Join(s.dir, "out"))
	s.places = strings.NewReplacer("$DIR", s.dir, "$SOURCE", source.Addrs()[0], "$SINK", sink, "$C", "connect/w/connectors/c")
	for name, text := range map[string]string{
		"sink.json": sink, "int.avsc": `"int"`, "string.avsc": `"string"`, "bad.avsc": `"bad"`,
		"taken.json": `{"subject":"i","version":1,"id":1,"schema":"\"long\""}`,
		"free.json":  `{"subject":"i","version":1,"id":9,"schema":"\"long\""}`,
	} {
		s.must(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	return s
}

var authorized = kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")

func (s *stage) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stage) startWorker() http.Handler {
	props := map[string]string{"bootstrap.servers": s.cluster.Addrs()[0], "group.id": "workers", "heartbeat.interval.ms": "100",
		"key.converter": "StringConverter", "value.converter": "StringConverter", "offset.flush.interval.ms": "100",
		"offset.storage.partitions": "1", "status.storage.partitions": "1"}
	for _, topic := range []string{"config", "offset", "status"} {
		props[topic+".storage.topic"], props[topic+".storage.replication.factor"] = "workers-"+topic, "1"
	}
	w, err := worker.New(worker.Config{Properties: props, Address: testrun.Address(s.t), Kafka: []kgo.Opt{kgo.Dialer(s.cluster.Dialer())}})
	s.must(err)
	s.t.Cleanup(func() { w.Close() })
	s.must(w.Start(s.t.Context()))
	return w.Handler()
}

var onlyAsks = regexp.MustCompile(`^GET |/validate$|^POST /compatibility/|^POST /subjects/[^/]+$`)

// watched serves a service, and notes the changes that it accepts. It repeats a request that meets a rebalance of the worker.
func (s *stage) watched(service http.Handler) (url string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var answer *httptest.ResponseRecorder
		for again := true; again; {
			answer, r.Body = httptest.NewRecorder(), io.NopCloser(bytes.NewReader(body))
			service.ServeHTTP(answer, r)
			again = strings.Contains(answer.Body.String(), "Cannot complete request") &&
				retry.Sleep(r.Context(), 20*time.Millisecond) == nil
		}
		if line := r.Method + " " + r.URL.Path; answer.Code < 300 && !onlyAsks.MatchString(line) {
			s.mu.Lock()
			s.writes = append(s.writes, line)
			s.mu.Unlock()
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		answer.Body.WriteTo(w)
	}))
	s.t.Cleanup(server.Close)
	return server.URL
}

func (s *stage) find(line string) *cobra.Command {
	c, _, err := cli.Root().Find(strings.Fields(line))
	s.must(err)
	return c
}

// command runs a line with the address of each service that it takes. Its input is the line 1.
// The further arguments may have spaces.
func (s *stage) command(line string, more ...string) (code int, stdout, stderr string) {
	args, c := append(strings.Fields("millrace "+s.places.Replace(line)), more...), s.find(line)
	for flag, address := range map[string]string{"bootstrap-server": s.cluster.Addrs()[0], "registry": s.url, "url": s.worker} {
		if flag == "registry" && c.Name() == "assess" { // only an upgrade needs it
			continue
		}
		if c.Flag(flag) != nil {
			args = append(args, "--"+flag, address)
		}
	}
	out, errs := commandtest.NewOutput(), commandtest.NewOutput()
	code = cli.Main(args, strings.NewReader("1\n"), out, errs)
	return code, out.String(), errs.String()
}

// state describes all that the operations change.
func (s *stage) state() string {
	s.t.Helper()
	s.agree()
	state := slices.Concat(s.topicState(), s.clusterState())
	s.mu.Lock()
	defer s.mu.Unlock()
	state, s.writes = append(state, s.writes...), nil
	return strings.Join(state, " ")
}

// topicState describes the topic t, the offsets of the group g, and the settings of the group w.
func (s *stage) topicState() (state []string) {
	ctx := s.t.Context()
	_, replicas, topicErr := moves.Current(ctx, s.client, "t")
	settings, settingsErr := configs.Query{Kind: configs.Topic}.Describe(ctx, s.client, "t")
	queue, queueErr := configs.Query{Kind: configs.Group}.Of(ctx, s.client, "w")
	g := &groups.Group{Name: "g", Type: groups.Classic}
	groups.FetchOffsets(ctx, s.client, g)
	s.must(topicErr, settingsErr, queueErr, g.OffsetsErr)
	if len(replicas) > 0 {
		state = append(state, fmt.Sprint("t/", len(replicas)))
	}
	for _, e := range slices.Concat(settings["t"].Entries, queue) {
		if e.Source == kmsg.ConfigSourceDynamicTopicConfig || e.Source == kmsg.ConfigSourceGroupConfig {
			state = append(state, e.Name+"="+*e.Value)
		}
	}
	for _, tp := range g.Committed() {
		state = append(state, fmt.Sprint("g=", *g.Offsets[tp].At))
	}
	if len(replicas) > 0 && settings["t"].Value(kafka.TopicLink) == nil {
		if n := strings.Count(s.run("", "consume", "t", "--registry", "off"), "\n"); n > 0 {
			state = append(state, fmt.Sprint("records=", n))
		}
	}
	return state
}

func (s *stage) clusterState() (state []string) {
	ctx := s.t.Context()
	rules, rulesErr := access.Rules(ctx, s.client, nil)
	quotas, quotasErr := access.Quotas(ctx, s.client)
	users, usersErr := kadm.NewClient(s.client).DescribeUserSCRAMs(ctx)
	balancer, balancerErr := moves.Read(ctx, s.client)
	report, reportErr := s.examiner.Check(ctx)
	s.must(rulesErr, quotasErr, usersErr, balancerErr, reportErr)
	for _, r := range rules {
		state = append(state, r.String())
	}
	for _, q := range quotas {
		state = append(state, q.Values[0].Key)
	}
	for _, u := range users.Sorted() {
		state = append(state, "user:"+u.User)
	}
	if l, err := links.Open(ctx, s.client, "l"); err == nil {
		state = append(state, "link:l")
		if l.Settings[kafka.LinkPaused] == "true" {
			state = append(state, "paused")
		}
	}
	if len(report.Mutes) > 0 {
		state = append(state, "muted")
	}
	if balancer.Mode == "off" {
		state = append(state, "balance=off")
	}
	return state
}

// prints runs a command, which must exit with the code and print each text. White space is ignored.
func (s *stage) prints(line string, code int, texts ...string) {
	s.t.Helper()
	got, out, errOut := s.command(line)
	printed := strings.Join(strings.Fields(out+errOut), " ")
	for _, text := range texts {
		if got != code || !strings.Contains(printed, text) {
			s.t.Fatalf("%s: code %d, want %d and %q: %s", line, got, code, text, printed)
		}
	}
}

// comesToPrint repeats a command until its standard output has the text.
func (s *stage) comesToPrint(line, text string) {
	s.t.Helper()
	testrun.Await(s.t, time.Minute, text, func() bool {
		_, out, _ := s.command(line)
		return strings.Contains(out, text)
	})
}
