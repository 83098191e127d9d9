package cli_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/cli"
	"github.com/millrace-io/millrace/kafkatest"
)

// manyLines are numbered lines of about 50 bytes.
func manyLines(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "order %06d, one jar of honey and two loaves of bread\n", i)
	}
	return b.String()
}

// A topic may take smaller batches than a producer makes: they are split, and no record is lost or overtaken.
func TestProducersSplitWhatIsTooLarge(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	lines := manyLines(4000)
	for i, c := range []string{
		"kafka-console-producer",
		"kafka-console-producer --compression-codec gzip",
		"kafka-console-producer --batch-size 200000",
		"kafka-console-producer --batch-size 200000 --compression-codec zstd",
		"kafka-console-producer --batch-size 200000 --request-required-acks 1",
		"kafka-console-producer --batch-size 200000 --command-property enable.idempotence=false",
	} {
		topic := fmt.Sprintf("t%d", i)
		s.run("", "topic", "create", topic, "-c", "max.message.bytes=2000")
		// The tool resends a batch after 1.5 s by default. Without idempotence, a slow fsync would then store it twice.
		words := strings.Fields(c + " --request-timeout-ms 60000 --bootstrap-server " + s.cluster.Addrs()[0] + " --topic " + topic)
		if code, _, stderr := s.tool(lines, words[0], words[1:]...); code != 0 || stderr != "" {
			t.Errorf("%s: code %d, %.300s", c, code, stderr)
		}
		if got := s.run("", "consume", topic); got != lines {
			t.Errorf("%s: %d bytes came out, want %d in the same order", c, len(got), len(lines))
		}
	}
	s.run("", "topic", "create", "p", "-c", "max.message.bytes=2000")
	for _, codec := range []string{"none", "gzip"} {
		s.run(lines, "produce", "p", "-z", codec, "-X", "batch.size=1000000")
	}
	s.is(s.run("", "kafka-get-offsets", "--topic", "p"), "p:0:8000\n")

	code, stdout, stderr := s.tool("", "kafka-producer-perf-test", "--bootstrap-server", s.cluster.Addrs()[0], "--topic", "p", "--throughput", "-1", "--num-records", "2000", "--record-size", "100")
	if code != 0 || stderr != "" || !strings.Contains(stdout, "2000 records sent") { // a slow run reports its progress first
		t.Errorf("code %d, %s%s", code, stdout, stderr)
	}
}

// A tool that did not write a record says so by its exit code.
func TestALostRecordIsNoSuccess(t *testing.T) {
	s := newShell(t)
	s.run("", "topic", "create", "t", "-c", "max.message.bytes=500")
	b := s.cluster.Addrs()[0]
	code, _, stderr := s.tool("one\n"+strings.Repeat("x", 600)+"\ntwo\n", "kafka-console-producer", "--bootstrap-server", b, "--topic", "t")
	if code != 1 || !strings.Contains(stderr, "org.apache.kafka.common.errors.RecordTooLargeException: ") || !strings.Contains(stderr, "1 record(s) were not written to topic t") {
		t.Errorf("code %d, %s", code, stderr)
	}
	s.is(s.run("", "consume", "t"), "one\ntwo\n")
	code, _, stderr = s.tool("", "kafka-producer-perf-test", "--bootstrap-server", b, "--topic", "t", "--throughput", "-1", "--num-records", "3", "--record-size", "1000")
	if code != 1 || !strings.Contains(stderr, "3 of 3 records were not written to topic t") {
		t.Errorf("code %d, %s", code, stderr)
	}
}

