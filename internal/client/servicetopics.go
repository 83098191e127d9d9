package client

import "strings"

// IsServiceTopic reports whether a topic is named like those in which the schema registry, Connect or a mirror keeps its state.
func IsServiceTopic(topic string) bool {
	if strings.HasPrefix(topic, "connect-") { // connect-test of Kafka's quickstart has a user's records
		return strings.HasSuffix(topic, "-configs") || strings.HasSuffix(topic, "-offsets") || strings.HasSuffix(topic, "-status")
	}
	return topic == "_schemas" || strings.HasPrefix(topic, "mm2-") || strings.HasSuffix(topic, ".checkpoints.internal")
}
