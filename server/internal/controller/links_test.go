package controller

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// joinWithLinks is join for a broker that supports every level of millrace.version.
func (k *cluster) joinWithLinks(id int32) {
	r := k.registration(id, 1, "")
	r.Features = append(r.Features,
		wire.BrokerRegistrationRequestFeatures{Name: metadata.MillraceFeature, MaxSupportedVersion: metadata.OwnLevel})
	k.answer(r)
	k.beat(id, false, false)
}

// answer returns the response to a request as text.
func (k *cluster) answer(request wire.Message) string {
	k.t.Helper()
	response, err := k.ask(request)
	if err != nil {
		k.t.Fatal(err)
	}
	return show(response)
}

// setKey sets a key, or deletes it for "".
func (k *cluster) setKey(kind kafka.ResourceType, name, key, value string) string {
	operation := wire.IncrementalAlterConfigsRequestConfigs{Name: key, Value: &value}
	if value == "" {
		operation.ConfigOperation = opDelete
	}
	return k.answer(&wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResources{
		{ResourceType: int8(kind), ResourceName: name, Configs: []wire.IncrementalAlterConfigsRequestConfigs{operation}}}})
}

func TestTheFirstLinkFinalizesALevel(t *testing.T) {
	k := newCluster(t, 1, nil)
	says := func(got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q in it", got, want)
		}
	}
	k.joinWithLinks(1)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	says(k.answer(k.registration(2, 1, "")), "UNSUPPORTED_VERSION")

	off := &wire.UpdateFeaturesRequest{FeatureUpdates: []wire.UpdateFeaturesRequestFeatureUpdates{{Feature: metadata.MillraceFeature, UpgradeType: safeDowngrade}}}
	says(k.answer(off), "the cluster has links")
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "")
	k.answer(off)
	k.join(2, 1, "")
}

func TestTheStatesOfACopy(t *testing.T) {
	k, id := newCluster(t, 1, map[string]string{DefaultFactorKey: "1"}), kafka.TopicID{0: 7}
	k.joinWithLinks(1)
	k.joinWithLinks(2)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	copyOf := &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "orders", NumPartitions: 1,
		Link: &wire.CreateTopicsRequestLink{Name: "far", TopicID: id}}}}
	k.answer(copyOf)
	partition := func() *metadata.Partition { return k.log.committed.Partition(id, 0) }
	leaderAsks := func(raise int32, open bool, isr ...int32) {
		p := partition()
		asked := wire.AlterPartitionRequestPartitions{LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, LinkRaise: raise, LinkOpen: open}
		for _, member := range isr {
			asked.NewIsrWithEpochs = append(asked.NewIsrWithEpochs, wire.AlterPartitionRequestNewIsrWithEpochs{BrokerID: member, BrokerEpoch: -1})
		}
		k.answer(&wire.AlterPartitionRequest{BrokerID: p.Leader, BrokerEpoch: k.log.committed.Broker(p.Leader).Epoch,
			Topics: []wire.AlterPartitionRequestTopics{{TopicID: id, Partitions: []wire.AlterPartitionRequestPartitions{asked}}}})
	}
	is := func(when string, state metadata.LinkState, epoch int32) {
		t.Helper()
		snapshot := metadata.NewDelta(metadata.Empty())
		for r := range metadata.SnapshotRecords(k.log.committed) {
			m, _, err := wire.DecodeMetadataRecord(wire.AppendMetadataRecord(nil, r.Message, r.Version))
			if err != nil || snapshot.Replay(m) != nil {
				t.Fatalf("%s: the snapshot cannot be replayed: %v", when, err)
			}
		}
		if p := snapshot.Apply(0, 0, 0).Partition(id, 0); p.Link != state || p.LeaderEpoch != epoch {
			t.Fatalf("%s: the state is %d at the epoch %d; want %d at %d", when, p.Link, p.LeaderEpoch, state, epoch)
		}
	}
	is("new", metadata.LinkCopying, 0)

	// A raise in the middle of a reassignment keeps that going, and its end keeps the state.
	to := 3 - partition().Leader
	k.answer(&wire.AlterPartitionReassignmentsRequest{Topics: []wire.AlterPartitionReassignmentsRequestTopics{
		{Name: "orders", Partitions: []wire.AlterPartitionReassignmentsRequestPartitions{{Replicas: []int32{to}}}}}})
	leaderAsks(70, false)
	is("raised", metadata.LinkCopying, 128)
	leaderAsks(0, false, 1, 2)
	if !slices.Equal(partition().Replicas, []int32{to}) {
		t.Fatalf("the replicas are %v", partition().Replicas)
	}
	is("moved", metadata.LinkCopying, 129)

	k.setKey(kafka.ResourceTopic, "orders", kafka.TopicLink, "")
	promoted := partition().LeaderEpoch
	if other, _ := promotedEpoch(129, "another cluster"); promoted/promotionEpochRange != 1 || other == promoted {
		t.Errorf("promoted at the epoch %d, and in another cluster at %d", promoted, other)
	}
	is("promoted", metadata.LinkBecomingWritable, promoted)
	if late := k.answer(copyOf); !strings.Contains(late, "TOPIC_ALREADY_EXISTS") {
		t.Errorf("a late request of the link: %s", late)
	}
	leaderAsks(0, true)
	is("open", metadata.LinkNone, promoted)
	if left := k.log.committed.Config(kafka.ResourceTopic, "orders"); left != nil {
		t.Errorf("the open topic has the settings %v", left)
	}
	k.setKey(kafka.ResourceTopic, "orders", kafka.TopicLink, "far")
	is("linked back", metadata.LinkBecomingReadOnly, promoted+1)
	leaderAsks(0, true)
	is("closed", metadata.LinkCopying, promoted+2)
}

