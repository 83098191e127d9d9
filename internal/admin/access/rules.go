// Package access reads and changes the ACLs, SCRAM credentials and client quotas of a cluster.
package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/partial"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// Resource is the resource pattern of an ACL.
type Resource struct {
	Kind    kmsg.ACLResourceType
	Name    string
	Pattern kmsg.ACLResourcePatternType
}

// ClusterName is the name of the one resource of the kind cluster.
const ClusterName = "kafka-cluster"

// Kinds are the kinds of resources that have names, with the words of `millrace acl` for them.
var Kinds = []struct {
	Word string
	Kind kmsg.ACLResourceType
}{
	{"topic", kmsg.ACLResourceTypeTopic}, {"group", kmsg.ACLResourceTypeGroup}, {"txn", kmsg.ACLResourceTypeTransactionalId},
	{"token", kmsg.ACLResourceTypeDelegationToken}, {"user", kmsg.ACLResourceTypeUser},
}

// String writes the resource as `millrace acl` takes it.
func (r Resource) String() string {
	if r.Kind == kmsg.ACLResourceTypeCluster {
		return "cluster"
	}
	for _, k := range Kinds {
		if k.Kind == r.Kind {
			if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
				return k.Word + ":" + r.Name + "*"
			}
			return k.Word + ":" + r.Name
		}
	}
	return r.Kind.String() + ":" + r.Name
}

// Word writes an operation as `millrace acl` takes it.
func Word(op kmsg.ACLOperation) string {
	return strings.ToLower(strings.ReplaceAll(op.String(), "_", "-"))
}

// Rule is an entry of the access control lists.
type Rule struct {
	Resource
	Principal, Host string
	Operation       kmsg.ACLOperation
	Permission      kmsg.ACLPermissionType
	// Inactive is true for a stored rule that matches no client until it is created again (acl.Entry.NeedsActivation).
	Inactive bool
}

// String writes the rule as `millrace acl` takes it.
func (r Rule) String() string {
	text := fmt.Sprintf("%s %s %s %s", strings.ToLower(r.Permission.String()), r.Principal, Word(r.Operation), r.Resource)
	if r.Host != "*" {
		text += " --host " + r.Host
	}
	return text
}

// Filter selects rules. A nil text matches every text, and so does the value "any" of an enumeration.
type Filter = kmsg.DeleteACLsRequestFilter

