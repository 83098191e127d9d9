package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
)

// A storedState is one kind of data in the fixture of a release. A new kind gets a new row, because old fixtures cannot change.
type storedState struct {
	name  string
	since string // the first release whose fixture has it
	// write runs with the release's binary. The checks run with this commit: check on the release's log directories, and checkRestored
	// on a new cluster into which the release's backup was restored.
	write, check, checkRestored func(*site)
}

var storedStates = []storedState{
	{"records and offsets", "0.2.0", writeRecords, checkRecords, checkRecords},
	{"ledger", "0.2.0", writeLedger, checkLedger, checkRestoredLedger},
	{"share group", "0.2.0", writeShareGroup, checkShareGroup, nil},
	{"schemas", "0.2.0", writeSchemas, checkSchemas, checkSchemas},
	{"connector", "0.2.0", writeConnector, checkConnector, checkConnector},
	{"mirror in connector mode", "0.2.0", connectorMirror.write, connectorMirror.check, nil},
	{"mirror in provenance mode", "0.2.0", provenanceMirror.write, provenanceMirror.check, nil},
	{"link", "0.3.0", writeLink, checkLink, nil},
	{"share group with unfinished records", "0.10.0", writeUnfinishedShares, checkUnfinishedShares, nil},
	{"view", "0.10.0", writeView, checkView, nil},
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(),
	"zstd": kgo.ZstdCompression(),
}

// compressible has values that the producer does not send uncompressed.
var compressible = []string{strings.Repeat("a", 200), strings.Repeat("b", 200), strings.Repeat("c", 200)}

func writeRecords(s *site) {
	for topic, codec := range codecs {
		s.createTopic(topic)
		s.produce(topic, codec, compressible...)
	}
	s.expectOutput(compressible[0]+"\n", "consume gzip --group shop --from start --count 1 -b", s.main)
}

func checkRecords(s *site) {
	for topic := range codecs {
		s.expectRecords(s.main, topic, compressible...)
	}
	s.expectOutput(compressible[1]+"\n", "consume gzip --group shop --count 1 -b", s.main)
}

const fixtureEntries = 2

func writeLedger(s *site) {
	book := newLedger(s.t, []string{s.main})
	for range fixtureEntries {
		book.extend()
	}
}

func checkLedger(s *site) {
	book := openLedger(s.t, []string{s.main}, fixtureEntries)
	book.extend()
	book.check()
}

// A backup has no group members. A restore lowers the ledger's offsets, which are beyond the end of their topic.
func checkRestoredLedger(s *site) {
	book := openLedger(s.t, []string{s.main}, fixtureEntries)
	book.extend()
	book.check("member", "offset")
}

func writeShareGroup(s *site) {
	s.createTopic("jobs", "1", "2")
	s.run("", "config set group workers share.auto.offset.reset=earliest -b", s.main)
	s.expectOutput("1\n2\n", "consume jobs --share workers --count 2 -b", s.main)
}

func checkShareGroup(s *site) {
	s.produce("jobs", kgo.NoCompression(), "3")
	s.expectOutput("3\n", "consume jobs --share workers --count 1 -b", s.main)
}

// acknowledgeTasks receives one record for each status from a share group, and returns their values.
func (s *site) acknowledgeTasks(statuses ...kgo.AckStatus) (received []string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.main), kgo.ShareGroup("helpers"), kgo.ConsumeTopics("tasks"))
	s.must(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	defer cancel()
	for len(received) < len(statuses) && ctx.Err() == nil {
		for _, r := range client.PollRecords(ctx, len(statuses)-len(received)).Records() {
			r.Ack(statuses[len(received)])
			received = append(received, string(r.Value))
		}
	}
	s.must(client.FlushAcks(ctx))
	return received
}

