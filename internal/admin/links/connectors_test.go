package links

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/kafka/record"
)

func TestAConnectorIsAheadOfTheTopicsThatWereCompleteBeforeItsOffset(t *testing.T) {
	now := time.Unix(1e9, 0)
	copies := map[string]Topic{
		"offsets":   {Behind: new(int64(0)), BehindMs: 60_000}, // the source was lost a minute ago
		"complete":  {Behind: new(int64(0)), BehindMs: 60_400},
		"behind":    {Behind: new(int64(9)), BehindMs: 90_000},
		"throttled": {Behind: new(int64(0)), BehindMs: 90_000},
		"uncopied":  {},
	}
	for _, c := range []struct {
		writes string
		age    time.Duration // of the offset
		want   string
	}{
		{"complete", 61 * time.Second, ""},
		{"behind", 70 * time.Second, "behind"},
		{"behind", time.Hour, ""},
		{"complete throttled", 70 * time.Second, "throttled"},
		{"uncopied", time.Hour, "uncopied"},
		{"", 70 * time.Second, "behind throttled uncopied"},
	} {
		connectors := &sourceConnectors{offsets: map[string]storedOffset{}, topics: map[string][]string{}}
		connectors.add("offsets", record.Record{Key: []byte(`["shop",{}]`), Value: []byte("{}"), Timestamp: now.Add(-c.age).UnixMilli()})
		for topic := range strings.FieldsSeq(c.writes) {
			connectors.add("status", record.Record{Key: []byte("status-topic-" + topic + ":connector-shop")})
		}
		if got := strings.Join(connectors.overtaken("shop", copies, now), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestTheStateOfAWorkerIsNoSourceConnector(t *testing.T) {
	connectors := &sourceConnectors{offsets: map[string]storedOffset{}}
	state := record.Record{Key: []byte(`["__millrace.sinks",{"topic":"orders"}]`), Value: []byte("{}"), Timestamp: 1}
	if !connectors.add("offsets", state) || len(connectors.offsets) > 0 {
		t.Errorf("want a record of Connect without a connector, and got %v", connectors.offsets)
	}
}

func FuzzConnectorOfOffset(f *testing.F) {
	known := map[string]string{`["a",{"file":"x"}]`: "a", `["a",null]`: "a", `{"schema":null,"payload":["a",{}]}`: "a",
		`["a","b"]`: "", `[1,{}]`: "", `{"id":1}`: "", "": ""}
	for key := range known {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		got := connectorOfOffset([]byte(key))
		if want, is := known[key]; (is && got != want) || (got != "" && !json.Valid([]byte(key))) {
			t.Errorf("%s: got %q", key, got)
		}
	})
}
