package offline

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// tiered refuses a node that has topics with records in object storage alone: Kafka's plug-ins and Millrace do not read each other's
// objects.
func (s *stopped) tiered() error {
	var topics []string
	for t := range s.image.Topics() {
		if s.isTiered(t.Name) {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	return fmt.Errorf("these topics are tiered, and a part of their records is only in object storage, in objects that do not move with the directories: %s. "+
		"Start the node again and mirror them to the new cluster, or turn tiered storage off for them with remote.storage.enable=false and remote.log.delete.on.disable=true, which deletes the records that the disks do not have",
		strings.Join(topics, ", "))
}

func (s *stopped) isTiered(topic string) bool {
	on, _ := config.ParseBool(s.image.Config(kafka.ResourceTopic, topic)["remote.storage.enable"])
	return on
}
