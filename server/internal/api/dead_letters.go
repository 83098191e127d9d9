package api

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/letterstore"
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

// queryLetters answers the private tag of DescribeCluster about the dead letters that the cluster keeps for a group. Listing them needs
// Describe on the group, and omits the topics that the caller may not describe. Changing them needs Read on the group, as a reset does.
func (c *call) queryLetters(q *letterstore.Query) *wire.DescribeClusterResponseLetterList {
	if q == nil || c.t.o.Letters == nil {
		return nil
	}
	var letters letterstore.Letters
	err := c.authorizeLetters(q)
	if err == nil {
		letters, err = c.t.o.Letters.Do(c, q)
	}
	if !q.Forwarded {
		shown := map[string]bool{}
		letters = slices.DeleteFunc(letters, func(l wire.DescribeClusterResponseLetters) bool {
			if _, known := shown[l.Topic]; !known {
				shown[l.Topic] = c.shows(OpDescribe, ResTopic, l.Topic)
			}
			return !shown[l.Topic]
		})
	}
	return &wire.DescribeClusterResponseLetterList{ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err), Letters: letters}
}

func (c *call) authorizeLetters(q *letterstore.Query) error {
	op := OpRead
	if q.List && len(q.ResentIDs)+len(q.DismissedIDs) == 0 {
		op = OpDescribe
	}
	switch ofNode := q.Forwarded || len(q.AddedLetters) > 0; {
	case ofNode && !c.allowed(OpClusterAction, ResCluster, clusterName):
		return kafka.ClusterAuthorizationFailed
	case !ofNode && !c.allowed(op, ResGroup, q.GroupID):
		return kafka.GroupAuthorizationFailed
	}
	return nil
}

// closedToClients reports whether an operation is one that no ACL grants. The internal topic has the dead letters of all groups.
func closedToClients(op ACLOperation, resource ACLResource, name string) bool {
	return resource == ResTopic && name == kafka.DeadLettersTopic && (op == OpRead || op == OpWrite)
}
