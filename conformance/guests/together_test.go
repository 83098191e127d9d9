package guests

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/conformance/socket"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// The costliest inputs of the broker, the sources, the sinks and SQL arrive together for a minute. The kernel limits the data of the
// process to 1 GiB, and its open files to fewer than there are senders.
func TestAllCostlyInputsAtOnce(t *testing.T) {
	testrun.NeedsLong(t)
	u := start(t, "sh", "-c", fmt.Sprintf(`ulimit -d %d && ulimit -n 4096 && exec "$@"`, memoryMost>>10), "sh")
	client, err := kgo.NewClient(kgo.SeedBrokers(u.kafka), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	l := &load{up: u, client: client, dir: t.TempDir()}
	l.planRequests()
	l.planSenders()
	l.planQueries()
	l.planSinks()
	u.work()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	all(len(l.inputs), func(i int) {
		in := l.inputs[i]
		var served atomic.Int64
		all(in.clients, func(int) {
			for ctx.Err() == nil && !u.Exited() {
				if in.send(ctx) {
					served.Add(1)
				}
				select {
				case <-time.After(in.pause):
				case <-ctx.Done():
				}
			}
		})
		if t.Logf("%s: %d served", in.name, served.Load()); served.Load() == 0 {
			t.Errorf("%s: the node served none", in.name)
		}
	})
	for _, topic := range l.sinks {
		l.awaitSink(topic)
	}
}

// awaitSink waits until each record of a topic is in the file of its sink, or in the dead-letter queue.
func (l *load) awaitSink(topic string) {
	testrun.Await(l.t, 2*time.Minute, "all records of "+topic, func() bool {
		if l.Exited() {
			return true // the test fails for that
		}
		text, _ := os.ReadFile(filepath.Join(l.dir, topic))
		ends, _ := kadm.NewClient(l.client).ListEndOffsets(l.t.Context(), topic, topic+"-refused")
		written, found := ends.Lookup(topic, 0)
		refused, _ := ends.Lookup(topic+"-refused", 0)
		return found && bytes.Contains(text, []byte(lastWord)) && int64(bytes.Count(text, []byte("\n")))+refused.Offset >= written.Offset
	})
}

// lastWord is in the ordinary record that follows the costly ones in the topic of each sink.
const lastWord = "the-last-record"

// load is what the test sends.
type load struct {
	*up
	client *kgo.Client
	dir    string
	inputs []input
	sinks  []string // their topics, after which their files are named
}

// input is sent again and again by several clients. send reports whether the node has taken or answered it.
type input struct {
	name    string
	clients int
	pause   time.Duration
	send    func(context.Context) bool
}

func (l *load) add(name string, clients int, pause time.Duration, send func(context.Context) bool) {
	l.inputs = append(l.inputs, input{name, clients, pause, send})
}

func (l *load) write(topic string, values ...string) {
	l.t.Helper()
	for _, v := range values {
		if err := l.client.ProduceSync(l.t.Context(), &kgo.Record{Topic: topic, Value: []byte(v)}).FirstErr(); err != nil {
			l.t.Fatal(err)
		}
	}
}

// create creates a connector from keys and values in turn.
func (l *load) create(name string, settings ...string) (int, string) {
	config := map[string]string{}
	for i := 0; i < len(settings); i += 2 {
		config[settings[i]] = settings[i+1]
	}
	return post(l.t, "http://"+l.connect+"/connectors", map[string]any{"name": name, "config": config})
}

// source creates a source that listens, and returns its address.
func (l *load) source(name, class string, settings ...string) string {
	l.t.Helper()
	address := process.FreeAddr(l.t)
	_, port, _ := net.SplitHostPort(address)
	if code, said := l.create(name, append(settings, "connector.class", class, "topic", name, "port", port)...); code != 201 {
		l.t.Fatalf("the source %s: %d %s", name, code, said)
	}
	testrun.Await(l.t, time.Minute, "the port of "+name, func() bool {
		c, err := net.Dial("tcp", address)
		return err == nil && c.Close() == nil
	})
	return address
}

func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return b.String()
}

