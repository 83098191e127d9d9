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
