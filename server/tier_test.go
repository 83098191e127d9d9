package server

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

// TestObjectStorageIsSwept: what is left of a deleted topic goes within some hours, and nothing of one that is there.
func TestObjectStorageIsSwept(t *testing.T) {
	s := started(t, on(t, vfs.NewMem(), "log.dirs", "/a"))
	b := (&bench{node: s, client: clientOf(t, s)}).on(t)
	topic := b.topic("orders")
	there := s.node.loader.Image().Topic(topic).ID
	store := tier.NewMemory()
	for _, id := range []kafka.TopicID{there, kafka.NewUUID()} {
		if err := store.Put(t.Context(), s.clusterID+"/orders-"+id.String()+"/deleted", strings.NewReader(""), 0); err != nil {
			t.Fatal(err)
		}
	}
	objects := func() (keys []string) {
		if err := store.List(t.Context(), s.clusterID+"/", func(o tier.Object) error { keys = append(keys, o.Key); return nil }); err != nil {
			t.Fatal(err)
		}
		return keys
	}
	of, due := tier.New(tier.Options{Store: store, ClusterID: s.clusterID}), 0
	defer of.Close()
	now := time.Now()
	for look := range 2*sweepEvery + 1 {
		if left := len(objects()); left != 2 && look <= sweepEvery {
			t.Errorf("%d objects are left after %d looks", left, look)
		}
		due = s.node.sweepTier(t.Context(), of, now.Add(time.Duration(look)*tendEvery), due)
	}
	if left := objects(); len(left) != 1 || !strings.Contains(left[0], there.String()) {
		t.Errorf("%v are left", left)
	}
}

// TestObjectStorageLimits: they can be changed while the node runs.
func TestObjectStorageLimits(t *testing.T) {
	s := started(t, on(t, vfs.NewMem(), "log.dirs", "/a"))
	of := tier.New(tier.Options{Store: tier.NewMemory(), ClusterID: s.clusterID})
	defer of.Close()
	rate := "1000"
	set, err := kadm.NewClient(clientOf(t, s)).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "remote.log.manager.copy.max.bytes.per.second", Value: &rate}}, 1)
	if err != nil || set[0].Err != nil {
		t.Fatal(err, set)
	}
	s.node.limitTier(of)
	if got, want := of.Limits(), (tier.Limits{CopyRate: 1000, Fetches: 10}); got != want {
		t.Errorf("the limits are %+v, want %+v", got, want)
	}
}

// TestObjectStorageSettings: a file that says too little is refused, and keys under a prefix of one's own act.
func TestObjectStorageSettings(t *testing.T) {
	properties := []string{"process.roles", "broker,controller", "node.id", "1", "remote.log.storage.system.enable", "true", "remote.log.storage.manager.impl.prefix", "my."}
	if _, err := NewConfig(config.PropertiesOf(properties...)); err == nil || !strings.Contains(err.Error(), "my.storage.s3.bucket.name") {
		t.Errorf("without a bucket: %v", err)
	}
	c, err := NewConfig(config.PropertiesOf(append(properties, "my.storage.root", "/share", "my.chunk.size", "1")...))
	if err != nil || slices.Contains(c.Inert, "my.storage.root") || !slices.Contains(c.Inert, "my.chunk.size") {
		t.Errorf("with a directory: %v; without an effect are %v", err, c.Inert)
	}
}
