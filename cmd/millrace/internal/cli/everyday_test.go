package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestARetentionChangeCountsItsRecords(t *testing.T) {
	t.Parallel()
	s := newShell(t, kafkatest.Property("log.retention.hours", "72"))
	s.run("", "topic", "create", "forever", "-c", "retention.ms=-1")
	s.run("", "topic", "create", "table", "-c", "cleanup.policy=compact")
	s.run("", "topic", "create", "plain")
	producer := s.cluster.Client()
	for topic, ages := range map[string][]time.Duration{"forever": {500, 100, 50, 0}, "table": {500, 0}, "plain": {50, 30, 25, 0}} {
		for _, hours := range ages {
			record := &kgo.Record{Topic: topic, Key: []byte("k"), Timestamp: time.Now().Add(-hours * time.Hour)}
			if err := producer.ProduceSync(t.Context(), record).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for line, want := range map[string]string{
		"set topic forever retention.ms=86400000":            "up to 3 records of forever.",
		"delete topic forever retention.ms":                  "72h0m0s deletes up to 2 records of forever.",
		"set topic forever cleanup.policy=compact":           "among up to 4 records of forever.",
		"set topic table cleanup.policy+=delete":             "up to 1 record of table.",
		"delete topic table cleanup.policy":                  "up to 1 record of table.",
		"set cluster log.retention.ms=86400000":              "up to 3 records of plain.",
		"set broker 1 log.retention.ms=172800000":            "up to 1 record of plain.",
		"set topic plain retention.ms=-1":                    "",
		"set topic plain retention.ms=216000000":             "",
		"set topic plain retention.bytes=1000000":            "",
		"set topic table retention.ms=60000":                 "",
		"set topic forever retention.ms=9223372036854775806": "",
		"set cluster min.insync.replicas=1 balance.mode=off": "",
	} {
		code, _, said := s.try("", strings.Fields("config "+line+" --dry-run")...)
		if strings.Contains(said, "deadline exceeded") {
			testrun.TimedOut(t, "%s: %s", line, said)
		}
		if code != 0 || !strings.Contains(said, want) || want == "" && said != "" {
			t.Errorf("%s: code %d, said %q, want %q", line, code, said, want)
		}
	}
}

func TestCloneAndReplicationFactor(t *testing.T) {
	s := newShell(t, kafkatest.Brokers(3), kafkatest.Controllers(1), kafkatest.Property("balance.mode", "off"))
	s.says("Created", "topic create a -p 2 -r 2 -c min.insync.replicas=2 -c retention.ms=-1 -c leader.replication.throttled.replicas=*")
	s.agree()
	s.says("2 partitions of 2 replicas", "topic create b --like a -c retention.ms=60000")
	s.says("5 partitions of 2 replicas", "topic create c --like a -p 5")
	s.comesToSay("^min.insync.replicas=2\nretention.ms=60000\nleader.replication.throttled.replicas=\n$",
		"config get topic b min.insync.replicas retention.ms leader.replication.throttled.replicas")

	s.run("kept\n", "produce", "a")
	for _, flag := range []string{" --dry-run", ""} {
		s.refuses(1, "min.insync.replicas is 2", "topic alter a -r 1"+flag)
		s.refuses(1, "too few brokers", "topic alter a -r 4"+flag)
	}
	s.comesToSay("Would reassign", "topic alter a -r 3 --dry-run")
	s.says("already", "topic alter a -r 2")
	s.comesToSay("Reassigning", "topic alter a -r 3")
	s.comesToSay(`("isr":\[\d,\d,\d\].*){2}`, "topic describe a -o json")
	s.agree()
	s.comesToSay("Reassigning", "topic alter a -r 2")
	s.comesToSay(`("replicas":\[\d,\d\].*){2}`, "topic describe a -o json")
	s.says("^kept\n$", "consume a")
}

func TestLagInTheListAndAnOffsetBeyondTheEnd(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.cluster.CreateTopic("t", 1)
	s.run("1\n2\n3\n", "produce", "t")
	admin := kadm.NewClient(s.cluster.Client())
	for group, at := range map[string]int64{"behind": 1, "done": 3, "beyond": 4} {
		if err := admin.CommitAllOffsets(t.Context(), group, kadm.Offsets{"t": {0: {Topic: "t", At: at, LeaderEpoch: -1}}}); err != nil {
			t.Fatal(err)
		}
	}
	s.says(`LAG\nbehind .* 2\nbeyond .* 0\ndone .* 0\n$`, "group list --lag")
	s.says(`"lag":2}`, "group list behind --lag -o json")
	s.says(`COORDINATOR\n`, "group list --lag=false")
	s.says("out of range. Its offset 4 in partition 0 of t", "group describe beyond")
	s.comesToSay(`"status":"up to date"`, "group describe done -o json")
}

func TestConnectSetWithAWorkerWithoutPatch(t *testing.T) {
	t.Parallel()
	routes, put := http.NewServeMux(), make(chan string, 1)
	routes.HandleFunc("GET /connectors/c/config", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"a":"1","b":"2","password":"kept"}`)
	})
	routes.HandleFunc("PUT /connectors/c/config", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		put <- string(body)
	})
	old := httptest.NewServer(routes)
	defer old.Close()
	if code, _, said := millrace(t, "connect", "set", "c", "a=3", "--unset", "b", "--url", old.URL); code != 0 || len(put) == 0 {
		t.Fatalf("code %d: %s", code, said)
	}
	if got := <-put; got != `{"a":"3","password":"kept"}` {
		t.Errorf("the worker got %s", got)
	}
}

func TestAnUntrustedRegistryIsNamed(t *testing.T) {
	t.Parallel()
	registry := httptest.NewTLSServer(http.NotFoundHandler())
	defer registry.Close()
	_, _, said := millrace(t, "schema", "list", "--registry", registry.URL)
	if !strings.Contains(said, "schema.registry.ssl.truststore.location") || strings.Contains(said, "--registry") {
		t.Error(said)
	}
}
