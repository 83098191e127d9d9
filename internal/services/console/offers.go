package console

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// allowedControls tells the pages of a Kafka principal which controls to show. It enforces nothing.
type allowedControls struct {
	Kind      string `json:"kind"`
	Level     string `json:"level"`
	Operation string `json:"operation,omitempty"` // "" for all of the level
	Worker    string `json:"worker,omitempty"`    // "" for all Connect clusters
	// Allow and Deny are patterns of Kafka resources: of the topic for a subject, and of the group for a connector.
	Allow []string `json:"allow"`
	Deny  []string `json:"deny,omitempty"`
}

// serviceOperations are the permissions that the registry and the workers ask for, on the topic of a subject or the group of a connector.
var serviceOperations = map[need][]tenancy.Permission{
	manageSubject:    {tenancy.OnTopic(acl.Write, ""), tenancy.OnTopic(acl.AlterConfigs, ""), tenancy.OnTopic(acl.Delete, "")},
	operateConnector: {tenancy.OnGroup(acl.AlterConfigs, "")},
}

func offerAll(n need, worker string) allowedControls {
	return allowedControls{Kind: n.kind.String(), Level: n.level.String(), Worker: worker, Allow: []string{acl.Wildcard}}
}

func (c *Console) offers(ctx context.Context, p *permit) []allowedControls {
	all := []allowedControls{offerAll(viewSubject, ""), offerAll(viewConnector, "")} // the services filter their lists
	for n := range operations {
		all = append(all, p.offersOf(n, permissionsFor(n, ""))...)
	}
	for n, permissions := range serviceOperations {
		all = append(all, p.offersOf(n, permissions)...)
	}
	if !p.caller.Super() {
		c.learnStores(ctx)
	}
	if c.registry != nil && p.administers(c.registry.service) {
		all = append(all, offerAll(manageSubject, ""))
	}
	for name, w := range c.workers {
		if p.administers(w) {
			all = append(all, offerAll(operateConnector, name), offerAll(manageConnector, name))
		}
	}
	return all
}

func (p *permit) offersOf(n need, permissions []tenancy.Permission) (all []allowedControls) {
	for _, one := range permissions {
		o := offerAll(n, "")
		o.Operation = access.Word(kmsg.ACLOperation(one.Operation))
		switch {
		case one.ResourceType != acl.Cluster:
			o.Allow, o.Deny = p.acls.Allowed(one.Operation, one.ResourceType), p.acls.Denied(one.Operation, one.ResourceType)
		case !p.acls.Has(one):
			continue
		}
		if len(o.Allow) > 0 {
			all = append(all, o)
		}
	}
	return all
}

// administers reports whether the user may do everything in a service. It returns true until the service has said which permission that needs,
// which leaves the decision to the service.
func (p *permit) administers(s *service) bool {
	needed := s.administering.Load()
	return needed == nil || p.acls.Has(*needed)
}

// readsStore reports whether a worker may show configurations to the user, as far as the console knows.
func (p *permit) readsStore(w *service) bool {
	if p.caller == nil || p.administers(w) {
		return true
	}
	store := w.administering.Load()
	return store.ResourceType == acl.Topic && p.acls.Has(tenancy.OnTopic(acl.Read, store.Name))
}

// learnStores sends a request to each service that has not answered this user yet. The first page waits for it, so it is short.
func (c *Console) learnStores(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	query := func(s *service, path string) {
		if s.administering.Load() == nil {
			wg.Go(func() { _ = s.call(ctx, "GET", path, nil, nil) }) // its own page reports a service that is down
		}
	}
	if c.registry != nil {
		query(c.registry.service, "/schemas/types")
	}
	for _, w := range c.workers {
		query(w, "/connector-plugins")
	}
}
