package server

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// contractNode starts a node whose registry has one JSON Schema, which requires cents, in the subject payments-value.
func contractNode(t *testing.T) (*instance, *kgo.Client) {
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, map[string]string{
			"/subjects/payments-value/versions":   `[1]`,
			"/subjects/payments-value/versions/1": `{"version":1,"id":1,"schemaType":"JSON","schema":"{\"required\":[\"cents\"]}"}`,
		}[r.URL.Path])
	}))
	t.Cleanup(registry.Close)
	node := memoryNode(t, vfs.NewMem(), "confluent.schema.registry.url", registry.URL)
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addr("PLAINTEXT").String()), kgo.DefaultProduceTopic("payments"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return node, client
}

func TestAPolicyRequiresAContractWhoseViolationsAreCounted(t *testing.T) {
	t.Parallel()
	node, client := contractNode(t)
	admin := kadm.NewClient(client)
	if err := setLinkKeys(t, client, kafka.ResourceBroker, "", "topic.policy.pay=prefix=pay; contract.mode=report|reject"); err != nil {
		t.Fatal(err)
	}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "payments"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a topic without a contract: %v", err)
	}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"contract.mode": new("reject")}, "payments"); err != nil {
		t.Fatal(err)
	}
	produce := func(value string, want error) {
		t.Helper()
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); !errors.Is(err, want) {
			t.Errorf("%s: the error is %v, want %v", value, err, want)
		}
	}
	produce(`{"cents":1}`, nil)
	produce(`{"card":"4111"}`, kerr.InvalidRecord)
	if err := setLinkKeys(t, client, kafka.ResourceTopic, "payments", "contract.mode=none"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("ending the contract: %v", err)
	}
	if err := setLinkKeys(t, client, kafka.ResourceTopic, "payments", "contract.mode=report"); err != nil {
		t.Fatal(err)
	}
	produce(`{"card":"4111"}`, nil)
	produce(`{"cents":`, nil)

	families, err := node.node.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, f := range families {
		if f.GetName() == "millrace_user_invalid_records_total" || f.GetName() == "kafka_server_brokertopicmetrics_failedproducerequests_total" {
			for _, m := range f.Metric {
				for _, label := range m.Label {
					got = append(got, label.GetValue())
				}
				got = append(got, fmt.Sprint(m.Counter.GetValue()))
			}
		}
	}
	for _, want := range []string{"payments 1 rejected payments ANONYMOUS 1", "reported payments ANONYMOUS 2"} {
		if !strings.Contains(strings.Join(got, " "), want) {
			t.Errorf("the metrics are %q, want %q in them", got, want)
		}
	}
}

func TestALinkCopiesRecordsThatViolateTheContract(t *testing.T) {
	t.Parallel()
	source, producer := contractNode(t)
	here, client := contractNode(t)
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, nil, "payments"); err != nil {
		t.Fatal(err)
	}
	err := setLinkKeys(t, client, kafka.ResourceLink, "far", "bootstrap.servers="+source.Addr("PLAINTEXT").String(), "link.topics=payments")
	if err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, "the linked topic", func() bool { return here.node.loader.Image().Topic("payments") != nil })
	if err := setLinkKeys(t, client, kafka.ResourceTopic, "payments", "contract.mode=reject"); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(t.Context(), kgo.StringRecord("not JSON")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testrun.Await(t, time.Minute, "the copy of the record", func() bool {
		ends, _ := kadm.NewClient(client).ListEndOffsets(t.Context(), "payments")
		return ends["payments"][0].Offset > 0
	})
	if statuses := here.node.schemas.Statuses(); len(statuses) != 1 || len(statuses[0].Users) > 0 {
		t.Errorf("the validation has the status %+v", statuses)
	}
}
