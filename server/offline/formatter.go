package offline

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// A Formatter shows a record that Kafka stores for itself on one line, as Kafka's console consumer prints it; it returns "" for a record that it
// skips.
//
//	{"key":{"type":1,"data":{…}},"value":{"version":4,"data":{…}}}     "value":null for a tombstone
type Formatter func(key, value []byte) (string, error)

// The formatters of such records. Those of __consumer_offsets show one kind of record each.
var (
	OffsetsFormatter       = coordinatorFormatter(wire.GroupRecords, 0, 1)
	GroupMetadataFormatter = coordinatorFormatter(wire.GroupRecords, 2)
	TransactionFormatter   = coordinatorFormatter(wire.TransactionRecords, 0)
)

// coordinatorFormatter shows the records of some types.
func coordinatorFormatter(topic wire.CoordinatorTopic, types ...int16) Formatter {
	return func(key, value []byte) (string, error) {
		if key == nil {
			return "", nil
		}
		k, err := wire.DecodeCoordinatorKey(topic, key)
		if unknown := (*wire.UnknownRecordError)(nil); errors.As(err, &unknown) {
			return "", nil
		}
		if err != nil {
			return "", err
		}
		number := k.Info().Type
		if !slices.Contains(types, number) {
			return "", nil
		}
		shown := "null"
		if value != nil {
			v, version, err := wire.DecodeCoordinatorValue(topic, number, value)
			if err != nil {
				return "", err
			}
			shown = fmt.Sprintf(`{"version":%d,"data":%s}`, version, messageJSON(v, version))
		}
		return fmt.Sprintf(`{"key":{"type":%d,"data":%s},"value":%s}`, number, messageJSON(k, k.Info().MaxVersion), shown), nil
	}
}