// A promotion has a record for each partition, so it may need more than one batch.
func TestALargeCopyIsPromoted(t *testing.T) {
	k, id := newCluster(t, 1, nil), kafka.TopicID{0: 7}
	k.joinWithLinks(1)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	for _, partitions := range []int32{maxRecordsPerRequest / 2, maxRecordsPerRequest + 1} {
		k.answer(&wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "orders", NumPartitions: partitions,
			Link: &wire.CreateTopicsRequestLink{Name: "far", TopicID: id}}}})
	}
	answer := k.setKey(kafka.ResourceTopic, "orders", kafka.TopicLink, "")
	if last := k.log.committed.Partition(id, maxRecordsPerRequest); last.Link != metadata.LinkBecomingWritable || k.log.committed.LinkOf("orders") != "" {
		t.Errorf("the last partition is in the state %d after %s", last.Link, answer)
	}
}

// Pausing a link takes a record for each copy, and deleting it takes one for each promoted topic.
func TestALinkOfManyTopicsIsPausedAndDeleted(t *testing.T) {
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	const batch = maxRecordsPerRequest/4 + 1
	k := newCluster(t, 1, nil)
	k.joinWithLinks(1)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	var promotions []*wire.IncrementalAlterConfigsRequest
	for first := 0; first <= maxRecordsPerRequest; first += batch {
		create, promote := &wire.CreateTopicsRequest{}, &wire.IncrementalAlterConfigsRequest{}
		for i := first; i < first+batch; i++ {
			name := "t" + strconv.Itoa(i)
			create.Topics = append(create.Topics, wire.CreateTopicsRequestTopics{Name: name, NumPartitions: 1,
				Link: &wire.CreateTopicsRequestLink{Name: "far", TopicID: kafka.TopicID{0: 7, 1: byte(i >> 8), 2: byte(i)}}})
			promote.Resources = append(promote.Resources, wire.IncrementalAlterConfigsRequestResources{ResourceType: int8(kafka.ResourceTopic),
				ResourceName: name, Configs: []wire.IncrementalAlterConfigsRequestConfigs{{Name: kafka.TopicLink, ConfigOperation: opDelete}}})
		}
		k.answer(create)
		promotions = append(promotions, promote)
	}
	for _, paused := range []string{"true", ""} {
		said := k.setKey(kafka.ResourceLink, "far", kafka.LinkPaused, paused)
		if got := k.log.committed.Config(kafka.ResourceTopic, "t9999")[kafka.LinkPaused]; got != paused {
			t.Fatalf("the last copy has %s=%s after %s", kafka.LinkPaused, got, said)
		}
	}
	for _, promote := range promotions {
		k.answer(promote)
	}
	if n := len(k.log.committed.Link("far")); n <= maxRecordsPerRequest {
		t.Fatalf("the link has only %d keys", n)
	}
	if said := k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, ""); k.log.committed.Link("far") != nil {
		t.Errorf("the link exists after %s", said)
	}
}

