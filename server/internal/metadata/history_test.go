package metadata

import (
	"fmt"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

func TestALateRecordMeetsTheNewerChangeOfItsSubject(t *testing.T) {
	acl := func(id kafka.UUID) wire.Message { return &wire.AccessControlEntryRecord{ID: id, ResourceName: "t"} }
	setting := &wire.ConfigRecord{ResourceType: 2, ResourceName: "a", Name: "retention.ms", Value: new("1")}
	quota := &wire.ClientQuotaRecord{Entity: []wire.ClientQuotaRecordEntity{{EntityType: "user"}}, Key: "k", Value: 1}
	password := &wire.UserScramCredentialRecord{Name: "ann", Mechanism: 1}
	move := wire.NewPartitionChangeRecord()
	move.TopicID, move.PartitionID, move.Replicas = idA, 0, []int32{1, 2}
	feature := &wire.FeatureLevelRecord{Name: GroupVersionFeature, FeatureLevel: 1}
	token := &wire.DelegationTokenRecord{TokenID: "x"}
	for _, c := range []struct{ before, newer, late wire.Message }{
		{topic("t", idB), &wire.RemoveTopicRecord{TopicID: idB}, topic("t", dir1)},
		{acl(idA), &wire.RemoveAccessControlEntryRecord{ID: idA}, acl(idB)},
		{acl(idA), acl(idB), &wire.RemoveAccessControlEntryRecord{ID: idB}},
		{password, &wire.RemoveUserScramCredentialRecord{Name: "ann", Mechanism: 1}, password},
		{setting, setting, setting},
		{quota, quota, quota},
		{move, move, move},
		{feature, feature, feature},
		{token, token, &wire.RemoveDelegationTokenRecord{TokenID: "x"}},
		{setting, &wire.RegisterBrokerRecord{BrokerID: 4}, &wire.UnregisterBrokerRecord{BrokerID: 4}},
	} {
		l := loaded(t, topic("a", idA), partition(idA, 0, 1), c.before)
		if err := l.Apply(3, 1, 1, frames(c.newer, topic("other", kafka.UUID{1}))); err != nil {
			t.Fatal(err)
		}
		late := []wire.Message{c.late}
		if l.Image().ChangedSince(2, late) == "" {
			t.Errorf("%s does not meet %s", c.late.Info().Name, c.newer.Info().Name)
		}
		if subject := l.Image().ChangedSince(3, late); subject != "" {
			t.Errorf("%s counts as changed by an unrelated record", subject)
		}
	}
}

func TestWhatTheHistoryHasDroppedCountsAsChanged(t *testing.T) {
	image, late := Empty(), []wire.Message{topic("t", idA)}
	for offset := range int64(2*historyLen + 1) {
		image.history.add(offset, topic(fmt.Sprint(offset), idB), image)
	}
	if n := len(image.history.changes); n != historyLen+1 {
		t.Errorf("%d changes are kept", n)
	}
	if image.ChangedSince(historyLen-2, late) == "" || image.ChangedSince(historyLen-1, late) != "" {
		t.Errorf("the history begins at %d", image.history.from)
	}
}
