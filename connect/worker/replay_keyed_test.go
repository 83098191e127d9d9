package worker_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/kafkatest"
)

// The sinks are stopped, so the tests write their dead letters. A record is KEY=ID:STATE, and one that begins with ! was refused.
func TestAReplayPutsNoOlderRowOverANewerOne(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	client := c.Client()
	admin := kadm.NewClient(client)
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets"),
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"})
	for i, tc := range []struct {
		name, policy, settings, records string
		trim                            int64
		refusal, want                   string
	}{
		{name: "later records follow", records: "!a=1:old b=2:new a=1:paid !c=3:only a=1:sent", want: "a=1:old a=1:paid c=3:only a=1:sent"},
		{name: "compacted", policy: "compact", records: "!a=1:old a=1:paid !c=3:old !c=3:last", want: "c=3:last"},
		{name: "key in the value", settings: "pk.mode=record_value pk.fields=id", records: "!=1:old =2:other =1:paid", want: "=1:old =1:paid"},
		{name: "appending sink", settings: "insert.mode=insert", records: "!a=1:old a=1:paid", want: "a=1:old"},
		{name: "expired", records: "!a=1:old a=1:paid !b=2:old b=2:paid", trim: 2, refusal: "retention has deleted", want: "a=1:old b=2:old b=2:paid"},
	} {
		topic, queue := fmt.Sprint("rows", i), fmt.Sprint("dead", i)
		settings := map[string]*string{}
		if tc.policy != "" {
			settings["cleanup.policy"] = &tc.policy
		}
		if _, err := admin.CreateTopic(t.Context(), 1, 1, settings, topic); err != nil {
			t.Fatal(err)
		}
		c.CreateTopic(queue, 1)
		words := strings.Fields(tc.records)
		for offset, word := range words {
			word, refused := strings.CutPrefix(word, "!")
			key, row, _ := strings.Cut(word, "=")
			id, state, _ := strings.Cut(row, ":")
			records := []*kgo.Record{{Topic: topic, Value: fmt.Appendf(nil, `{"id":%s,"state":%q}`, id, state)}}
			if key != "" {
				records[0].Key = []byte(key)
			}
			if refused {
				dead := &kgo.Record{Topic: queue, Key: records[0].Key, Value: records[0].Value}
				for _, h := range [][2]string{{"topic", topic}, {"partition", "0"}, {"offset", strconv.Itoa(offset)}} {
					dead.Headers = append(dead.Headers, kgo.RecordHeader{Key: "__connect.errors." + h[0], Value: []byte(h[1])})
				}
				records = append(records, dead)
			}
			if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := admin.DeleteRecords(t.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: tc.trim}}}); tc.trim > 0 && err != nil {
			t.Fatal(err)
		}
		config := map[string]string{"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": topic, "insert.mode": "upsert",
			"connection.url": "jdbc:postgresql://127.0.0.1:1/unused", "pk.mode": "record_key", "pk.fields": "id", "errors.tolerance": "all",
			"errors.deadletterqueue.topic.name": queue}
		for setting := range strings.FieldsSeq(tc.settings) {
			key, value, _ := strings.Cut(setting, "=")
			config[key] = value
		}
		body, _ := json.Marshal(map[string]any{"name": topic, "initial_state": "STOPPED", "config": config})
		if code, text := n.call("POST", "/connectors", string(body)); code != 201 {
			t.Fatalf("%s: %d %s", tc.name, code, text)
		}
		appended := func() string {
			var rows []string
			ends, err := admin.ListEndOffsets(t.Context(), topic)
			end, _ := ends.Lookup(topic, 0)
			if added := (scan.Range{From: int64(len(words)), To: end.Offset}); err == nil && added.From < added.To {
				err = (&scan.Tail{Client: c.Client(), Topic: topic}).Read(t.Context(), []scan.Range{added}, func(p scan.Part) error {
					for _, r := range p.Records {
						row := strings.NewReplacer(`{"id":`, "", `,"state":"`, ":", `"}`, "").Replace(string(r.Value))
						rows = append(rows, string(r.Key)+"="+row)
					}
					return nil
				})
			}
			if err != nil {
				t.Fatal(err)
			}
			return strings.Join(rows, " ")
		}
		code, text := n.call("POST", "/connectors/"+topic+"/replay", "")
		if tc.refusal != "" {
			if code != 400 || !strings.Contains(text, tc.refusal) || appended() != "" {
				t.Errorf("%s: without force: %d %s, and the topic has got %q", tc.name, code, text, appended())
			}
			code, text = n.call("POST", "/connectors/"+topic+"/replay", `{"force":true}`)
		}
		if got := appended(); code != 200 || got != tc.want {
			t.Errorf("%s: %d %s, and the topic has got %q, want %q", tc.name, code, text, got, tc.want)
		}
	}
}