func TestTheLoginOfALinkIsDeletedFirst(t *testing.T) {
	old := map[string]string{kafka.LinkServers: "h:1", kafka.LinkLeft + "orders": "true", "ssl.key.password": "secret"}
	records, err := (&view{image: newCluster(t, 1, nil).log.committed}).deleteLink("far", old, nil)
	if err != nil || len(records) != 3 || records[2].message.(*wire.ConfigRecord).Name != kafka.LinkLeft+"orders" {
		t.Errorf("got %v, %v", records, err)
	}
}

func TestWhatIsStoredOfACopy(t *testing.T) {
	k, id := newCluster(t, 1, nil), kafka.TopicID{0: 7}
	k.joinWithLinks(1)
	k.setKey(kafka.ResourceLink, "far", kafka.LinkServers, "h:1")
	copyOf := &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopics{{Name: "orders", NumPartitions: 1,
		Link: &wire.CreateTopicsRequestLink{Name: "far", TopicID: id, Restart: true}}}}
	stored := func() metadata.LinkCopy { return k.log.committed.Partition(id, 0).LinkCopy() }
	leaderAsks := func(asked wire.AlterPartitionRequestPartitions) {
		p := k.log.committed.Partition(id, 0)
		asked.LeaderEpoch, asked.PartitionEpoch = p.LeaderEpoch, p.PartitionEpoch
		k.answer(&wire.AlterPartitionRequest{BrokerID: 1, BrokerEpoch: k.log.committed.Broker(1).Epoch,
			Topics: []wire.AlterPartitionRequestTopics{{TopicID: id, Partitions: []wire.AlterPartitionRequestPartitions{asked}}}})
	}
	userRestarts := func() {
		k.setKey(kafka.ResourceTopic, "orders", kafka.TopicLinkRestart, "true")
		k.answer(copyOf)
	}
	k.answer(copyOf)
	for name, restart := range map[string]func(){
		"a user":     userRestarts,
		"the leader": func() { leaderAsks(wire.AlterPartitionRequestPartitions{LinkRestart: true}) },
	} {
		earlier := stored().Generation
		leaderAsks(wire.AlterPartitionRequestPartitions{LinkCompleteMs: 5, LinkCompleteEnd: 6})
		leaderAsks(wire.AlterPartitionRequestPartitions{LinkStale: true})
		leaderAsks(wire.AlterPartitionRequestPartitions{LinkRaise: 1000})
		if want := (metadata.LinkCopy{Generation: earlier, CompleteMs: 5, CompleteEnd: 6, Stale: true}); stored() != want || earlier == 0 {
			t.Errorf("got %+v, want %+v", stored(), want)
		}
		restart()
		leaderAsks(wire.AlterPartitionRequestPartitions{LinkOpen: true})
		if c := stored(); c.Generation <= earlier || c.Stale || c.CompleteMs <= 5 || c.CompleteEnd != 0 {
			t.Errorf("after a restart by %s: %+v", name, c)
		}
	}

	earlier := stored().Generation
	k.setKey(kafka.ResourceTopic, "orders", kafka.TopicLink, "")
	leaderAsks(wire.AlterPartitionRequestPartitions{LinkOpen: true, LinkCompleteMs: 7, LinkCompleteEnd: 8})
	if stored() != (metadata.LinkCopy{Generation: earlier, CompleteMs: 7, CompleteEnd: 8}) {
		t.Errorf("after a promotion: %+v", stored())
	}
	k.setKey(kafka.ResourceTopic, "orders", kafka.TopicLink, "far")
	if stored() != (metadata.LinkCopy{Generation: earlier}) {
		t.Errorf("after a promotion and a link back: %+v", stored())
	}
}
