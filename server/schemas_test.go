package server

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestSchemasAreChecked(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	var away atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		answers := map[string]string{
			"/schemas/ids/1/subjects": `["orders-value","n.Order","orders-n.Order"]`, "/schemas/ids/2/subjects": `["other-value"]`,
			"/schemas/ids/1": `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"namespace\":\"n\",\"fields\":[]}"}`,
		}
		switch answer, found := answers[r.URL.Path]; {
		case away.Load():
			w.WriteHeader(http.StatusInternalServerError)
		case !found:
			http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
		default:
			fmt.Fprint(w, answer)
		}
	}))
	defer registry.Close()
	node := memoryNode(t, vfs.NewMem(), "confluent.schema.registry.url", registry.URL+"/", "auto.create.topics.enable", "false")
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addr("PLAINTEXT").String()), kgo.DefaultProduceTopic("orders"), kgo.RecordRetries(1), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin, yes := kadm.NewClient(client), "True"
	if _, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"confluent.value.schema.validation": &yes}, "orders"); err != nil {
		t.Fatal(err)
	}
	value := func(id uint32) []byte {
		return append(binary.BigEndian.AppendUint32([]byte{0}, id), strings.Repeat("x", 100)...)
	}
	for _, c := range []struct {
		what  string
		value []byte
		err   error
	}{
		{"registered", value(1), nil}, {"again", value(1), nil}, {"null", nil, nil},
		{"of another subject", value(2), kerr.InvalidRecord}, {"unknown", value(3), kerr.InvalidRecord}, {"text", []byte("plain text"), kerr.InvalidRecord}, {"short", []byte{0, 1}, kerr.InvalidRecord},
	} {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: c.value}).FirstErr(); !errors.Is(err, c.err) {
			t.Errorf("%s: error %v, want %v", c.what, err, c.err)
		}
	}
	if n := asked.Load(); n != 3 {
		t.Errorf("the registry was asked %d times for three ids", n)
	}
	away.Store(true)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Value: value(1)}).FirstErr(); err != nil {
		t.Errorf("a known id, while the registry is away: %v", err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Value: value(9)}).FirstErr(); !errors.Is(err, kgo.ErrRecordRetries) {
		t.Errorf("an unknown id, while the registry is away: %v", err)
	}
	away.Store(false)
	for _, strategy := range []string{"RecordNameStrategy", "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"} {
		if _, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "confluent.value.subject.name.strategy", Value: &strategy}}, "orders"); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: value(1)}).FirstErr(); err != nil {
			t.Errorf("%s: %v", strategy, err)
		}
		if err := client.ProduceSync(t.Context(), &kgo.Record{Value: value(2)}).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("%s: error %v of another subject", strategy, err)
		}
	}
}
