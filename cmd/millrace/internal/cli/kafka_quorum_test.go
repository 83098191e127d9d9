package cli_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestKafkaFeaturesAndQuorum(t *testing.T) {
	s := newShell(t)
	s.follow(transcript{
		{"kafka-features --bootstrap-server {b} upgrade --feature group.version=1 --dry-run", "", "group.version can be upgraded to 1.\n", ""},
		{"kafka-features --bootstrap-server {b} upgrade --feature group.version", "", "", "Can't parse feature=level string group.version: equals sign not found."},
		{"kafka-features --bootstrap-server {b} feature-dependencies --feature group.version=1", "", "group.version=1 has no dependencies.\n", ""},
		{"kafka-features describe", "", "", "--bootstrap-controller"},
		{"kafka-metadata-quorum --bootstrap-server {b} describe", "", "", "One of --status or --replication must be specified with describe sub-command"},
		{"kafka-metadata-quorum --bootstrap-server {b} add-controller", "", "", "You must supply the configuration file of the controller you are adding"},
		{"kafka-metadata-quorum --bootstrap-server {b} remove-controller -i 1", "", "", "argument --controller-directory-id/-d is required"},
		{"kafka-metadata-quorum --bootstrap-server {b} remove-controller -i 7 -d JEXY6aqzQY-32P5TStzaFg", "", "", "node 7 with the directory JEXY6aqzQY-32P5TStzaFg has no vote"},
		{"kafka-metadata-quorum --bootstrap-server {b} remove-controller -i 7 -d JEXY6aqzQY-32P5TStzaFg --dry-run", "", "DRY RUN of removing  KRaft controller 7 with directory id JEXY6aqzQY-32P5TStzaFg\n", ""},
	})
	for command, want := range map[string]string{
		"kafka-features --bootstrap-server {b} describe": `(?m)^Feature: metadata\.version {26}SupportedMinVersion: 3\.3-IV3 {10}SupportedMaxVersion: 4\.\d-IV\d {10}FinalizedVersionLevel: 4\.\d-IV\d {10}Epoch: \d+$`,
		"kafka-metadata-quorum --bootstrap-server {b} describe --status": `^ClusterId:              ` + s.cluster.Server().ClusterID() + `
LeaderId:               1
LeaderEpoch:            \d+
HighWatermark:          \d+
MaxFollowerLag:         0
MaxFollowerLagTimeMs:   0
CurrentVoters:          \[{"id": 1, "directoryId": "[\w-]{22}"}\]
CurrentObservers:       \[\]
$`,
		"kafka-metadata-quorum --bootstrap-server {b} describe --replication": `(?s)^NodeId\tDirectoryId .*\n1     \t[\w-]{22}\t\d+ *\t0  \t\d{13} *\t\d{13} *\tLeader\t\n$`,
		"kafka-broker-api-versions --bootstrap-server {b}":                    `(?s)^127\.0\.0\.1:\d+ \(id: 1 rack: null isFenced: false\) -> \(\n\tProduce\(0\): 0 to 13 \[usable: 13\],\n.*\tGetTelemetrySubscriptions\(71\): UNSUPPORTED,\n.*\n\)\n$`,
	} {
		words := strings.Fields(strings.ReplaceAll(command, "{b}", s.cluster.Addrs()[0]))
		code, stdout, stderr := s.tool("", words[0], words[1:]...)
		if code != 0 || !regexp.MustCompile(want).MatchString(stdout) {
			t.Errorf("%s: code %d, said %s\nprinted\n%s\nwant %s", command, code, stderr, stdout, want)
		}
	}
}

func TestKafkaLeaderElection(t *testing.T) {
	s := newShell(t)
	s.cluster.CreateTopic("t", 2)
	file := filepath.Join(t.TempDir(), "partitions.json")
	os.WriteFile(file, []byte(`{"partitions": [{"topic": "t", "partition": 1}, {"topic": "t", "partition": 0}]}`), 0o644)
	const elect = "kafka-leader-election --bootstrap-server {b} --election-type "
	s.follow(transcript{
		{elect + "preferred --all-topic-partitions", "", "", ""},
		{elect + "PREFERRED --topic t --partition 1", "", "Valid replica already elected for partitions t-1\n", ""},
		{elect + "unclean --path-to-json-file {file}", "", "Valid replica already elected for partitions t-0, t-1\n", ""},
		{elect + "preferred --topic nothing --partition 0", "", "Error completing leader election (PREFERRED) for partition: nothing-0: org.apache.kafka.common.errors.UnknownTopicOrPartitionException: there is no topic \"nothing\"\n", "1 replica(s) could not be elected"},
		{elect + "preferred --topic t", "", "", "Missing required option(s): partition"},
		{elect + "preferred", "", "", "One and only one of the following options is required"},
		{elect + "nonsense --topic t --partition 0", "", "", "Cannot parse argument 'nonsense' of option election-type"},
	}, "{file}", file)
}

