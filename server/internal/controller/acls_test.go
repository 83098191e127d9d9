package controller

import (
	"math/rand/v2"
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

func TestACLs(t *testing.T) {
	v := &view{image: metadata.Empty(), rand: rand.New(rand.NewPCG(1, 1))}
	commit := func(decided decision, err error, records int) wire.Message {
		t.Helper()
		if err != nil || len(decided.records) != records {
			t.Fatalf("%d records, want %d, %v", len(decided.records), records, err)
		}
		delta := metadata.NewDelta(v.image)
		for _, r := range decided.records {
			if err := delta.Replay(r.message); err != nil {
				t.Fatal(err)
			}
		}
		v.image = delta.Apply(v.image.Offset()+1, 1, 0)
		return decided.response
	}
	creation := func(change func(*wire.CreateAclsRequestCreations)) wire.CreateAclsRequestCreations {
		c := wire.CreateAclsRequestCreations{ResourceType: 2, ResourceName: "t", ResourcePatternType: auth.Literal, Principal: "User:a", Host: "*", Operation: auth.Read, PermissionType: auth.Allow}
		change(&c)
		return c
	}
	good := creation(func(*wire.CreateAclsRequestCreations) {})
	request := &wire.CreateAclsRequest{Creations: []wire.CreateAclsRequestCreations{good, good,
		creation(func(c *wire.CreateAclsRequestCreations) { c.ResourceType = auth.Any }),
		creation(func(c *wire.CreateAclsRequestCreations) { c.ResourcePatternType = auth.Match }),
		creation(func(c *wire.CreateAclsRequestCreations) { c.Operation = auth.Any }),
		creation(func(c *wire.CreateAclsRequestCreations) { c.PermissionType = auth.Any }),
		creation(func(c *wire.CreateAclsRequestCreations) { c.ResourceName = "" }),
		creation(func(c *wire.CreateAclsRequestCreations) { c.ResourceType = auth.Cluster }),
		creation(func(c *wire.CreateAclsRequestCreations) { c.Principal = "a" }),
		creation(func(c *wire.CreateAclsRequestCreations) { c.Operation = auth.Write }),
	}}
	decided, err := v.createACLs(request)
	for i, result := range commit(decided, err, 2).(*wire.CreateAclsResponse).Results {
		want := kafka.InvalidRequest
		if i < 2 || i == len(request.Creations)-1 {
			want = kafka.None
		}
		if result.ErrorCode != want {
			t.Errorf("entry %d: %v, want %v", i, result.ErrorCode, want)
		}
	}
	decided, err = v.createACLs(&wire.CreateAclsRequest{Creations: []wire.CreateAclsRequestCreations{good}})
	commit(decided, err, 0) // it is there already

	all := wire.DeleteAclsRequestFilters{ResourceTypeFilter: auth.Any, PatternTypeFilter: auth.Any, Operation: auth.Any, PermissionType: auth.Any}
	reads := all
	reads.Operation = auth.Read
	decided, err = v.deleteACLs(&wire.DeleteAclsRequest{Filters: []wire.DeleteAclsRequestFilters{reads, all}})
	results := commit(decided, err, 2).(*wire.DeleteAclsResponse).FilterResults
	if len(results) != 2 || len(results[0].MatchingAcls) != 1 || len(results[1].MatchingAcls) != 2 {
		t.Errorf("%+v", results)
	}
	for a := range v.image.ACLs() {
		t.Errorf("%+v is still there", a)
	}
}

// storedNetworks returns a view with an allow and a deny for a network, as release 0.10.0 and Apache Kafka store them.
func storedNetworks(level int16) *view {
	v := &view{image: metadata.Empty(), rand: rand.New(rand.NewPCG(1, 1))}
	records := []record{{&wire.FeatureLevelRecord{Name: featureMetadata, FeatureLevel: level}, 0}}
	for permission, host := range map[int8]string{auth.Allow: "10.0.0.0/8", auth.Deny: "10.9.0.0/16"} {
		stored := &wire.AccessControlEntryRecord{ID: kafka.NewUUID(), ResourceType: 2, ResourceName: "t", PatternType: auth.Literal,
			Principal: "User:a", Host: host, Operation: auth.Read, PermissionType: permission}
		records = append(records, record{stored, 0})
	}
	v.image = v.imageWith(records)
	return v
}

func createAllow(v *view, host string, inactive bool) (code kafka.ErrorCode, records int) {
	decided, _ := v.createACLs(&wire.CreateAclsRequest{Creations: []wire.CreateAclsRequestCreations{{ResourceType: 2, ResourceName: "t",
		ResourcePatternType: auth.Literal, Principal: "User:a", Host: host, Operation: auth.Read, PermissionType: auth.Allow, Inactive: inactive}}})
	v.image = v.imageWith(decided.records)
	return decided.response.(*wire.CreateAclsResponse).Results[0].ErrorCode, len(decided.records)
}

func readsFrom(image *metadata.Image, host string) bool {
	return auth.New(auth.Settings{}, image.ACLs()).Allowed("User:a", host, auth.Read, 2, "t")
}

func TestAStoredAllowForANetworkIsInactiveUntilItIsCreatedAgain(t *testing.T) {
	v := storedNetworks(metadata.LatestMetadataVersion)
	if _, records := createAllow(v, "10.0.0.0/8", true); records != 0 || readsFrom(v.image, "10.0.0.1") {
		t.Fatalf("the stored allow is active, after a restore that wrote %d records", records)
	}
	if _, records := createAllow(v, "10.0.0.0/8", false); records != 2 || len(v.image.InactiveACLs()) > 0 {
		t.Fatalf("%d records leave %v inactive", records, v.image.InactiveACLs())
	}
	for _, inactive := range []bool{false, true} {
		if _, records := createAllow(v, "10.0.0.0/8", inactive); records != 0 {
			t.Errorf("the active allow is written again, inactive: %t", inactive)
		}
	}
	// A snapshot has only the fields that release 0.10.0 knows.
	reloaded := metadata.NewDelta(metadata.Empty())
	for r := range metadata.SnapshotRecords(v.image) {
		if err := reloaded.Replay(r.Message); err != nil {
			t.Fatal(err)
		}
	}
	if image := reloaded.Apply(1, 1, 0); !readsFrom(image, "10.0.0.1") || readsFrom(image, "10.9.0.1") || readsFrom(image, "11.0.0.1") {
		t.Error("after a snapshot, the allow and the stored deny do not apply to exactly their networks")
	}
}

func TestOnlyAllowsThatWereInForceInKafkaAreActivated(t *testing.T) {
	kafkaController := record{&wire.RegisterControllerRecord{ControllerID: 1}, 0}
	ourBroker := record{&wire.RegisterBrokerRecord{Features: []wire.RegisterBrokerRecordFeatures{{Name: metadata.MillraceFeature}}}, 0}
	for _, c := range []struct {
		history string
		level   int16
		nodes   []record
		active  bool
	}{
		{"Kafka 4.4", 32, []record{kafkaController}, true},
		{"Kafka 4.3", 30, []record{kafkaController}, false},
		{"Kafka 4.4, then Millrace 0.10.0", 33, []record{kafkaController, ourBroker}, false},
		{"Millrace 0.10.0", 33, []record{ourBroker}, false},
		{"Millrace 0.2.0", 33, nil, false},
	} {
		v := storedNetworks(c.level)
		v.image = v.imageWith(c.nodes)
		v.image = v.imageWith(v.activateImportedACLs())
		if again := v.activateImportedACLs(); readsFrom(v.image, "10.0.0.1") != c.active || len(again) > 0 {
			t.Errorf("after %s, %v are inactive, and the next controller writes %v", c.history, v.image.InactiveACLs(), again)
		}
	}
}

func TestTheHostOfANewACLIsValidated(t *testing.T) {
	for _, c := range []struct {
		level    int16
		host     string
		restored bool
		want     kafka.ErrorCode
	}{
		{32, "10.0.0.0/33", false, kafka.InvalidRequest},
		{32, "", false, kafka.InvalidRequest},
		{32, "10.0.0.0/33", true, kafka.None},
		{32, "11.0.0.0/8", false, kafka.None},
		{31, "11.0.0.0/8", false, kafka.UnsupportedVersion},
		{31, "11.0.0.1", false, kafka.None},
	} {
		v := storedNetworks(c.level)
		if code, _ := createAllow(v, c.host, c.restored); code != c.want {
			t.Errorf("%+v: got %v", c, code)
		}
	}
}
