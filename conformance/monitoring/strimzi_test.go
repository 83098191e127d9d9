package monitoring

import (
	_ "embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/conformance/kafka/oracle"
	"github.com/millrace-io/millrace/conformance/node"
	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
)

//go:embed testdata/strimzi.txt
var strimziNames string

// inapplicable begins the metrics of the network client that Kafka's quorum has for itself.
const inapplicable = "kafka_server_raftchannelmetrics_"

// The sums are over three brokers and two workers with default settings, as Strimzi's panels compute them.
func TestStrimzisPanelsAndAlertsFindTrueValues(t *testing.T) {
	t.Parallel()
	nodes, addresses, brokers := startBrokers(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 3, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("no JSON"), kgo.StringRecord("b"), kgo.StringRecord("c")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	testrun.Await(t, time.Minute, "the commit", func() bool { return admin.CommitAllOffsets(t.Context(), "billing", offsets) == nil })
	workers := []string{startService(t, "connect worker", workerProperties(t, addresses[0]), "/")}
	post(t, workers[0]+"/connectors", sink("good", "StringConverter"))
	post(t, workers[0]+"/connectors", sink("bad", "JsonConverter"))
	workers = append(workers, startService(t, "connect worker", workerProperties(t, addresses[0]), "/"))

	const ofTopic = ` topic="t"`
	pages := awaitSums(t, append(workers, brokers...), map[string]float64{
		"kafka_brokers":                                                      3,
		"kafka_broker_info":                                                  3,
		"kafka_topic_partitions" + ofTopic:                                   3,
		"kafka_topic_partition_replicas" + ofTopic:                           9,
		"kafka_topic_partition_in_sync_replica" + ofTopic:                    9,
		"kafka_topic_partition_under_replicated_partition" + ofTopic:         0,
		"kafka_topic_partition_current_offset" + ofTopic:                     3,
		"kafka_server_brokertopicmetrics_messagesinpersec_total" + ofTopic:   3,
		`kafka_consumergroup_lag consumergroup="billing"`:                    2,
		`kafka_consumergroup_current_offset_sum consumergroup="billing"`:     1,
		"kafka_connect_worker_connector_count":                               2,
		"kafka_connect_worker_task_count":                                    2,
		"kafka_connect_worker_rebalance_rebalancing":                         0,
		`kafka_connect_connector_status status="running"`:                    2,
		`kafka_connect_connector_connector_type connector_type="sink"`:       2,
		`kafka_connect_connector_task_status status="failed"`:                1,
		`kafka_connect_worker_connector_failed_task_count connector="bad"`:   1,
		`kafka_connect_worker_connector_running_task_count connector="good"`: 1,
	})
	testrun.Await(t, time.Minute, "the traffic of the sinks", func() bool { // a task is RUNNING before it has connected
		pages := awaitSums(t, workers, nil)
		return sumOf(pages, "kafka_consumer_connection_count") > 0 && sumOf(pages, "kafka_consumer_incoming_byte_total") > 0
	})
	checkNames(t, pages)

	nodes[0].Kill() // it has reported the topics
	awaitSums(t, brokers[1:], map[string]float64{
		"kafka_brokers":                                              2,
		"kafka_topic_partitions" + ofTopic:                           3,
		"kafka_topic_partition_in_sync_replica" + ofTopic:            6,
		"kafka_topic_partition_under_replicated_partition" + ofTopic: 3,
	})
}

// startBrokers starts a cluster of three nodes, each with an HTTP port.
func startBrokers(t *testing.T) (nodes []*process.Process, addresses, urls []string) {
	cluster := kafka.NewUUID().String()
	for _, m := range oracle.Members(t, 3, map[string]string{"offsets.topic.num.partitions": "1"}) {
		url := "http://" + process.FreeAddr(t)
		properties, err := os.ReadFile(m.Properties)
		if err := errors.Join(err, os.WriteFile(m.Properties, fmt.Appendf(properties, "\nhttp.listeners=%s", url), 0o600)); err != nil {
			t.Fatal(err)
		}
		if _, complaint, err := node.Run(t, "", "storage", "format", "--cluster-id="+cluster, "-c", m.Properties); err != nil {
			t.Fatal(err, complaint)
		}
		nodes = append(nodes, process.Start(t, "node", exec.Command(node.Binary(t), "server", m.Properties)))
		addresses, urls = append(addresses, m.Addr), append(urls, url)
	}
	oracle.AwaitBrokers(t, addresses, time.Minute)
	return nodes, addresses, urls
}

func checkNames(t *testing.T, pages string) {
	served := map[string]int{}
	for line := range strings.Lines(strimziNames) {
		words := strings.Fields(line)
		if words[0] == "#" || strings.HasPrefix(words[1], inapplicable) {
			continue
		}
		served[words[0]]++
		for _, metric := range words[1:] {
			if !strings.Contains(pages, "# TYPE "+metric+" ") {
				t.Errorf("one %s lacks %s", words[0], metric)
			}
		}
	}
	if served["panel"] != 81 || served["alert"] != 10 {
		t.Errorf("docs/operate/dashboards.md has other numbers than %v", served)
	}
}

// awaitSums scrapes targets until each selector has its sum, and returns the pages.
func awaitSums(t *testing.T, targets []string, sums map[string]float64) (pages string) {
	t.Helper()
	node.Await(t, "the sums of the metrics", func() error {
		var wrong []error
		pages = ""
		for _, url := range targets {
			page, err := bodyOf(http.Get(url + "/metrics"))
			pages, wrong = pages+page, append(wrong, err)
		}
		for selector, want := range sums {
			if got := sumOf(pages, selector); got != want {
				wrong = append(wrong, fmt.Errorf("%s is %v, want %v", selector, got, want))
			}
		}
		return errors.Join(wrong...)
	})
	return pages
}

// sumOf adds the series of a selector up, which is a name and at most one label.
func sumOf(pages, selector string) (sum float64) {
	metric, label, _ := strings.Cut(selector, " ")
	for line := range strings.Lines(pages) {
		if rest, has := strings.CutPrefix(line, metric); has && strings.ContainsAny(rest[:1], "{ ") && strings.Contains(rest, label) {
			value, _ := strconv.ParseFloat(strings.TrimSpace(rest[strings.LastIndexByte(rest, ' '):]), 64) // a wrong sum shows a failure
			sum += value
		}
	}
	return sum
}
