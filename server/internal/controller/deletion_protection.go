package controller

import (
	"slices"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// protectionKey declares the topic config deletion.protection.enable. DescribeConfigs lists it only where it is set, so that a tool
// that copies all configs of a topic to Apache Kafka keeps working.
func protectionKey() config.Key {
	return config.Key{
		Name: topicpolicy.DeletionProtection, Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium, OnlySet: true,
		Doc: "Whether the controller refuses to delete this topic, for every client. Retention, compaction and DeleteRecords still " +
			"delete records. This setting is specific to Millrace.",
	}
}

func (v *view) checkDeletable(topic string) error {
	if config.IsTrue(v.image.Config(kafka.ResourceTopic, topic)[topicpolicy.DeletionProtection]) {
		return kafka.PolicyViolation.Errorf("%s", topicpolicy.ProtectedText(topic))
	}
	return nil
}

// checkProtection validates the records that change a topic against its deletion protection.
//
// It refuses kafka.TopicLinkRestart for a protected topic. That config restarts the replication of a topic that a cluster link
// copies from another cluster, which deletes the topic if it was recreated there.
func (a *policyAdmission) checkProtection(topic string, records []record) error {
	const key = topicpolicy.DeletionProtection
	if !setsConfig(records, key) && !setsConfig(records, kafka.TopicLinkRestart) {
		return nil
	}
	_, after := a.effectOf(topic, records)
	protected := config.IsTrue(after.Setting(key))
	if protected && config.IsTrue(after.Setting(kafka.TopicLinkRestart)) {
		return kafka.PolicyViolation.Errorf("%s deletes all records, and %s", kafka.TopicLinkRestart, topicpolicy.ProtectedText(topic))
	}
	return nil
}

// setsConfig reports whether any of the records sets the config key to a value.
func setsConfig(records []record, key string) bool {
	return slices.ContainsFunc(records, func(r record) bool {
		m, is := r.message.(*wire.ConfigRecord)
		return is && m.Name == key && m.Value != nil
	})
}

// keepingProtection returns a copy of the request that includes deletion.protection.enable for each protected topic where the request
// omits it. AlterConfigs replaces all configs, so a tool that knows only Kafka's would otherwise remove the protection.
func (v *view) keepingProtection(request *wire.AlterConfigsRequest) *wire.AlterConfigsRequest {
	const key = topicpolicy.DeletionProtection
	kept := *request
	kept.Resources = slices.Clone(request.Resources)
	for i, r := range kept.Resources {
		value := v.image.Config(kafka.ResourceTopic, r.ResourceName)[key]
		inRequest := slices.ContainsFunc(r.Configs, func(c wire.AlterConfigsRequestConfigs) bool { return c.Name == key })
		if kafka.ResourceType(r.ResourceType) == kafka.ResourceTopic && config.IsTrue(value) && !inRequest {
			kept.Resources[i].Configs = append(slices.Clip(r.Configs), wire.AlterConfigsRequestConfigs{Name: key, Value: &value})
		}
	}
	return &kept
}
