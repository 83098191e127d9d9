package console_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestACopyKeepsItsProtobufMessages(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("pay", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}})
	const charge, refund = "message Charge { string id = 1; } ", "message Refund { string id = 1; message Key { string id = 1; } } "
	for i, text := range []string{charge + refund, refund + charge, charge} { // the schemas 1 to 3
		body, _ := json.Marshal(map[string]string{"schemaType": "PROTOBUF", "schema": `syntax = "proto3"; package shop; ` + text})
		s.do("POST", fmt.Sprintf("/api/subjects/s%d/versions", i), string(body), nil)
	}
	s.do("POST", "/api/subjects/json/versions", `{"schemaType": "JSON", "schema": "{}"}`, nil)

	const edited, copied = `"key": "{\"id\":\"k\"}", "value": "{\"id\":\"v\"}", `, `"copy": {"partition": 0, "offset": 0}, `
	for _, c := range []struct{ request, key, value string }{
		{`"keySchema": 1, "keyMessage": "Refund.Key", "valueSchema": 1, "valueMessage": "shop.Refund"`, "shop.Refund.Key", "shop.Refund"},
		{copied + `"keySchema": 1, "valueSchema": 1`, "shop.Refund.Key", "shop.Refund"},
		{copied + `"keySchema": 2, "valueSchema": 2`, "shop.Refund.Key", "shop.Refund"}, // by name, not by index
		{copied + `"valueSchema": 1, "valueMessage": "Charge"`, "", "shop.Charge"},
		{copied + `"valueSchema": 4`, "", ""},
		{`"valueSchema": 1`, "", "shop.Charge"},
	} {
		var written struct{ Offset int64 }
		var got struct{ Key, Value struct{ Message string } }
		s.do("POST", "/api/topics/pay/records", "{"+edited+c.request+"}", &written)
		s.get(fmt.Sprint("/api/topics/pay/records/0/", written.Offset), &got)
		if got.Key.Message != c.key || got.Value.Message != c.value {
			t.Errorf("%s writes %+v, want %q and %q", c.request, got, c.key, c.value)
		}
	}
	for _, request := range []string{
		copied + `"valueSchema": 3`, `"valueSchema": 1, "valueMessage": "Order"`, `"valueSchema": 4, "valueMessage": "Charge"`, `"keyMessage": "Charge"`,
	} {
		s.fails(400, "INVALID_REQUEST", "POST", "/api/topics/pay/records", "{"+edited+request+"}")
	}
}