// Each original is in partition 0, where it was written when the topic had only that one. Its key has another record where it belongs now.
func TestAReplayStopsAtAKeyThatHasMovedToAnotherPartition(t *testing.T) {
	t.Parallel()
	c := kafkatest.Start(t)
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	n := start(t, c, map[string]string{"offset.storage.file.filename": filepath.Join(t.TempDir(), "offsets"),
		"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"})
	const partitions = 4
	refusedAt := time.Now().Add(-time.Hour)
	for i, tc := range []struct {
		partitioner string
		age         time.Duration // of the other record, when the original was written
		stops       bool
	}{{"murmur2_random", -time.Minute, true}, {"consistent_random", -time.Minute, true}, {"murmur2_random", time.Minute, false}} {
		topic, queue := fmt.Sprint("rows", i), fmt.Sprint("dead", i)
		c.CreateTopic(topic, partitions)
		c.CreateTopic(queue, 1)
		partitionOf, err := producer.ParsePartitioner(tc.partitioner)
		if err != nil {
			t.Fatal(err)
		}
		key := []byte("a")
		for partitionOf(key, partitions) == 0 {
			key[0]++
		}
		original := kgo.Record{Topic: topic, Key: key, Value: []byte(`{"state":"refused"}`), Timestamp: refusedAt}
		dead := original
		dead.Topic = queue
		for _, h := range [][2]string{{"topic", topic}, {"partition", "0"}, {"offset", "0"}} {
			dead.Headers = append(dead.Headers, kgo.RecordHeader{Key: "__connect.errors." + h[0], Value: []byte(h[1])})
		}
		other := kgo.Record{Topic: topic, Partition: int32(partitionOf(key, partitions)), Key: key, Value: []byte(`{"state":"other"}`),
			Timestamp: refusedAt.Add(-tc.age)}
		if err := client.ProduceSync(t.Context(), &original, &dead, &other).FirstErr(); err != nil {
			t.Fatal(err)
		}
		body, _ := json.Marshal(map[string]any{"name": topic, "initial_state": "STOPPED", "config": map[string]string{
			"connector.class": "io.confluent.connect.jdbc.JdbcSinkConnector", "topics": topic, "insert.mode": "upsert", "pk.mode": "record_key",
			"pk.fields": "id", "connection.url": "jdbc:postgresql://127.0.0.1:1/unused", "errors.tolerance": "all",
			"errors.deadletterqueue.topic.name": queue}})
		if code, text := n.call("POST", "/connectors", string(body)); code != 201 {
			t.Fatalf("%+v: %d %s", tc, code, text)
		}
		replayed := func() int64 {
			ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), topic)
			if err != nil {
				t.Fatal(err)
			}
			return ends[topic][0].Offset - 1
		}
		code, text := n.call("POST", "/connectors/"+topic+"/replay", "")
		if tc.stops {
			if code != 400 || !strings.Contains(text, fmt.Sprint("of partition ", other.Partition)) || replayed() != 0 {
				t.Errorf("%+v: without force: %d %s, and %d records were put back", tc, code, text, replayed())
			}
			code, text = n.call("POST", "/connectors/"+topic+"/replay", `{"force":true}`)
		}
		if code != 200 || replayed() != 1 {
			t.Errorf("%+v: %d %s, and %d records were put back", tc, code, text, replayed())
		}
	}
}
