package console_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestTheExampleOfASchemaCanBeProduced(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}})
	register := func(subject, kind, schema string) int {
		var answer struct{ ID int }
		s.do("POST", "/api/subjects/"+subject+"/versions", fmt.Sprintf(`{"schemaType": %q, "schema": %q}`, kind, schema), &answer)
		return answer.ID
	}
	now := regexp.MustCompile(`\d{4}-\d\d-\d\d(T[\d:]+Z)?`)
	for i, c := range []struct{ kind, schema, want string }{
		{"AVRO", `"string"`, `""`},
		{"AVRO", `{"type": "record", "name": "shop.Order", "fields": [
			{"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 5, "scale": 2}},
			{"name": "at", "type": ["null", {"type": "long", "logicalType": "timestamp-millis"}]},
			{"name": "either", "type": ["boolean", {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}]},
			{"name": "states", "type": {"type": "map", "values": "State"}},
			{"name": "code", "type": {"type": "fixed", "name": "Code", "size": 2}},
			{"name": "parts", "type": {"type": "array", "items": "Order"}},
			{"name": "next", "type": ["null", "shop.Order"]}]}`,
			`{"price":0,"at":"NOW","either":false,"states":{"key":"NEW"},"code":"00","parts":[],"next":null}`},
		{"PROTOBUF", `syntax = "proto3"; import "google/protobuf/timestamp.proto";
			message Order { int64 order_id = 1; repeated string tags = 2; oneof paid { State state = 3; bool free = 4; }
			google.protobuf.Timestamp at = 5; Order next = 6; map<int32, string> notes = 7; enum State { NEW = 0; } }`,
			`{"order_id":0,"tags":[""],"at":"NOW","notes":{},"state":"NEW"}`},
		{"JSON", `{"allOf": [{"properties": {"state": {"enum": ["new"]}}}], "properties": {
			"qty": {"type": "integer", "minimum": 1}, "day": {"type": ["null", "string"], "format": "date"},
			"parts": {"type": "array", "items": {"$ref": "#/definitions/part"}}},
			"definitions": {"part": {"properties": {"n": {"oneOf": [{"type": "null"}, {"type": "number"}]}, "of": {"$ref": "#/definitions/part"}}}}}`,
			`{"qty":1,"day":"NOW","parts":[{"n":0}],"state":"new"}`},
	} {
		id := register(fmt.Sprint("s", i), c.kind, c.schema)
		var answer struct{ Example string }
		s.get(fmt.Sprintf("/api/subjects/s%d/versions/1/example", i), &answer)
		if now.ReplaceAllString(answer.Example, "NOW") != c.want {
			t.Errorf("the example is\n%s, want\n%s", answer.Example, c.want)
		}
		s.do("POST", "/api/topics/t/records", fmt.Sprintf(`{"value": %q, "valueSchema": %d}`, answer.Example, id), nil)
	}

	var doubling strings.Builder
	for i := range 60 {
		fmt.Fprintf(&doubling, "message M%d { M%d a = 1; M%[2]d b = 2; } ", i, i+1)
	}
	register("huge", "PROTOBUF", `syntax = "proto3"; `+doubling.String()+"message M60 {}")
	s.fails(400, "INVALID_REQUEST", "GET", "/api/subjects/huge/versions/1/example", "")
}
