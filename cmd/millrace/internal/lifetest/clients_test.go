package lifetest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/mirror/handler"
	"github.com/millrace-io/millrace/streams"
)

var rows = []row{
	{name: "source", class: "FileStreamSource", writes: true, start: source("file", nil, nil)},
	{name: "tolerant source", class: "FileStreamSource", writes: true, start: source("file", settings{"errors.tolerance": "all"}, nil)},
	{name: "source, exactly once", class: "FileStreamSource", writes: true, realTime: true, heavy: true,
		start: source("file", nil, settings{"exactly.once.source.support": "enabled"})},
	{name: "source in a group of workers", class: "FileStreamSource", writes: true, realTime: true, start: source("file", nil, inGroup),
		spared: settings{"cluster replaced": "the configuration of its connector is lost with the cluster"}},
	{name: "log file source", class: "LogFileSource", writes: true, start: source("paths", nil, nil)},
	{name: "Beats source", class: "BeatsSource", writes: true, realTime: true, start: beatsSource},
	{name: "HTTP source", class: "ListenSource", writes: true, realTime: true, start: httpSource},
	{name: "JDBC source", class: "JdbcSource", writes: true, realTime: true, heavy: true, start: jdbcSource},
	{name: "syslog source", class: "SyslogSource", writes: true, realTime: true, start: syslogSource,
		spared: settings{"right revoked": "syslog has no acknowledgements, so a task that fails loses its queue"}},
	{name: "dead-letter queue", class: "FileStreamSink", topics: input, writes: true, realTime: true, start: deadLetters},
	{name: "REST producer", writes: true, start: restProducer, spared: withoutOffsets},
	{name: "console", writes: true, start: consoleProducer, spared: withoutOffsets},
	{name: "registry", writes: true, start: schemaRegistry,
		spared: settings{"records deleted": "it asks for a compacted topic, whose records cannot be deleted"}},
	{name: "MirrorMaker 1 into it", topics: input, writes: true, realTime: true, start: makerInto},
	{name: "MirrorMaker 1 out of it", topics: output, realTime: true, start: makerOutOf},
	{name: "sink", class: "FileStreamSink", realTime: true, start: sink(settings{"topics": topic})},
	{name: "sink with the consumer protocol", class: "FileStreamSink", realTime: true,
		start: sink(settings{"topics": topic, "consumer.override.group.protocol": "consumer"})},
	{name: "sink by pattern", class: "FileStreamSink", realTime: true,
		start: sink(settings{"topics.regex": "ord.*", "consumer.override.metadata.max.age.ms": "10000"})},
	{name: "S3 sink", class: "S3Sink", realTime: true, once: true, start: s3Sink},
	{name: "Iceberg sink", class: "IcebergSink", realTime: true, once: true, start: icebergSink, spared: settings{
		"created again": pausesAtNewTopic, "created again with fewer partitions": pausesAtNewTopic, "deleted for a while": pausesAtNewTopic,
		"cluster replaced": pausesAtNewTopic}},
	{name: "Elasticsearch sink", class: "ElasticsearchSink", realTime: true, once: true, start: elasticSink},
	{name: "HTTP sink", class: "HttpSink", realTime: true, start: httpSink},
	{name: "JDBC sink", class: "JdbcSink", realTime: true, heavy: true, once: true, start: jdbcSink("pk.mode")},
	{name: "JDBC sink of Debezium", class: "DebeziumJdbcSink", realTime: true, heavy: true, once: true, start: jdbcSink("primary.key.mode")},
	{name: "REST consumer", topics: []string{"other"}, realTime: true, repeats: true, start: restConsumer},
	{name: "consume", realTime: true, start: consume(), endsOn: withoutRight, spared: withoutOffsets},
	{name: "consume in a group", realTime: true, start: consume("--group", "g"), endsOn: withoutRight},
	{name: "consume in a share group", realTime: true, prepare: shareFromStart, start: consume("--share", "g"), endsOn: withoutRight},
	{name: "kafka-console-consumer", realTime: true, heavy: true, start: consoleConsumer, endsOn: withoutRight},
	{name: "mirror", class: "MirrorSource", realTime: true, heavy: true, start: mirrorOutOf("A."+topic, nil)},
	{name: "mirror, exactly once", class: "MirrorSource", realTime: true, heavy: true, start: mirrorOutOf("A."+topic,
		settings{"B.exactly.once.source.support": "enabled", "A.consumer.isolation.level": "read_committed"})},
	{name: "mirror with provenance", realTime: true, heavy: true, start: mirrorOutOf(topic,
		settings{"provenance.header.enable": "true", "provenance.accept.gaps": "true",
			"refresh.topics.interval.seconds": "600"})}, // the reader must notice the events
	{name: "reader of a mirror", realTime: true, heavy: true, start: mirrorReader},
	{name: "streams", topics: output, realTime: true, heavy: true, start: streamsOutOf},
}

