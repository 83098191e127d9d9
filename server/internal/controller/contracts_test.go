package controller

import (
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestAContractAndABrokerThatIgnoresItExcludeEachOther(t *testing.T) {
	k := tierCluster{newCluster(t, 1, nil)}
	k.c.topicKeys = config.NewTable(config.Key{Name: contract.ModeKey, Type: config.String}, config.Key{Name: contract.SubjectKey, Type: config.String})
	create := func(name, key, value string) string {
		return k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: name, NumPartitions: 1, ReplicationFactor: 1,
			Configs: []wire.CreateTopicsRequestConfigs{{Name: key, Value: &value}}}}})
	}
	earlier := k.registration(2, 1, "")
	earlier.Features = append(earlier.Features,
		wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: metadata.ContractsLevel - 1})
	k.joinAt(1, metadata.ContractsLevel)
	k.joinAt(2, metadata.ContractsLevel-1)
	k.says(create("orders", contract.ModeKey, "report"), "broker 2 runs an earlier release")
	k.says(create("orders", contract.SubjectKey, "order"), "has no effect without contract.mode")
	create("orders", contract.ModeKey, "none")
	k.says(k.set(contract.ModeKey, "reject"), "broker 2 runs an earlier release")

	k.answer(&wire.UnregisterBrokerRequest{BrokerID: 2})
	if k.set(contract.ModeKey, "reject"); contract.ModeOf(k.log.committed.Config(kafka.ResourceTopic, "orders")) != contract.Reject {
		t.Fatal("the topic has no contract")
	}
	k.says(show(k.c.RefuseOldBroker(earlier)), "UNSUPPORTED_VERSION")
	k.says(k.warned.String(), "would ignore the contract of the topic orders")

	k.set(contract.ModeKey, "none")
	if refusal := k.c.RefuseOldBroker(earlier); refusal != nil {
		t.Errorf("without contracts, a broker that is rolled back gets %s", show(refusal))
	}
}
