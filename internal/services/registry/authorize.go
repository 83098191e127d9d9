package registry

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/network/httpserver"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/services/registry/state"
)

// class is the permission that a route requires when the registry applies Kafka's ACLs. A subject has the ACLs of its topic, and Write on
// the registry's own topic permits everything. The comment of each class says what it requires.
type class int

const (
	administering class = iota // Write on the registry's topic
	public                     // nothing
	reading                    // any authenticated user, because consumers and serializers follow references into the subjects of other teams
	listing                    // any authenticated user; the list has only the subjects on which the user has Describe
	comparing                  // Describe
	registering                // any authenticated user for an existing version; see authorizeVersion for a new one
	writing                    // Write
	configuring                // AlterConfigs
	deleting                   // Delete
)

// authorize runs before each operation, after an alias has been resolved.
func (r *Registry) authorize(c *call, needs class) (err error) {
	caller := tenancy.CallerOf(c.ctx)
	switch needs {
	case public:
		return nil
	case reading, registering:
		if !caller.Anonymous() {
			return nil
		}
	case listing:
		c.permissions, err = caller.Permissions(c.ctx)
		return refusal(err)
	case comparing:
		return r.require(c, acl.Describe)
	case writing:
		return r.require(c, acl.Write)
	case deleting:
		return r.require(c, acl.Delete)
	case configuring:
		if !c.changesAlias() {
			return r.require(c, acl.AlterConfigs)
		}
	}
	return refusal(caller.Require(c.ctx, r.store()))
}

// authorizeVersion authorizes a new version. An explicit id moves the counter that all subjects share.
func (r *Registry) authorizeVersion(c *call, request *schemaRequest) error {
	if request.ID != nil && *request.ID >= 0 || !slices.Contains(c.s.Contexts(), state.Context(c.subject)) {
		return r.authorize(c, administering)
	}
	if err := r.require(c, acl.Write); err != nil || !c.flag("force") {
		return err
	}
	return r.require(c, acl.AlterConfigs) // it skips the compatibility check
}

// changesAlias reports whether a change of configuration sets an alias, or is for a subject that has one.
func (c *call) changesAlias() bool {
	var given struct{ Alias, AliasForDeks string }
	_ = json.Unmarshal(c.body, &given) // updateConfig refuses what cannot be read
	old := c.s.Config(c.subject)
	return given.Alias+given.AliasForDeks != "" || old != nil && old.Alias+old.AliasForDeks != ""
}

func (r *Registry) store() tenancy.Permission { return tenancy.OnTopic(acl.Write, r.cfg.Topic) }

// onSubject returns the permission for an operation on a subject. The subject's schema context does not affect the permission, because
// lookups fall through from one context to the others. A name that stands for a whole context needs an administrator.
func (r *Registry) onSubject(operation int8, subject string) tenancy.Permission {
	_, name := state.Split(subject)
	topic, found := strings.CutSuffix(name, "-value")
	if !found {
		topic = strings.TrimSuffix(name, "-key")
	}
	if topic == "" || !state.ValidSubject(subject) {
		return r.store()
	}
	return tenancy.OnTopic(operation, topic)
}

func (r *Registry) require(c *call, operation int8) error {
	return refusal(tenancy.CallerOf(c.ctx).Require(c.ctx, r.onSubject(operation, c.subject), r.store()))
}

// lists reports whether a listing shows a subject.
func (r *Registry) lists(c *call, subject string) bool {
	return c.permissions.Has(r.onSubject(acl.Describe, subject), r.store())
}

// refusal gives an error of package tenancy the code that Confluent's clients expect, such as 40301.
func refusal(err error) error {
	if e, is := errors.AsType[*tenancy.Error](err); is {
		return errorCode(100*e.Status+1).with("%s", e.Message)
	}
	return err
}

func (r *Registry) audit(c *call, status int) {
	if !c.changes && status != http.StatusForbidden {
		return
	}
	resource := "registry"
	if c.subject != "" {
		resource = "subject:" + c.subject
	}
	httpserver.Audit(r.cfg.Log, c.Request, "schema registry", resource, status)
}
