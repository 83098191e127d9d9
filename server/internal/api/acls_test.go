package api

import (
	"testing"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
)

// TestAccessControlIsDisabled: who carries access control along (MirrorMaker) asks whether there is any, and takes nothing
// but SECURITY_DISABLED for an answer.
func TestAccessControlIsDisabled(t *testing.T) {
	g := newGate(t)
	for _, table := range []*Table{New(g.o), NewController(g.o)} {
		ask := g.serve(table)
		describe, described := wire.NewDescribeAclsRequest(), wire.NewDescribeAclsResponse()
		describe.ResourceTypeFilter, describe.PatternTypeFilter, describe.Operation, describe.PermissionType = 1, 1, 1, 1
		creation, create, created := wire.NewCreateAclsRequestCreations(), wire.NewCreateAclsRequest(), wire.NewCreateAclsResponse()
		creation.ResourceType, creation.Operation, creation.PermissionType = 2, 3, 3
		create.Creations = []wire.CreateAclsRequestCreations{creation, creation}
		filter, remove, removed := wire.NewDeleteAclsRequestFilters(), wire.NewDeleteAclsRequest(), wire.NewDeleteAclsResponse()
		filter.ResourceTypeFilter, filter.Operation, filter.PermissionType = 2, 3, 3
		remove.Filters = []wire.DeleteAclsRequestFilters{filter, filter}
		for version := int16(1); version <= 3; version++ {
			for _, err := range []error{ask(describe, described, version), ask(create, created, version), ask(remove, removed, version)} {
				if err != nil {
					t.Fatal(err)
				}
			}
			if described.ErrorCode != kafka.SecurityDisabled || described.ErrorMessage == nil || *described.ErrorMessage != noAuthorizer {
				t.Errorf("version %d: described as %+v", version, described)
			}
			if len(created.Results) != 2 || created.Results[1].ErrorCode != kafka.SecurityDisabled || len(removed.FilterResults) != 2 || removed.FilterResults[1].ErrorCode != kafka.SecurityDisabled {
				t.Errorf("version %d: created as %+v, deleted as %+v", version, created, removed)
			}
		}
		describe.Operation = 0 // ends the connection
		if err := ask(describe, described, 3); err == nil {
			t.Error("an unknown operation was answered")
		}
	}
}

// With an authorizer the entries of the cluster are told of, and a code that does not exist ends the connection.
func TestAccessControlIsDescribed(t *testing.T) {
	g := newGate(t)
	g.o.Authorizer = acls{clusterName: true}
	entry := func(id byte, name, principal string, operation int8) *wire.AccessControlEntryRecord {
		return &wire.AccessControlEntryRecord{ID: kafka.UUID{15: id}, ResourceType: 2, ResourceName: name, PatternType: 3, Principal: principal, Host: "*", Operation: operation, PermissionType: 3}
	}
	g.apply(entry(1, "t", "User:a", 3), entry(2, "u", "User:a", 3), entry(3, "t", "User:b", 4))
	request := &wire.DescribeAclsRequest{ResourceTypeFilter: 2, PatternTypeFilter: 1, Operation: 1, PermissionType: 1}
	r := describeACLs(g.call(3), request).(*wire.DescribeAclsResponse)
	if len(r.Resources) != 2 || r.Resources[0].ResourceName != "t" || len(r.Resources[0].Acls) != 2 || r.Resources[0].Acls[1].Principal != "User:b" || len(r.Resources[1].Acls) != 1 {
		t.Errorf("%+v", r)
	}
	for _, wrong := range []func(*wire.DescribeAclsRequest){
		func(r *wire.DescribeAclsRequest) { r.ResourceTypeFilter = 8 }, func(r *wire.DescribeAclsRequest) { r.PatternTypeFilter = 5 },
		func(r *wire.DescribeAclsRequest) { r.Operation = 16 }, func(r *wire.DescribeAclsRequest) { r.PermissionType = -1 },
	} {
		other := *request
		wrong(&other)
		if got := describeACLs(g.call(3), &other); got != nil {
			t.Errorf("%+v is answered: %+v", other, got)
		}
	}
}
