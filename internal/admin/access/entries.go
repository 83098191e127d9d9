package access

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/rules/acl"
)

// Entry returns the rule in the form that packages acl and copyrules take.
func (r Rule) Entry() acl.Entry {
	return acl.Entry{ResourceType: int8(r.Kind), ResourceName: r.Name, PatternType: int8(r.Pattern), Principal: r.Principal, Host: r.Host,
		Operation: int8(r.Operation), Permission: int8(r.Permission), Inactive: r.Inactive}
}

// RuleOf is the inverse of Rule.Entry.
func RuleOf(e acl.Entry) Rule {
	on := Resource{kmsg.ACLResourceType(e.ResourceType), e.ResourceName, kmsg.ACLResourcePatternType(e.PatternType)}
	return Rule{on, e.Principal, e.Host, kmsg.ACLOperation(e.Operation), kmsg.ACLPermissionType(e.Permission), e.Inactive}
}
