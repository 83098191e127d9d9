package controller

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

const (
	tierEnable      = "remote.storage.enable"
	deleteOnDisable = "remote.log.delete.on.disable"
)

// onceTiered has the topic orders, whose tiered storage was turned on and off.
func onceTiered(t *testing.T) tierCluster {
	k := tierCluster{newCluster(t, 1, map[string]string{"remote.log.storage.system.enable": "true"})}
	k.joinAt(1, metadata.OwnLevel)
	k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "orders", NumPartitions: 1, ReplicationFactor: 1}}})
	k.set(tierEnable, "true")
	k.set(deleteOnDisable, "true")
	k.set(tierEnable, "false")
	return k
}

func (k tierCluster) inPeriod(period string, level int16) {
	k.t.Helper()
	image := k.log.committed
	got := image.Config(kafka.ResourceTopic, "orders")[metadata.TierPeriodKey]
	if got != period || image.Feature(metadata.MillraceFeature) != level {
		k.t.Errorf("period %q at level %d, want %q at level %d", got, image.Feature(metadata.MillraceFeature), period, level)
	}
}

func TestEachTimeATopicIsTieredAgainBeginsAPeriod(t *testing.T) {
	k := onceTiered(t)
	k.inPeriod("", 0) // an earlier release can still take over
	k.set(tierEnable, "true")
	k.inPeriod("1", metadata.TierPeriodsLevel)
	k.set("retention.ms", "5")
	k.says(k.set(metadata.TierPeriodKey, "0"), "no such setting")
	k.inPeriod("1", metadata.TierPeriodsLevel)
	k.says(k.answer(&wire.UpdateFeaturesRequest{FeatureUpdates: []wire.UpdateFeaturesRequestFeatureUpdates{
		{Feature: metadata.MillraceFeature, UpgradeType: safeDowngrade}}}), "orders was tiered again")
	k.says(k.joinAt(2, metadata.TieredCopiesLevel), "UNSUPPORTED_VERSION")

	k.set(tierEnable, "false")
	k.answer(&wire.AlterConfigsRequest{Resources: []wire.AlterConfigsRequestResources{
		{ResourceType: int8(kafka.ResourceTopic), ResourceName: "orders"}}}) // it replaces all settings
	k.inPeriod("1", metadata.TierPeriodsLevel)
	k.set(tierEnable, "true")
	k.inPeriod("2", metadata.TierPeriodsLevel)
}

func TestTheControllerRemembersThatATopicWasTiered(t *testing.T) {
	k := onceTiered(t)
	k.set(deleteOnDisable, "false")
	k.inPeriod("", 0) // an earlier release refuses to change a topic with that key
	k.set(tierEnable, "true")
	k.inPeriod("1", metadata.TierPeriodsLevel)
}

// After a restart of all nodes, a broker that has not returned yet is registered with the level of its former release.
func TestAStoredRegistrationOfAnOldReleaseBlocksNoLevel(t *testing.T) {
	k := onceTiered(t)
	k.joinAt(2, metadata.TieredCopiesLevel)
	k.set(tierEnable, "true")
	k.inPeriod("1", metadata.TierPeriodsLevel)
}