// writeUnfinishedShares leaves a record between finished ones, so the group's state is more than its start offset.
func writeUnfinishedShares(s *site) {
	s.createTopic("tasks", "1", "2", "3", "4")
	s.run("", "config set group helpers share.auto.offset.reset=earliest -b", s.main)
	s.must(equal(strings.Join(s.acknowledgeTasks(kgo.AckAccept, kgo.AckRelease, kgo.AckReject, kgo.AckAccept), " "), "1 2 3 4"))
}

func checkUnfinishedShares(s *site) {
	s.produce("tasks", kgo.NoCompression(), "5")
	s.expectOutput("2\n5\n", "consume tasks --share helpers --count 2 -b", s.main)
}

// request repeats a request to a service until it succeeds, and then requires a text in the response.
func (s *site) request(method, url, body, want string) {
	s.t.Helper()
	var text []byte
	node.Await(s.t, method+" "+url+" succeeds", func() error {
		request, err := http.NewRequestWithContext(s.t.Context(), method, url, strings.NewReader(body))
		s.must(err)
		request.Header.Set("Content-Type", "application/json")
		response, err := (&http.Client{Timeout: time.Minute}).Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if text, err = io.ReadAll(response.Body); err == nil && response.StatusCode >= http.StatusMultipleChoices {
			err = fmt.Errorf("%s: %s", response.Status, text)
		}
		return err
	})
	if !strings.Contains(string(text), want) {
		s.t.Fatalf("%s %s responds with %s, which lacks %s", method, url, text, want)
	}
}

// schemas are registered in this order, so their ids count from 1.
var schemas = []struct{ subject, body string }{
	{"avro", `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`},
	{"json", `{"schemaType":"JSON","schema":"{\"type\":\"object\"}"}`},
	{"protobuf", `{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message Order { int64 id = 1; }"}`},
}

func (s *site) startRegistry() (url string) {
	url = "http://" + process.FreeAddr(s.t)
	s.start("registry", s.writeFile("registry.properties", "kafkastore.bootstrap.servers="+s.main, "listeners="+url, "host.name=127.0.0.1",
		"kafkastore.topic.replication.factor=1"))
	return url
}

func writeSchemas(s *site) {
	url := s.startRegistry()
	for i, schema := range schemas {
		s.request("POST", url+"/subjects/"+schema.subject+"/versions", schema.body, fmt.Sprint(`"id":`, i+1))
	}
	s.request("PUT", url+"/config/avro", `{"compatibility":"FULL"}`, "FULL")
}

func checkSchemas(s *site) {
	url := s.startRegistry()
	for i, schema := range schemas {
		s.request("POST", url+"/subjects/"+schema.subject, schema.body, fmt.Sprint(`"id":`, i+1))
	}
	s.request("GET", url+"/config/avro", "", "FULL")
	s.request("POST", url+"/subjects/new/versions", `{"schema":"\"string\""}`, fmt.Sprint(`"id":`, len(schemas)+1))
}

// storageSettings keep the topics of a worker or a mirror small.
var storageSettings = []string{
	"offset.storage.partitions=1", "status.storage.partitions=1", "offset.flush.interval.ms=200",
	"config.storage.replication.factor=1", "offset.storage.replication.factor=1", "status.storage.replication.factor=1",
}

// workerURL starts the site's worker, unless it runs.
func (s *site) workerURL() string {
	if s.worker != "" {
		return s.worker
	}
	s.worker = "http://" + process.FreeAddr(s.t)
	s.start("connect-distributed", s.writeFile("worker.properties", append([]string{
		"bootstrap.servers=" + s.main, "listeners=" + s.worker, "group.id=connect", "scheduled.rebalance.max.delay.ms=0",
		"config.providers=file", "config.providers.file.class=FileConfigProvider",
		"config.storage.topic=connect-configs", "offset.storage.topic=connect-offsets", "status.storage.topic=connect-status",
		"key.converter=org.apache.kafka.connect.storage.StringConverter", "value.converter=org.apache.kafka.connect.storage.StringConverter",
	}, storageSettings...)...))
	return s.worker
}

