package cli_test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/internal/services/restproxy"
)

// anyBytes returns null, or bytes that some reader may take for something else.
func anyBytes(dice *rand.Rand) []byte {
	odd := []string{"", " ", "null", "a,b\r\n1,2\r\n", "\r", "failed\nsql=select 1",
		"\ufeff\ufffd\u2028", "M\xfcller", "\xed\xa0\x80", `\ud83d`,
		"\x00\x00\x00\x00\x00\x00\x00\x2a", "\x00\x00\x00\x00\x01\x06tea", `{ "a": 1.0,  "a": 12345678901234567890 }`, "[hidden]", "=1+1",
		`{"schema":{"type":"int32"},"payload":5}`}
	switch n := dice.IntN(len(odd) + 8); {
	case n < len(odd):
		return []byte(odd[n])
	case n < len(odd)+3:
		return nil
	}
	b := make([]byte, 1<<dice.IntN(12))
	for i := range b {
		b[i] = byte(dice.Uint32())
	}
	return b
}

func anyRecords(dice *rand.Rand, topic string) []*kgo.Record {
	all := []*kgo.Record{ // near the limit of a record; JSON makes them much longer
		{Value: []byte(strings.Repeat("\x01", 200_022))},
		{Value: []byte(strings.Repeat("\xff\x00", 450_000))},
	}
	for range testrun.Size(40, 150) {
		r := &kgo.Record{Key: anyBytes(dice), Value: anyBytes(dice)}
		for range dice.IntN(4) {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: string(anyBytes(dice)), Value: anyBytes(dice)})
		}
		all = append(all, r)
	}
	dice.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for i, r := range all {
		r.Topic, r.Timestamp = topic, time.Now().Add(-time.Duration(i)*time.Hour).Truncate(time.Millisecond)
	}
	return all
}

// stored returns the records of a topic.
func (s *shell) stored(topic string) (all []*kgo.Record) {
	s.t.Helper()
	tail := scan.Tail{Client: s.cluster.Client(), Topic: topic}
	if err := tail.ReadNew(s.t.Context(), nil, func(r *kgo.Record) { all = append(all, r) }); err != nil {
		s.t.Fatal(err)
	}
	return all
}

func (s *shell) write(records ...*kgo.Record) {
	s.t.Helper()
	client := s.cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(1_000_000))
	if err := client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

// web sends requests to a service.
type web struct {
	t *testing.T
	http.Handler
	contentType string
}

func (w web) do(method, path string, body, into any) string {
	w.t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		w.t.Fatal(err)
	}
	request, response := httptest.NewRequest(method, "http://localhost"+path, strings.NewReader(string(text))), httptest.NewRecorder()
	request.Header.Set("Content-Type", w.contentType)
	w.ServeHTTP(response, request)
	if response.Code >= 300 || into != nil && json.Unmarshal(response.Body.Bytes(), into) != nil {
		w.t.Fatalf("%s %s: %d %.500s", method, path, response.Code, response.Body)
	}
	return response.Body.String()
}

type object = map[string]any

// transfer starts an export or a resend of the console, and awaits its end. It returns the file of an export.
func (w web) transfer(path string, body object) (file string) {
	w.t.Helper()
	var view struct {
		ID, State string
		Problems  []string
	}
	last := w.do("POST", path, body, &view)
	if view.State == "ready" {
		file = w.do("GET", "/api/transfers/"+view.ID+"/file", nil, nil)
	}
	testrun.Await(w.t, time.Minute, "the end of "+path, func() bool {
		last = w.do("GET", "/api/transfers/"+view.ID, nil, &view)
		return view.State != "running"
	})
	if view.State != "done" || view.Problems != nil {
		w.t.Fatalf("%s: %s", path, last)
	}
	return file
}

func (s *shell) console(cfg console.Config) web {
	cfg.Kafka = s.cluster.KafkaOpts()
	pages, err := console.New(cfg)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { pages.Close() })
	return web{s.t, pages.Handler(), "application/json"}
}

