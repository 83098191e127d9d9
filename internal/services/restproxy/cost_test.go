package restproxy_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/dev/testrun/samples"
	"github.com/millrace-io/millrace/internal/services/restproxy"
	"github.com/millrace-io/millrace/kafkatest"
)

// poster returns a function that writes usual JSON records with one request of version 2.
func poster(t testing.TB, records int) func() {
	c := kafkatest.Start(t)
	c.CreateTopic("t", 1)
	made, err := restproxy.New(restproxy.Config{Kafka: c.KafkaOpts()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { made.Close() })
	const record = `{"value":{"id":123456,"customer":"customer-4711","email":"anna.schmidt@example.com","country":"DE","city":"Zürich",` +
		`"product":"sku-0012345","quantity":3,"amount":59.97,"paid":true,"status":"shipped","note":"Leave it with a neighbour","created_at":1798761600123}}`
	body := `{"records":[` + strings.Repeat(record+",", records-1) + record + `]}`
	return func() {
		request, response := httptest.NewRequest("POST", "/topics/t", strings.NewReader(body)), httptest.NewRecorder()
		request.Header.Set("Content-Type", text)
		if made.Handler().ServeHTTP(response, request); response.Code != http.StatusOK {
			t.Fatal(response.Body)
		}
	}
}

func TestAllocationsPerRecord(t *testing.T) {
	testrun.Needs(t, "a run without -race", !testrun.Race) // the detector empties the pools
	const records, want = 1000, 9                          // they include those of the broker
	if got := samples.Allocations(poster(t, records)) / records; got > want {
		t.Errorf("%v allocations for each record, want at most %v", got, want)
	}
}

func BenchmarkThousandRecords(b *testing.B) {
	post := poster(b, 1000)
	b.ReportAllocs()
	for b.Loop() {
		post()
	}
}
