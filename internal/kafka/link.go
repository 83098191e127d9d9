package kafka

import (
	"fmt"
	"strings"
)

// Settings of a topic that is a copy of a topic in another cluster. They are Millrace's own.
const (
	// TopicLink names the link that copies the topic. Setting it links a topic that exists; deleting it promotes the topic.
	TopicLink = "link"
	// LinkPaused stops the copying of a topic, or of all topics if it is set on the link.
	LinkPaused = "link.paused"
	// TopicLinkCut is how many records each partition may delete because the source lacks them.
	TopicLinkCut = "link.cut"
	// TopicLinkRestart asks for a new copy from the beginning.
	TopicLinkRestart = "link.restart"
	// TopicLinkOpening is there from a promotion until all partitions take writes. Its value is the cluster id of the source.
	TopicLinkOpening = "link.opening"
	// TopicLinkSince is when a topic that had been written to here was linked, in milliseconds since 1970.
	TopicLinkSince = "link.since.ms"
)

// Settings of a link (ResourceLink), beside those of Kafka's clients.
const (
	LinkServers = "bootstrap.servers"
	LinkTopics  = "link.topics"
	LinkGroups  = "link.groups"
	LinkRate    = "link.rate"
	LinkWrites  = "link.writes"
	// LinkClusterID is the id of the source. It is stored when the link first reaches the source; other clusters are refused from then on.
	LinkClusterID = "link.cluster.id"
	// LinkLeft followed by the name of a topic says that the topic was promoted or deleted here, and is not to be copied again.
	LinkLeft = "link.left."
	// LinkSourceID followed by the id of a copy has the id of the topic at the source where that differs, or NoSourceID.
	LinkSourceID = "link.source.id."
)

// NoSourceID says that a topic had no id when the link last saw it at the source. The link adopts the next one that it sees.
const NoSourceID = "none"

// SomeOf lists names of topics or groups for a message: the first ten, and how many more there are.
func SomeOf(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
