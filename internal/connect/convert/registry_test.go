package convert_test

import (
	"encoding/pem"
	"fmt"
	"maps"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
)

// TestWithRegistry: the registry takes the schemas, and other clients read the records.
func TestWithRegistry(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	url := "https://" + server.Listener.Addr().String()
	r, err := registry.New(registry.Config{Kafka: kafkatest.Start(t).KafkaOpts(), URL: url, Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	server.Config.Handler = r.Handler()
	server.StartTLS()
	t.Cleanup(func() { server.Close(); r.Close() })
	reached := map[string]string{"schema.registry.url": url, // its authority is private
		"schema.registry.ssl.truststore.type":         "PEM",
		"schema.registry.ssl.truststore.certificates": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))}

	make := func(more ...string) connect.Converter {
		props := maps.Clone(reached)
		for i := 0; i < len(more); i += 2 {
			props[more[i]] = more[i+1]
		}
		c, err := convert.Avro.Config.Parse(props)
		if err != nil {
			t.Fatal(err)
		}
		converter, err := convert.Avro.New(c, connect.ForValue)
		if err != nil {
			t.Fatal(err)
		}
		return converter
	}
	item := connect.StructOf("", connect.Field{Name: "day", Schema: connect.DateSchema})
	s := connect.StructOf("", connect.Field{Name: "a", Schema: item}, connect.Field{Name: "b", Schema: item.Optional()},
		connect.Field{Name: "n", Schema: connect.Int32Schema.WithDefault(connect.Int32Value(3))}, connect.Field{Name: "m", Schema: connect.MapOf(connect.Int64Schema, connect.StringSchema)})
	day := connect.StructValue(item, connect.Int32Value(2))
	d := connect.Struct(s, day, day, connect.Int32Value(4), connect.MapValue(connect.Entry{Key: connect.Int64Value(1), Value: connect.StringValue("x")}))
	if _, err := make("auto.register.schemas", "false").Encode(nil, "orders", nil, d); err == nil {
		t.Error("a record was written with a schema that is not registered")
	}
	data, err := make().Encode(nil, "orders", nil, d)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := make("auto.register.schemas", "false").Encode(nil, "orders", nil, d); err != nil || string(again) != string(data) {
		t.Errorf("with the registered schema: %x, %v; want %x", again, err, data)
	}
	if back, err := make().Decode("orders", nil, data); err != nil || back.Schema != s || !back.Value.Equal(d.Value) {
		t.Errorf("read %s %s, %v\nwant %s", back.Schema, back.Value, err, s)
	}
	client, err := serde.Dial(reached)
	if err != nil {
		t.Fatal(err)
	}
	checkFallbackLevel(t, client.Client(), make)
	const want = `{"a":{"day":2},"b":{"day":2},"n":4,"m":[{"key":1,"value":"x"}]}`
	if text, err := client.DecodeJSON(t.Context(), data); err != nil || string(text) != want {
		t.Errorf("another client reads %s, %v; want %s", text, err, want)
	}

	c, err := convert.JSONSchema.Config.Parse(reached)
	if err != nil {
		t.Fatal(err)
	}
	json, err := convert.JSONSchema.New(c, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	if data, err = json.Encode(nil, "json", nil, d); err != nil {
		t.Fatal(err)
	}
	if back, err := json.Decode("json", nil, data); err != nil || back.Schema != s || back.Value.String() != d.Value.String() {
		t.Errorf("read %s %s, %v\nwant %s", back.Schema, back.Value, err, s)
	}
	if text, err := client.DecodeJSON(t.Context(), data); err != nil || string(text) != want {
		t.Errorf("another client reads %s, %v; want %s", text, err, want)
	}

	if c, err = convert.Protobuf.Config.Parse(reached); err != nil {
		t.Fatal(err)
	}
	proto, err := convert.Protobuf.New(c, connect.ForValue)
	if err != nil {
		t.Fatal(err)
	}
	if data, err = proto.Encode(nil, "proto", nil, d); err != nil {
		t.Fatal(err)
	}
	if back, err := proto.Decode("proto", nil, data); err != nil || back.Value.String() != d.Value.String() {
		t.Errorf("read %s, %v\nwant %s", back.Value, err, d.Value)
	}
	const inProto = `{"a":{"day":{"year":1970,"month":1,"day":3}},"b":{"day":{"year":1970,"month":1,"day":3}},"n":4,"m":{"1":"x"}}`
	if text, err := client.DecodeJSON(t.Context(), data); err != nil || strings.ReplaceAll(string(text), " ", "") != inProto {
		t.Errorf("another client reads %s, %v; want %s", text, err, inProto)
	}
	if data, err = proto.Encode(nil, "plain", nil, connect.String("x")); err != nil {
		t.Fatal(err)
	}
	if back, err := proto.Decode("plain", nil, data); err != nil || back.Value.Str() != "x" {
		t.Errorf("read %s, %v", back.Value, err)
	}
}

func checkFallbackLevel(t *testing.T, client *sr.Client, converter func(...string) connect.Converter) {
	if err := client.SetCompatibility(t.Context(), sr.SetCompatibility{Level: sr.CompatFull}, "pinned-value")[0].Err; err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ topic, fallback, want string }{
		{"strict", "", "schema compatibility strict-value none"}, {"relaxed", "NONE", "<nil>"}, {"pinned", "NONE", "pinned-value none"},
	} {
		k := converter("subject.compatibility.fallback", c.fallback)
		_, errFirst := k.Encode(nil, c.topic, nil, connect.Int32(1))
		if _, err := k.Encode(nil, c.topic, nil, connect.String("a")); errFirst != nil || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v, and then %v", c, errFirst, err)
		}
	}
}