// planRequests adds a Fetch and a Produce that each name 10,000 topics.
func (l *load) planRequests() {
	fetch, produce := wire.NewFetchRequest(), wire.NewProduceRequest()
	fetch.ReplicaID, fetch.SessionEpoch, produce.Acks = -1, -1, 1
	for name := range strings.FieldsSeq(numbered(10_000, "t%d ")) {
		fetch.Topics = append(fetch.Topics, wire.FetchRequestTopics{Topic: name, Partitions: make([]wire.FetchRequestPartitions, 1)})
		partitions := []wire.ProduceRequestPartitionData{{Records: make([]byte, 70)}}
		produce.TopicData = append(produce.TopicData, wire.ProduceRequestTopicData{Name: name, PartitionData: partitions})
	}
	l.add("requests with many topics", 1, time.Second, func(context.Context) bool {
		c, err := socket.Dial(l.kafka, time.Minute)
		if err != nil {
			return false
		}
		defer c.Close()
		return c.Call(fetch, wire.NewFetchResponse(), 4, time.Minute) == nil &&
			c.Call(produce, wire.NewProduceResponse(), 3, time.Minute) == nil
	})
}

func (l *load) planSenders() {
	// stay sends a text, and keeps the connection until the node closes it.
	stay := func(address, text string) func(context.Context) bool {
		data := []byte(text)
		return func(ctx context.Context) bool {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
			if err != nil {
				return false
			}
			defer c.Close()
			defer context.AfterFunc(ctx, func() { c.Close() })()
			c.(*net.TCPConn).SetWriteBuffer(64 << 10) // the kernel would keep gigabytes for the senders that wait
			_, err = c.Write(data)
			io.Copy(io.Discard, c)
			return err == nil
		}
	}
	number := func(n int) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }
	event := `{"message":"` + strings.Repeat("a", 15<<20) + `"}`
	var frame, body bytes.Buffer
	for text, w := range map[string]io.WriteCloser{
		"2J" + number(1) + number(len(event)) + event: zlib.NewWriter(&frame), event: gzip.NewWriter(&body),
	} {
		io.WriteString(w, text)
		w.Close()
	}
	const beats, listen = "BeatsSourceConnector", "ListenSourceConnector"
	l.add("Beats events of 15 MiB", 100, time.Second, stay(l.source("beats", beats), "2W"+number(1)+"2C"+number(frame.Len())+frame.String()))
	traces := l.source("traces", listen, "protocol", "tcp", "multiline.pattern", `^\s`, "multiline.what", "previous")
	l.add("multiline events of 9.9 MB", 100, time.Second,
		stay(traces, "Exception\n"+strings.Repeat(" "+strings.Repeat("a", 30_000)+"\n", 330)))
	l.add("lines without an end", 1856, time.Second, stay(l.source("lines", listen, "protocol", "tcp"), strings.Repeat("a", 990_000)))
	l.add("idle Beats", 2200, time.Second, stay(l.source("idle", beats), ""))
	url := "http://" + l.source("bodies", listen, "protocol", "http")
	l.add("HTTP bodies of 15 MiB", 100, 5*time.Second, func(ctx context.Context) bool {
		request, _ := http.NewRequestWithContext(ctx, "POST", url, bytes.NewReader(body.Bytes()))
		request.Header.Set("Content-Encoding", "gzip")
		answer, err := http.DefaultClient.Do(request)
		return err == nil && answer.Body.Close() == nil
	})
	large := filepath.Join(l.dir, "large.pem")
	if err := os.WriteFile(large, nil, 0o600); err != nil || os.Truncate(large, 2<<30) != nil {
		l.t.Fatal("cannot make a sparse file:", err)
	}
	l.add("a certificate of 2 GiB", 1, time.Hour, func(context.Context) bool {
		code, _ := l.create("certificate", "connector.class", beats, "topic", "beats", "ssl.certificate.location", large)
		return code != 0
	})
}

