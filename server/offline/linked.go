package offline

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// linked refuses a node that has copies. Kafka would take writes to them while their logs still know the producers and open transactions
// of the source, and would drop records as duplicates.
func (s *stopped) linked() error {
	var topics []string
	for t := range s.image.Topics() {
		if t.Linked() {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	return fmt.Errorf("these topics are copies of another cluster's, which Kafka cannot keep: %s. Start the node again, and promote or delete them",
		kafka.SomeOf(topics))
}

// ofLink reports whether a setting is one of a link.
func ofLink(m *wire.ConfigRecord) bool {
	return kafka.ResourceType(m.ResourceType) == kafka.ResourceLink
}
