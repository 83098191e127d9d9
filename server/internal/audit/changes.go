package audit

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
)

// change is what a request did to one resource. It never has a credential.
type change struct {
	Action   string  `json:"change"`
	Resource string  `json:"resource"`
	Name     string  `json:"name"`
	Details  details `json:"details,omitempty"`
}

type details map[string]string

func (d details) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(d)) {
		pairs = append(pairs, key+"="+d[key])
	}
	return strings.Join(pairs, " ")
}

// The placeholders for values in details.
const (
	removed = "(removed)"
	hidden  = "(hidden)"
)

var (
	patternNames    = map[int8]string{auth.Literal: "LITERAL", auth.Prefixed: "PREFIXED"}
	permissionNames = map[int8]string{auth.Allow: "ALLOW", auth.Deny: "DENY"}
	mechanismNames  = map[int8]string{1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"}
	configOwners    = map[kafka.ResourceType]string{kafka.ResourceTopic: "TOPIC", kafka.ResourceGroup: "GROUP", kafka.ResourceBroker: "BROKER",
		kafka.ResourceBrokerLogger: "BROKER_LOGGER", kafka.ResourceClientMetrics: "CLIENT_METRICS", kafka.ResourceLink: "LINK"}
)

// changesOf returns what the controller has accepted of a request. With a nil response, it returns all that was asked for.
func changesOf(request, response wire.Message) []change {
	switch r := request.(type) {
	case *wire.CreateAclsRequest:
		return createdACLs(r, orEmpty[wire.CreateAclsResponse](response))
	case *wire.DeleteAclsRequest:
		if response == nil {
			return []change{{Action: "DELETE_ACL"}} // only the controller knows what the filters match
		}
		return deletedACLs(orEmpty[wire.DeleteAclsResponse](response))
	case *wire.AlterUserScramCredentialsRequest:
		return alteredUsers(r, orEmpty[wire.AlterUserScramCredentialsResponse](response))
	case *wire.CreateDelegationTokenRequest:
		return createdToken(orEmpty[wire.CreateDelegationTokenResponse](response))
	case *wire.AlterClientQuotasRequest:
		return alteredQuotas(r, orEmpty[wire.AlterClientQuotasResponse](response))
	case *wire.AlterConfigsRequest:
		return replacedConfigs(r, orEmpty[wire.AlterConfigsResponse](response))
	case *wire.IncrementalAlterConfigsRequest:
		return alteredConfigs(r, orEmpty[wire.IncrementalAlterConfigsResponse](response))
	case *wire.CreateTopicsRequest:
		return createdTopics(r, orEmpty[wire.CreateTopicsResponse](response))
	case *wire.CreatePartitionsRequest:
		return createdPartitions(r, orEmpty[wire.CreatePartitionsResponse](response))
	case *wire.DeleteTopicsRequest:
		return deletedTopics(r, orEmpty[wire.DeleteTopicsResponse](response))
	}
	return nil
}

// orEmpty returns a response as its type. In place of nil, it returns one that refuses nothing.
func orEmpty[T any](response wire.Message) *T {
	if typed, ok := any(response).(*T); ok {
		return typed
	}
	return new(T)
}

func aclChange(action string, a wire.CreateAclsRequestCreations) change {
	return change{action, resourceNames[api.ACLResource(a.ResourceType)], a.ResourceName, details{"principal": a.Principal, "host": a.Host,
		"operation": operationNames[api.ACLOperation(a.Operation)], "permission": permissionNames[a.PermissionType], "pattern": patternNames[a.ResourcePatternType]}}
}

func createdACLs(request *wire.CreateAclsRequest, response *wire.CreateAclsResponse) (all []change) {
	for i, a := range request.Creations {
		if i >= len(response.Results) || response.Results[i].ErrorCode == kafka.None {
			all = append(all, aclChange("CREATE_ACL", a))
		}
	}
	return all
}

func deletedACLs(response *wire.DeleteAclsResponse) (all []change) {
	for _, filter := range response.FilterResults {
		for _, a := range filter.MatchingAcls {
			if a.ErrorCode == kafka.None {
				all = append(all, aclChange("DELETE_ACL", wire.CreateAclsRequestCreations{ResourceType: a.ResourceType, ResourceName: a.ResourceName,
					ResourcePatternType: a.PatternType, Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType}))
			}
		}
	}
	return all
}

func alteredUsers(request *wire.AlterUserScramCredentialsRequest, response *wire.AlterUserScramCredentialsResponse) (all []change) {
	codes := make(map[string]kafka.ErrorCode)
	for _, r := range response.Results {
		codes[r.User] = r.ErrorCode
	}
	add := func(action, user string, mechanism int8) {
		if codes[user] == kafka.None {
			all = append(all, change{action, "USER", user, details{"mechanism": mechanismNames[mechanism]}})
		}
	}
	for _, d := range request.Deletions {
		add("DELETE_PASSWORD", d.Name, d.Mechanism)
	}
	for _, u := range request.Upsertions {
		add("SET_PASSWORD", u.Name, u.Mechanism)
	}
	return all
}

func createdToken(response *wire.CreateDelegationTokenResponse) []change {
	if response.ErrorCode != kafka.None {
		return nil
	}
	created := change{Action: "CREATE_TOKEN", Resource: "DELEGATION_TOKEN", Name: response.TokenID}
	if response.TokenID != "" {
		created.Details = details{"owner": response.PrincipalType + ":" + response.PrincipalName}
	}
	return []change{created}
}

func alteredQuotas(request *wire.AlterClientQuotasRequest, response *wire.AlterClientQuotasResponse) (all []change) {
	codes := make(map[string]kafka.ErrorCode)
	for _, e := range response.Entries {
		codes[entityName(e.Entity)] = e.ErrorCode
	}
	for _, e := range request.Entries {
		one := change{"ALTER_QUOTA", "QUOTA", entityName(e.Entity), details{}}
		if request.ValidateOnly || codes[one.Name] != kafka.None {
			continue
		}
		for _, op := range e.Ops {
			one.Details[op.Key] = strconv.FormatFloat(op.Value, 'f', -1, 64)
			if op.Remove {
				one.Details[op.Key] = removed
			}
		}
		all = append(all, one)
	}
	return all
}

func entityName[E wire.AlterClientQuotasRequestEntity | wire.AlterClientQuotasResponseEntity](entity []E) string {
	var parts []string
	for _, e := range entity {
		part, name := wire.AlterClientQuotasRequestEntity(e), "<default>"
		if part.EntityName != nil {
			name = *part.EntityName
		}
		parts = append(parts, part.EntityType+"="+name)
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

// configValue hides the values of brokers and links, since any of them may be a secret. Topic policies are none.
func configValue(owner kafka.ResourceType, key string, value *string) string {
	switch {
	case value == nil:
		return removed
	case owner == kafka.ResourceTopic, owner == kafka.ResourceGroup, strings.HasPrefix(key, topicpolicy.KeyPrefix):
		return fmt.Sprintf("%.1000s", *value)
	}
	return hidden
}

type configOwner struct {
	kind int8
	name string
}

func replacedConfigs(request *wire.AlterConfigsRequest, response *wire.AlterConfigsResponse) (all []change) {
	codes := make(map[configOwner]kafka.ErrorCode)
	for _, r := range response.Responses {
		codes[configOwner{r.ResourceType, r.ResourceName}] = r.ErrorCode
	}
	for _, r := range request.Resources {
		if request.ValidateOnly || codes[configOwner{r.ResourceType, r.ResourceName}] != kafka.None {
			continue
		}
		owner, values := kafka.ResourceType(r.ResourceType), details{}
		for _, c := range r.Configs {
			values[c.Name] = configValue(owner, c.Name, c.Value)
		}
		all = append(all, change{"REPLACE_CONFIGS", configOwners[owner], r.ResourceName, values})
	}
	return all
}

func alteredConfigs(request *wire.IncrementalAlterConfigsRequest, response *wire.IncrementalAlterConfigsResponse) (all []change) {
	const deletion, appending, subtraction = 1, 2, 3
	codes := make(map[configOwner]kafka.ErrorCode)
	for _, r := range response.Responses {
		codes[configOwner{r.ResourceType, r.ResourceName}] = r.ErrorCode
	}
	for _, r := range request.Resources {
		if request.ValidateOnly || codes[configOwner{r.ResourceType, r.ResourceName}] != kafka.None {
			continue
		}
		owner, values := kafka.ResourceType(r.ResourceType), details{}
		for _, c := range r.Configs {
			value := configValue(owner, c.Name, c.Value)
			switch c.ConfigOperation {
			case deletion:
				value = removed
			case appending:
				value = "(appended) " + value
			case subtraction:
				value = "(subtracted) " + value
			}
			values[c.Name] = value
		}
		all = append(all, change{"ALTER_CONFIGS", configOwners[owner], r.ResourceName, values})
	}
	return all
}

func createdTopics(request *wire.CreateTopicsRequest, response *wire.CreateTopicsResponse) (all []change) {
	codes := make(map[string]kafka.ErrorCode)
	for _, t := range response.Topics {
		codes[t.Name] = t.ErrorCode
	}
	for _, t := range request.Topics {
		if request.ValidateOnly || codes[t.Name] != kafka.None {
			continue
		}
		values := details{}
		for _, c := range t.Configs {
			values[c.Name] = configValue(kafka.ResourceTopic, c.Name, c.Value)
		}
		all = append(all, change{"CREATE_TOPIC", "TOPIC", t.Name, values})
	}
	return all
}

func createdPartitions(request *wire.CreatePartitionsRequest, response *wire.CreatePartitionsResponse) (all []change) {
	codes := make(map[string]kafka.ErrorCode)
	for _, t := range response.Results {
		codes[t.Name] = t.ErrorCode
	}
	for _, t := range request.Topics {
		if !request.ValidateOnly && codes[t.Name] == kafka.None {
			all = append(all, change{"CREATE_PARTITIONS", "TOPIC", t.Name, details{"partitions": fmt.Sprint(t.Count)}})
		}
	}
	return all
}

// deletedTopics prefers the response, which has the name of a topic that was deleted by its id.
func deletedTopics(request *wire.DeleteTopicsRequest, response *wire.DeleteTopicsResponse) (all []change) {
	add := func(name *string, id kafka.UUID) {
		if name == nil {
			name = new(id.String())
		}
		all = append(all, change{Action: "DELETE_TOPIC", Resource: "TOPIC", Name: *name})
	}
	for _, t := range response.Responses {
		if t.ErrorCode == kafka.None {
			add(t.Name, t.TopicID)
		}
	}
	if len(response.Responses) > 0 {
		return all
	}
	for _, name := range request.TopicNames {
		add(&name, kafka.UUID{})
	}
	for _, t := range request.Topics {
		add(t.Name, t.TopicID)
	}
	return all
}
