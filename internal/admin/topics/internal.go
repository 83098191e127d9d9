package topics

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
)

var (
	internalTopics = map[string]string{
		kafka.ConsumerOffsetsTopic:  "all consumer groups lose their committed offsets, and then reread or skip records",
		kafka.TransactionStateTopic: "the state of all transactions is lost, and open ones can block read_committed consumers",
		kafka.ShareGroupStateTopic:  "all share groups lose their positions and acknowledgements",
		kafka.DeadLettersTopic:      "share groups without a dead-letter topic lose the list of their failed records",
		copyrules.BreaksTopic:       "queries and views miss the changes that a captured topic lacks, until its source restarts or writes to it again",
	}
	serviceTopics = map[copyrules.Role]string{
		copyrules.Schemas:     "the schema registry loses all schemas, and records that were written with them cannot be decoded",
		copyrules.Connect:     "Kafka Connect loses the configurations, source offsets or statuses of its connectors",
		copyrules.Changelog:   "a streams application cannot restore its state store",
		copyrules.Repartition: "a streams application loses the records that it has not processed yet",
	}
)

// DeletionWarning says what breaks when an internal topic is deleted. It returns "" for other topics.
func DeletionWarning(topic string) string {
	if harm := internalTopics[topic]; harm != "" {
		return topic + " is an internal topic. If it is deleted, " + harm + "."
	}
	harm := serviceTopics[copyrules.RoleOf(topic)]
	if harm == "" && copyrules.IsServiceTopic(topic) {
		harm = "a mirror loses its state, and may replicate records again or fail to translate offsets"
	}
	if harm == "" {
		return ""
	}
	return topic + " is named like an internal topic. If it is deleted, " + harm + "."
}
