package convert

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestTheErrorNamesTheConverterThatFits(t *testing.T) {
	url, _ := fakeRegistry(t)
	plain, enveloped, avro := converter(t, JSON, "schemas.enable", "false"), converter(t, JSON), newAvro(t, url)
	c, _ := JSON.Config.Parse(nil)
	keys, _ := JSON.New(c, connect.ForKey)
	for _, test := range []struct {
		converter  connect.Converter
		data, want string
	}{
		{plain, "hello", "value.converter=org.apache.kafka.connect.storage.StringConverter"},
		{enveloped, "hello", "value.converter=org.apache.kafka.connect.storage.StringConverter"},
		{keys, "user-1", "key.converter=org.apache.kafka.connect.storage.StringConverter"},
		{enveloped, `{"a":1}`, "value.converter.schemas.enable=false"},
		{enveloped, `[1]`, "value.converter.schemas.enable=false"},
		{plain, "\x00\x00\x00\x00\x01\x02", "value.converter=io.confluent.connect.avro.AvroConverter"},
		{plain, "\xff\xfe", "value.converter=org.apache.kafka.connect.converters.ByteArrayConverter"},
		{avro, `{"a":1}`, "value.converter=org.apache.kafka.connect.json.JsonConverter"},
	} {
		if _, err := test.converter.Decode("t", nil, []byte(test.data)); err == nil || strings.Count(err.Error(), test.want) != 1 {
			t.Errorf("%q: %v, want %s", test.data, err, test.want)
		}
	}
}

func TestIgnoreDefaultForNullables(t *testing.T) {
	s := connect.StructOf("shop.Order", connect.Field{Name: "state", Schema: connect.StringSchema.Optional().WithDefault(connect.StringValue("new"))})
	for _, class := range []connect.ConverterClass{Avro, JSONSchema, Protobuf} {
		for _, keep := range []string{"false", "true"} {
			url, _ := fakeRegistry(t)
			c := converter(t, class, "schema.registry.url", url, "ignore.default.for.nullables", keep, "optional.for.nullables", "true")
			data, err := c.Encode(nil, "t", nil, connect.Struct(s, connect.Value{}))
			if err != nil || strings.Contains(string(data), "new") != (keep == "false") {
				t.Fatalf("%s with %s wrote %q: %v", class.Class, keep, data, err)
			}
			if d, err := c.Decode("t", nil, data); err != nil || d.Value.StructFields()[0].IsNull() != (keep == "true") {
				t.Errorf("%s with %s read %s: %v", class.Class, keep, d.Value, err)
			}
		}
	}
}

func TestAvroWithoutMetaData(t *testing.T) {
	url, texts := fakeRegistry(t)
	s := connect.StructOf("shop.Order", connect.Field{Name: "n", Schema: connect.Int8Schema}, connect.Field{Name: "day", Schema: connect.DateSchema})
	c := converter(t, Avro, "schema.registry.url", url, "connect.meta.data", "false")
	if _, err := c.Encode(nil, "t", nil, connect.Struct(s, connect.Int8Value(1), connect.Int32Value(2))); err != nil {
		t.Fatal(err)
	}
	const want = `{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"n","type":"int"},{"name":"day","type":{"type":"int","logicalType":"date"}}]}`
	if (*texts)[0] != want {
		t.Errorf("registered %s", *texts)
	}
}

func TestAvroScrubsNames(t *testing.T) {
	url, texts := fakeRegistry(t)
	s := connect.StructOf("shop.order-line", connect.Field{Name: "1st-item", Schema: connect.Int32Schema}, connect.Field{Name: "__op", Schema: connect.Int32Schema})
	c := converter(t, Avro, "schema.registry.url", url, "connect.meta.data", "false", "scrub.invalid.names", "true")
	if _, err := c.Encode(nil, "t", nil, connect.Struct(s, connect.Int32Value(1), connect.Int32Value(2))); err != nil {
		t.Fatal(err)
	}
	if want := `{"type":"record","name":"order_line","namespace":"shop","fields":[{"name":"x1st_item","type":"int"},{"name":"__op","type":"int"}]}`; (*texts)[0] != want {
		t.Errorf("registered %s", *texts)
	}
}

func TestAvroBranchesWithTheirNamespace(t *testing.T) {
	url, texts := fakeRegistry(t)
	*texts = []string{`["string",{"type":"record","name":"a.R","fields":[]},{"type":"record","name":"R","namespace":"b","fields":[{"name":"x","type":"int"}]}]`}
	d, err := converter(t, Avro, "schema.registry.url", url, "enhanced.avro.schema.support", "true").Decode("", nil, []byte("\x00\x00\x00\x00\x01\x04\x06"))
	if err != nil || d.Value.String() != "Struct{b.R=Struct{x=3}}" {
		t.Errorf("%s: %v", d.Value, err)
	}
}

// The table and the client of the registry agree on the keys that pass.
func TestRegistryKeysThatPassAreAccepted(t *testing.T) {
	for _, s := range registryKeys {
		k := s.Info()
		for _, name := range k.Names() {
			if k.Support != connect.Meaningless && len(k.Harmless) == 0 {
				continue
			}
			value := "1"
			if len(k.Harmless) > 0 {
				value = k.Harmless[0]
			}
			converter(t, Avro, "schema.registry.url", "http://127.0.0.1:1", "bearer.auth.token", "t", name, value)
		}
	}
	for _, key := range []string{"use.schema.id", "request.header.Authorization", "schema.registry.ssl.cipher.suites", "bearer.auth.client.id", "rule.executors"} {
		if found := Avro.Config.Review(map[string]string{key: "7"}); len(found) != 1 || !found[0].Refused {
			t.Errorf("%s: %v", key, found)
		}
	}
}