// throughProxy reads a topic with version 2 of the REST proxy, which has no headers, and writes it with version 3.
func (s *shell) throughProxy(records []*kgo.Record, target string) {
	meta, metaErr := kadm.NewClient(s.cluster.Client()).BrokerMetadata(s.t.Context())
	proxy, proxyErr := restproxy.New(restproxy.Config{Kafka: s.cluster.KafkaOpts()})
	if err := errors.Join(metaErr, proxyErr); err != nil {
		s.t.Fatal(err)
	}
	defer proxy.Close()
	v2, v3 := web{s.t, proxy.Handler(), "application/vnd.kafka.v2+json"}, web{s.t, proxy.Handler(), "application/json"}
	const instance = "/consumers/g/instances/i"
	v2.do("POST", "/consumers/g", object{"name": "i", "format": "binary", "auto.offset.reset": "earliest"}, nil)
	v2.do("POST", instance+"/assignments", object{"partitions": []object{{"topic": records[0].Topic, "partition": 0}}}, nil)
	type read struct{ Key, Value *string }
	var all []read
	testrun.Await(s.t, time.Minute, "the records of the proxy", func() bool {
		var some []read
		v2.do("GET", instance+"/records?timeout=100", nil, &some)
		all = append(all, some...)
		return len(all) >= len(records)
	})
	for i, r := range records {
		body, headers := object{"timestamp": r.Timestamp.UTC().Format(time.RFC3339Nano)}, []object{}
		for part, data := range map[string]*string{"key": all[i].Key, "value": all[i].Value} {
			if data != nil {
				body[part] = object{"type": "BINARY", "data": *data}
			}
		}
		for _, h := range r.Headers {
			headers = append(headers, object{"name": base64.StdEncoding.EncodeToString([]byte(h.Key)), "value": h.Value})
		}
		body["headers"] = headers
		v3.do("POST", "/v3/clusters/"+meta.Cluster+"/topics/"+target+"/records", body, nil)
	}
}

func TestRecordsKeepTheirBytesOnEveryWay(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	s := newShell(t)
	pages, records := s.console(console.Config{}), anyRecords(rand.New(rand.NewPCG(testrun.Seed(t), 0)), "source")
	s.cluster.CreateTopic("source", 1)
	s.write(records...)
	var places []string
	for offset := range records {
		places = append(places, fmt.Sprint("0/", offset))
	}
	produce := func(out func() string) func(string) {
		return func(to string) { s.run(out(), "produce", to, "--input", "json") }
	}
	for name, way := range map[string]func(to string){
		"consume":  produce(func() string { return s.run("", "consume", "source", "--output", "json") }),
		"export":   produce(func() string { return s.run("", "export", "source") }),
		"download": produce(func() string { return pages.transfer("/api/topics/source/export", object{"records": places}) }),
		"matches":  produce(func() string { return pages.transfer("/api/topics/source/export?where=rowoffset>=0", object{}) }),
		"resend":   func(to string) { s.run("", "resend", "source", to, "--keep-time") },
		"console":  func(to string) { pages.transfer("/api/topics/source/resend", object{"to": to, "keepTime": true}) },
		"proxy":    func(to string) { s.throughProxy(records, to) },
		"copy": func(to string) {
			s.run("", "resend", "source", to)
			for offset, r := range records {
				parts := object{"offset": offset, "key": true, "value": true, "headers": []int{0, 1, 2}[:len(r.Headers)]}
				pages.do("POST", "/api/topics/copy/records", object{"copy": parts}, nil)
			}
		},
	} {
		s.cluster.CreateTopic(name, 1)
		way(name)
		got := s.stored(name)
		if name == "copy" {
			got = got[len(records):]
		}
		if len(got) != len(records) {
			t.Fatalf("%s: %d records of %d", name, len(got), len(records))
		}
		for i, want := range records {
			r := got[i]
			for k := 0; name == "proxy" && k < len(r.Headers); k++ { // its names of headers are text
				key, _ := base64.StdEncoding.DecodeString(r.Headers[k].Key)
				r.Headers[k].Key = string(key)
			}
			if !reflect.DeepEqual(contentOf(r), contentOf(want)) || name != "copy" && !r.Timestamp.Equal(want.Timestamp) {
				t.Errorf("%s: record %d is %.80q at %v; want %.80q at %v",
					name, i, contentOf(r), r.Timestamp, contentOf(want), want.Timestamp)
			}
		}
	}
}