// awaitSourceOffset waits until a connector has committed an offset with this text.
func (s *site) awaitSourceOffset(text string) {
	node.Await(s.t, "a source offset has "+text, func() error {
		return equal(strings.Contains(s.run("", "consume connect-offsets -b", s.main), text), true)
	})
}

func writeConnector(s *site) {
	s.createTopic("lines")
	file := s.writeFile("lines.txt", "1", "2")
	url := s.workerURL() + "/connectors/lines"
	s.request("PUT", url+"/config", `{"connector.class":"FileStreamSource","topic":"lines","file":"`+file+`"}`, file)
	s.expectRecords(s.main, "lines", "1", "2")
	s.awaitSourceOffset(`"position":4`)
}

func checkConnector(s *site) {
	s.writeFile("lines.txt", "1", "2", "3")
	s.workerURL()
	s.expectRecords(s.main, "lines", "1", "2", "3")
}

// viewRecords lists all that the view has written. An unchanged row appears again if its key or its value is encoded differently.
const viewRecords = "select region, total from stream(turnover) order by 1, 2"

func writeView(s *site) {
	s.createTopic("takings", `{"region":"eu","amount":19.90}`, `{"region":"us","amount":5}`, `{"region":"eu","amount":0.10}`)
	s.run("", "view create turnover --key region --every 1s --url", s.workerURL(), "-b", s.main,
		"select region, sum(amount) as total from stream(takings) group by 1")
	s.expectQuery(viewRecords, []string{"region,total", "eu,20.00", "us,5.00"})
	s.awaitSourceOffset(`"end:takings":3`)
}

func checkView(s *site) {
	s.workerURL()
	s.produce("takings", kgo.NoCompression(), `{"region":"us","amount":2.50}`)
	s.awaitSourceOffset(`"end:takings":4`)
	s.expectQuery(viewRecords, []string{"region,total", "eu,20.00", "us,5.00", "us,7.50"})
}

// A mirrorFlow replicates one topic from the site's main cluster to its remote one.
type mirrorFlow struct {
	source, target string // the aliases of the clusters
	topic, replica string
	provenance     bool
}

var (
	connectorMirror  = mirrorFlow{"a", "b", "orders", "a.orders", false}
	provenanceMirror = mirrorFlow{"c", "d", "payments", "payments", true}
)

// replicate runs the mirror until the target has the records. It then stops the mirror cleanly, because a killed one may repeat records.
func (f mirrorFlow) replicate(s *site, records ...string) {
	flow := f.source + "->" + f.target
	mirror := s.start("mirror run", s.writeFile("mirror.properties", append([]string{
		"clusters=" + f.source + "," + f.target, f.source + ".bootstrap.servers=" + s.main, f.target + ".bootstrap.servers=" + s.remote,
		flow + ".enabled=true", flow + ".topics=" + f.topic, fmt.Sprint("provenance.header.enable=", f.provenance),
		"emit.heartbeats.enabled=false", "sync.topic.acls.enabled=false",
		"replication.factor=1", "offset-syncs.topic.replication.factor=1", "checkpoints.topic.replication.factor=1",
	}, storageSettings...)...))
	s.expectRecords(s.remote, f.replica, records...)
	s.must(mirror.Stop(s.t, time.Minute))
}

func (f mirrorFlow) write(s *site) {
	s.createTopic(f.topic, "1", "2")
	f.replicate(s, "1", "2")
}

func (f mirrorFlow) check(s *site) {
	s.produce(f.topic, kgo.NoCompression(), "3")
	f.replicate(s, "1", "2", "3")
}

func writeLink(s *site) {
	s.createTopic("linked", "1", "2")
	s.run("", "link create main --topics linked --from", s.main, "-b", s.remote)
	s.expectRecords(s.remote, "linked", "1", "2")
}

func checkLink(s *site) {
	s.expectRecords(s.remote, "linked", "1", "2")
	s.produce("linked", kgo.NoCompression(), "3")
	s.run("", "link alter main --from", s.main, "-b", s.remote)
	s.expectRecords(s.remote, "linked", "1", "2", "3")
}
