package controller

import (
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// createACLs handles CreateAcls. Each ACL succeeds or fails independently, and one that already exists is not written again,
// unless it is inactive: then an active one replaces it.
func (v *view) createACLs(r *wire.CreateAclsRequest) (decision, error) {
	if r.Link != nil {
		// The request comes from a cluster link, which replicates the ACLs and quotas of another cluster (link_rules.go).
		return v.syncLinkACLsAndQuotas(r.Link), nil
	}
	existing := make(map[metadata.ACL]*metadata.ACL)
	names := make(map[string]bool)
	for _, c := range r.Creations {
		names[c.ResourceName] = true
	}
	for name := range names {
		for a := range v.image.ACLsNamed(name) {
			existing[contentOf(a)] = a
		}
	}
	response := &wire.CreateAclsResponse{}
	var records []record
	for _, c := range r.Creations {
		a := metadata.ACL{ResourceType: c.ResourceType, ResourceName: c.ResourceName, PatternType: c.ResourcePatternType, Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType}
		a.Inactive = c.Inactive && a.Entry().NeedsActivation()
		err := checkACL(&a)
		if err == nil && !a.Inactive {
			err = v.checkACLHost(a.Host)
		}
		if old := existing[contentOf(&a)]; err == nil && (old == nil || old.Inactive && !a.Inactive) {
			created := v.aclRecord(a)
			a.ID = created.ID
			existing[contentOf(&a)] = &a
			records = append(records, record{created, 0})
			if old != nil {
				records = append(records, record{&wire.RemoveAccessControlEntryRecord{ID: old.ID}, 0})
			}
		}
		response.Results = append(response.Results, wire.CreateAclsResponseResults{ErrorCode: kafka.CodeOf(err), ErrorMessage: kafka.MessageOf(err)})
	}
	if len(records) > maxRecordsPerRequest {
		return decision{}, tooManyRecords
	}
	return decision{records: records, response: response}, nil
}

// activateImportedACLs returns the records with which the first controller after an import, or a takeover in place, activates the allows
// that were in force in Apache Kafka. The import cannot do that itself, because all nodes must keep the same metadata log.
func (v *view) activateImportedACLs() (records []record) {
	if !v.image.IsOfKafkaWithNetworks() {
		return nil
	}
	for _, old := range v.image.InactiveACLs() {
		if acl.CheckHost(old.Host) == nil {
			records = append(records, record{v.aclRecord(contentOf(old)), 0}, record{&wire.RemoveAccessControlEntryRecord{ID: old.ID}, 0})
		}
	}
	return records
}

// aclRecord returns the metadata record of a new ACL, with a newly generated id.
func (v *view) aclRecord(a metadata.ACL) *wire.AccessControlEntryRecord {
	return &wire.AccessControlEntryRecord{ID: v.newACLID(a), ResourceType: a.ResourceType, ResourceName: a.ResourceName,
		PatternType: a.PatternType, Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission}
}

// contentOf returns an ACL as a user creates it: active, and without an id.
func contentOf(a *metadata.ACL) metadata.ACL {
	same := *a
	same.ID, same.Inactive = kafka.UUID{}, false
	return same
}

// checkACLHost validates the host of an ACL that a user creates, as Apache Kafka does.
func (v *view) checkACLHost(host string) error {
	if level := v.image.MetadataVersion(); acl.IsNetwork(host) && level < acl.NetworksVersion {
		return kafka.UnsupportedVersion.Errorf("a network as the host of an ACL needs %s %d, and the cluster is at %d; raise it with "+
			"`millrace kafka-features upgrade --release-version 4.4`", featureMetadata, acl.NetworksVersion, level)
	}
	if err := acl.CheckHost(host); err != nil {
		return kafka.InvalidRequest.Errorf("%v", err)
	}
	return nil
}

// checkACL validates a new ACL. The request layer has already checked that its numeric codes are known ones.
func checkACL(a *metadata.ACL) error {
	switch {
	case a.ResourceType == auth.Any:
		return kafka.InvalidRequest.Errorf("an entry is about resources of one type, not of any")
	case a.PatternType != auth.Literal && a.PatternType != auth.Prefixed:
		return kafka.InvalidRequest.Errorf("the pattern of an entry is literal or prefixed")
	case a.Operation == auth.Any:
		return kafka.InvalidRequest.Errorf("an entry is about one operation or all, which is not the same as any")
	case a.Permission != auth.Allow && a.Permission != auth.Deny:
		return kafka.InvalidRequest.Errorf("an entry allows or denies")
	case a.ResourceName == "":
		return kafka.InvalidRequest.Errorf("the name of the resource is empty")
	case a.ResourceType == auth.Cluster && a.ResourceName != auth.ClusterName:
		return kafka.InvalidRequest.Errorf("the only name of a resource of type CLUSTER is %s", auth.ClusterName)
	case !acl.IsPrincipal(a.Principal):
		return kafka.InvalidRequest.Errorf("the principal %q is not of the form type:name", a.Principal)
	}
	return nil
}

// deleteACLs handles DeleteAcls. An ACL is deleted if any filter matches it, and the result of each filter lists all of its matches.
func (v *view) deleteACLs(r *wire.DeleteAclsRequest) (decision, error) {
	response := &wire.DeleteAclsResponse{}
	var records []record
	deleted := make(map[kafka.UUID]bool)
	for _, f := range r.Filters {
		filter := auth.Filter{ResourceType: f.ResourceTypeFilter, PatternType: f.PatternTypeFilter, Operation: f.Operation, Permission: f.PermissionType, Name: f.ResourceNameFilter, Principal: f.PrincipalFilter, Host: f.HostFilter}
		var result wire.DeleteAclsResponseFilterResults
		candidates := v.image.ACLs()
		if filter.Name != nil && filter.PatternType != auth.Match { // tools send one exact filter per ACL, so avoid a full scan for each
			candidates = v.image.ACLsNamed(*filter.Name)
		}
		for a := range candidates {
			if !filter.Selects(a) {
				continue
			}
			result.MatchingAcls = append(result.MatchingAcls, wire.DeleteAclsResponseMatchingAcls{ResourceType: a.ResourceType, ResourceName: a.ResourceName, PatternType: a.PatternType,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission})
			if !deleted[a.ID] {
				deleted[a.ID] = true
				records = append(records, record{&wire.RemoveAccessControlEntryRecord{ID: a.ID}, 0})
			}
		}
		response.FilterResults = append(response.FilterResults, result)
	}
	if len(records) > maxRecordsPerRequest {
		return decision{}, tooManyRecords
	}
	return decision{records: records, response: response}, nil
}

// newACLID generates a random id that no existing ACL has, and that records the activation of a.
func (v *view) newACLID(a metadata.ACL) kafka.UUID {
	for {
		id := kafka.UUID(v.newTopicID())
		if a.Entry().NeedsActivation() && !a.Inactive {
			id = metadata.ActiveACLID(id)
		}
		if v.image.ACL(id) == nil {
			return id
		}
	}
}
