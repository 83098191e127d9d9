package schemacheck

import (
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/rules/contract"
)

// The settings for the registry's URL, credentials and trust store, under the names that Confluent Server uses.
const (
	registryKey      = "confluent.schema.registry.url"
	registryLoginKey = "confluent.basic.auth.user.info"
	registryTrust    = "confluent." // before ssl.truststore.*
)

// BrokerKeys returns the broker's settings as a client of the schema registry.
func BrokerKeys() []config.Key {
	return []config.Key{
		{Name: registryKey, Extension: true, Type: config.List, Default: config.Value(""), Importance: config.Medium,
			Doc: "The URLs of the schema registry that the broker uses for topics with a contract or with schema validation."},
		{Name: registryLoginKey, Extension: true, Type: config.Password, Importance: config.Medium,
			Doc: "The broker's credentials for the schema registry, as NAME:PASSWORD."},
		{Name: registryTrust + "ssl.truststore.location", Extension: true, Type: config.String, Importance: config.Medium,
			Doc: "The trust store for an https:// registry; by default the system's certificates."},
		{Name: registryTrust + "ssl.truststore.type", Extension: true, Type: config.String, Default: config.Value("JKS"), Importance: config.Medium,
			Doc: "The format of the trust store: PEM, PKCS12 or JKS."},
		{Name: registryTrust + "ssl.truststore.password", Extension: true, Type: config.Password, Importance: config.Medium,
			Doc: "The password of the trust store."},
	}
}

// The topic settings that say under which subject the ids of keys and of values must be registered.
const (
	keyStrategyKey   = "confluent.key.subject.name.strategy"
	valueStrategyKey = "confluent.value.subject.name.strategy"
)

// The subject name strategies, by the class names of Confluent's clients. The Java package may be omitted.
const (
	topicNameStrategy       = "TopicNameStrategy"
	recordNameStrategy      = "RecordNameStrategy"
	topicRecordNameStrategy = "TopicRecordNameStrategy"
	strategyPackage         = "io.confluent.kafka.serializers.subject."
)

// TopicKeys returns the topic settings of contracts and of schema validation. Those of contracts are described only where they are set, so
// that a tool which copies all settings of a topic to Apache Kafka keeps working.
func TopicKeys() []config.Key {
	strategies := config.In(strategyPackage+topicNameStrategy, strategyPackage+recordNameStrategy, strategyPackage+topicRecordNameStrategy,
		topicNameStrategy, recordNameStrategy, topicRecordNameStrategy)
	byTopic := config.Value(strategyPackage + topicNameStrategy)
	const asks = " must have the id of a schema that is registered for the topic. The broker asks the registry at " + registryKey + "."
	return []config.Key{
		{Name: contract.ModeKey, Extension: true, OnlySet: true, Type: config.String, Default: config.Value(string(contract.None)),
			Valid: config.In(string(contract.None), string(contract.Report), string(contract.Reject)), Importance: config.Medium,
			Doc: "Whether the broker validates each value against the schemas of contract.subject. report stores and counts the invalid " +
				"records, and reject refuses their batches. This setting is specific to Millrace."},
		{Name: contract.SubjectKey, Extension: true, OnlySet: true, Type: config.String, Default: config.Value(""), Importance: config.Medium,
			Doc: "The subject in the schema registry that has the topic's contract; by default the topic's name followed by -value. " +
				"This setting is specific to Millrace."},
		{Name: contract.KeyIDsKey, Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether keys" + asks},
		{Name: contract.ValueIDsKey, Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether values" + asks},
		{Name: keyStrategyKey, Extension: true, Type: config.String, Default: byTopic, Valid: strategies, Importance: config.Low,
			Doc: "Which subject the schemas of keys are registered under."},
		{Name: valueStrategyKey, Extension: true, Type: config.String, Default: byTopic, Valid: strategies, Importance: config.Low,
			Doc: "Which subject the schemas of values are registered under."},
	}
}
