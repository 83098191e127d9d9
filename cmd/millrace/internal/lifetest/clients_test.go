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
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/console"
	"github.com/millrace-io/millrace/mirror"
	"github.com/millrace-io/millrace/mirror/handler"
	"github.com/millrace-io/millrace/restproxy"
)

var rows = []row{
	{name: "source", writes: true, start: source("none")},
	{name: "tolerant source", writes: true, start: source("all")},
	{name: "dead-letter queue", writes: true, realTime: true, start: deadLetters},
	{name: "REST producer", writes: true, start: restProducer},
	{name: "console", writes: true, start: consoleProducer},
	{name: "MirrorMaker 1 into it", writes: true, realTime: true, start: makerInto},
	{name: "MirrorMaker 1 out of it", realTime: true, start: makerOutOf},
	{name: "sink", realTime: true, start: sink(settings{"topics": topic})},
	{name: "sink with the consumer protocol", realTime: true, start: sink(settings{"topics": topic, "consumer.override.group.protocol": "consumer"})},
	{name: "sink by pattern", realTime: true, start: sink(settings{"topics.regex": "ord.*", "consumer.override.metadata.max.age.ms": "10000"})},
	{name: "REST consumer", realTime: true, repeats: true, start: restConsumer},
	{name: "consume", realTime: true, start: consume(), endsOn: settings{"right revoked": "uthoriz"}},
	{name: "consume in a group", realTime: true, start: consume("--group", "g"), endsOn: settings{"right revoked": "uthoriz"}},
	{name: "consume in a share group", realTime: true, start: consumeShared, endsOn: settings{"right revoked": "uthoriz"}},
}

type settings = map[string]string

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
		s.Logf("%s %s: %d %s", method, path, response.Code, response.Body)
	} else if answer != nil {
		s.must(json.Unmarshal(response.Body.Bytes(), answer))
	}
	return response.Code
}

// connector runs a worker with one connector.
func (s *scene) connector(config settings) {
	w, err := worker.New(worker.Config{Address: "localhost:8083", Kafka: []kgo.Opt{kgo.Dialer(s.cluster.Dialer())}, Properties: settings{
		"bootstrap.servers": strings.Join(s.cluster.Addrs(), ","), "offset.flush.interval.ms": "1000",
		"key.converter": "org.apache.kafka.connect.storage.StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter",
	}})
	s.must(err)
	s.must(w.Start(s.Context()))
	s.Cleanup(func() { w.Close() })
	if status := s.call(w.Handler(), "PUT", "/connectors/c/config", "application/json", config, nil); status != http.StatusCreated {
		s.FailNow()
	}
}

func source(tolerance string) func(*scene) flow {
	return func(s *scene) flow {
		file, err := os.Create(filepath.Join(s.TempDir(), "in"))
		s.must(err)
		s.Cleanup(func() { file.Close() })
		s.connector(settings{"connector.class": "FileStreamSource", "file": file.Name(), "topic": topic, "errors.tolerance": tolerance})
		return flow{send: func(values []string) []string {
			_, err := file.WriteString(strings.Join(values, "\n") + "\n")
			s.must(err)
			return nil
		}}
	}
}

// deadLetters is a sink that can convert none of its records.
func deadLetters(s *scene) flow {
	s.create("input", 1)
	s.connector(settings{"connector.class": "FileStreamSink", "file": filepath.Join(s.TempDir(), "out"), "topics": "input",
		"value.converter": "org.apache.kafka.connect.json.JsonConverter", "errors.tolerance": "all", "errors.deadletterqueue.topic.name": topic})
	return flow{send: func(values []string) []string {
		s.produce("input", values)
		return nil
	}}
}

// wholeLines returns the lines of a text that may end within one.
func wholeLines(text string) []string {
	return strings.Fields(text[:strings.LastIndexByte(text, '\n')+1])
}

func sink(more settings) func(*scene) flow {
	return func(s *scene) flow {
		name := filepath.Join(s.TempDir(), "out")
		config := settings{"connector.class": "FileStreamSink", "file": name}
		maps.Copy(config, more)
		s.connector(config)
		return flow{received: func() []string {
			text, _ := os.ReadFile(name) // the task creates it
			return wholeLines(string(text))
		}}
	}
}

