package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/registry/serde"
)

// world is some regions and a mirror in a synctest bubble, where waiting for the mirror's rounds costs no time.
type world struct {
	*testing.T
	sites  map[string]*site
	props  map[string]string
	runner *mirror.Runner
	stop   func()
	ids    sync.Map // the client ids that the mirror has used
	dials  atomic.Int64
	logged lines
	line   *line // nil: the mirror is beside all regions
}

// site is one region.
type site struct {
	*kafkatest.Cluster
	w      *world
	name   string
	client *kgo.Client
	admin  *kadm.Client
}

// interval is that of all the mirror's jobs.
const interval = 4 * time.Second

// newWorld starts the clusters of a file as single nodes.
func newWorld(t *testing.T, props map[string]string) *world {
	w := &world{T: t, sites: map[string]*site{}, props: props}
	for name := range strings.SplitSeq(strings.ReplaceAll(props["clusters"], " ", ""), ",") {
		c := kafkatest.Start(t, kafkatest.InMemory(), kafkatest.Property("group.initial.rebalance.delay.ms", "0"),
			kafkatest.Property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
			kafkatest.Property("allow.everyone.if.no.acl.found", "true"))
		client := c.Client(kgo.MetadataMinAge(10 * time.Millisecond))
		w.sites[name] = &site{c, w, name, client, kadm.NewClient(client)}
		w.sites[name].grant(rule("User:ANONYMOUS", kmsg.ACLOperationAll, "*"))
		w.set(name+".bootstrap.servers="+name+":1", name+".offset.flush.interval.ms=1000")
	}
	for of := range strings.SplitSeq(",offset-syncs.topic.,checkpoints.topic.,heartbeats.topic.,config.storage.,offset.storage.,status.storage.", ",") {
		w.set(of + "replication.factor=1")
	}
	for of := range strings.FieldsSeq("refresh.topics refresh.groups sync.topic.configs sync.topic.acls emit.checkpoints sync.group.offsets") {
		w.set(fmt.Sprint(of, ".interval.seconds=", interval.Seconds()))
	}
	w.set("offset.storage.partitions=1", "status.storage.partitions=1")
	return w
}

func (w *world) set(lines ...string) {
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		w.props[key] = value
	}
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) options(props map[string]string) ([]kgo.Opt, error) {
	s := w.sites[strings.TrimSuffix(props["bootstrap.servers"], ":1")]
	if s == nil {
		return nil, fmt.Errorf("there is no cluster at %s", props["bootstrap.servers"])
	}
	w.ids.Store(props["client.id"], true)
	return append(s.KafkaOpts(), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		w.dials.Add(1)
		conn, err := s.Dialer()(ctx, network, address)
		if err == nil && w.line != nil && s.name == w.line.far {
			conn = w.line.wrap(conn)
		}
		return conn, err
	})), nil
}

