package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/server/internal/schemacheck"
)

func TestSchemasOfOldAndLargeRecords(t *testing.T) {
	g := newGate(t)
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/schemas/ids/0/subjects" || r.URL.Path == "/schemas/ids/2/subjects" {
			fmt.Fprint(w, `["t-value"]`)
		} else {
			http.Error(w, `{"error_code":40403}`, http.StatusNotFound)
		}
	}))
	defer registry.Close()
	g.o.Schemas = schemacheck.New(schemacheck.Options{NodeID: 1, Budget: g.o.Budget, Setting: func(key string) (string, bool) {
		value, set := map[string]string{"confluent.schema.registry.url": registry.URL}[key]
		return value, set
	}})
	defer g.o.Schemas.Close()
	g.replicas(append(aTopic("t", 1, 1), aBroker(1, "one", false))...)
	delta := g.apply(aConfig(kafka.ResourceTopic, "t", contract.ValueIDsKey, "true"))
	g.o.Schemas.Publish(g.image, delta)
	ask := g.serve(New(g.o))
	old := func(id byte) []byte { return record.MessageFormat{}.Append(nil, &record.Record{Value: []byte{4: id}}) }
	for _, c := range []struct {
		version int16
		records []byte
		want    string
	}{
		{0, old(2), "NONE"},
		{2, old(3), "INVALID_RECORD"},
		{3, old(2), "INVALID_RECORD"},
		{9, batchOfSizes(record.CodecLz4, 1, 2<<20, 1), "INVALID_RECORD 0 2"},
		{9, batchOfSizes(record.CodecLz4, 33<<20, 1), "INVALID_RECORD 1"},
	} {
		partitions := []wire.ProduceRequestPartitionData{{Records: c.records}}
		request := &wire.ProduceRequest{Acks: 1, TimeoutMs: 60_000}
		request.TopicData = []wire.ProduceRequestTopicData{{Name: "t", PartitionData: partitions}, {Name: "empty"}} // it is regrouped
		var response wire.ProduceResponse
		if err := ask(request, &response, c.version); err != nil {
			t.Fatal(err)
		}
		result := response.Responses[0].PartitionResponses[0]
		got := result.ErrorCode.String()
		for _, e := range result.RecordErrors {
			got += fmt.Sprint(" ", e.BatchIndex)
		}
		if got != c.want {
			t.Errorf("version %d: got %s, want %s", c.version, got, c.want)
		}
	}
}
