// Package audit authorizes requests by the ACLs of the cluster, and records its decisions and the changes of clients in the audit topic.
package audit

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Authorizer implements api.Authorizer with the ACLs in this node's metadata.
type Authorizer struct {
	settings auth.Settings
	rules    atomic.Pointer[auth.Rules]
	log      *slog.Logger
	notes    *notes // nil without audit.topic
	learning bool   // authorizer.learning is set: everything is allowed, and audited
}

// NewAuthorizer returns nil where no authorizer is configured.
func NewAuthorizer(static map[string]string, log *slog.Logger) (*Authorizer, error) {
	settings, on, err := auth.ParseSettings(func(key string) string { return static[key] })
	if err != nil || !on {
		return nil, err
	}
	a := &Authorizer{settings: settings, log: log, learning: strings.EqualFold(strings.TrimSpace(static[auth.LearningKey]), "true")}
	switch topic := strings.TrimSpace(static[auth.AuditKey]); {
	case topic != "":
		if err := kafka.CheckTopicName(topic); err != nil {
			return nil, fmt.Errorf("%s: %w", auth.AuditKey, err)
		}
		a.notes = newNotes(topic)
	case a.learning:
		return nil, fmt.Errorf("%s is true, which needs an audit topic: set %s", auth.LearningKey, auth.AuditKey)
	}
	if a.learning {
		// Verdict: setting authorizer.learning: The user has turned the enforcement of ACLs off.
		log.Warn("ACLs are not enforced, because authorizer.learning is set: everything is allowed, to learn what clients do from "+
			"the audit log. Unset it to enforce the ACLs", logged.AuthorizerLearning, "setting", auth.LearningKey)
	}
	a.rules.Store(auth.Unloaded(settings))
	return a, nil
}

// Publish is a metadata.Publisher. It runs before the broker's publisher, so that an ACL change is in effect before its client gets the
// response.
func (a *Authorizer) Publish(image *metadata.Image, delta *metadata.Delta) {
	if delta.ACLsChanged() || delta.Base().Offset() < 0 {
		a.rules.Store(auth.New(a.settings, image.ACLs()))
	}
}

// Allowed implements api.Authorizer.
func (a *Authorizer) Allowed(caller controller.Caller, operation api.ACLOperation, resource api.ACLResource, name string) bool {
	if a.learning && resource == api.ResCluster && (operation == api.OpCreate || operation == api.OpDelete || operation == api.OpIdempotentWrite) {
		return false // the permission on a single topic is enough for these, and is checked next
	}
	allowed := a.rules.Load().Allowed(caller.Principal, caller.Host, int8(operation), int8(resource), name)
	if !allowed && a.log.Enabled(context.Background(), slog.LevelDebug) {
		a.log.Debug("authorization denied", "principal", caller.Principal, "host", caller.Host,
			"operation", operationNames[operation], "resource type", resourceNames[resource], "resource", name)
	}
	if a.notes != nil {
		a.notes.add(decision{principal: caller.Principal, host: caller.Host, operation: operation, resource: resource, name: name, allowed: allowed, super: a.settings.Super(caller.Principal)})
	}
	return allowed || a.learning
}

// Shows implements api.Authorizer.
func (a *Authorizer) Shows(caller controller.Caller, operation api.ACLOperation, resource api.ACLResource, name string) bool {
	return a.learning || a.rules.Load().Allowed(caller.Principal, caller.Host, int8(operation), int8(resource), name)
}

// AllowedAny implements api.Authorizer.
func (a *Authorizer) AllowedAny(caller controller.Caller, operation api.ACLOperation, resource api.ACLResource) bool {
	return a.learning || a.rules.Load().AllowedAny(caller.Principal, caller.Host, int8(operation), int8(resource))
}

// Listed implements api.Authorizer. Which of the resources the client needs is not known, so only a node that learns notes it.
func (a *Authorizer) Listed(caller controller.Caller, resource api.ACLResource) {
	if a.learning {
		allowed := a.rules.Load().AllowedAny(caller.Principal, caller.Host, int8(api.OpDescribe), int8(resource))
		a.notes.add(decision{principal: caller.Principal, host: caller.Host, operation: api.OpDescribe, resource: resource, all: true, allowed: allowed, super: a.settings.Super(caller.Principal)})
	}
}