type settings = map[string]string

var input, output = []string{"input"}, []string{"output"}

// inGroup makes a worker keep its state in topics.
var inGroup = settings{"group.id": "workers", "config.storage.topic": "configs", "offset.storage.topic": "offsets",
	"status.storage.topic": "statuses", "offset.storage.partitions": "2", "status.storage.partitions": "2",
	"config.storage.replication.factor": "-1", "offset.storage.replication.factor": "-1", "status.storage.replication.factor": "-1"}

var withoutOffsets = settings{"offsets deleted": "it stores no offsets"}

// withoutRight has the events that take a reader's right away, at which a command ends.
var withoutRight = settings{"right revoked": "uthoriz", "records deleted": "uthoriz"}

// call sends JSON to a handler, and decodes a good answer into answer, which may be nil. It returns the status.
func (s *scene) call(h http.Handler, method, path, media string, body, answer any) int {
	var text io.Reader
	if body != nil {
		b, err := json.Marshal(body)
		s.must(err)
		text = bytes.NewReader(b)
	}
	request := httptest.NewRequestWithContext(s.Context(), method, "http://localhost"+path, text)
	request.Header.Set("Content-Type", media)
	request.Header.Set("Accept", media+", */*")
	response := httptest.NewRecorder()
	h.ServeHTTP(response, request)
	if response.Code >= 300 {
		fmt.Fprintf(s.stderr(), "%s %s: %d %s\n", method, path, response.Code, response.Body)
	} else if answer != nil {
		s.must(json.Unmarshal(response.Body.Bytes(), answer))
	}
	return response.Code
}

// wholeLines returns the lines of a text that may end within one.
func wholeLines(text string) []string {
	return strings.Fields(text[:strings.LastIndexByte(text, '\n')+1])
}

// maker copies one topic of the cluster to another, and returns what has ended it. It is started again after it has ended
// for lack of the right to write.
func (s *scene) maker(from, to string) (ended func() error) {
	m := &mirror.Maker{Include: from, Log: s.logger(),
		Source:  s.options(kgo.ConsumerGroup("g"), kgo.MetadataMinAge(100*time.Millisecond)),
		Target:  s.options(kgo.ProducerBatchCompression(kgo.NoCompression())),
		Handler: func() (*handler.Handler, error) { return handler.Parse("rename", from+"="+to) }}
	return s.background(func(ctx context.Context) error {
		for {
			if err := m.Run(ctx); !errors.Is(err, kerr.TopicAuthorizationFailed) {
				return err
			}
		}
	})
}

// background runs a client until the cell ends. ended returns its error if it has ended before.
func (s *scene) background(run func(context.Context) error) (ended func() error) {
	var ctx context.Context
	s.run(func() func() {
		var end context.CancelCauseFunc
		ctx, end = context.WithCancelCause(context.Background())
		var running sync.WaitGroup
		running.Go(func() {
			err := run(ctx)
			end(err)
			fmt.Fprintln(s.stderr(), "the client has ended:", err)
		})
		return func() { end(nil); running.Wait() }
	})
	return func() error { return context.Cause(ctx) }
}

func (s *scene) toInput(values []string) (unsent []string) {
	s.produce("input", values)
	return nil
}

func makerInto(s *scene) flow { return flow{ended: s.maker("input", topic), send: s.toInput} }

func makerOutOf(s *scene) flow {
	return flow{ended: s.maker(topic, "output"), received: s.reading(s.open, "output")}
}

// reading returns a function that returns the committed values of a topic so far.
func (s *scene) reading(open func(...kgo.Opt) *kgo.Client, topic string) func() []string {
	var reader *kgo.Client
	var since *kafkatest.Cluster
	var values []string
	return func() []string {
		if now := s.cluster.Load(); now != since { // a plain client does not follow into a new cluster
			since, reader = now, open(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
				kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
		}
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Millisecond)
		defer cancel()
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		return values
	}
}

