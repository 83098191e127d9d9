package restproxy_test

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAQuotedDecimalIsRefusedUnlessTheProxyIsToldToTakeIt(t *testing.T) {
	const schema = `{"type":"record","name":"R","fields":[{"name":"a","type":"float"},` +
		`{"name":"v","type":{"type":"bytes","logicalType":"decimal","precision":18,"scale":2}}]}`
	const stored, rounded = `200 \{"error_code":200.*`, `.*would be rounded.*float.rounding.enable.*`
	const quoted = `.*v: .*12.50.* is in quotes.*without quotes.*decimal.raw.digits.enable.*`
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	registry := withRegistry(t, c)
	for _, test := range []struct {
		rounds, raw bool
		data, want  string
	}{
		{false, false, `{"a":1,"v":"12.50"}`, quoted},
		{false, false, `{"a":1,"v":12.50}`, stored},
		{false, false, `{"a":1,"v":"1"}`, stored},
		{true, false, `{"a":1234567.89,"v":"12.50"}`, quoted},
		{false, true, `{"a":1,"v":"12.50"}`, stored},
		{false, true, `{"a":1234567.89,"v":"12.50"}`, rounded},
		{true, true, `{"a":1234567.89,"v":"12.50"}`, stored},
	} {
		rounding := map[bool]restproxy.Rounding{true: restproxy.RoundValues, false: restproxy.RoundNothing}[test.rounds]
		made, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts(), Registry: registry, Rounding: rounding, RawDecimals: test.raw})
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(made.Handler())
		t.Cleanup(func() { server.Close(); made.Close() })
		p := &proxy{t, server.URL, c}
		record := fmt.Sprintf(`{"value":{"type":"AVRO","schema":%q,"data":%s}}`, schema, test.data)
		p.expect("POST", p.clusterPath()+"/topics/t/records", v3, record, test.want)
	}
}