// A link by the name of a script that there is not does not pass for `millrace`.
func TestScriptsThatThereAreNot(t *testing.T) {
	s := newShell(t)
	for _, name := range []string{"kafka-client-metrics.sh", "kafka-replica-verification"} {
		if code, stdout, stderr := s.tool("", name); code != 1 || stdout != "" || !strings.Contains(stderr, "this binary does not have "+strings.TrimSuffix(name, ".sh")) {
			t.Errorf("%s: code %d, %q, %q", name, code, stdout, stderr)
		}
	}
	for _, args := range [][]string{nil, {"--help"}} {
		if code, stdout, _ := s.tool("", "kafka-server-start.sh", args...); code != 1 || !strings.HasPrefix(stdout, "USAGE: ") {
			t.Errorf("%q: code %d, %q", args, code, stdout)
		}
	}
	if code, stdout, _ := s.tool("", "kafka-server-start.sh", "--version"); code != 0 || stdout != tool.KafkaVersion+"\n" {
		t.Errorf("code %d, %q", code, stdout)
	}
	if code, _, stderr := s.tool("", "kafka-server-start.sh", "/no/such", "--override", "node.id=2"); code != 1 || !strings.Contains(stderr, "open /no/such") {
		t.Errorf("code %d, %q", code, stderr)
	}
}

func TestKafkaPerformance(t *testing.T) {
	t.Parallel()
	s := newShell(t, kafkatest.Property("num.partitions", "2"))
	const (
		write = "kafka-producer-perf-test --bootstrap-server {b} --topic t --throughput -1 "
		read  = "kafka-consumer-perf-test --bootstrap-server {b} --topic t "
		rates = `\d+\.\d{6} records/sec \(\d+\.\d\d MB/sec\), \d+\.\d\d ms avg latency, \d+\.\d\d ms max latency, \d+ ms 50th, \d+ ms 95th, \d+ ms 99th, \d+ ms 99\.9th\.\n`
	)
	progress := regexp.MustCompile(`(?m)^\d+ records sent, .* ms max latency\.\n`) // a slow machine gets this line every five seconds
	for _, c := range []struct{ command, want string }{
		{write + "--num-records 1000 --record-size 10 --warmup-records 400", `^Warmup first 400 records\. .*\n1000 records sent, ` + rates + `600 steady state records sent, ` + rates + `$`},
		{write + "--num-records 1 --record-size 100000 --command-property batch.size=100 acks=1", `^1 records sent, ` + rates + `$`}, // larger than a batch
		{read + "--num-records 1001 --hide-header --group g", `^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d:\d{3}, .*, 0\.1049, \d+\.\d{4}, 1001, \d+\.\d{4}, \d+, \d+, \d+\.\d{4}, \d+\.\d{4}\n$`},
		{read + "--num-records 1 --group g --timeout 200", `^start\.time, end\.time, .*\nWARNING: Exiting before consuming the expected number of records: timeout \(200 ms\) exceeded\. .*\n.*, 0\.0000, 0\.0000, 0, 0\.0000, .*\n$`},
		{write + "--num-records 300 --record-size 10 --throughput 1000 --transaction-duration-ms 50 --transactional-id perf", `^300 records sent, ` + rates + `$`},
	} {
		words := strings.Fields(strings.ReplaceAll(c.command, "{b}", s.cluster.Addrs()[0]))
		code, stdout, stderr := s.tool("", words[0], words[1:]...)
		if code != 0 || stderr != "" || !regexp.MustCompile(c.want).MatchString(progress.ReplaceAllString(stdout, "")) {
			t.Errorf("%s: code %d, said %s\nprinted\n%s\nwant %s", c.command, code, stderr, stdout, c.want)
		}
	}
}