// maker copies one topic of the cluster to another, and returns what has ended it. It is started again after it has ended
// for lack of the right to write.
func (s *scene) maker(from, to string) (ended func() error) {
	m := &mirror.Maker{Include: from,
		Source:  append(s.cluster.KafkaOpts(), kgo.ConsumerGroup("g"), kgo.MetadataMinAge(100*time.Millisecond)),
		Target:  append(s.cluster.KafkaOpts(), kgo.ProducerBatchCompression(kgo.NoCompression())),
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
	ctx, end := context.WithCancelCause(context.Background())
	var running sync.WaitGroup
	running.Go(func() { end(run(ctx)) })
	s.Cleanup(func() { end(nil); running.Wait() })
	return func() error { return context.Cause(ctx) }
}

func makerInto(s *scene) flow {
	s.create("input", 1)
	return flow{ended: s.maker("input", topic), send: func(values []string) []string {
		s.produce("input", values)
		return nil
	}}
}

func makerOutOf(s *scene) flow {
	s.create("output", 1)
	reader := s.cluster.Client(kgo.ConsumeTopics("output"))
	var values []string
	return flow{ended: s.maker(topic, "output"), received: func() []string {
		ctx, cancel := context.WithTimeout(s.Context(), 10*time.Millisecond)
		defer cancel()
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		return values
	}}
}

const restJSON, restV2 = "application/vnd.kafka.json.v2+json", "application/vnd.kafka.v2+json"

type restRecord struct {
	Value string `json:"value"`
}

func (s *scene) proxy() http.Handler {
	p, err := restproxy.New(restproxy.Config{Kafka: s.cluster.KafkaOpts(), Producer: []kgo.Opt{kgo.ProducerBatchCompression(kgo.NoCompression())}})
	s.must(err)
	s.Cleanup(func() { p.Close() })
	return p.Handler()
}

func restProducer(s *scene) flow {
	h := s.proxy()
	return flow{send: func(values []string) (unsent []string) {
		var records []restRecord
		for _, v := range values {
			records = append(records, restRecord{v})
		}
		var answer struct{ Offsets []struct{ Error string } }
		if s.call(h, "POST", "/topics/"+topic, restJSON, map[string][]restRecord{"records": records}, &answer) == http.StatusForbidden {
			return values
		}
		if i := slices.IndexFunc(answer.Offsets, func(o struct{ Error string }) bool { return o.Error != "" }); i >= 0 {
			s.Fatalf("record %.10s: %s", values[i], answer.Offsets[i].Error)
		}
		return nil
	}}
}

// restConsumer reads a second topic, too, whose errors and events must not cost records of the first, nor the other way round.
func restConsumer(s *scene) flow {
	const instance = "/consumers/g/instances/i"
	h := s.proxy()
	s.create("other", 1)
	s.call(h, "POST", "/consumers/g", restV2, settings{"name": "i", "format": "binary", "auto.offset.reset": "earliest"}, nil)
	s.call(h, "POST", instance+"/subscription", restV2, map[string][]string{"topics": {topic, "other"}}, nil)
	var values []string
	calls := 0
	return flow{received: func() []string {
		if calls++; calls > 2 && calls < 50 && calls%3 == 0 {
			s.produce("other", []string{fmt.Sprintf("%d:", s.count)})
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
	c, err := console.New(console.Config{Kafka: s.cluster.KafkaOpts()})
	s.must(err)
	s.Cleanup(func() { c.Close() })
	return flow{send: func(values []string) []string {
		for i, v := range values {
			switch s.call(c.Handler(), "POST", "/api/topics/"+topic+"/records", "application/json", restRecord{v}, nil) {
			case http.StatusOK:
			case http.StatusForbidden:
				return values[i:]
			default:
				s.FailNow()
			}
		}
		return nil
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

func consume(args ...string) func(*scene) flow {
	return func(s *scene) flow {
		out, root := &terminal{}, cli.Root()
		root.SetArgs(append([]string{"consume", topic, "--follow", "-b", strings.Join(s.cluster.Addrs(), ",")}, args...))
		root.SetOut(out)
		root.SetErr(s.Output())
		return flow{ended: s.background(root.ExecuteContext), received: func() []string {
			out.mu.Lock()
			defer out.mu.Unlock()
			return wholeLines(out.text.String())
		}}
	}
}

func consumeShared(s *scene) flow {
	const groupResource = 32
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: groupResource, ResourceName: "g",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}}}}
	_, err := request.RequestWith(s.Context(), s.cluster.Client())
	s.must(err)
	return consume("--share", "g")(s)
}
