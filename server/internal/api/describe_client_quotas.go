package api

import (
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// DescribeClientQuotas, versions 0 to 1 (KIP-546): the quotas of the users, client ids and addresses that match all components of
// a filter; strict leaves out those that have further parts.

// The ways in which a component of a filter matches a part of an entity.
const (
	matchExact     = 0 // of this name
	matchDefault   = 1 // of all that have no quota of their own
	matchSpecified = 2 // of any name
)

func describeClientQuotas(c *call, request *wire.DescribeClientQuotasRequest) wire.Message {
	response := wire.NewDescribeClientQuotasResponse()
	err := checkQuotaFilter(request)
	if !c.allowed(OpDescribeConfigs, ResCluster, clusterName) {
		err = kafka.ClusterAuthorizationFailed
	}
	if err != nil {
		response.ErrorCode, response.ErrorMessage = kafka.CodeOf(err), kafka.MessageOf(err)
		return response
	}
	response.ErrorMessage, response.Entries = new(string), []wire.DescribeClientQuotasResponseEntries{}
	for q := range c.image.Quotas() {
		if !quotaMatches(q, request) {
			continue
		}
		var entry wire.DescribeClientQuotasResponseEntries
		for _, part := range q.Entity {
			entry.Entity = append(entry.Entity, wire.DescribeClientQuotasResponseEntity{EntityType: part.Type, EntityName: part.Name})
		}
		for _, key := range slices.Sorted(maps.Keys(q.Values)) {
			entry.Values = append(entry.Values, wire.DescribeClientQuotasResponseValues{Key: key, Value: q.Values[key]})
		}
		response.Entries = append(response.Entries, entry)
	}
	return response
}

// checkQuotaFilter says what is wrong with a filter.
func checkQuotaFilter(request *wire.DescribeClientQuotasRequest) error {
	types := make(map[string]bool)
	for _, component := range request.Components {
		switch kind := component.EntityType; {
		case kind == "":
			return kafka.InvalidRequest.Errorf("a component of the filter has no entity type")
		case types[kind]:
			return kafka.InvalidRequest.Errorf("the filter has two components of the type %s", kind)
		case kind != "user" && kind != "client-id" && kind != "ip":
			return kafka.UnsupportedVersion.Errorf("there are no quotas of the type %q; there are user, client-id and ip", kind)
		case component.MatchType < matchExact || component.MatchType > matchSpecified:
			return kafka.InvalidRequest.Errorf("%d is no way to match", component.MatchType)
		case (component.MatchType == matchExact) != (component.Match != nil):
			return kafka.InvalidRequest.Errorf("a filter component must have a name if its match type is exact, and none otherwise")
		}
		types[component.EntityType] = true
	}
	if types["ip"] && len(types) > 1 {
		return kafka.InvalidRequest.Errorf("an address has quotas of its own: ip cannot be combined with user or client-id")
	}
	return nil
}

func quotaMatches(q *metadata.Quota, request *wire.DescribeClientQuotasRequest) bool {
	if request.Strict && len(q.Entity) != len(request.Components) {
		return false
	}
	for _, component := range request.Components {
		if !slices.ContainsFunc(q.Entity, func(part metadata.QuotaEntity) bool {
			switch {
			case part.Type != component.EntityType:
				return false
			case component.MatchType == matchExact:
				return part.Name != nil && *part.Name == *component.Match
			}
			return component.MatchType == matchSpecified || part.Name == nil
		}) {
			return false
		}
	}
	return true
}
