package api

import (
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
)

const deadLetterTopicKey = "errors.deadletterqueue.topic.name"

// checkDeadLetterTopic refuses a group's new dead-letter topic unless the caller may write to it or configure it. The brokers write
// there as themselves, so the setting would otherwise put the group's records into a topic of another team.
func (c *call) checkDeadLetterTopic(resourceType int8, group, key string, value *string) error {
	if kafka.ResourceType(resourceType) != kafka.ResourceGroup || key != deadLetterTopicKey || !c.shows(OpAlterConfigs, ResGroup, group) {
		return nil // a caller without permission on the group is refused for that
	}
	if value == nil || *value == c.image.Config(kafka.ResourceGroup, group)[deadLetterTopicKey] {
		return nil
	}
	topic := strings.TrimSpace(*value)
	if topic == "" || c.allowed(OpWrite, ResTopic, topic) || c.allowed(OpAlterConfigs, ResTopic, topic) {
		return nil
	}
	return kafka.TopicAuthorizationFailed.Errorf("%s needs Write or AlterConfigs on the topic %.249s", deadLetterTopicKey, topic)
}