// What a property asks for is done, or refused by its name.
func TestPartitionersAndOtherClasses(t *testing.T) {
	s := newShell(t, kafkatest.Property("num.partitions", "4"))
	b := s.cluster.Addrs()[0]
	lines := strings.Repeat("k:v\n", 200)
	s.cluster.CreateTopic("r", 4)
	s.follow(transcript{
		{"kafka-console-producer --bootstrap-server {b} --topic r --reader-property parse.key=true --reader-property key.separator=: --command-property partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner", lines, "", ""},
		{"kafka-get-offsets --bootstrap-server {b} --topic r", "", "r:0:50\nr:1:50\nr:2:50\nr:3:50\n", ""},
		{"kafka-console-producer --bootstrap-server {b} --topic r --command-property transactional.id=x", "a\n", "", "transactional.id"},
		{"kafka-console-producer --bootstrap-server {b} --topic r --command-property interceptor.classes=org.acme.Audit", "a\n", "", "interceptor.classes"},
		{"kafka-console-producer --bootstrap-server {b} --topic r --command-property partitioner.class=org.acme.ByCountry", "a\n", "", "partitioner.class"},
		{"kafka-console-consumer --bootstrap-server {b} --topic r --command-property interceptor.classes=org.acme.Audit", "", "", "interceptor.classes"},
		{"kafka-producer-perf-test --bootstrap-server {b} --topic r --num-records 1 --record-size 1 --throughput -1 --command-property transactional.id=x acks=1", "", "", "transactions need acks=all"},
	})
	// Without keys a partition takes a batch at a time, so four get some of 200 batches.
	s.cluster.CreateTopic("i", 4)
	s.tool(strings.Repeat("k:"+strings.Repeat("v", 90)+"\n", 200), "kafka-console-producer", "--bootstrap-server", b, "--topic", "i", "--batch-size", "100",
		"--reader-property", "parse.key=true", "--reader-property", "key.separator=:", "--command-property", "partitioner.ignore.keys=true")
	if out := s.run("", "kafka-get-offsets", "--topic", "i"); strings.Contains(out, ":0\n") {
		t.Errorf("a partition got nothing:\n%s", out)
	}
}

// Windows ends lines with \r\n, and some editors begin a file with a byte-order mark.
func TestProduceReadsWhatWindowsSaves(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	file := filepath.Join(t.TempDir(), "orders.txt")
	os.WriteFile(file, []byte("\ufeffada:tea\r\nbob:NULL\r\ncleo:a\rb\r\n"), 0o644)
	s.run("", "produce", "t", file, "-K", ":", "--null", "NULL")
	var got []string
	for _, r := range decode[struct {
		Key   string
		Value *string
	}](t, s.run("", "consume", "t", "-o", "json")) {
		got = append(got, r.Key+":"+orNone(r.Value))
	}
	s.is(strings.Join(got, "|"), "ada:tea|bob:none|cleo:a\rb")
}

func orNone(s *string) string {
	if s == nil {
		return "none"
	}
	return *s
}

// While a topic refuses records, the command says why it waits, and when it goes on. Here somebody has deleted the topic.
func TestProduceSaysWhyItWaits(t *testing.T) {
	s := newShell(t, kafkatest.Property("auto.create.topics.enable", "false"))
	s.run("", "topic", "create", "t")
	in, typing := io.Pipe()
	said, ended := &lockedBuffer{wrote: make(chan struct{}, 1)}, make(chan int, 1)
	go func() {
		ended <- cli.Main([]string{"millrace", "produce", "t", "-X", "retry.backoff.ms=1", "-b", s.cluster.Addrs()[0]}, in, said, said)
	}()
	seen, stop := s.following("consume", "t", "-f")
	io.WriteString(typing, "one\n")
	seen.await(t, "one\n")
	stop()
	s.run("", "topic", "delete", "t", "--yes")
	io.WriteString(typing, "two\n")
	said.await(t, "millrace: t-0 refuses records: ")
	s.run("", "topic", "create", "t")
	typing.Close()
	if code := awaitEnd(t, ended); code != 0 {
		t.Errorf("it ended with %d", code)
	}
	said.await(t, "; trying again for up to 2m0s (delivery.timeout.ms)\n")
	said.await(t, "millrace: the cluster takes records again\n")
	s.is(s.run("", "consume", "t"), "two\n")
}
