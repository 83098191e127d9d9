package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/services/console/rights"
)

var errForbidden = fault{http.StatusForbidden, "FORBIDDEN"}

// readOnlyMessage is the error message for a change that is rejected because the console or the user is read-only.
const readOnlyMessage = "The console is read-only, for all or for your user."

// permit has the permissions of a request's user in one cluster. The context of the request holds it.
type permit struct {
	user        httpserver.Identity
	access      rights.Access
	viewOnly    bool   // read.only or read.only.roles has removed all permissions to make changes
	readOnly    bool   // the user may not manage the resource of the request
	body        []byte // of the request, which the basis of a change and its operation both decode; nil until it is read
	requestBody any    // the decoded body, for the audit log; nil until it is read

	caller *tenancy.Caller // nil unless the user is a Kafka principal
	acls   tenancy.Permissions
	// administersRegistry lets a Kafka principal see all subjects.
	administersRegistry bool
}

type permitKey struct{}

func permitOf(r *http.Request) *permit { return r.Context().Value(permitKey{}).(*permit) }

// permit returns the current permissions of a user.
func (c *Console) permit(user httpserver.Identity) *permit {
	p, login := &permit{user: user}, c.cfg.Login || c.site.gate != nil
	switch {
	case c.site.policy == nil:
		p.access.Grant = rights.Everything()
	case user.Name != "" || !login: // a path that skips the login has no user, and so no role
		p.access = c.site.policy.Current(c.cfg.Log).For(user.Name, user.Groups, c.id)
	}
	p.viewOnly = c.cfg.ReadOnly || login && c.cfg.Viewer != nil && c.cfg.Viewer(user.Name) ||
		slices.ContainsFunc(user.Groups, func(group string) bool { return slices.Contains(c.cfg.ViewerGroups, group) })
	if p.viewOnly {
		p.access.Grant = p.access.AtMost(rights.Read)
	}
	return p
}

// check returns an error unless the user has a permission on a resource. The name "" stands for all resources of the kind.
func (p *permit) check(n need, name string) error {
	switch {
	case p.has(n, name):
		return nil
	case len(p.access.Grant) == 0:
		return errForbidden.with("Your user has no permissions in this cluster.")
	case p.viewOnly && n.level.Changes():
		return errReadOnly.with(readOnlyMessage)
	case !p.aclsAllow(n, name) && n == viewSubject:
		return errForbidden.with("%s is not authorized: the subject of this schema names no topic that it may describe.", p.caller)
	case !p.aclsAllow(n, name):
		return errForbidden.with("%s is not authorized: no ACL lets it %s %.300s.", p.caller, verbOf(n), permissionsFor(n, cmp.Or(name, "*"))[0].Resource())
	case n.kind == rights.Cluster:
		return errForbidden.with("Your user lacks permission to %s the cluster.", n.level)
	case n.some:
		return errForbidden.with("Your user lacks permission to %s %s.", n.level, n.kind)
	case name == "":
		return errForbidden.with("Your user lacks permission to %s all %s.", n.level, n.kind)
	}
	return errForbidden.with("Your user lacks permission to %s the %s %.300s.", n.level, wildcard(n.kind), name)
}

func (p *permit) has(n need, name string) bool {
	switch {
	case len(p.access.Grant) == 0, !p.aclsAllow(n, name):
		return false
	case n.some:
		return p.access.OnSome(n.kind) >= n.level
	case name == "":
		return p.access.OnAll(n.kind) >= n.level
	}
	return p.access.On(n.kind, name) >= n.level
}

// guard returns the handler of a route, behind the check of its right.
func (c *Console) guard(to route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		p, name := c.permit(c.site.identity(r)), r.PathValue(wildcard(to.need.kind))
		if err := p.loadACLs(r.Context(), to.need, name); err != nil {
			c.fail(w, r, err)
			return
		}
		c.loadRegistryACL(r.Context(), p, to.need)
		p.readOnly = !p.has(need{kind: to.need.kind, level: rights.Manage}, name)
		r = r.WithContext(context.WithValue(r.Context(), permitKey{}, p))
		switch err := p.check(to.need, name); {
		case err != nil:
			c.audit(r, to, p, err)
			c.fail(w, r, err)
		case to.stream != nil:
			c.serveStream(w, r, to.stream)
		default:
			c.serve(w, r, func(r *call) (any, error) {
				response, err := c.apply(r, to)
				c.audit(r.Request, to, p, err)
				return response, err
			})
		}
	}
}

// recheckEvery is how often the login and the rights of an answer that lasts are checked.
const recheckEvery = time.Second

// serveStream ends an answer when the login of its user has ended, or the user's access has changed. A browser then asks again.
func (c *Console) serveStream(w http.ResponseWriter, r *http.Request, stream http.HandlerFunc) {
	p := permitOf(r)
	ctx, cancel := context.WithCancel(r.Context())
	var checking sync.WaitGroup
	defer checking.Wait()
	defer cancel()
	checking.Go(func() {
		defer cancel()
		tick := time.NewTicker(recheckEvery)
		defer tick.Stop()
		for c.holds(p) {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
	})
	stream(w, r.WithContext(ctx))
}

// holds reports whether a permit would be given again.
func (c *Console) holds(p *permit) bool {
	user, valid := p.user, true
	if user.Again != nil {
		user, valid = user.Again()
	}
	return valid && c.permit(user).access.Equal(p.access)
}

// readOnly reports whether the user may not manage the resource of a request.
func (c *Console) readOnly(r *http.Request) bool { return permitOf(r).readOnly }

// may reports whether the user has a right on a resource; "" stands for all resources of the kind.
func (r *call) may(n need, name string) bool { return permitOf(r.Request).has(n, name) }

// require is may with the error for the browser.
func (r *call) require(n need, name string) error { return permitOf(r.Request).check(n, name) }

// visible returns the elements of a list on which the user has a right. It does not change the list, which may be that of a cache.
func visible[T any](r *call, n need, list []T, name func(T) string) []T {
	if r.may(n, "") {
		return list
	}
	kept := []T{}
	for _, one := range list {
		if r.may(n, name(one)) {
			kept = append(kept, one)
		}
	}
	return kept
}

// visibleTopics returns the cluster without the topics that the user may not see.
func (r *call) visibleTopics(m kadm.Metadata) kadm.Metadata {
	if !r.may(viewTopic, "") {
		m.Topics = maps.Clone(m.Topics)
		maps.DeleteFunc(m.Topics, func(name string, _ kadm.TopicDetail) bool { return !r.may(viewTopic, name) })
	}
	return m
}

// user returns the name that the browser logged in with; nil without a login.
func (r *call) user() *string {
	if p := permitOf(r.Request); p.user.Name != "" {
		return &p.user.Name
	}
	return nil
}
