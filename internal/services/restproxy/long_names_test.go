package restproxy_test

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/services/restproxy"
)

type disconnects struct{ atomic.Int64 }

func (d *disconnects) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { d.Add(1) }

// A broker closes the connection of a request whose string is too long, and all callers share that connection.
func TestALongNameHarmsNoOtherCaller(t *testing.T) {
	lost := new(disconnects)
	p := start(t, func(c *restproxy.Config) { c.Kafka = append(c.Kafka, kgo.WithHooks(lost)) })
	p.cluster.CreateTopic("t", 1)
	const records = `{"records":[{"value":"AA=="}]}`
	const binary = "application/vnd.kafka.binary.v2+json"
	long, cluster := strings.Repeat("x", 40_000), p.clusterPath()
	before := lost.Load()
	for _, r := range [][4]string{
		{"POST", "/topics/" + long, binary, records},
		{"GET", "/topics/" + long, v2, ""},
		{"POST", cluster + "/topics/" + long + "/records", "application/json", `{}`},
		{"DELETE", cluster + "/topics/" + long, "application/json", ""},
		{"GET", cluster + "/acls?principal=User:" + long, "application/json", ""},
		{"POST", cluster + "/topics", "application/json", `{"topic_name":"` + long + `"}`},
		{"PUT", cluster + "/topics/t/configs/cleanup.policy", "application/json", `{"value":"` + long + `"}`},
	} {
		p.expect(r[0], r[1], r[2], r[3], "400 .*Kafka's protocol allows.*")
	}
	p.expect("POST", "/topics/"+long[:300], binary, records, ".*invalid topic.*")
	p.expect("POST", "/topics/t", binary, `{"records":[{"value":"`+long+`"}]}`, `200 .*"offset":0.*`)
	if n := lost.Load() - before; n > 0 {
		t.Errorf("%d connections were closed", n)
	}
}
