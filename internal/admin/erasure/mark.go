package erasure

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Header marks the tombstones of an erasure, so that a backup can tell them from other deletions. Its value is the id of the topic in
// which the erasure was made, as text. A restore or a mirror copies the header into a topic with another id.
const Header = "__millrace.erased"

func markOf(topic kafka.TopicID) kgo.RecordHeader {
	return kgo.RecordHeader{Key: Header, Value: []byte(topic.String())}
}
