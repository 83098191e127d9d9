package copyrules

import (
	"iter"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
)

// Kind is a kind of state that applications depend on, and that a failover must therefore account for. A mirror or a link keeps an array
// of NumKinds results whose zero value means "not checked", so a kind that is added here blocks its promotions until it is handled.
type Kind uint8

// The kinds of state. The numbers are not stored.
const (
	KindRecords        Kind = iota // the records of topics
	KindTopics                     // the topics and their partition counts
	KindTopicConfigs               // the configurations of topics
	KindConsumerGroups             // the committed offsets of classic, consumer and streams groups
	KindShareGroups                // the start offsets of share groups
	KindGroupConfigs               // the configurations of groups of any type
	KindSinkOffsets                // the committed offsets of sink connectors, which belong to the store that the sink writes to
	KindSourceOffsets              // the offsets of source connectors, which are records of Connect's offsets topic
	KindSchemas                    // the schemas behind the ids in records
	KindProducerIDs                // the producer ids and sequence numbers by which a partition recognizes duplicates
	KindACLs                       // the ACLs
	KindUsers                      // the SCRAM credentials
	KindQuotas                     // the client quotas
	KindClusterConfigs             // the configurations of brokers, loggers, client metrics and links, which describe one cluster
	NumKinds
)

var kindNames = [NumKinds]string{
	KindRecords:        "records",
	KindTopics:         "topics",
	KindTopicConfigs:   "configs",
	KindConsumerGroups: "groups",
	KindShareGroups:    "share groups",
	KindGroupConfigs:   "group configs",
	KindSinkOffsets:    "sink offsets",
	KindSourceOffsets:  "source offsets",
	KindSchemas:        "schemas",
	KindProducerIDs:    "producer ids",
	KindACLs:           "acls",
	KindUsers:          "users",
	KindQuotas:         "quotas",
	KindClusterConfigs: "cluster configs",
}

// String returns the name that messages and JSON use for the kind.
func (k Kind) String() string { return kindNames[k] }

// Kinds yields every kind, in the order of the constants.
func Kinds() iter.Seq[Kind] {
	return func(yield func(Kind) bool) {
		for k := range NumKinds {
			if !yield(k) {
				return
			}
		}
	}
}

// SinkGroupPrefix begins the name of a sink connector's consumer group, unless the connector overrides group.id.
const SinkGroupPrefix = "connect-"

// KindOfGroup returns the kind of a group's offsets. groupType is what ListGroups reports, in any case; brokers before Kafka 3.8 report
// none. It returns false for a type that this release does not know, whose state the caller must report as not checked.
func KindOfGroup(groupType, name string) (Kind, bool) {
	switch strings.ToLower(groupType) {
	case "share":
		return KindShareGroups, true
	case "", "classic", "consumer", "streams":
		if strings.HasPrefix(name, SinkGroupPrefix) {
			return KindSinkOffsets, true
		}
		return KindConsumerGroups, true
	}
	return 0, false
}

// KindOfConfig returns the kind of a configuration resource. It returns false for a type that this release does not know.
func KindOfConfig(resource kafka.ResourceType) (Kind, bool) {
	switch resource {
	case kafka.ResourceTopic:
		return KindTopicConfigs, true
	case kafka.ResourceGroup:
		return KindGroupConfigs, true
	case kafka.ResourceBroker, kafka.ResourceBrokerLogger, kafka.ResourceClientMetrics, kafka.ResourceLink:
		return KindClusterConfigs, true
	}
	return 0, false
}
