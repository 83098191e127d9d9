package registry_test

import (
	"encoding/json"
	"os"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/kafkatest"
)

// The fixture has the topic that release 0.8.0 wrote, and what that release then responded to reads, to repeated registrations and
// imports, and to registrations of the same schemas under other subjects.
func TestSchemasOfAnEarlierReleaseKeepTheirIDsAndTexts(t *testing.T) {
	t.Parallel()
	var fixture struct {
		Records   []struct{ Key, Value string }
		Exchanges []struct {
			Method, Path   string
			Body, Response json.RawMessage
		}
	}
	text, err := os.ReadFile("testdata/release-0.8.0.json")
	if err == nil {
		err = json.Unmarshal(text, &fixture)
	}
	if err != nil || len(fixture.Exchanges) == 0 {
		t.Fatalf("the fixture has no exchanges: %v", err)
	}
	c := kafkatest.Start(t)
	start(t, c, nil).stop() // which creates the topic
	client := c.Client()
	for _, r := range fixture.Records {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas", Key: []byte(r.Key), Value: []byte(r.Value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	i := start(t, c, nil)
	for _, e := range fixture.Exchanges {
		_, response := i.do(t, e.Method, e.Path, string(e.Body))
		var got, want any
		if json.Unmarshal([]byte(timestampField.ReplaceAllString(response, "")), &got) != nil || json.Unmarshal(e.Response, &want) != nil ||
			!reflect.DeepEqual(got, want) {
			t.Errorf("%s %s\ngot  %s\nwant %s", e.Method, e.Path, response, e.Response)
		}
	}
}
