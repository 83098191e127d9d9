package restproxy

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/access"
)

// The names of Kafka's enumerations, each at the index of its number.
var (
	aclResources   = strings.Fields("UNKNOWN ANY TOPIC GROUP CLUSTER TRANSACTIONAL_ID DELEGATION_TOKEN USER")
	aclPatterns    = strings.Fields("UNKNOWN ANY MATCH LITERAL PREFIXED")
	aclPermissions = strings.Fields("UNKNOWN ANY DENY ALLOW")
	aclOperations  = strings.Fields("UNKNOWN ANY ALL READ WRITE CREATE DELETE ALTER DESCRIBE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS TWO_PHASE_COMMIT")
)

func nameAt[N ~int8](names []string, n N) string {
	if int(n) < 0 || int(n) >= len(names) {
		return names[0]
	}
	return names[n]
}

// aclV3 is an access control list entry, or a filter of them.
type aclV3 struct {
	Resource   string `json:"resource_type"`
	Name       string `json:"resource_name"`
	Pattern    string `json:"pattern_type"`
	Principal  string `json:"principal"`
	Host       string `json:"host"`
	Operation  string `json:"operation"`
	Permission string `json:"permission"`
}

// rule converts the entry to an ACL. minimum is the lowest enum value that is allowed: 1 (ANY) for a filter, 2 for an entry.
func (a aclV3) rule(minimum int) (n access.Rule, err error) {
	n.Name, n.Principal, n.Host = a.Name, a.Principal, a.Host
	for _, one := range []struct {
		key, value string
		names      []string
		to         *int8
	}{
		{"resource_type", a.Resource, aclResources, (*int8)(&n.Kind)},
		{"pattern_type", a.Pattern, aclPatterns, (*int8)(&n.Pattern)},
		{"operation", a.Operation, aclOperations, (*int8)(&n.Operation)},
		{"permission", a.Permission, aclPermissions, (*int8)(&n.Permission)},
	} {
		at := slices.Index(one.names, strings.ToUpper(one.value))
		switch {
		case at < 0 && one.value != "":
			return n, errBadRequest.with("%s is %q; it is one of %v.", one.key, one.value, one.names[minimum:])
		case at < 1:
			return n, badRequest("%s cannot be unspecified or UNKNOWN", one.key)
		case at < minimum || minimum == 2 && one.key == "pattern_type" && at == 2:
			return n, badRequest("%s cannot be %s", one.key, one.names[at])
		}
		*one.to = int8(at)
	}
	return n, nil
}

// aclURL has its parameters in the order of Confluent's proxy, because clients compare links as text.
func (l resourceLinks) aclURL(a aclV3) string {
	var query []string
	for _, p := range [][2]string{{"resource_type", a.Resource}, {"resource_name", a.Name}, {"pattern_type", a.Pattern}, {"principal", a.Principal},
		{"host", a.Host}, {"operation", a.Operation}, {"permission", a.Permission}} {
		query = append(query, p[0]+"="+url.QueryEscape(p[1]))
	}
	return l.url("acls") + "?" + strings.Join(query, "&")
}

type aclResource struct {
	Kind     string   `json:"kind"`
	Metadata metadata `json:"metadata"`
	Cluster  string   `json:"cluster_id"`
	aclV3
	// Inactive marks a stored entry for a network that matches no client until it is created again. Confluent's proxy has no such field.
	Inactive bool `json:"inactive,omitempty"`
}

func (l resourceLinks) ofACLs(rules []access.Rule) []aclResource {
	all := []aclResource{}
	for _, r := range rules {
		a := aclV3{nameAt(aclResources, r.Kind), r.Name, nameAt(aclPatterns, r.Pattern), r.Principal, r.Host,
			nameAt(aclOperations, r.Operation), nameAt(aclPermissions, r.Permission)}
		all = append(all, aclResource{"KafkaAcl", metadata{Self: l.aclURL(a)}, l.cluster, a, r.Inactive})
	}
	slices.SortFunc(all, func(a, b aclResource) int {
		return cmp.Or(cmp.Compare(slices.Index(aclResources, a.Resource), slices.Index(aclResources, b.Resource)), strings.Compare(a.Name, b.Name),
			cmp.Compare(slices.Index(aclPatterns, a.Pattern), slices.Index(aclPatterns, b.Pattern)), strings.Compare(a.Principal, b.Principal), strings.Compare(a.Host, b.Host),
			cmp.Compare(slices.Index(aclOperations, a.Operation), slices.Index(aclOperations, b.Operation)), strings.Compare(a.Permission, b.Permission))
	})
	return all
}

// filter reads the query of a request. otherwise stands for enumerations that are left out.
func (c *call) filter(otherwise string) (aclV3, access.Filter, error) {
	q := c.URL.Query()
	of := func(key string) string { return strings.ToUpper(cmp.Or(q.Get(key), otherwise)) }
	a := aclV3{of("resource_type"), q.Get("resource_name"), of("pattern_type"), q.Get("principal"), q.Get("host"), of("operation"), of("permission")}
	rule, err := a.rule(1)
	f := rule.Filter()
	f.ResourceName, f.Principal, f.Host = orNil(a.Name), orNil(a.Principal), orNil(a.Host)
	return a, f, err
}

func orNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func (p *Proxy) listACLs(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	a, filter, err := c.filter("ANY")
	if err != nil {
		return nil, err
	}
	all, err := access.Matching(c.ctx, p.client, filter)
	if err != nil {
		return nil, err
	}
	out := l.collection("KafkaAclList", l.ofACLs(all), "acls")
	out.Metadata.Self = l.aclURL(a)
	return out, nil
}

func (p *Proxy) createACL(c *call) (any, error) {
	var a aclV3
	if err := c.decode(&a); err != nil {
		return nil, err
	}
	l, err := p.addACLs(c, []aclV3{a})
	return reply{status: http.StatusCreated, location: l.aclURL(a)}, err
}

func (p *Proxy) createACLs(c *call) (any, error) {
	var request struct {
		Data []aclV3 `json:"data"`
	}
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	_, err := p.addACLs(c, request.Data)
	return nothing{}, err
}

func (p *Proxy) addACLs(c *call, all []aclV3) (resourceLinks, error) {
	l, err := p.at(c)
	if err != nil {
		return l, err
	}
	rules := make([]access.Rule, len(all))
	for i, a := range all {
		if rules[i], err = a.rule(2); err != nil {
			return l, err
		}
	}
	c.resource = fmt.Sprint("acls:", rules)
	return l, access.AddRules(c.ctx, p.client, rules)
}

func (p *Proxy) deleteACLs(c *call) (any, error) {
	l, err := p.at(c)
	if err != nil {
		return nil, err
	}
	_, filter, err := c.filter("") // the client must name each, so that it deletes no more than it says
	if err != nil {
		return nil, err
	}
	removed, err := access.RemoveMatching(c.ctx, p.client, filter)
	return map[string]any{"data": l.ofACLs(removed)}, err
}
