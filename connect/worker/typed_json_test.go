package worker_test

import (
	"context"
	"io"
	"math/big"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/kafkatest"
)

// priceSource sends one decimal, as key and value, to the topic that its setting names.
type priceSource struct{ pending []connect.SourceRecord }

func (p *priceSource) Poll(context.Context) ([]connect.SourceRecord, error) {
	records := p.pending
	p.pending = nil
	return records, io.EOF
}

func pricesAs(class string) connect.Source {
	topic := connect.Required[string]("topic", "")
	return connect.Source{Class: class, Config: connect.ConfigDef{topic},
		Open: func(_ context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			price := connect.Datum{Schema: connect.Decimal(2), Value: connect.DecimalValue(big.NewInt(1250))}
			return &priceSource{[]connect.SourceRecord{{Record: connect.Record{Topic: topic.Get(c), Key: price, Value: price},
				From: t.Partition(connect.Fields{"table": "prices"}), At: connect.Fields{"id": int64(1)}}}}, nil
		}}
}

func TestOnlyNewTableSourcesWriteEnvelopes(t *testing.T) {
	t.Parallel()
	const json, other = "org.apache.kafka.connect.json.JsonConverter", "test.OtherSource"
	const plain = `"BOI="`
	const typed = `{"schema":{"type":"bytes","optional":false,"name":"org.apache.kafka.connect.data.Decimal","version":1,` +
		`"parameters":{"scale":"2"}},"payload":"BOI="}`
	props := map[string]string{"group.id": "workers", "config.storage.topic": "configs", "offset.storage.topic": "offsets",
		"status.storage.topic": "statuses", "config.storage.replication.factor": "1", "offset.storage.replication.factor": "1",
		"status.storage.replication.factor": "1", "offset.storage.partitions": "1", "status.storage.partitions": "1",
		"key.converter": json, "value.converter": json, "key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false"}
	c := kafkatest.Start(t)
	var n *node
	restart := func(typed bool) {
		if n != nil {
			n.Close()
		}
		n = start(t, c, props, pricesAs(jdbc.Source.Class), pricesAs(other), func(c *worker.Config) { c.TypedJSON = typed })
	}
	expect := func(name, class, topic, key, value string, settings ...string) {
		t.Helper()
		c.CreateTopic(topic, 1)
		n.put(name, connect.Config{}.With(settings...).With("connector.class", class, "topic", topic).Map())
		records := c.Client(kgo.ConsumeTopics(topic)).PollRecords(t.Context(), 1).Records()
		if len(records) != 1 || string(records[0].Key) != key || string(records[0].Value) != value {
			t.Errorf("%s has the key %s and the value %s", topic, records[0].Key, records[0].Value)
		}
	}
	restart(false)
	expect("old", jdbc.Source.Class, "before-the-upgrade", plain, plain)
	restart(true)
	expect("old", jdbc.Source.Class, "changed", plain, plain)
	n.call("DELETE", "/connectors/old", "")
	expect("old", jdbc.Source.Class, "recreated", plain, plain)
	expect("moved", jdbc.Source.Class, "moved", plain, plain, "millrace.move", "unfinished")
	expect("other", other, "other", plain, plain)
	expect("asks", other, "asks", plain, typed, "value.converter.schemas.enable", "true")
	expect("declines", jdbc.Source.Class, "declines", plain, typed, "key.converter.schemas.enable", "false")
	expect("new", jdbc.Source.Class, "new", typed, typed)
	restart(true)
	expect("new", jdbc.Source.Class, "restarted", typed, typed)
}