func (l *load) planQueries() {
	schema := `syntax = "proto3"; message O { repeated I items = 1; string word = 2; } message I {` +
		numbered(100, "string field_number_%[1]d = %[1]d;") + "}"
	code, said := post(l.t, "http://"+l.registry+"/subjects/items-value/versions", map[string]string{"schemaType": "PROTOBUF", "schema": schema})
	if code != 200 {
		l.t.Fatalf("the schema: %d %s", code, said)
	}
	const header = "\x00\x00\x00\x00\x01\x00"
	l.write("items", header+strings.Repeat("\x0a\x00", 450_000), header+"\x12"+string(rune(len(lastWord)))+lastWord)
	l.write("wide", `{"text":"`+strings.Repeat("a", 900_000)+`"}`)
	for range 64 {
		l.write("texts", `{"text":"`+strings.Repeat("a", 200_000)+`"}`)
	}
	for name, statement := range map[string]string{
		"a wide row":          "select upper(text)" + strings.Repeat(", upper(text)", 1999) + " from wide",
		"Protobuf's defaults": "select count(*) from items where id = 1",
		"a slow expression":   "select count(*) from texts where text ~ '[a-z]{1000}x'",
		"a long list":         "select count(*) from texts where length(text) in (" + numbered(1000, "%d,") + "0)",
	} {
		l.add("SQL with "+name, 1, 2*time.Second, func(context.Context) bool {
			code, _ := post(l.t, "http://"+l.web+"/api/sql", map[string]string{"statement": statement})
			return code == 200
		})
	}
	l.add("the console's page of Protobuf records", 1, 2*time.Second, func(context.Context) bool {
		answer, err := http.Get("http://" + l.web + "/api/topics/items/records")
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		if said, _ := io.ReadAll(io.LimitReader(answer.Body, 300)); answer.StatusCode != 200 {
			l.t.Logf("the page of records: %d %s", answer.StatusCode, said)
		}
		return answer.StatusCode == 200
	})
}

// planSinks adds sinks that start with the load, and find their costly records in their topics.
func (l *load) planSinks() {
	sink := func(topic string, settings ...string) {
		file := filepath.Join(l.dir, topic)
		l.sinks = append(l.sinks, topic)
		l.add("the sink of "+topic, 1, time.Hour, func(context.Context) bool {
			code, _ := l.create(topic, append(settings, "connector.class", "FileStreamSink", "topics", topic, "file", file,
				"errors.tolerance", "all", "errors.deadletterqueue.topic.name", topic+"-refused",
				"errors.deadletterqueue.topic.replication.factor", "1")...)
			return code == 201
		})
	}
	for topic, c := range map[string]struct{ filters, line string }{
		"gaps":     {`json { source => "message" }`, `{"a":[]` + numbered(20_000, `,"[a][%d000]":1`) + "}"},
		"doubled":  {strings.Repeat(`mutate { replace => { "message" => "%{message}%{message}" } }`, 40), "a"},
		"brackets": {`kv {}`, strings.Repeat("a=( ", 200_000)},
		"searches": {`mutate { gsub => [ "message", "a*b|a", "" ] }`, strings.Repeat("a", 90_000)},
	} {
		event, _ := json.Marshal(map[string]string{"message": c.line})
		l.write(topic, string(event), string(event), string(event), `{"word":"`+lastWord+`"}`)
		sink(topic, "transforms", "p", "transforms.p.type", "Pipeline", "transforms.p.pipeline", "filter { if [message] { "+c.filters+" } }")
	}
	words := filepath.Join(l.dir, "words.yml")
	if err := os.WriteFile(words, []byte(numbered(3_000_000, "%d: 1\n")), 0o600); err != nil {
		l.t.Fatal(err)
	}
	l.add("a dictionary of 3 million words", 1, 10*time.Second, func(context.Context) bool {
		code, said := l.create("words", "connector.class", "FileStreamSink", "topics", "gaps", "transforms", "p", "transforms.p.type", "Pipeline",
			"transforms.p.pipeline", `filter { translate { source => "a" dictionary_path => "`+words+`" } }`)
		return code == 400 && strings.Contains(said, "words.yml")
	})
	sink("items", "value.converter", "io.confluent.connect.protobuf.ProtobufConverter",
		"value.converter.schema.registry.url", "http://"+l.registry)
	wide := `{"type":"struct","fields":[` + numbered(1000, `{"field":"f%d","type":"int8","optional":true},`) +
		`{"field":"g","type":"int8","optional":true}]}`
	l.write("envelopes", `{"schema":{"type":"array","items":`+wide+`},"payload":[`+strings.Repeat("{},", 200_000)+`{}]}`,
		`{"schema":null,"payload":"`+lastWord+`"}`)
	sink("envelopes", "value.converter", "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable", "true")
}
