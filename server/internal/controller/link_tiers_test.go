package controller

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// tierCluster has one broker, object storage, and the link "far".
type tierCluster struct{ *cluster }

func newTierCluster(t *testing.T) tierCluster {
	k := tierCluster{newCluster(t, 1, map[string]string{"remote.log.storage.system.enable": "true"})}
	k.joinAt(1, metadata.OwnLevel)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	return k
}

func (k tierCluster) joinAt(id int32, level int16) string {
	r := k.registration(id, 1, "")
	r.Features = append(r.Features, wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: level})
	said := k.answer(r)
	if k.log.committed.Broker(id) != nil {
		k.beat(id, false, false)
	}
	return said
}

// report describes a topic of the source, with a cleanup.policy.
func (k tierCluster) report(name string, id byte, partitions int32, policy string) string {
	return k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: name, NumPartitions: partitions,
		Configs: []wire.CreateTopicsRequestConfigs{{Name: "cleanup.policy", Value: &policy}},
		Link:    &wire.CreateTopicsRequestLink{Name: "far", TopicID: kafka.TopicID{0: id}, Restart: true}}}})
}

func (k tierCluster) set(key, value string) string {
	return k.setKey(kafka.ResourceTopic, "orders", key, value)
}

func (k tierCluster) says(got, want string) {
	k.t.Helper()
	if !strings.Contains(got, want) {
		k.t.Errorf("got %s, want %q in it", got, want)
	}
}

// tiered checks that all partitions of a topic have their own place in object storage, or that none has. It returns the last one.
func (k tierCluster) tiered(name string, want bool) (generation int64) {
	k.t.Helper()
	if got := isTiered(k.log.committed.Config(kafka.ResourceTopic, name)); got != want {
		k.t.Errorf("remote.storage.enable of %s is %t", name, got)
	}
	for i, p := range k.log.committed.Topic(name).Partitions {
		if generation = p.LinkCopy().TierGeneration(); generation != 0 != want {
			k.t.Errorf("%s-%d has %+v", name, i, p.LinkCopy())
		}
	}
	return generation
}

func TestATieredCopyKeepsItsPlace(t *testing.T) {
	k := newTierCluster(t)
	k.report("orders", 7, 1, "delete")
	k.tiered("orders", false)
	k.set("remote.storage.enable", "true")
	first := k.tiered("orders", true)
	k.report("orders", 7, 2, "delete")
	k.tiered("orders", true)

	k.says(k.set(kafka.TopicLinkCut, "3"), "cannot be cut")
	k.set("remote.log.delete.on.disable", "true")
	k.says(k.set("remote.storage.enable", "false"), "would lose the records")
	k.says(k.report("orders", 7, 2, "compact"), linkproto.TieredUnfit)

	k.set(kafka.TopicLinkRestart, "true")
	k.report("orders", 7, 2, "delete")
	if k.tiered("orders", true) == first {
		t.Error("a restart keeps the place")
	}
	k.set(kafka.TopicLinkRestart, "true")
	k.report("orders", 8, 1, "delete")
	last := k.tiered("orders", true)
	k.set(kafka.TopicLink, "")
	if k.tiered("orders", true) != last || k.log.committed.LinkOf("orders") != "" {
		t.Error("the promotion is refused, or changes the place")
	}
}

func TestCopiesThatCannotBeTiered(t *testing.T) {
	for want, prepare := range map[string]func(k tierCluster){
		"when the cut has ended": func(k tierCluster) { k.set(kafka.TopicLinkCut, "3") },
		"only supports topics":   func(k tierCluster) { k.report("orders", 7, 1, "compact") },
		"was linked back": func(k tierCluster) {
			k.answer(&wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopics{{Name: new("orders")}}})
			own := wire.CreateTopicsRequestTopics{Name: "orders", NumPartitions: 1, ReplicationFactor: 1}
			k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{own}})
			k.set(kafka.TopicLink, "far")
		},
		"an earlier release has begun": func(k tierCluster) {
			topic := k.log.committed.Topic("orders")
			withoutGeneration := topic.Partitions[0].Record(topic.ID, 0)
			metadata.LinkCopy{}.WriteToRecord(&withoutGeneration)
			k.lose()
			k.commitDirectly(&withoutGeneration)
			k.elect()
		},
	} {
		t.Run(want, func(t *testing.T) {
			k := newTierCluster(t)
			k.report("orders", 7, 1, "delete")
			prepare(k)
			k.says(k.set("remote.storage.enable", "true"), want)
			k.tiered("orders", false)
		})
	}
}

func TestATopicThatCameBackIsTieredAfterARestart(t *testing.T) {
	k := newTierCluster(t)
	own := wire.CreateTopicsRequestTopics{Name: "orders", NumPartitions: 1, ReplicationFactor: 1}
	k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{own}})
	k.set(kafka.TopicLink, "far")
	k.set(kafka.TopicLinkRestart, "true")
	k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "orders", NumPartitions: 1,
		Link: &wire.CreateTopicsRequestLink{Name: "far", TopicID: k.log.committed.Topic("orders").ID, Restart: true}}}})
	if k.log.committed.Config(kafka.ResourceTopic, "orders")[kafka.TopicLinkSince] == "" {
		t.Error("the restart has removed the time of the link")
	}
	k.set("remote.storage.enable", "true")
	k.tiered("orders", true)
}

func TestALinkTiersNewCopies(t *testing.T) {
	plain := tierCluster{newCluster(t, 1, nil)}
	plain.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	plain.says(plain.setKey(kafka.ResourceLink, "far", LinkTiered, "true"), "needs remote.log.storage.system.enable")

	k := newTierCluster(t)
	k.setKey(kafka.ResourceLink, "far", LinkTiered, "true")
	k.says(k.joinAt(2, metadata.LinksLevel), "UNSUPPORTED_VERSION")
	k.report("orders", 7, 2, "delete")
	k.report("prices", 8, 2, "compact")
	k.tiered("orders", true)
	k.tiered("prices", false)
	k.says(k.answer(&wire.UpdateFeaturesRequest{FeatureUpdates: []wire.UpdateFeaturesRequestFeatureUpdates{
		{Feature: metadata.MillraceFeature, MaxVersionLevel: 1, UpgradeType: safeDowngrade}}}), "orders was tiered as a copy")
}
