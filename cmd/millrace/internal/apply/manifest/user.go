package manifest

import (
	"cmp"
	"math"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
)

// The values of spec.authentication.type.
const (
	SCRAM       = "scram-sha-512"
	TLS         = "tls"
	TLSExternal = "tls-external"
)

// User is a KafkaUser.
type User struct {
	Header
	// Authentication is "" if the resource does not say.
	Authentication string
	// Password is nil if the resource has none.
	Password *Password
	// Rules and Quotas are nil if the resource has no such section. Quotas have Kafka's keys.
	Rules  []access.Rule
	Quotas map[string]float64
}

// Logins returns the principal names that the resource manages. The first is the one that the user authenticates as. As in Strimzi, a user with
// a certificate is CN=NAME, and a user that changes its authentication loses the ACLs and quotas that it had under the other name.
func (u *User) Logins() []string {
	switch u.Authentication {
	case SCRAM:
		return []string{u.Name, "CN=" + u.Name}
	case TLS, TLSExternal:
		return []string{"CN=" + u.Name, u.Name}
	}
	return []string{u.Name}
}

func (r *reader) user(one resource) {
	spec := one.spec.only("authentication", "authorization", "quotas", "state", "template")
	u := User{Header: one.Header}
	if spec.get("template").given() {
		u.Notes = append(u.Notes, "spec.template has no effect: apply writes no Secret")
	}
	u.Absent = one.absent()
	if v := spec.get("authentication"); v.given() {
		r.authentication(&u, v)
	}
	if v := spec.get("authorization"); v.given() {
		u.Rules = authorization(v, "User:"+u.Logins()[0], one.version)
	}
	if v := spec.get("quotas"); v.given() {
		u.Quotas = quotas(v)
	}
	for _, login := range u.Logins() {
		if !r.claim(u.Header, "user "+login) {
			return
		}
	}
	r.set.Users = append(r.set.Users, u)
}

func (r *reader) authentication(u *User, v value) {
	const noAuthority = "apply issues no certificates"
	m := v.mapping().without("validityDays", noAuthority).without("renewalDays", noAuthority).only("type", "password")
	u.Authentication = m.get("type").required().oneOf(SCRAM, TLS, TLSExternal)
	switch password := m.get("password"); {
	case !password.given() || u.Absent:
	case u.Authentication == TLS || u.Authentication == TLSExternal:
		password.refuse("belongs to the type %s", SCRAM)
	default:
		u.Password = r.password(password)
	}
}

func authorization(v value, principal, version string) []access.Rule {
	m := v.mapping().only("type", "acls")
	m.get("type").required().oneOf("simple")
	rules, seen := []access.Rule{}, make(map[access.Rule]bool)
	for _, item := range m.get("acls").required().items() {
		acl := item.mapping()
		if version == strimziV1 {
			acl = acl.without("operation", "v1 has the list operations in its place")
		}
		acl.only("type", "resource", "host", "operations", "operation")
		rule := access.Rule{Principal: principal, Host: cmp.Or(acl.get("host").name(), "*"), Permission: kmsg.ACLPermissionTypeAllow}
		if acl.get("type").oneOf("allow", "deny") == "deny" {
			rule.Permission = kmsg.ACLPermissionTypeDeny
		}
		if about := acl.get("resource").required(); about.given() {
			rule.Resource = aclResource(about)
		}
		for _, rule.Operation = range operations(acl) {
			if !seen[rule] {
				seen[rule], rules = true, append(rules, rule)
			}
		}
	}
	return rules
}

func aclResource(v value) access.Resource {
	m := v.mapping().only("type", "name", "patternType")
	about := access.Resource{Pattern: kmsg.ACLResourcePatternTypeLiteral}
	about.Kind, _ = kmsg.ParseACLResourceType(m.get("type").required().oneOf("topic", "group", "cluster", "transactionalId"))
	if about.Kind == kmsg.ACLResourceTypeCluster {
		m.get("name").oneOf(access.ClusterName, "*")
		m.get("patternType").oneOf("literal")
		about.Name = access.ClusterName
		return about
	}
	about.Name = m.get("name").required().name()
	if m.get("patternType").oneOf("literal", "prefix") == "prefix" {
		about.Pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	return about
}

// operations reads the list, or the single operation of v1beta2.
func operations(acl mapping) (all []kmsg.ACLOperation) {
	single, list := acl.get("operation"), acl.get("operations")
	words := []value{single}
	if !single.given() {
		words = list.required().items()
	} else if list.given() {
		single.refuse("and operations do not go together")
	}
	for _, word := range words {
		op, _ := kmsg.ParseACLOperation(word.required().oneOf("Read", "Write", "Create", "Delete", "Alter", "Describe", "ClusterAction",
			"AlterConfigs", "DescribeConfigs", "IdempotentWrite", "All"))
		all = append(all, op)
	}
	return all
}

func quotas(v value) map[string]float64 {
	m := v.mapping().only("producerByteRate", "consumerByteRate", "requestPercentage", "controllerMutationRate")
	limits := make(map[string]float64)
	for _, q := range []struct{ field, key string }{
		{"producerByteRate", "producer_byte_rate"}, {"consumerByteRate", "consumer_byte_rate"}, {"requestPercentage", "request_percentage"},
	} {
		if n, ok := m.get(q.field).integer(0, 1<<53); ok {
			limits[q.key] = float64(n)
		}
	}
	mutations := m.get("controllerMutationRate")
	if text, ok := mutations.setting(); ok {
		rate, err := strconv.ParseFloat(text, 64)
		if err != nil || rate < 0 || math.IsNaN(rate) || math.IsInf(rate, 0) {
			mutations.refuse("is %.60q; it is a number that is not negative", text)
		}
		limits["controller_mutation_rate"] = rate
	}
	return limits
}
