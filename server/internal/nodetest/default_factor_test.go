package nodetest_test

import (
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// expectDefaultFactor creates a topic without a replication factor, and compares its replicas with the setting that broker 0 describes.
func expectDefaultFactor(t *testing.T, admin *kadm.Client, topic string, want int) {
	t.Helper()
	created, err := admin.CreateTopic(t.Context(), 1, -1, nil, topic)
	if err != nil || int(created.ReplicationFactor) != want {
		t.Errorf("%s has %d replicas, want %d: %v", topic, created.ReplicationFactor, want, err)
		return
	}
	if minISR := created.Configs["min.insync.replicas"]; minISR.MaybeValue() != "1" || minISR.Source == kmsg.ConfigSourceDynamicTopicConfig {
		t.Errorf("%s has min.insync.replicas=%s from %s", topic, minISR.MaybeValue(), minISR.Source)
	}
	described, err := admin.DescribeBrokerConfigs(t.Context(), 0)
	if err != nil {
		t.Error(err)
		return
	}
	all := described[0].Configs
	got := all[slices.IndexFunc(all, func(c kadm.Config) bool { return c.Key == "default.replication.factor" })]
	if got.MaybeValue() != strconv.Itoa(want) {
		t.Errorf("the broker describes the default %s, but %s has %d replicas", got.MaybeValue(), topic, want)
	}
}

func TestTheDefaultReplicationFactorFollowsTheBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFormatted(t)
		f.wait(f.start(0, asVoters(0)...))
		admin := kadm.NewClient(f.client())
		expectDefaultFactor(t, admin, "one", 1)
		for id, want := range []int{2, 3, 3} {
			f.wait(f.start(id+1, slices.Concat(asVoters(0), asBroker(id+1))...))
			synctest.Wait()
			expectDefaultFactor(t, admin, "more-"+strconv.Itoa(id), want)
		}
	})
}

func TestATopicOfANewClusterWaitsForItsThirdBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, voters := newFormatted(t), asVoters(0, 1, 2)
		f.wait(f.start(0, voters...), f.start(1, voters...), f.start(2, slices.Concat(voters, asController(2))...))
		client := f.client()
		if err := client.UpdateSeedBrokers("127.0.0.1:9092"); err != nil { // node 2 has no listener for clients
			t.Fatal(err)
		}
		admin := kadm.NewClient(client)
		created := make(chan struct{})
		go func() {
			defer close(created)
			expectDefaultFactor(t, admin, "orders", 3)
		}()
		time.Sleep(time.Second)
		f.wait(f.start(3, slices.Concat(voters, asBroker(3))...))
		<-created
	})
}

func asController(id int) []string {
	return []string{"process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:" + strconv.Itoa(9093+10*id)}
}