// mirrorProperties describes a mirror of the topic from the cluster A to the cluster B.
func mirrorProperties(a, b, more settings) settings {
	props := settings{"clusters": "A,B", "A->B.enabled": "true", "topics": topic, "emit.heartbeats.enabled": "false",
		"refresh.topics.interval.seconds": "1", "sync.topic.configs.interval.seconds": "1", "sync.topic.acls.enabled": "false",
		"offset.storage.partitions": "1", "status.storage.partitions": "1"}
	for _, of := range strings.Split(",offset-syncs.topic.,checkpoints.topic.,config.storage.,offset.storage.,status.storage.", ",") {
		props[of+"replication.factor"] = "1"
	}
	for prefix, cluster := range map[string]settings{"A.": a, "B.": b} {
		for key, value := range cluster {
			props[prefix+key] = value
		}
	}
	maps.Copy(props, more)
	return props
}

// mirrorOutOf copies the topic to a second cluster, where it has the name copies.
func mirrorOutOf(copies string, more settings) func(*scene) flow {
	return func(s *scene) flow {
		target := kafkatest.Start(s.T, kafkatest.Property("group.initial.rebalance.delay.ms", "0"))
		target.CreateTopic(copies, 2)
		layout, err := mirror.Parse(mirrorProperties(s.properties(), settings{"bootstrap.servers": target.Addrs()[0]}, more))
		s.must(err)
		runner := &mirror.Runner{Layout: layout, Log: s.logger()}
		return flow{ended: s.background(runner.Run), received: s.reading(target.Client, copies), forget: func() {
			deleted, err := kadm.NewClient(target.Client()).DeleteTopics(s.Context(), "mm2-offsets.A.internal", "mm2-provenance.internal")
			s.must(err)
			if !slices.ContainsFunc(deleted.Sorted(), func(d kadm.DeleteTopicResponse) bool { return d.Err == nil }) {
				s.Fatal(deleted.Error())
			}
		}}
	}
}

func mirrorReader(s *scene) flow {
	var r *mirror.Reader
	s.run(func() func() {
		var err error
		r, err = mirror.NewReader(s.Context(), "g", []string{topic}, s.options(kgo.MetadataMinAge(100*time.Millisecond))...)
		s.must(err)
		return r.Close
	})
	var values []string
	return flow{received: func() []string {
		ctx, cancel := context.WithTimeout(s.Context(), 200*time.Millisecond)
		defer cancel()
		records, err := r.Poll(ctx)
		if err != nil {
			fmt.Fprintln(s.stderr(), err)
		}
		for _, record := range records {
			values = append(values, string(record.Value))
		}
		return values
	}}
}

// streamsOutOf is started again after it has ended for lack of its input, or of the right to read it.
func streamsOutOf(s *scene) flow {
	config := streams.Config{ApplicationID: "app", Client: s.options(), Logger: s.logger()}
	return flow{received: s.reading(s.open, "output"), ended: s.background(func(ctx context.Context) error {
		for ; ; time.Sleep(200 * time.Millisecond) {
			err := streams.Run(ctx, func(b *streams.Builder) { streams.StreamFrom[[]byte, string](b, topic).To("output") }, config)
			if !errors.Is(err, kerr.TopicAuthorizationFailed) && !strings.Contains(fmt.Sprint(err), "does not exist") {
				return err
			}
		}
	})}
}

const restJSON, restV2 = "application/vnd.kafka.json.v2+json", "application/vnd.kafka.v2+json"

type restRecord struct {
	Value string `json:"value"`
}

func (s *scene) proxy() http.Handler {
	p, err := restproxy.New(restproxy.Config{Kafka: s.options(), Producer: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}})
	s.must(err)
	s.Cleanup(func() { p.Close() })
	return p.Handler()
}

// refused reports whether a user sends again after a status: the brokers deny the service a right or its login, or have vanished.
func (s *scene) refused(status int) bool {
	return status == http.StatusForbidden || (s.column.logins || s.relay.hasVanished()) && status != http.StatusOK
}

func restProducer(s *scene) flow {
	h := s.proxy()
	return flow{send: func(values []string) (unsent []string) {
		var records []restRecord
		for _, v := range values {
			records = append(records, restRecord{v})
		}
		var answer struct{ Offsets []struct{ Error string } }
		if s.refused(s.call(h, "POST", "/topics/"+topic, restJSON, map[string][]restRecord{"records": records}, &answer)) {
			return values
		}
		if i := slices.IndexFunc(answer.Offsets, func(o struct{ Error string }) bool { return o.Error != "" }); i >= 0 {
			if s.column.logins || s.relay.hasVanished() {
				fmt.Fprintln(s.stderr(), answer.Offsets[i].Error)
				return values[i:]
			}
			s.Fatalf("record %.10s: %s", values[i], answer.Offsets[i].Error)
		}
		return nil
	}}
}

