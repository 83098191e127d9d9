package connectors

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
)

func TestBinlogOffsetsMoveUnlessWorkIsPending(t *testing.T) {
	const place = `"file":"binlog.000002","pos":5000000000`
	for offset, want := range map[string]string{
		place + `,"event":2,"row":1`:                        "<nil>",
		place + `,"millrace":"{\"partial\":[{}]}"`:          "<nil>",
		place + `,"millrace":"{\"prepared\":[{}]}"`:         "XA transaction",
		place + `,"millrace":"{\"snapshot\":[{}]}"`:         "snapshot is under way",
		place + `,"millrace":"{\"incremental\":[{}]}"`:      "snapshot is under way",
		place + `,"millrace":"{\"joining\":true}"`:          "snapshot is under way",
		place + `,"incremental_snapshot_collections":"a.b"`: "snapshot is under way",
		`"lsn":5`: "not a position in the binary log",
	} {
		var from offsets
		if err := json.Unmarshal([]byte(`[{"partition":{"server":"shop"},"offset":{`+offset+`}}]`), &from); err != nil {
			t.Fatal(err)
		}
		if to, err := binlogOffsets(from, nil, true); !strings.Contains(fmt.Sprint(err), want) || err == nil && !to.equal(from) {
			t.Errorf("%s: %v, %v; want %s", offset, to, err, want)
		}
	}
	if _, err := binlogOffsets(nil, nil, false); err == nil {
		t.Error("a connector without an offset may move")
	}
}

func TestDebeziumGetsANewHistory(t *testing.T) {
	type settings = map[string]string
	const redis = "io.debezium.storage.redis.history.RedisSchemaHistory"
	for _, test := range []struct {
		config, changes settings
		want            string
	}{
		{nil, nil, "topic:schema-history.shop-moved-7 snapshot.mode:recovery]"},
		{settings{historyTopic: "h-moved-5"}, nil, "topic:h-moved-7 "},
		{nil, settings{historyTopic: "mine"}, "map[snapshot.mode:recovery]"},
		{settings{historyClass: "io.debezium.storage.file.history.FileSchemaHistory", historyFile: "/h"}, nil, "filename:/h-moved-7 "},
		{settings{historyBrokers: ""}, nil, "add " + historyBrokers},
		{settings{"topic.prefix": ""}, nil, "name an empty one"},
		{settings{historyClass: redis}, nil, "name an empty one"},
		{settings{historyClass: redis}, settings{"snapshot.mode": "recovery"}, "map[] <nil>"},
	} {
		config := settings{"topic.prefix": "shop", historyBrokers: "broker:9092"}
		maps.Copy(config, test.config)
		if got := fmt.Sprint(newHistory(config, test.changes, time.UnixMilli(7))); !strings.Contains(got, test.want) {
			t.Errorf("%v with %v: %s; want %s", test.config, test.changes, got, test.want)
		}
	}
}
