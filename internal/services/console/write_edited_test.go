package console_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/services/console"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAnEditedCopyKeepsWhatItsTextDoesNotShow(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}})
	const avro = `{"type":"record","name":"R","fields":[{"name":"n","type":["null","int","long"]},{"name":"s","type":"string"},` +
		`{"name":"l","type":{"type":"array","items":["int","long"]}}]}`
	const protobuf = `syntax = "proto3"; message M { string s = 1; N n = 2; } message N { int32 a = 1; }`
	for _, one := range []struct{ name, kind, schema, original, edit, want string }{
		{"another field", "AVRO", avro, "040a0261" + "00", `{"n":5,"s":"b","l":[]}`, "040a0262" + "00"},
		{"the union itself", "AVRO", avro, "040a0261" + "00", `{"n":6,"s":"a","l":[]}`, "040c0261" + "00"},
		{"a longer array", "AVRO", avro, "000261" + "02020200", `{"n":null,"s":"a","l":[2,1]}`, "000261" + "040004020200"},
		{"unknown fields", "PROTOBUF", protobuf, "00" + "0a0161" + "120408014807" + "4809", `{"s":"b","n":{"a":2}}`,
			"00" + "0a0162" + "120408024807" + "4809"},
	} {
		var schema struct{ ID int }
		var original, copied struct{ Offset int }
		text, _ := json.Marshal(one.schema)
		s.do("POST", "/api/subjects/"+one.kind+"/versions", fmt.Sprintf(`{"schemaType":%q,"schema":%s}`, one.kind, text), &schema)
		prefix := fmt.Sprintf("00%08x", schema.ID)
		s.do("POST", "/api/topics/t/records", fmt.Sprintf(`{"value":%q,"valueFormat":"hex"}`, prefix+one.original), &original)
		s.do("POST", "/api/topics/t/records",
			fmt.Sprintf(`{"value":%q,"valueSchema":%d,"copy":{"partition":0,"offset":%d}}`, one.edit, schema.ID, original.Offset), &copied)
		var stored struct{ Value struct{ Text string } }
		if s.get(fmt.Sprintf("/api/topics/t/records/0/%d?decode=hex", copied.Offset), &stored); stored.Value.Text != prefix+one.want {
			t.Errorf("%s: the copy is %s, want %s", one.name, stored.Value.Text, prefix+one.want)
		}
	}
}

func TestSchemasThatAreThereAlready(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	s := open(t, console.Config{Kafka: c.KafkaOpts(), Registry: &console.Service{URL: startRegistry(t, c)}})
	const first = `POST subjects/s/versions {"schema":"\"string\""}`
	s.must(first, `POST subjects/s/versions {"schema":"\"bytes\""}`, `PUT subjects/s/compatibility {"compatibility":null}`)
	s.refuses(200, `"existing":1`, first)
	s.must(`POST topics/t/records {"key":"\"ada\"","keySchema":1}`)
	s.refuses(200, `"offset":0`, "GET topics/t/records?exactKey=ada")
}
