package server

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/quorum"
	"github.com/millrace-io/millrace/server/internal/vfs"
	"github.com/millrace-io/millrace/server/offline"
)

// served are the features whose promises a node without coordinators keeps. Whoever serves the next one changes its
// line in metadata/features.go, and this.
var served = map[string][3]int16{ // least and highest level, and the level of a new cluster
	"metadata.version":                 {7, 33, 33},
	"kraft.version":                    {0, 1, 1},
	"eligible.leader.replicas.version": {0, 1, 1}, "group.version": {0, 1, 1}, "transaction.version": {0, 2, 2}, "share.version": {0, 2, 2}, "streams.version": {0, 1, 1},
}

// memoryNode starts a node on a disk in memory, formatted or not.
func memoryNode(t *testing.T, disk *vfs.Mem, keysAndValues ...string) *instance {
	t.Helper()
	properties := config.PropertiesOf("process.roles", "broker,controller", "node.id", "1", "listeners", "PLAINTEXT://127.0.0.1:0",
		"log.dirs", "/data", "memory.budget.bytes", "67108864", "log.reserve.bytes", "0", "log.scrub.bytes.per.second", "0")
	for i := 0; i < len(keysAndValues); i += 2 {
		properties.Set(keysAndValues[i], keysAndValues[i+1])
	}
	cfg, err := NewConfig(properties)
	if err != nil {
		t.Fatal(err)
	}
	s, err := instanceFor(cfg, WithDisk(&Disk{fs: disk}), AutoFormat())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := s.Start(ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return s
}

// formerCluster is the disk of a cluster that another release, or Apache Kafka, has made with these features.
func formerCluster(t *testing.T, features map[string]int16) *vfs.Mem {
	t.Helper()
	disk, id := vfs.NewMem(), kafka.NewUUID()
	if err := disk.MkdirAll("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	records := []wire.Message{&wire.FeatureLevelRecord{Name: "metadata.version", FeatureLevel: 33}}
	for name, level := range features {
		records = append(records, &wire.FeatureLevelRecord{Name: name, FeatureLevel: level})
	}
	if err := quorum.Format(disk, "/data", records, []quorum.Voter{{ID: 1, DirectoryID: id}}); err != nil {
		t.Fatal(err)
	}
	if err := offline.WriteProperties(disk, "/data", offline.Properties{ClusterID: kafka.NewUUID().String(), NodeID: 1, DirectoryID: id}); err != nil {
		t.Fatal(err)
	}
	return disk
}

// raiseFeature does what `kafka-features upgrade` does.
func raiseFeature(t *testing.T, client *kgo.Client, name string, level int16) {
	t.Helper()
	request, update := kmsg.NewPtrUpdateFeaturesRequest(), kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	update.Feature, update.MaxVersionLevel, update.UpgradeType = name, level, 1
	request.FeatureUpdates = append(request.FeatureUpdates, update)
	if r, err := request.RequestWith(t.Context(), client); err != nil || r.ErrorCode != 0 {
		t.Fatalf("%s is raised: %+v, %v", name, r, err)
	}
}

// features asks a listener what ApiVersions says of features: supported range and finalized level, by name.
func features(t *testing.T, s *instance, listener string) map[string][3]int16 {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Addr(listener).String()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	request := kmsg.NewPtrApiVersionsRequest()
	request.Version = 4 // from here on a feature may be told of that may be off
	request.ClientSoftwareName, request.ClientSoftwareVersion = "test", "1"
	response, err := request.RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	if response.FinalizedFeaturesEpoch < 0 {
		t.Errorf("the epoch of the features is %d", response.FinalizedFeaturesEpoch)
	}
	told := make(map[string][3]int16)
	for _, f := range response.SupportedFeatures {
		told[f.Name] = [3]int16{f.MinVersion, f.MaxVersion, 0}
	}
	for _, f := range response.FinalizedFeatures {
		range_, supported := told[f.Name]
		if !supported || f.MinVersionLevel != f.MaxVersionLevel {
			t.Errorf("%s is finalized at %d to %d, supported: %v", f.Name, f.MinVersionLevel, f.MaxVersionLevel, supported)
		}
		range_[2] = f.MaxVersionLevel
		told[f.Name] = range_
	}
	return told
}

func TestFeaturesAreToldOfWhenTheyAreTrue(t *testing.T) {
	s := memoryNode(t, vfs.NewMem(), "listeners", "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "controller.listener.names", "CONTROLLER")
	for _, listener := range []string{"PLAINTEXT", "CONTROLLER"} {
		if told := features(t, s, listener); !maps.Equal(told, served) {
			t.Errorf("%s tells of %v, want %v", listener, told, served)
		}
	}
}

// A cluster that Apache Kafka made has levels finalized that nothing here serves yet: the node runs on it, and does not
// send clients to coordinators that are not there.
func TestAClusterOfApacheKafkaKeepsItsFeatures(t *testing.T) {
	ofKafka := map[string]int16{"eligible.leader.replicas.version": 1, "group.version": 1, "share.version": 2, "streams.version": 1, "transaction.version": 2}
	s := memoryNode(t, formerCluster(t, ofKafka))
	if told := features(t, s, "PLAINTEXT"); !maps.Equal(told, served) {
		t.Errorf("told of %v, want %v", told, served)
	}
	for name, level := range ofKafka {
		if kept := s.node.loader.Image().Feature(name); kept != level {
			t.Errorf("%s is at %d in the metadata, want %d as Kafka left it", name, kept, level)
		}
	}
}

// A controller of Apache Kafka that dies while it writes its first records leaves a metadata transaction open (KIP-868). What
// is written behind it counts for nothing until somebody ends it.
func TestATransactionThatKafkaLeftOpenIsTakenBack(t *testing.T) {
	disk := vfs.NewMem()
	first := memoryNode(t, disk)
	write := func(records ...wire.Message) {
		var values [][]byte
		for _, m := range records {
			values = append(values, wire.AppendMetadataRecord(nil, m, 0))
		}
		_, epoch := first.node.controller.Leader()
		done := make(chan error, 1)
		if _, err := first.node.quorum.ProposeAsync(epoch, values, func(_ int64, err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	write(&wire.BeginTransactionRecord{}, &wire.TopicRecord{Name: "half", TopicID: kafka.NewUUID()})
	after := disk.CrashClone(vfs.CrashOptions{})
	write(&wire.AbortTransactionRecord{}) // so that the first node can end in peace

	for range 2 { // the second time there is nothing to take back
		s := memoryNode(t, after)
		if s.node.loader.Image().Topic("half") != nil {
			t.Error("half a transaction counts")
		}
		if err := s.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
