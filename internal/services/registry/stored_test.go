package registry_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/system/jsoncount"
	"github.com/millrace-io/millrace/kafkatest"
)

func TestAnUnreadableVersionKeepsItsNumber(t *testing.T) {
	c := kafkatest.Start(t)
	i := start(t, c, nil)
	producer, err := kgo.NewClient(c.KafkaOpts()...)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	store := func(value []byte) {
		key := []byte(`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`)
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: key, Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	store([]byte(`{"id":7,"metadata":{"sensitive":true}}`))
	const refusal = "Version 1 of subject s is stored, but cannot be read: json"
	i.comesTo(t, "GET", "/subjects/s/versions/1", "", refusal)
	i.comesTo(t, "GET", "/schemas/ids/7", "", refusal)
	i.comesTo(t, "POST", "/subjects/s/versions", body(1), `"version":2,"id":8`)
	store(nil)
	i.comesTo(t, "GET", "/subjects/s/versions/1", "", "Version 1 not found")
}

func TestARequestWithTooManyValuesIsRefused(t *testing.T) {
	i := start(t, kafkatest.Start(t), nil)
	many := `{"schema":"\"int\"","metadata":{"sensitive":[` + strings.Repeat(`"",`, jsoncount.MaxStored) + `""]}}`
	if status, answer := i.do(t, "POST", "/subjects/s/versions", many); status != 422 || !strings.Contains(answer, "JSON values") {
		t.Errorf("%d %.200s", status, answer)
	}
}
