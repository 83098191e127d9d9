//go:build unix

package assess

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/health"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// survey is the assessment of a running cluster.
type survey struct {
	*report
	cluster *command.Cluster
	meta    kadm.Metadata
	topics  kadm.TopicDetails // without Kafka's internal ones
	readers map[string]int    // the number of groups with offsets in each topic
}

// check adds the results of one area.
type check struct {
	area string
	run  func(context.Context) error
}

// checkTimeout bounds each area, so that one broker that hangs does not hide the others.
const checkTimeout = time.Minute

func (r *report) run(ctx context.Context, checks ...check) {
	for _, c := range checks {
		bounded, cancel := context.WithTimeout(ctx, checkTimeout)
		r.unseen(c.area, c.run(bounded))
		cancel()
	}
}

func (r *report) assessCluster(ctx context.Context, cl *command.Cluster) error {
	meta, err := health.Metadata(ctx, cl.Client)
	if err != nil {
		return kafkaerr.Explain(err)
	}
	s := &survey{report: r, cluster: cl, meta: meta, topics: maps.Clone(meta.Topics), readers: map[string]int{}}
	s.topics.FilterInternal()
	r.add(note, "cluster", "", "The cluster %s has %s and %s.", meta.Cluster,
		command.Plural(int64(len(meta.Brokers)), "broker"), command.Plural(int64(len(s.topics)), "topic"))
	s.run(ctx, []check{
		{"cluster", s.version}, {"health", s.health}, {"settings", s.brokerSettings}, {"topics", s.topicSettings}, {"acls", s.acls},
		{"users", s.users}, {"quotas", s.quotas}, {"groups", s.groups}, {"transactions", s.transactions}, {"schemas", s.schemas},
		{"size", s.size},
	}...)
	r.add(manual, "clients", "", "Kafka does not report its clients' versions, or the tools that depend on ZooKeeper or JMX.")
	return nil
}

// version reports brokers that are too old for a cluster link or for an exact backup. It infers their release from the API versions that they
// support.
func (s *survey) version(ctx context.Context) error {
	brokers, err := s.cluster.Admin.ApiVersions(ctx)
	for _, b := range brokers.Sorted() {
		if b.Err != nil {
			return b.Err
		}
		const fetchOf21 = 10
		if newest, _ := b.KeyMaxVersion(kmsg.Fetch.Int16()); newest < fetchOf21 {
			s.add(blocker, "cluster", "", "A link needs Kafka 2.1 or later as its source.")
		}
		if _, has := b.KeyMaxVersion(kmsg.ListTransactions.Int16()); !has {
			s.add(note, "cluster", "", "Before Kafka 3.0, `millrace backup` of a cluster that uses transactions is not exact.")
		}
	}
	return err
}

// health reports the errors and warnings of `millrace doctor`.
func (s *survey) health(ctx context.Context) error {
	checked, err := health.Check(ctx, s.cluster.Client)
	if err != nil {
		return err
	}
	for _, f := range checked.Findings {
		switch f.Severity {
		case finding.Error:
			s.add(blocker, "health", "", "%s (%s)", f.Text, f.Code)
		case finding.Warning:
			s.add(note, "health", "", "%s (%s)", f.Text, f.Code)
		}
	}
	return nil
}

func (s *survey) acls(ctx context.Context) error {
	rules, err := access.Rules(ctx, s.cluster.Client, nil)
	if errors.Is(err, kerr.SecurityDisabled) {
		s.add(note, "acls", "", "The cluster has no authorizer.")
		return nil
	}
	s.add(manual, "acls", "", "Kafka hides the topics, groups and transactional ids that this user may not describe.")
	if err != nil {
		return err
	}
	names := s.topics.Names() // sorted
	var copied int64
	for _, rule := range rules {
		switch {
		case rule.Warning() != "":
			s.add(change, "acls", rule.String(), "In Millrace, %s.", rule.Warning())
		case rule.Kind == kmsg.ACLResourceTypeTopic && rule.Permission == kmsg.ACLPermissionTypeAllow && !matchesAny(rule, names):
			s.add(change, "acls", rule.String(), "A link does not copy an ACL that allows access to no existing topic. Create it yourself.")
		case !slices.Contains(linkedResources, rule.Kind):
			s.add(change, "acls", rule.String(), "A link does not copy ACLs on this type of resource. Create them yourself.")
		default:
			copied++
		}
	}
	s.add(note, "acls", "", "A link with --sync acls copies %s.", command.Plural(copied, "ACL"))
	return nil
}

var linkedResources = []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId}

func matchesAny(rule access.Rule, sorted []string) bool {
	i, found := slices.BinarySearch(sorted, rule.Name)
	if rule.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return i < len(sorted) && strings.HasPrefix(sorted[i], rule.Name)
	}
	return found || rule.Name == acl.Wildcard && len(sorted) > 0
}

func (s *survey) users(ctx context.Context) error {
	tokens, _ := s.cluster.Admin.DescribeDelegationTokens(ctx) // most clusters have them disabled
	for _, token := range tokens {
		s.add(change, "users", token.Owner.Name, "Delegation tokens are not copied. Their owners must create new ones.")
	}
	// An empty list means all users, as null does. But Kafka 3 sends no response when it denies a request with null.
	request := kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{}}
	users, err := request.RequestWith(ctx, s.cluster.Client)
	if err != nil {
		return err
	}
	for _, u := range users.Results {
		if len(u.CredentialInfos) > 0 {
			s.add(change, "users", u.User, "A link does not copy SCRAM users. With `millrace user import` they keep their passwords.")
		}
	}
	return kafkaerr.Code(users.ErrorCode, users.ErrorMessage)
}

func (s *survey) quotas(ctx context.Context) error {
	quotas, err := access.Quotas(ctx, s.cluster.Client)
	for _, q := range quotas {
		s.add(note, "quotas", q.Entity.String(), "A link with --sync quotas copies the quotas.")
	}
	return err
}

func (s *survey) groups(ctx context.Context) error {
	groups, err := s.cluster.Admin.ListGroups(ctx)
	var consumers []string
	for _, g := range groups.Sorted() {
		switch g.ProtocolType {
		case "", "consumer", "streams":
			consumers = append(consumers, g.Group)
			s.add(note, "groups", g.Group, "A link with --groups copies the offsets.")
		case "share":
			s.add(note, "groups", g.Group, "A link with --groups copies the start offsets and the settings of a share group.")
		case "connect":
			s.add(change, "connectors", g.Group, "Move this Connect cluster as one application, with its config, offset and status topics.")
		}
	}
	fetched := s.cluster.Admin.FetchManyOffsets(ctx, consumers...)
	for _, group := range fetched {
		for topic := range group.Fetched {
			s.readers[topic]++
		}
	}
	return errors.Join(err, fetched.Error())
}

func (s *survey) transactions(ctx context.Context) error {
	const advice = "Stop each transactional application cleanly, and promote all its topics at once. An exactly-once Flink job needs " +
		"further steps."
	ids, err := txns.List(ctx, s.cluster.Client, txns.Filter{Longer: -1})
	for _, id := range ids {
		s.add(change, "transactions", id.ID, advice)
	}
	if err != nil && s.meta.Topics.Has("__transaction_state") {
		s.add(change, "transactions", "", "The cluster has had transactional producers. "+advice)
	}
	return err
}
