package tenancy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// Error is a refusal, with its HTTP status.
type Error struct {
	Status  int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Permission is an operation on a resource, with the codes of package acl.
type Permission struct {
	Operation, ResourceType int8
	Name                    string
}

// OnTopic returns a permission on a topic.
func OnTopic(operation int8, name string) Permission { return Permission{operation, acl.Topic, name} }

// OnGroup returns a permission on a group.
func OnGroup(operation int8, name string) Permission { return Permission{operation, acl.Group, name} }

// OnCluster returns a permission on the cluster.
func OnCluster(operation int8) Permission {
	return Permission{operation, acl.Cluster, access.ClusterName}
}

// String uses the words of `millrace acl`.
func (p Permission) String() string {
	return fmt.Sprintf("%s on %.300s", access.Word(kmsg.ACLOperation(p.Operation)), p.Resource())
}

// Resource returns what the permission applies to.
func (p Permission) Resource() access.Resource {
	return access.Resource{Kind: kmsg.ACLResourceType(p.ResourceType), Name: p.Name}
}

// Caller is the principal of a request.
type Caller struct {
	gate      *Gate
	principal string // "" on a public path
	host      string
	session   *session // nil for a certificate
	via       string   // the instance that vouches for a forwarded caller; "" for none
}

// CallerOf returns the caller of the request that a context is derived from; nil if the service has no Gate.
func CallerOf(ctx context.Context) *Caller {
	user, _ := httpserver.IdentityIn(ctx)
	c, _ := user.Principal.(*Caller)
	return c
}

// identify prefers the Authorization header to a certificate, which may be that of a forwarding instance or of the console.
func (c *Caller) identify(r *http.Request) (err error) {
	if header := r.Header.Get("Authorization"); header != "" {
		if c.session, err = c.gate.session(header); err != nil {
			return err
		}
		c.principal = c.session.principal
		_, _, err = c.session.check(r.Context())
	} else {
		c.principal, err = c.gate.certified(r)
	}
	if err != nil {
		return err
	}
	return c.acceptForwarded(r)
}

func (c *Caller) identity() httpserver.Identity {
	return httpserver.Identity{Name: strings.TrimPrefix(c.principal, "User:"), Principal: c, Again: func() (httpserver.Identity, bool) {
		return c.identity(), c.Verified(c.gate.ctx) == nil
	}}
}

// String implements httpserver.Principal.
func (c *Caller) String() string {
	if c.via != "" {
		return c.principal + " via " + c.via
	}
	return cmp.Or(c.principal, "An anonymous caller")
}

// Administers implements httpserver.Principal.
func (c *Caller) Administers(ctx context.Context) bool {
	if c.via == "" && c.Require(ctx, OnCluster(acl.Alter)) == nil {
		return true
	}
	// Verdict: harmless.
	c.gate.cfg.Log.Warn("a request was denied access to the Go profiles (pprof) of this process; the user needs Alter on the cluster, "+
		"and must make the request directly", "principal", c.String(), "client", c.host, "resource", "profiles")
	return false
}

// Anonymous reports whether the request is for a public path.
func (c *Caller) Anonymous() bool { return c != nil && c.principal == "" }

// Super reports whether the caller needs no ACLs.
func (c *Caller) Super() bool { return c == nil || c.gate.cfg.SuperUsers[c.principal] }

// Verified returns an *Error unless a broker has accepted the caller's credentials recently. Long requests call it repeatedly.
func (c *Caller) Verified(ctx context.Context) error {
	if c.Anonymous() {
		return &Error{http.StatusUnauthorized, "This request needs the credentials of a Kafka user."}
	}
	if c == nil || c.session == nil {
		return nil
	}
	switch _, age, err := c.session.check(ctx); {
	case errors.Is(err, httpserver.ErrWrongCredentials):
		return &Error{http.StatusUnauthorized, "The credentials are no longer valid."}
	case err != nil || age > sessionTTL.valid:
		return errUnverified
	}
	return nil
}

// deniedTTL is how old the ACLs behind a denial may be, so that a new ACL can be used at once.
var deniedTTL = ttl{refresh: 200 * time.Millisecond, valid: 200 * time.Millisecond, inOutage: aclTTL.inOutage}

// Require returns an *Error unless the caller has one of some permissions. The error names the first.
func (c *Caller) Require(ctx context.Context, anyOf ...Permission) error {
	for _, l := range []ttl{aclTTL, deniedTTL} {
		if p, err := c.permissions(ctx, l); err != nil || p.Has(anyOf...) {
			return err
		}
	}
	return &Error{http.StatusForbidden, fmt.Sprintf("%s is not authorized: the request needs the permission %s.", c, anyOf[0])}
}

// RequireMonitoring authorizes a request for metrics or findings.
func RequireMonitoring(r *http.Request) error {
	c := CallerOf(r.Context())
	if c.Anonymous() && c.gate.cfg.PublicMetrics && r.URL.Path == "/metrics" {
		return nil
	}
	return c.Require(r.Context(), OnCluster(acl.Describe))
}

// Permissions are those of a caller at one time, for filtering a list. The zero value has none.
type Permissions struct {
	unlimited bool
	caller    *Caller
	acls      *snapshot
}

// Permissions returns what the caller may do now, or an *Error.
func (c *Caller) Permissions(ctx context.Context) (Permissions, error) {
	return c.permissions(ctx, aclTTL)
}

func (c *Caller) permissions(ctx context.Context, l ttl) (Permissions, error) {
	if err := c.Verified(ctx); err != nil {
		return Permissions{}, err
	}
	if c.Super() {
		return Permissions{unlimited: true}, nil
	}
	acls, _, err := c.gate.acls.get(ctx, l)
	if err != nil {
		return Permissions{}, &Error{http.StatusServiceUnavailable, fmt.Sprintf("The service cannot read the cluster's ACLs: %v", err)}
	}
	return Permissions{caller: c, acls: acls}, nil
}

// Has reports whether the caller has one of some permissions.
func (p Permissions) Has(anyOf ...Permission) bool {
	return p.unlimited || p.acls != nil && slices.ContainsFunc(anyOf, func(one Permission) bool {
		return p.acls.Allowed(p.caller.principal, p.caller.host, one.Operation, one.ResourceType, one.Name)
	})
}

// HasOnAll reports whether the caller may do an operation on every resource of a type, whatever its name.
func (p Permissions) HasOnAll(operation, resourceType int8) bool {
	return p.unlimited || p.Has(Permission{operation, resourceType, acl.Wildcard}) &&
		slices.Contains(p.Allowed(operation, resourceType), acl.Wildcard) && // and not merely the prefix "*"
		len(p.Denied(operation, resourceType)) == 0
}

// Denied returns the patterns on which DENY entries forbid an operation.
func (p Permissions) Denied(operation, resourceType int8) []string {
	if p.acls == nil {
		return nil
	}
	return p.acls.Patterns(p.caller.principal, p.caller.host, operation, resourceType, acl.Deny)
}

// Allowed returns the patterns on which an operation is allowed, regardless of DENY entries.
func (p Permissions) Allowed(operation, resourceType int8) []string {
	switch {
	case p.unlimited:
		return []string{acl.Wildcard}
	case p.acls == nil:
		return nil
	}
	return p.acls.Patterns(p.caller.principal, p.caller.host, operation, resourceType, acl.Allow)
}