// Whatever has become of a job's offset, a resend writes that job to the topic that it died in, or its letter stays dead.
func TestADeadLetterBringsBackItsOwnJobOrStays(t *testing.T) {
	t.Parallel()
	s, dice, died := newQueueShell(t), rand.New(rand.NewPCG(testrun.Seed(t), 0)), time.Now().Add(-time.Hour)
	client := s.cluster.Client()
	detail, err := scan.Describe(t.Context(), client, "jobs")
	if err != nil {
		t.Fatal(err)
	}
	ids := map[string]kafka.TopicID{"own": kafka.TopicID(detail.ID), "other": {1}, "no": {}}
	returns := map[string]bool{
		"deleted, own id, copy": true, "deleted, no id, copy": true,
		"kept, own id, copy": true, "kept, no id, copy": true, "kept, other id, copy": true, "kept, own id, bare": true,
	}
	var records, letters []*kgo.Record
	var start kadm.Offsets
	jobs := make(map[string]*kgo.Record)
	for _, fate := range []string{"deleted", "kept", "reused"} { // a log that has lost its tail gives the offsets to newer records
		for _, id := range []string{"own", "other", "no"} {
			for _, form := range []string{"copy", "bare"} {
				name := fmt.Sprintf("%s, %s id, %s", fate, id, form)
				job := &kgo.Record{Topic: "jobs", Key: []byte(name), Value: anyBytes(dice), Timestamp: died}
				letter, there := letterOf(len(records), ids[id], died), job
				if form == "copy" {
					letter.Key, letter.Value = job.Key, job.Value
				}
				switch fate {
				case "deleted":
					start.AddOffset("jobs", 0, int64(len(records)+1), -1)
				case "kept":
					job.Headers = []kgo.RecordHeader{{Key: string(anyBytes(dice)), Value: anyBytes(dice)}}
				case "reused":
					there = &kgo.Record{Topic: "jobs", Key: []byte("a stranger at " + name), Timestamp: died.Add(time.Minute)}
				}
				jobs[name], records, letters = job, append(records, there), append(letters, letter)
			}
		}
	}
	dice.Shuffle(len(letters), func(i, j int) { letters[i], letters[j] = letters[j], letters[i] })
	s.write(append(letters, records...)...)
	if _, err := kadm.NewClient(client).DeleteRecords(t.Context(), start); err != nil {
		t.Fatal(err)
	}
	before := len(s.stored("jobs"))
	s.tells(3, "group resend w --dry-run", fmt.Sprintf("Would send %d jobs back.", len(returns)))
	s.tells(3, "group resend w", fmt.Sprintf("Sent %d jobs back.", len(returns)))
	if dead := strings.Count(s.run("", "group", "dead-letters", "w", "-o", "json"), "\n"); dead != len(letters)-len(returns) {
		t.Errorf("%d of %d letters stay, and %d jobs should return", dead, len(letters), len(returns))
	}
	for _, r := range s.stored("jobs")[before:] {
		name := string(r.Key)
		if !returns[name] || !reflect.DeepEqual(contentOf(r), contentOf(jobs[name])) {
			t.Errorf("the resend has written %.80q", contentOf(r))
		}
		delete(returns, name)
	}
	if len(returns) > 0 {
		t.Errorf("these jobs are missing: %v", returns)
	}
	s.tells(3, "group resend w --guess", "Sent 3 jobs back.", "3 jobs on a guess") // one of each fate
}

// contentOf returns the key, the value and the headers of a record. Null differs from empty.
func contentOf(r *kgo.Record) [][]byte {
	all := [][]byte{r.Key, r.Value}
	for _, h := range r.Headers {
		all = append(all, []byte(h.Key), h.Value)
	}
	return all
}
