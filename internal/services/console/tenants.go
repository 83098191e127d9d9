package console

import (
	"context"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/services/console/rights"
)

// Each Kafka principal (a tenant) is served by a Console of its own. Its clients use the principal's credentials, and its caches hold only the
// responses to those clients. So the brokers, the registry and the workers authorize each request exactly as they would outside the console.
//
// The console also evaluates the ACLs itself, more coarsely. That protects what it learns from other sources (a backup, a mirror's
// file, the nodes' HTTP ports), applies a revocation to cached lists, and names the missing permission.

// poolTenants prepares the consoles of principals. They share the limits of the first cluster.
func (s *site) poolTenants(files *pages) {
	shared := s.clusters[0]
	s.tenants.Open = func(t *tenancy.Tenant) (*Console, error) {
		c := &Console{site: s, cfg: shared.cfg.actingAs(t), tenant: t, jobs: shared.jobs, calls: shared.calls, searches: shared.searches, tails: shared.tails}
		c.handler = c.routes(files)
		return c, c.open()
	}
	s.tenants.Busy = func(c *Console) bool {
		// Only super users keep their graphs for a day, since each console samples the cluster by itself.
		return c.jobs.runsFor(c.tenant.Caller()) || c.tenant.Caller().Super() && c.samples()
	}
	s.tenants.Discard = (*Console).close
}

func (cfg Config) actingAs(t *tenancy.Tenant) Config {
	delegated := func(s Service) Service {
		return Service{Name: s.Name, URL: s.URL, Client: tenancy.HTTPClient(s.Client, func(context.Context) *tenancy.Caller { return t.Caller() })}
	}
	cfg.Kafka = t.Options()
	if cfg.Registry != nil {
		cfg.Registry = new(delegated(*cfg.Registry))
	}
	cfg.Connect = slices.Clone(cfg.Connect)
	for i, worker := range cfg.Connect {
		cfg.Connect[i] = delegated(worker)
	}
	return cfg
}

func (s *site) serveTenant(w http.ResponseWriter, r *http.Request, caller *tenancy.Caller) {
	first := s.clusters[0]
	if first.id != "" {
		first.fail(w, r, errForbidden.with("A Kafka user belongs to one cluster, but this console has several."))
		return
	}
	c, release, err := s.tenants.Acquire(r.Context(), caller)
	if err != nil {
		first.fail(w, r, err)
		return
	}
	defer release()
	c.handler.ServeHTTP(w, r)
}

func (s *jobs) runsFor(caller *tenancy.Caller) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.all, func(j *job) bool {
		return j.view.State == transferRunning && j.permit.caller != nil && j.permit.caller.String() == caller.String()
	})
}

// operations maps each console permission to ACL operations, of which the user needs at least one. The registry and the workers authorize requests
// for subjects and connectors themselves.
var operations = map[need][]int8{
	viewCluster:   {acl.Describe},
	manageCluster: {acl.Alter, acl.AlterConfigs},
	viewTopic:     {acl.Describe},
	readTopic:     {acl.Read},
	writeTopic:    {acl.Write},
	manageTopic:   {acl.Create, acl.Delete, acl.Alter, acl.AlterConfigs},
	viewGroup:     {acl.Describe},
	manageGroup:   {acl.Read, acl.Delete, acl.AlterConfigs},
}

func permissionsFor(n need, name string) (anyOf []tenancy.Permission) {
	for _, operation := range operations[n] {
		switch n.kind {
		case rights.Topics:
			anyOf = append(anyOf, tenancy.OnTopic(operation, name))
		case rights.Groups:
			anyOf = append(anyOf, tenancy.OnGroup(operation, name))
		default:
			anyOf = append(anyOf, tenancy.OnCluster(operation))
		}
	}
	if n == manageTopic {
		anyOf = append(anyOf, tenancy.OnCluster(acl.Create))
	}
	return anyOf
}

