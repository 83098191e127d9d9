package server

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/tier"
	"github.com/millrace-io/millrace/server/internal/vfs"
)

func TestABrokerDoesNotStartWithoutItsTieredRecords(t *testing.T) {
	disk, stores := vfs.NewMem(), map[string]*tier.Memory{"s3://a": tier.NewMemory(), "s3://b": tier.NewMemory()}
	start := func(location string) (*tierLocation, error) {
		l := &tierLocation{fs: disk, files: []string{"/" + locationFile}, location: location, log: slog.New(slog.DiscardHandler)}
		of := tier.New(tier.Options{Store: stores[location], ClusterID: "c"})
		defer of.Close()
		return l, l.check(of, metadata.Empty())
	}
	put := func(location, key string) {
		if err := stores[location].Put(t.Context(), key, strings.NewReader(""), 0); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := start("s3://b"); err != nil {
		t.Fatal(err)
	}
	l, err := start("s3://a")
	if err != nil {
		t.Fatalf("another bucket before anything was copied: %v", err)
	}
	put("s3://a", "c/t/0/x")
	l.note()
	put("s3://b", "other-cluster/t/0/x")
	if _, err := start("s3://b"); err == nil ||
		!strings.Contains(err.Error(), "in s3://a, and its settings now name s3://b, which has no object") {
		t.Errorf("a bucket without the objects: %v", err)
	}
	put("s3://b", "c/t/0/x")
	if _, err := start("s3://b"); err != nil {
		t.Errorf("a bucket that the objects were copied to: %v", err)
	}
	if text, _ := vfs.ReadFile(disk, "/"+locationFile); string(text) != "s3://b\n" {
		t.Errorf("the file has %q", text)
	}
}

func TestTheLocationOfObjectStorageOutlastsChangesOfDisks(t *testing.T) {
	for name, dirs := range map[string][]string{"the first has failed": {"/b"}, "one is added in front": {"/new", "/a", "/b"}} {
		s := &instance{options: options{fs: vfs.NewMem(), log: slog.New(slog.DiscardHandler)}}
		locate := func(store string, dirs ...string) *tierLocation {
			n := &node{dirs: &claimedDirs{}}
			for _, dir := range dirs {
				if err := s.fs.MkdirAll(dir, 0o755); err != nil {
					t.Fatal(err)
				}
				n.dirs.logs = append(n.dirs.logs, replica.Dir{Path: dir})
			}
			return s.newTierLocation(n, tier.Settings{Enabled: true, Directory: store})
		}
		locate("/right", "/a", "/b").note()
		empty := tier.New(tier.Options{Store: tier.NewMemory(), ClusterID: "c"})
		if err := locate("/wrong", dirs...).check(empty, metadata.Empty()); err == nil {
			t.Errorf("%s: the broker starts with a store that lacks its records", name)
		}
		empty.Close()
	}
}

// The store changes while no topic is tiered. A topic that is tiered later may have no object yet at the next start.
func TestTheLocationOfDeletedTopicsDoesNotRefuseALaterStart(t *testing.T) {
	disk := vfs.NewMem()
	locate := func(location string) *tierLocation {
		return &tierLocation{fs: disk, files: []string{"/" + locationFile}, location: location, log: slog.New(slog.DiscardHandler)}
	}
	locate("s3://a").note()
	empty := tier.New(tier.Options{Store: tier.NewMemory(), ClusterID: "c"})
	defer empty.Close()
	image, enable := metadata.Empty(), "true"
	for i, record := range []wire.Message{
		wire.NewRegisterBrokerRecord(),
		&wire.TopicRecord{Name: "t", TopicID: kafka.NewUUID()},
		&wire.ConfigRecord{ResourceType: int8(kafka.ResourceTopic), ResourceName: "t", Name: "remote.storage.enable", Value: &enable},
	} {
		delta := metadata.NewDelta(image)
		if err := delta.Replay(record); err != nil {
			t.Fatal(err)
		}
		image = delta.Apply(int64(i), 1, 0)
		if err := locate("s3://b").check(empty, image); err != nil {
			t.Errorf("a start after %s: %v", record.Info().Name, err)
		}
	}
}
