//go:build unix

package up

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// stores has the topic that controls each service, and the operation on it that only super users get.
//
// The services of `up` run as super users, so an ACL for all topics must not include these. Reading the worker's topic counts too: it
// has the connectors' secrets, and the key that signs task configurations.
var stores = map[string]struct {
	topic    string
	reserved kmsg.ACLOperation
}{
	"connect":  {upConfigTopic, kmsg.ACLOperationAll},
	"registry": {"_schemas", kmsg.ACLOperationWrite},
}

// protected creates the ACLs that protect a service's internal topic, and returns the function that starts the service. It creates them at once,
// because Kafka clients can reach the topic before the service has started. If that fails, the returned function tries again before it calls
// open.
func (all *servicePorts) protected(service string, open func(context.Context) (hostedService, error)) func(context.Context) (hostedService, error) {
	if all.security == nil || stores[service].topic == "" {
		return open
	}
	err := all.protectStore(service)
	if err == nil {
		return open
	}
	// Verdict: harmless.
	all.log.Error("the ACLs that protect the internal topic of an embedded service could not be created, so the service does not start. "+
		"Each request for the service tries again",
		"topic", stores[service].topic, "service", service, "err", err)
	return func(ctx context.Context) (hostedService, error) {
		if err := all.protectStore(service); err != nil {
			return nil, err
		}
		return open(ctx)
	}
}

func (all *servicePorts) protectStore(service string) error {
	client, err := transport.NewClient(all.clientOf(service)...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	store := stores[service]
	for backoff := retry.Between(100*time.Millisecond, time.Second); ; {
		if err = reserve(ctx, client, store.topic, store.reserved); err == nil {
			return nil
		}
		if backoff.Wait(ctx) != nil {
			return fmt.Errorf("cannot add the ACL that protects the topic %s: %w", store.topic, err)
		}
	}
}

// reserve denies an operation on a topic to all users, unless the operator has allowed a user to write that topic by its name.
func reserve(ctx context.Context, to kmsg.Requestor, topic string, operation kmsg.ACLOperation) error {
	deny := access.Rule{Resource: access.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: topic, Pattern: kmsg.ACLResourcePatternTypeLiteral},
		Principal: acl.AnyUser, Host: acl.Wildcard, Operation: operation, Permission: kmsg.ACLPermissionTypeDeny}
	rules, err := access.Matching(ctx, to, access.On(&deny.Resource))
	if err != nil || slices.ContainsFunc(rules, func(r access.Rule) bool {
		writes := r.Operation == kmsg.ACLOperationWrite || r.Operation == kmsg.ACLOperationAll
		return r == deny || r.Resource == deny.Resource && r.Permission == kmsg.ACLPermissionTypeAllow && writes
	}) {
		return err
	}
	return access.AddRules(ctx, to, []access.Rule{deny})
}