// loadACLs adds the ACLs of a Kafka principal to its permit, for a request with a need.
func (p *permit) loadACLs(ctx context.Context, n need, name string) (err error) {
	if p.caller = tenancy.CallerOf(ctx); p.caller == nil {
		return nil
	}
	if anyOf := permissionsFor(n, name); anyOf != nil {
		_ = p.caller.Require(ctx, anyOf...) // it reads the ACLs again before a denial, which check then reports
	}
	p.acls, err = p.caller.Permissions(ctx)
	return err
}

// aclsAllow is the part of has that ACLs decide.
func (p *permit) aclsAllow(n need, name string) bool {
	switch {
	case p.caller == nil:
		return true
	case n == viewSubject:
		return p.describesSubject(name)
	case operations[n] == nil:
		return true
	}
	return slices.ContainsFunc(permissionsFor(n, name), func(one tenancy.Permission) bool {
		if one.Name == "" {
			return p.acls.HasOnAll(one.Operation, one.ResourceType)
		}
		return p.acls.Has(one)
	})
}

// subjectContext matches the context at the start of a subject's name.
var subjectContext = regexp.MustCompile(`^:\.[^:]*:`)

// topicRecordName matches a subject of TopicRecordNameStrategy, such as orders-com.acme.Order. A record's name has no hyphen.
var topicRecordName = regexp.MustCompile(`^(.+)-\w+(?:\.\w+)+$`)

// describesSubject reports whether a Kafka principal may describe the topic that a subject names; "" stands for all subjects. The registry
// lets every user read any schema, because consumers need schemas by their ids, so the console applies this rule itself.
func (p *permit) describesSubject(subject string) bool {
	if p.administersRegistry {
		return true
	}
	if subject == "" {
		return p.acls.HasOnAll(acl.Describe, acl.Topic)
	}
	name := subjectContext.ReplaceAllString(subject, "")
	topic, isValue := strings.CutSuffix(name, "-value")
	if !isValue {
		topic = strings.TrimSuffix(name, "-key")
	}
	if named := topicRecordName.FindStringSubmatch(name); named != nil && p.acls.Has(tenancy.OnTopic(acl.Describe, named[1])) {
		return true
	}
	return topic != "" && p.acls.Has(tenancy.OnTopic(acl.Describe, topic))
}

// loadRegistryACL notes whether a Kafka principal may do everything in the registry. The registry names that permission in a response,
// so the first request about subjects asks it.
func (c *Console) loadRegistryACL(ctx context.Context, p *permit, n need) {
	if p.caller == nil || c.registry == nil {
		return
	}
	if c.registry.administering.Load() == nil && n.kind == rights.Subjects {
		ctx, cancel := context.WithTimeout(ctx, partTimeout)
		defer cancel()
		_ = c.registry.call(ctx, "GET", "/schemas/types", nil, nil) // without an answer, the ACLs of the topics decide
	}
	needed := c.registry.administering.Load()
	p.administersRegistry = needed != nil && p.acls.Has(*needed)
}

// overseesTopics reports whether the user may see the cluster and the names of all topics. A DENY entry for a single topic, as
// `up --secure` adds one, hides no name from a principal that can list the ACLs.
func (r *call) overseesTopics() bool {
	p := permitOf(r.Request)
	if !p.has(viewCluster, "") || p.access.OnAll(rights.Topics) < rights.View {
		return false
	}
	isPrefix := func(pattern string) bool { return strings.HasSuffix(pattern, acl.Wildcard) }
	return p.caller == nil || slices.Contains(p.acls.Allowed(acl.Describe, acl.Topic), acl.Wildcard) &&
		!slices.ContainsFunc(p.acls.Denied(acl.Describe, acl.Topic), isPrefix)
}

// verbOf names a need in a denial.
func verbOf(n need) string {
	return map[rights.Level]string{rights.View: "describe", rights.Read: "read", rights.Write: "write", rights.Manage: "change"}[n.level]
}
