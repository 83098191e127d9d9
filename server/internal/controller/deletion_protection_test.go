package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestDeletionProtection(t *testing.T) {
	const key, refusal = topicpolicy.DeletionProtection, "orders has deletion.protection.enable=true"
	k := tierCluster{newCluster(t, 1, nil)}
	k.joinAt(1, metadata.OwnLevel)
	create := func(name string, configs ...wire.CreateTopicsRequestConfigs) string {
		return k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{
			{Name: name, NumPartitions: 1, ReplicationFactor: 1, Configs: configs}}})
	}
	remove := func(topics ...wire.DeleteTopicsRequestTopics) string {
		return k.answer(&wire.DeleteTopicsRequest{Topics: topics})
	}
	protected, byName := wire.CreateTopicsRequestConfigs{Name: key, Value: new(" TRUE")}, wire.DeleteTopicsRequestTopics{Name: new("orders")}
	create("orders", protected)
	create("other")
	k.says(remove(byName, wire.DeleteTopicsRequestTopics{Name: new("other")}), refusal)
	k.says(remove(wire.DeleteTopicsRequestTopics{TopicID: k.log.committed.Topic("orders").ID}), refusal)
	k.answer(&wire.AlterConfigsRequest{Resources: []wire.AlterConfigsRequestResources{
		{ResourceType: int8(kafka.ResourceTopic), ResourceName: "orders"}}})
	k.says(remove(byName), refusal)

	k.set(key, "false")
	remove(byName)
	for topic := range k.log.committed.Topics() {
		t.Errorf("%s exists", topic.Name)
	}
}

func TestAProtectedCopyIsNotRestarted(t *testing.T) {
	k := tierCluster{newCluster(t, 1, nil)}
	k.joinAt(1, metadata.OwnLevel)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	k.report("orders", 7, 1, "delete")
	k.set(topicpolicy.DeletionProtection, "true")
	k.report("orders", 7, 1, "compact")
	k.says(k.set(kafka.TopicLinkRestart, "true"), "POLICY_VIOLATION")
	k.report("orders", 8, 1, "delete")
	if id := k.log.committed.Topic("orders").ID; id != (kafka.TopicID{0: 7}) {
		t.Errorf("the topic was replaced by %s", id)
	}
}