// On returns the filter for the rules of a resource, or for all rules if it is nil.
func On(r *Resource) Filter {
	f := Filter{ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	if r != nil {
		f.ResourceType, f.ResourceName, f.ResourcePatternType = r.Kind, &r.Name, r.Pattern
	}
	return f
}

// Filter returns the filter for exactly this rule.
func (r Rule) Filter() Filter {
	f := On(&r.Resource)
	f.Principal, f.Host, f.Operation, f.PermissionType = &r.Principal, &r.Host, r.Operation, r.Permission
	return f
}

// Rules returns the rules that have an effect on a resource, or all for nil, sorted by resource.
func Rules(ctx context.Context, to kmsg.Requestor, about *Resource) ([]Rule, error) {
	f := On(about)
	if about != nil && about.Pattern != kmsg.ACLResourcePatternTypePrefixed {
		f.ResourcePatternType = kmsg.ACLResourcePatternTypeMatch
	}
	rules, err := Matching(ctx, to, f)
	slices.SortFunc(rules, func(a, b Rule) int {
		if a.Resource == b.Resource {
			return strings.Compare(a.String(), b.String())
		}
		return strings.Compare(a.Resource.String(), b.Resource.String())
	})
	return rules, err
}

// Matching returns the rules that a filter selects. Those of one resource follow each other.
func Matching(ctx context.Context, to kmsg.Requestor, f Filter) ([]Rule, error) {
	request := kmsg.NewPtrDescribeACLsRequest()
	request.ResourceType, request.ResourceName, request.ResourcePatternType = f.ResourceType, f.ResourceName, f.ResourcePatternType
	request.Principal, request.Host, request.Operation, request.PermissionType = f.Principal, f.Host, f.Operation, f.PermissionType
	setActivationTag(&request.UnknownTags)
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	var rules []Rule
	for _, r := range response.Resources {
		for _, e := range r.ACLs {
			rule := Rule{Resource: Resource{r.ResourceType, r.ResourceName, r.ResourcePatternType}, Principal: e.Principal, Host: e.Host,
				Operation: e.Operation, Permission: e.PermissionType}
			rule.Inactive = rule.Entry().NeedsActivation() && !hasActivationTag(&e.UnknownTags)
			rules = append(rules, rule)
		}
	}
	if err := kafkaerr.Code(response.ErrorCode, response.ErrorMessage); err != nil {
		return nil, err
	}
	return rules, activateIfKafka(ctx, to, rules)
}

// AddRules adds rules in one request. A rule that exists is no error. Only Millrace can store an inactive rule: Apache Kafka would apply it.
func AddRules(ctx context.Context, to kmsg.Requestor, rules []Rule) error {
	request := kmsg.NewPtrCreateACLsRequest()
	for _, r := range rules {
		one := kmsg.NewCreateACLsRequestCreation()
		one.ResourceType, one.ResourceName, one.ResourcePatternType = r.Kind, r.Name, r.Pattern
		one.Principal, one.Host, one.Operation, one.PermissionType = r.Principal, r.Host, r.Operation, r.Permission
		if r.Inactive {
			setActivationTag(&one.UnknownTags)
		}
		request.Creations = append(request.Creations, one)
	}
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	var created []Rule
	for i, r := range response.Results {
		rule := rules[min(i, len(rules)-1)]
		if refusal := kafkaerr.Code(r.ErrorCode, r.ErrorMessage); refusal == nil {
			created = append(created, rule)
		} else if err == nil {
			err = fmt.Errorf("%s: %w", rule, refusal)
		}
	}
	return afterRules(err, "created", created)
}

// afterRules adds to an error the rules that the same request has changed.
func afterRules(err error, verb string, changed []Rule) error {
	if len(changed) == 0 {
		return err
	}
	const maxNamed = 10
	var names []string
	for _, r := range changed[:min(len(changed), maxNamed)] {
		names = append(names, "`"+r.String()+"`")
	}
	if more := len(changed) - maxNamed; more > 0 {
		names = append(names, fmt.Sprint(more, " more"))
	}
	return partial.After(err, "these ACLs were %s: %s", verb, strings.Join(names, ", "))
}

// RemoveRules removes the rules that equal the given ones, and returns them. An empty host matches every host, and the permission
// "any" matches both permissions.
func RemoveRules(ctx context.Context, to kmsg.Requestor, like []Rule) (removed []Rule, err error) {
	return RemoveMatching(ctx, to, filtersOf(like)...)
}

// RulesLike returns what RemoveRules would remove.
func RulesLike(ctx context.Context, to kmsg.Requestor, like []Rule) (all []Rule, _ error) {
	for _, f := range filtersOf(like) {
		rules, err := Matching(ctx, to, f)
		if err != nil {
			return nil, err
		}
		all = append(all, rules...)
	}
	return all, nil
}

func filtersOf(like []Rule) []Filter {
	filters := make([]Filter, len(like))
	for i, r := range like {
		if filters[i] = r.Filter(); r.Host == "" {
			filters[i].Host = nil
		}
	}
	return filters
}

// RemoveMatching removes the rules that filters select, and returns them.
func RemoveMatching(ctx context.Context, to kmsg.Requestor, filters ...Filter) (removed []Rule, err error) {
	request := kmsg.NewPtrDeleteACLsRequest()
	request.Filters = filters
	response, err := request.RequestWith(ctx, to)
	if err != nil {
		return nil, kafkaerr.Explain(err)
	}
	for _, r := range response.Results {
		err = cmp.Or(err, kafkaerr.Code(r.ErrorCode, r.ErrorMessage))
		for _, m := range r.MatchingACLs {
			if refusal := kafkaerr.Code(m.ErrorCode, m.ErrorMessage); refusal != nil {
				err = cmp.Or(err, refusal)
				continue
			}
			about := Resource{m.ResourceType, m.ResourceName, m.ResourcePatternType}
			removed = append(removed, Rule{Resource: about, Principal: m.Principal, Host: m.Host, Operation: m.Operation, Permission: m.PermissionType})
		}
	}
	return removed, afterRules(err, "deleted", removed)
}

// Warning says why a valid rule probably matches nothing, or returns "".
func (r Rule) Warning() string {
	kind, name, _ := strings.Cut(r.Principal, ":")
	switch {
	case kind != "User":
		return fmt.Sprintf("the standard authorizer knows only principals of the type User, so an ACL for %q has no effect", r.Principal)
	case name != "*" && strings.Contains(name, "*"):
		return fmt.Sprintf("principals have no patterns, so this ACL is only for a user named %q", name)
	case strings.Contains(r.Name, "*") && (r.Name != "*" || r.Pattern == kmsg.ACLResourcePatternTypePrefixed):
		return fmt.Sprintf("an ACL matches a name, a prefix or all names, so the * in %q is an ordinary character", r.Name)
	case !acl.ParseHosts(r.Host).HasAddresses():
		return fmt.Sprintf("the host of an ACL is an IP address, a network or *, so %q matches no client", r.Host)
	case r.Inactive:
		return fmt.Sprintf("an allow for the network %s stays inactive until it is created again, because its cluster has ignored it", r.Host)
	}
	return ""
}
