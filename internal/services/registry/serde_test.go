package registry_test

import (
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/kafkatest"
	"github.com/millrace-io/millrace/registry/serde"
)

// open starts a registry.
func openSerde(t *testing.T) *serde.Registry {
	t.Helper()
	i := start(t, kafkatest.Start(t), nil)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	client, err := serde.Open(i.url)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func of(t *testing.T, r *serde.Registry, s serde.Schema, options ...serde.Option) *serde.Serde {
	t.Helper()
	made, err := r.Serde(t.Context(), s, options...)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func TestAvroEvolves(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	r := openSerde(t)
	old := of(t, r, serde.Schema{Text: `{"type":"record","name":"n.Order","fields":[{"name":"item","type":"string"},{"name":"gone","type":"int"}]}`})
	newer := of(t, r, serde.Schema{Text: `{"type":"record","name":"n.Order","fields":[{"name":"item","type":"string"},{"name":"count","type":"long","default":1}]}`})
	record, err := old.EncodeJSON(t.Context(), "orders", []byte(`{"item":"tea","gone":7}`))
	if err != nil {
		t.Fatal(err)
	}
	if string(record) != "\x00\x00\x00\x00\x01\x06tea\x0e" {
		t.Errorf("the record is %q", record)
	}
	var order struct {
		Item  string `avro:"item"`
		Count int64  `avro:"count"`
	}
	if err := newer.Decode(t.Context(), record, &order); err != nil || order.Item != "tea" || order.Count != 1 {
		t.Errorf("read %+v, %v", order, err)
	}
	order.Count = 3
	if record, err = newer.Encode(t.Context(), "orders", order); err != nil {
		t.Fatal(err)
	}
	if text, err := r.DecodeJSON(t.Context(), record); err != nil || string(text) != `{"item":"tea","count":3}` {
		t.Errorf("read %s, %v", text, err)
	}
}

func TestSubjects(t *testing.T) {
	r := openSerde(t)
	schema := serde.Schema{Text: `{"type":"record","name":"n.Order","fields":[]}`}
	for name, s := range map[string]*serde.Serde{
		"orders-key":     of(t, r, schema, serde.Key(), serde.LookUp()),
		"n.Order":        of(t, r, schema, serde.Subjects(serde.RecordName), serde.LookUp()),
		"orders-n.Order": of(t, r, schema, serde.Subjects(serde.TopicRecordName), serde.LookUp()),
	} {
		if _, err := s.Encode(t.Context(), "orders", map[string]any{}); err == nil || !strings.Contains(err.Error(), "subject "+name+":") {
			t.Errorf("error %v, want one of subject %s", err, name)
		}
	}
}

func TestJSONIsChecked(t *testing.T) {
	r := openSerde(t)
	s := of(t, r, serde.Schema{Type: serde.JSON, Text: `{"type":"object","properties":{"n":{"type":"integer"}},"required":["n"]}`})
	type number struct {
		N int64 `json:"n"`
	}
	record, err := s.Encode(t.Context(), "numbers", number{1 << 60})
	if err != nil {
		t.Fatal(err)
	}
	var back number
	if err := s.Decode(t.Context(), record, &back); err != nil || back.N != 1<<60 {
		t.Errorf("read %+v, %v", back, err)
	}
	if _, err := s.Encode(t.Context(), "numbers", map[string]any{"n": "x"}); err == nil {
		t.Error("a string was written where the schema wants a number")
	}
}

func TestProtobuf(t *testing.T) {
	testrun.NeedsWhole(t)
	t.Parallel()
	r := openSerde(t)
	source := `syntax = "proto3"; package google.protobuf; message DoubleValue { double value = 1; } message FloatValue { float value = 1; } message Int64Value { int64 value = 1; }`
	s := of(t, r, serde.Schema{Type: serde.Protobuf, Text: source})
	record, err := s.Encode(t.Context(), "values", wrapperspb.Int64(5))
	if err != nil {
		t.Fatal(err)
	}
	if string(record) != "\x00\x00\x00\x00\x01\x02\x04\x08\x05" { // one index, 2, in zig-zag
		t.Errorf("the record is %q", record)
	}
	back := new(wrapperspb.Int64Value)
	if err := s.Decode(t.Context(), record, back); err != nil || !proto.Equal(back, wrapperspb.Int64(5)) {
		t.Errorf("read %v, %v", protojson.Format(back), err)
	}
	if text, err := r.DecodeJSON(t.Context(), record); err != nil || string(text) != `"5"` /* as Protobuf's JSON has this message */ {
		t.Errorf("read %s, %v", text, err)
	}
	if err := s.Decode(t.Context(), record, wrapperspb.Double(0)); err == nil {
		t.Error("another message was read")
	}
	if _, err := s.Encode(t.Context(), "values", structpb.NewStringValue("x")); err == nil {
		t.Error("a message of another schema was written")
	}
	if record, err = s.EncodeJSON(t.Context(), "values", []byte(`0.5`)); err != nil || record[5] != 0 {
		t.Errorf("the first message is written as %q, %v", record, err)
	}
}

func TestWhatIsNoRecordIsSaid(t *testing.T) {
	r := openSerde(t)
	for _, record := range []string{"", "text", "\x00\x00\x00\x00\x63x"} {
		if _, err := r.DecodeJSON(t.Context(), []byte(record)); err == nil {
			t.Errorf("%q was read", record)
		}
	}
}
