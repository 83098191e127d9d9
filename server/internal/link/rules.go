package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/server/internal/logged"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// ruleKinds lists the kinds of rules that a link can synchronize: ACLs and client quotas. Each has its value in link.sync, its name in messages,
// and the function that reads it from the source.
var ruleKinds = []struct {
	word, name, unreported string
	read                   func(*source, context.Context, int32, peer.Lane, *wire.CreateAclsRequestLink) error
}{
	{linkproto.SyncACLs, "ACLs", linkproto.UnreportedACLs, (*source).acls},
	{linkproto.SyncQuotas, "quotas", linkproto.UnreportedQuotas, (*source).quotas},
}

// errNoAuthorizer is not the same as having no ACLs: a source that is restarted without its authorizer must not remove the ACLs here.
var errNoAuthorizer = errors.New("it has no authorizer")

// acls adds all ACLs of the source to rules.
func (s *source) acls(ctx context.Context, node int32, lane peer.Lane, rules *wire.CreateAclsRequestLink) error {
	const matchAny = 1
	request := &wire.DescribeAclsRequest{ResourceTypeFilter: matchAny, PatternTypeFilter: matchAny, Operation: matchAny,
		PermissionType: matchAny, Activation: true}
	response, err := call[*wire.DescribeAclsResponse](ctx, s, node, lane, request)
	switch {
	case err != nil:
		return err
	case response.ErrorCode == kafka.ClusterAuthorizationFailed:
		return response.ErrorCode.Errorf("it denies the link DESCRIBE on the cluster")
	case response.ErrorCode == kafka.SecurityDisabled:
		return errNoAuthorizer
	case response.ErrorCode != kafka.None:
		return response.ErrorCode
	}
	allActive := sync.OnceValues(func() (bool, error) { return s.isKafkaWithNetworks(ctx, node, lane) })
	for _, r := range response.Resources {
		for _, a := range r.Acls {
			if a.PermissionType == acl.Allow && acl.IsNetwork(a.Host) && acl.CheckHost(a.Host) == nil && !a.Active {
				if a.Active, err = allActive(); err != nil {
					return err
				}
			}
			rules.Acls = append(rules.Acls, wire.CreateAclsRequestAcls{ResourceType: r.ResourceType, ResourceName: r.ResourceName,
				PatternType: r.PatternType, Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.PermissionType, Active: a.Active})
		}
	}
	return nil
}

// isKafkaWithNetworks reports whether the source is an Apache Kafka whose ACLs match networks. All its allows are active.
func (s *source) isKafkaWithNetworks(ctx context.Context, node int32, lane peer.Lane) (bool, error) {
	const firstWithFeatures = 3
	request := wire.NewApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = peer.FeatureProbe, "1"
	response, err := call[*wire.ApiVersionsResponse](ctx, s, node, lane, peer.AtMost{Message: request, Version: firstWithFeatures})
	if err != nil {
		return false, err
	}
	isMillrace := slices.ContainsFunc(response.SupportedFeatures, func(f wire.ApiVersionsResponseSupportedFeatures) bool {
		return f.Name == metadata.MillraceFeature
	})
	return !isMillrace && slices.ContainsFunc(response.FinalizedFeatures, func(f wire.ApiVersionsResponseFinalizedFeatures) bool {
		return f.Name == metadata.MetadataVersionFeature && f.MaxVersionLevel >= acl.NetworksVersion
	}), nil
}

// quotas adds all client quotas of the source to rules.
func (s *source) quotas(ctx context.Context, node int32, lane peer.Lane, rules *wire.CreateAclsRequestLink) error {
	response, err := call[*wire.DescribeClientQuotasResponse](ctx, s, node, lane, wire.NewDescribeClientQuotasRequest())
	switch {
	case err != nil:
		return err
	case response.ErrorCode == kafka.ClusterAuthorizationFailed:
		return response.ErrorCode.Errorf("it denies the link DESCRIBE_CONFIGS on the cluster")
	case response.ErrorCode != kafka.None:
		return response.ErrorCode
	}
	for _, e := range response.Entries {
		var entity []wire.CreateAclsRequestEntity
		for _, part := range e.Entity {
			entity = append(entity, wire.CreateAclsRequestEntity(part))
		}
		for _, v := range e.Values {
			rules.Quotas = append(rules.Quotas, wire.CreateAclsRequestQuotas{Entity: entity, Key: v.Key, Value: v.Value})
		}
	}
	return nil
}

// syncedRules reads the ACLs and quotas that link.sync names. If one of the two kinds cannot be read, it returns the other with the error.
func (s *source) syncedRules(ctx context.Context, node int32, lane peer.Lane,
	settings map[string]string) (rules *wire.CreateAclsRequestLink, err error) {
	rules = &wire.CreateAclsRequestLink{}
	for _, kind := range ruleKinds {
		if !linkproto.Syncs(settings, kind.word) {
			continue
		}
		if failure := kind.read(s, ctx, node, lane, rules); failure != nil {
			err = cmp.Or(err, fmt.Errorf("%s has %s, but the source does not give its %s: %v",
				linkproto.SyncKey, kind.word, kind.name, failure))
		} else {
			rules.Kinds = append(rules.Kinds, kind.word)
		}
	}
	return rules, err
}

// copyRules sends the rules of the source to the controller if they change something here. The controller compares them again with its
// own image, in which a topic may have been promoted since. began is the image without the copies that this round has created.
func (r *runner) copyRules(ctx context.Context, src *source, s *step, began *metadata.Image, report *Report) error {
	settings := s.image.Link(r.name)
	role := s.role()
	if config.IsTrue(settings[kafka.LinkPaused]) || role == active || role == divided || s.anyTopic(s.isAhead) {
		return nil
	}
	rules, unread := src.syncedRules(ctx, s.source.node, roundLane, settings)
	rules.Name = r.name
	due := len(rules.Kinds) > 0 && len(s.image.RuleChanges(rules)) > 0
	if due {
		if err := r.recheckContinuity(ctx, src, began); err != nil {
			return fmt.Errorf("this cluster keeps its ACLs and quotas, which differ from the source's: %w", err)
		}
	} else if role == migrating { // no other check would notice that the copies run again
		r.uncomparedSince = time.Time{}
	}
	for due {
		response, err := r.m.o.Cluster.Decide(ctx, &wire.CreateAclsRequest{Link: rules})
		if err != nil {
			return fmt.Errorf("the controller did not take the ACLs and quotas of the source: %w", err)
		}
		outcome := response.(*wire.CreateAclsResponse).Link
		if outcome == nil {
			return fmt.Errorf("the controller runs a release without %s", linkproto.SyncKey)
		}
		for _, text := range outcome.Changed {
			r.log.Info("a cluster link has changed an ACL or a quota to match its source cluster", "change", text)
		}
		for _, text := range outcome.Refused {
			// Verdict: stops: The copy is withheld or paused, and the status says so.
			r.log.Warn("a link cannot copy an ACL or a quota from its source cluster; see `millrace link status`",
				logged.LinkRuleNotCopied, "reason", text)
		}
		// A standby is offered the refused rules again, so they alone are no progress.
		due = outcome.Remaining > 0 && (len(outcome.Changed) > 0 || len(outcome.Refused) == 0)
	}
	reportInactiveCopies(r.m.o.Image(), rules, report)
	if role == passive && s.hasCopies() {
		r.checkAccess(ctx, src, s.source.node, rules, report)
	}
	if role == passive {
		return errors.Join(unread, unappliedRules(r.m.o.Image(), rules))
	}
	return unread
}