// restConsumer reads a second topic, too, whose errors and events must not cost records of the first, nor the other way round.
func restConsumer(s *scene) flow {
	const instance = "/consumers/g/instances/i"
	h := s.proxy()
	s.run(func() func() {
		s.call(h, "POST", "/consumers/g", restV2, settings{"name": "i", "format": "binary", "auto.offset.reset": "earliest"}, nil)
		s.call(h, "POST", instance+"/subscription", restV2, map[string][]string{"topics": {topic, "other"}}, nil)
		return func() { s.call(h, "DELETE", instance, restV2, nil, nil) }
	})
	var values []string
	calls := 0
	return flow{received: func() []string {
		if calls++; calls > 2 && calls < 50 && calls%3 == 0 {
			s.produce("other", []string{fmt.Sprintf("%d:x", s.count)})
			s.count++
		}
		var records []struct{ Value []byte }
		s.call(h, "GET", instance+"/records", "application/vnd.kafka.binary.v2+json", nil, &records)
		for _, r := range records {
			values = append(values, string(r.Value))
		}
		return values
	}}
}

func consoleProducer(s *scene) flow {
	c, err := console.New(console.Config{Kafka: s.options()})
	s.must(err)
	s.Cleanup(func() { c.Close() })
	return flow{send: func(values []string) []string {
		for i, v := range values {
			switch status := s.call(c.Handler(), "POST", "/api/topics/"+topic+"/records", "application/json", restRecord{v}, nil); {
			case s.refused(status):
				return values[i:]
			case status != http.StatusOK:
				s.FailNow()
			}
		}
		return nil
	}}
}

// schemaRegistry registers a schema for each value. It has arrived if the present topic has it under the id that was acknowledged.
func schemaRegistry(s *scene) flow {
	var h http.Handler // nil while it is stopped
	s.run(func() func() {
		r, err := registry.New(registry.Config{Kafka: s.options(), URL: "http://127.0.0.1:0", Topic: topic, AnyTopic: true, Log: s.logger()})
		s.must(err)
		s.must(r.Start(s.Context()))
		h = r.Handler()
		return func() { h = nil; r.Close() }
	})
	ids := map[string]int{}
	return flow{send: func(values []string) []string {
		for i, v := range values {
			number, _, _ := strings.Cut(v, ":")
			schema := settings{"schema": fmt.Sprintf(`{"type":"record","name":"r%s","doc":%q,"fields":[]}`, number, v)}
			var answer struct{ ID int }
			if h == nil || s.call(h, "POST", "/subjects/"+number+"/versions", "application/json", schema, &answer) != http.StatusOK {
				return values[i:]
			}
			ids[number] = answer.ID
		}
		return nil
	}, received: func() []string {
		byID := map[int]string{}
		for _, value := range s.contents() {
			var stored struct {
				Subject, Schema string
				ID              int
			}
			if json.Unmarshal([]byte(value), &stored) == nil && stored.Schema != "" && stored.ID == ids[stored.Subject] {
				byID[stored.ID] = stored.Schema
			}
		}
		return slices.Collect(maps.Values(byID))
	}}
}

// terminal is the output of a command that runs.
type terminal struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *terminal) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(b)
}

func (t *terminal) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

func (t *terminal) lines() []string { return wholeLines(t.String()) }

// command runs a command, which takes each property after a flag. It ends with what it has printed about errors, since Kafka's tools exit
// with 0 after them.
func (s *scene) command(flag string, args ...string) flow {
	for key, value := range s.properties() {
		if key == "bootstrap.servers" {
			args = append(args, "--bootstrap-server", value)
		} else {
			args = append(args, flag, key+"="+value)
		}
	}
	out := &terminal{}
	return flow{received: out.lines, ended: s.background(func(ctx context.Context) error {
		root := cli.Root()
		root.SetArgs(args)
		root.SetOut(out)
		root.SetErr(s.stderr())
		if err := root.ExecuteContext(ctx); err != nil {
			return err
		}
		return errors.New(s.said.String())
	})}
}

func consume(args ...string) func(*scene) flow {
	return func(s *scene) flow {
		return s.command("-X", append([]string{"consume", topic, "--follow"}, args...)...)
	}
}

func consoleConsumer(s *scene) flow {
	const flag = "--command-property"
	return s.command(flag, "kafka-console-consumer", "--topic", topic, "--from-beginning", flag, "allow.auto.create.topics=false")
}

func shareFromStart(s *scene) {
	const groupResource = 32
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: groupResource, ResourceName: "g",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}
	_, err := request.RequestWith(s.Context(), s.open())
	s.must(err)
}
