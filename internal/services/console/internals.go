package console

import (
	"encoding/json"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

// asKafka is the display format of records that were decoded from a coordinator's internal topic.
const asKafka = "kafka"

// internals are the topics of the coordinators. The type of a record is in its key.
var internals = map[string]wire.CoordinatorTopic{
	kafka.ConsumerOffsetsTopic:  wire.GroupRecords,
	kafka.TransactionStateTopic: wire.TransactionRecords,
	kafka.ShareGroupStateTopic:  wire.ShareRecords,
}

// openInternal decodes a record of an internal topic. It stays bytes where its type is unknown.
func openInternal(topic wire.CoordinatorTopic, r *record.Record) (key, value content) {
	key, value = content{raw: r.Key, format: asHex}, content{raw: r.Value, format: asHex}
	k, err := wire.DecodeCoordinatorKey(topic, r.Key)
	if err != nil {
		return key, value
	}
	key.fields(k)
	if r.Value == nil {
		return key, value
	}
	if v, _, err := wire.DecodeCoordinatorValue(topic, k.Info().Type, r.Value); err == nil {
		value.fields(v)
	}
	return key, value
}

// fields shows a message as JSON with its name, without the suffix Key or Value.
func (c *content) fields(m wire.Message) {
	name := strings.TrimSuffix(strings.TrimSuffix(m.Info().Name, "Key"), "Value")
	if text, err := json.Marshal(map[string]any{name: m}); err == nil {
		c.text, c.format = text, asKafka
	}
}

// isInternal reports whether a topic belongs to the brokers, or by its usual name to the schema registry, Connect or a mirror.
func isInternal(topic string) bool {
	return kafka.IsInternalTopic(topic) || copyrules.IsServiceTopic(topic)
}