func (w *world) log() *slog.Logger {
	return slog.New(slog.NewTextHandler(io.MultiWriter(testLog{w.T}, &w.logged), &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// run starts the mirror with more settings, and lets it settle.
func (w *world) run(lines ...string) {
	w.Helper()
	w.set(lines...)
	w.start()
	w.settle()
}

func (w *world) start() {
	w.Helper()
	l, err := mirror.Parse(w.props)
	w.must(err)
	w.runner = &mirror.Runner{Layout: l, Client: w.options, Log: w.log(), Report: true}
	w.stop = begin(w.T, w.runner)
}

// settle waits until a change has had the time to travel to the other region and back.
func (w *world) settle() { time.Sleep(4 * interval) }

// is checks how a value is printed.
func (w *world) is(what string, got any, want string) {
	w.Helper()
	if fmt.Sprint(got) != want {
		w.Fatalf("%s: got %v, want %s", what, got, want)
	}
}

// logs checks that the mirror has logged a text.
func (w *world) logs(text string) {
	w.Helper()
	if !w.logged.has(text) {
		w.Fatalf("the log lacks %q", text)
	}
}

// differs checks that a flow has a mismatch with a text.
func (w *world) differs(blocks bool, text string) {
	w.Helper()
	all := w.mismatches()
	if !slices.ContainsFunc(all, func(m mirror.Mismatch) bool { return m.Blocks == blocks && strings.Contains(m.String(), text) }) {
		w.Fatalf("no mismatch with Blocks=%t says %q: %q", blocks, text, all)
	}
}

func (w *world) mismatches() (all []mirror.Mismatch) {
	w.Helper()
	flows, _ := w.runner.Layout.Flows()
	for _, f := range flows {
		found, err := w.runner.Compare(w.Context(), f)
		w.must(err)
		all = append(all, found...)
	}
	return all
}

func blocks(m mirror.Mismatch) bool { return m.Blocks }

// verify checks that nothing stands in the way of a failover.
func (w *world) verify() {
	w.Helper()
	flows, err := w.runner.Verify(w.Context())
	w.must(err)
	for _, f := range flows {
		if len(f.Differences) > 0 || f.Twice > 0 || f.Err != nil {
			w.Fatalf("%s: %v, %d twice, %v", f.Flow, f.Differences, f.Twice, f.Err)
		}
	}
	if all := w.mismatches(); slices.ContainsFunc(all, blocks) {
		w.Fatalf("the regions differ: %q", all)
	}
}

func (w *world) promote(s *site) *mirror.Takeover {
	w.Helper()
	took, err := w.runner.Promote(w.Context(), s.name, time.Minute)
	w.must(err)
	if took.Missing() > 0 || took.Lost() > 0 || slices.ContainsFunc(took.Mismatches, blocks) {
		w.Fatalf("%s lacks %d records, has lost %d, and differs in %q", s.name, took.Missing(), took.Lost(), took.Mismatches)
	}
	return took
}

func (s *site) write(topic string, n int) {
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: fmt.Append(nil, i)}
	}
	produce(s.w.T, s.Cluster, records...)
}

// records returns the committed records of a topic, and none if it is missing.
func (s *site) records(topic string) (all []*kgo.Record) {
	s.w.Helper()
	log := scan.Tail{Client: s.client, Topic: topic}
	err := log.ReadNew(s.w.Context(), nil, func(r *kgo.Record) { all = append(all, r) })
	if _, missing := errors.AsType[*scan.Missing](err); !missing {
		s.w.must(err)
	}
	return all
}

func (s *site) commit(group, topic string, at int64) {
	s.w.Helper()
	await(s.w.T, "a commit", func() bool {
		return s.admin.CommitAllOffsets(s.w.Context(), group, kadm.Offsets{topic: {0: {Topic: topic, At: at, LeaderEpoch: -1}}}) == nil
	})
}

func (s *site) offset(group, topic string) int64 {
	s.w.Helper()
	fetched, err := s.admin.FetchOffsets(s.w.Context(), group)
	s.w.must(err)
	if o, has := fetched.Lookup(topic, 0); has {
		return o.At
	}
	return -1
}

func (s *site) configure(topic, key, value string) {
	s.w.Helper()
	results, err := s.admin.AlterTopicConfigs(s.w.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	s.w.must(err)
	s.w.must(results[0].Err)
	synctest.Wait()
}

func (s *site) config(topic, key string) string {
	s.w.Helper()
	described, err := s.admin.DescribeTopicConfigs(s.w.Context(), topic)
	s.w.must(err)
	s.w.must(described[0].Err)
	for _, c := range described[0].Configs {
		if c.Key == key {
			return c.MaybeValue()
		}
	}
	return ""
}

func rule(principal string, op kmsg.ACLOperation, topic string) access.Rule {
	return access.Rule{Resource: access.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral},
		Principal: principal, Host: "*", Operation: op, Permission: kmsg.ACLPermissionTypeAllow}
}

func reads(user, topic string) access.Rule { return rule("User:"+user, kmsg.ACLOperationRead, topic) }

func (s *site) grant(rules ...access.Rule) {
	s.w.must(access.AddRules(s.w.Context(), s.client, rules))
	synctest.Wait()
}

func (s *site) revoke(rules ...access.Rule) {
	_, err := access.RemoveRules(s.w.Context(), s.client, rules)
	s.w.must(err)
	synctest.Wait()
}

// users returns those with an ACL that names a topic.
func (s *site) users(topic string) (names []string) {
	rules, err := access.Rules(s.w.Context(), s.client, nil)
	s.w.must(err)
	for _, r := range rules {
		if r.Name == topic {
			names = append(names, strings.TrimPrefix(r.Principal, "User:"))
		}
	}
	return names
}

// schemaRegistry is a running registry with its client.
type schemaRegistry struct {
	*serde.Registry
	w       *world
	handler http.Handler
	stop    func()
}

func (r *schemaRegistry) RoundTrip(request *http.Request) (*http.Response, error) {
	recorder, served := httptest.NewRecorder(), httptest.NewRequest(request.Method, request.URL.String(), request.Body)
	served.Header = request.Header
	r.handler.ServeHTTP(recorder, served)
	return recorder.Result(), nil
}

func (s *site) startRegistry() *schemaRegistry {
	const url = "http://localhost:1"
	server, err := registry.New(registry.Config{Kafka: s.KafkaOpts(), URL: url})
	s.w.must(err)
	s.w.must(server.Start(s.w.Context()))
	r := &schemaRegistry{w: s.w, handler: server.Handler(), stop: sync.OnceFunc(func() { server.Close() })}
	s.w.Cleanup(r.stop)
	client, err := sr.NewClient(sr.URLs(url), sr.HTTPClient(&http.Client{Transport: r}))
	s.w.must(err)
	r.Registry = serde.With(client)
	return r
}

func (r *schemaRegistry) register(subject string) {
	r.w.Helper()
	_, err := r.Client().CreateSchema(r.w.Context(), subject, sr.Schema{Schema: `{"type":"record","name":"` + subject + `","fields":[]}`})
	r.w.must(err)
}

func (r *schemaRegistry) setLevel(level sr.CompatibilityLevel) {
	r.w.Helper()
	r.w.must(r.Client().SetCompatibility(r.w.Context(), sr.SetCompatibility{Level: level})[0].Err)
}

func (r *schemaRegistry) subjects() []string {
	r.w.Helper()
	names, err := r.Client().Subjects(r.w.Context())
	r.w.must(err)
	return names
}

// startWorker starts a Connect cluster whose topics begin with a prefix.
func (s *site) startWorker(prefix string) (_ *worker.Worker, stop func()) {
	props := map[string]string{"bootstrap.servers": s.name + ":1", "group.id": "workers", "offset.flush.interval.ms": "1000",
		"key.converter": "StringConverter", "value.converter": "StringConverter", "scheduled.rebalance.max.delay.ms": "0",
		"offset.storage.partitions": "1", "status.storage.partitions": "1"}
	for role, suffix := range map[string]string{"config": "-configs", "offset": "-offsets", "status": "-status"} {
		props[role+".storage.topic"], props[role+".storage.replication.factor"] = prefix+suffix, "1"
	}
	k, err := worker.New(worker.Config{Address: "localhost:1", Properties: props, Client: s.w.options})
	s.w.must(err)
	stop = sync.OnceFunc(func() { k.Close() })
	s.w.Cleanup(stop)
	s.w.must(k.Start(s.w.Context()))
	return k, stop
}

// feed creates a connector that reads a file into a topic, and returns what appends lines to the file.
func (w *world) feed(k *worker.Worker, topic string) (add func(lines int)) {
	file, err := os.Create(filepath.Join(w.TempDir(), "lines"))
	w.must(err)
	w.Cleanup(func() { file.Close() })
	await(w.T, "the connector", func() bool {
		return k.Create(w.Context(), map[string]string{"name": "lines", "connector.class": "FileStreamSource", "file": file.Name(), "topic": topic}) == nil
	})
	return func(lines int) {
		_, err := file.WriteString(strings.Repeat("line\n", lines))
		w.must(err)
		w.settle()
	}
}
