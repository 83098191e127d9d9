package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
)

// This file reads the resources that brokers have, for Inventory.

type policySpec struct {
	Prefix     *string    `yaml:",omitempty"`
	TotalBytes *yaml.Node `yaml:"totalRetentionBytes,omitempty"`
}

func (r *run) exportPolicies(ctx context.Context) (all []Document, _ error) {
	defaults, err := configs.ClusterDefaults(ctx, r.Kafka)
	for key, text := range defaults {
		name, isPolicy := strings.CutPrefix(key, topicpolicy.KeyPrefix)
		if !isPolicy {
			continue
		}
		s := spec{Config: map[string]*yaml.Node{}}
		for about, rule := range policyRules(text) {
			switch about {
			case "prefix":
				s.Prefix = &rule
			case topicpolicy.TotalBytes:
				s.TotalBytes = numberNode(strings.TrimPrefix(rule, ".."))
			case topicpolicy.Partitions:
				s.Partitions = ruleNode(rule)
			case topicpolicy.Replicas:
				s.Replicas = ruleNode(rule)
			default:
				s.Config[about] = ruleNode(rule)
			}
		}
		all = append(all, document(manifest.KindPolicy, name, s))
	}
	return all, err
}

// ruleNode turns MIN..MAX into a mapping, and A|B into a list.
func ruleNode(rule string) *yaml.Node {
	low, high, isRange := strings.Cut(rule, "..")
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	if !isRange {
		for value := range strings.SplitSeq(rule, "|") {
			n.Content = append(n.Content, textNode(value))
		}
		return n
	}
	n.Kind = yaml.MappingNode
	for _, bound := range [][2]string{{"min", low}, {"max", high}} {
		if bound[1] != "" {
			n.Content = append(n.Content, textNode(bound[0]), numberNode(bound[1]))
		}
	}
	return n
}

func (r *run) exportTopics(ctx context.Context) (all []Document, _ error) {
	topics, err := r.admin.ListTopics(ctx)
	if err != nil {
		return nil, err
	}
	v := &view{from: r.Kafka, names: topics.Names()}
	for name, t := range topics {
		settings, err := v.settings(ctx, name)
		if err = cmp.Or(t.Err, err); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if link := settings[kafka.TopicLink].value; link != "" {
			r.warnf("the topic %s is a copy of the link %s, and is exported as an ordinary topic", name, link)
		}
		maps.DeleteFunc(settings, func(key string, _ setting) bool { return ofCommands(key) })
		s := spec{Partitions: numberNode(strconv.Itoa(len(t.Partitions))), Config: ownSettings(settings)}
		replicas := len(t.Partitions[0].Replicas)
		if !slices.ContainsFunc(t.Partitions.Sorted(), func(p kadm.PartitionDetail) bool { return len(p.Replicas) != replicas }) {
			s.Replicas = numberNode(strconv.Itoa(replicas))
		} else {
			r.warnf("the topic %s is exported without replicas, because its partitions have different numbers of them", name)
		}
		all = append(all, document(manifest.KindTopic, name, s))
	}
	return all, nil
}

func ownSettings(all map[string]setting) map[string]*yaml.Node {
	own := make(map[string]*yaml.Node)
	for key, s := range all {
		if s.own {
			own[key] = textNode(s.value)
		}
	}
	return own
}

// exportGroups returns the groups that have settings.
func (r *run) exportGroups(ctx context.Context) (all []Document, _ error) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(configs.Group)}
	response, err := request.RequestWith(ctx, r.Kafka)
	if err == nil {
		err = kafkaerr.Code(response.ErrorCode, nil)
	}
	if kafkaerr.Unsupported(err) || err == nil && response.Version == 0 {
		r.warnings = append(r.warnings, "the settings of groups are not listed, which needs Kafka 4.1 or later")
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	v := &view{from: r.Kafka}
	for _, resource := range response.ConfigResources {
		v.groupNames = append(v.groupNames, resource.Name)
	}
	for _, name := range v.groupNames {
		settings, err := v.groupSettings(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if own := ownSettings(settings); len(own) > 0 {
			all = append(all, document(manifest.KindClientGroup, name, spec{Config: own}))
		}
	}
	return all, nil
}

type userSpec struct {
	Authentication *struct{ Type string } `yaml:",omitempty"`
	Authorization  *authorizationSpec     `yaml:",omitempty"`
	Quotas         map[string]*yaml.Node  `yaml:",omitempty"`
}

type authorizationSpec struct {
	Type string
	ACLs []aclSpec `yaml:"acls"`
}

type aclSpec struct {
	Type, Host string
	Resource   struct {
		Type, Name  string
		PatternType string `yaml:"patternType"`
	} `yaml:",flow"`
	Operations []string `yaml:",flow"`
}

// exportUsers returns the principals that have a password, ACLs or quotas. A user without a password in its manifest keeps the one that it has.
func (r *run) exportUsers(ctx context.Context) (all []Document, _ error) {
	rules, err := access.Rules(ctx, r.Kafka, nil)
	if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
		return nil, err
	}
	users := make(map[string]*userSpec)
	user := func(name string) *userSpec {
		users[name] = cmp.Or(users[name], new(userSpec))
		return users[name]
	}
	slices.SortFunc(rules, func(a, b access.Rule) int { return strings.Compare(a.String(), b.String()) })
	for _, rule := range rules {
		if rule.Inactive {
			r.warnf("the ACL %q is left out, because it is inactive and apply would activate it", rule)
		} else if name, ofUser := strings.CutPrefix(rule.Principal, "User:"); ofUser {
			user(name).allow(rule)
		} else {
			r.warnf("no kind describes the ACL %q, whose principal is no user", rule)
		}
	}
	quotas, err := access.Quotas(ctx, r.Kafka)
	if err != nil {
		return nil, err
	}
	for _, q := range quotas {
		if len(q.Entity) != 1 || q.Entity[0].Type != "user" || q.Entity[0].Name == nil {
			r.warnf("no kind describes the quotas of %s, which is not one user", q.Entity)
			continue
		}
		u := user(*q.Entity[0].Name)
		u.Quotas = make(map[string]*yaml.Node)
		for _, limit := range q.Values {
			u.Quotas[lowerCamel(limit.Key)] = numberNode(strconv.FormatFloat(limit.Value, 'f', -1, 64))
		}
	}
	credentials, err := r.admin.DescribeUserSCRAMs(ctx)
	if err != nil {
		return nil, err
	}
	for name, described := range credentials {
		// With authentication, a resource would also manage CN=NAME, and remove its ACLs and quotas.
		if u := user(name); users["CN="+name] == nil &&
			slices.ContainsFunc(described.CredInfos, func(c kadm.CredInfo) bool { return c.Mechanism == kadm.ScramSha512 }) {
			u.Authentication = &struct{ Type string }{manifest.SCRAM}
		} else if len(described.CredInfos) > 0 {
			r.warnf("the user %q is exported without authentication, so it gets no password in another cluster", name)
		}
	}
	for name, u := range users {
		all = append(all, document(manifest.KindUser, name, spec{userSpec: *u}))
	}
	return all, nil
}

// allow adds a rule, to the entry of its resource if there is one.
func (u *userSpec) allow(rule access.Rule) {
	u.Authorization = cmp.Or(u.Authorization, &authorizationSpec{Type: "simple"})
	entry := aclSpec{Type: lowerCamel(rule.Permission.String()), Host: rule.Host}
	entry.Resource.Type, entry.Resource.Name = lowerCamel(rule.Kind.String()), rule.Name
	entry.Resource.PatternType = strings.TrimSuffix(lowerCamel(rule.Pattern.String()), "ed")
	acls := u.Authorization.ACLs
	i := slices.IndexFunc(acls, func(a aclSpec) bool {
		return a.Type == entry.Type && a.Host == entry.Host && a.Resource == entry.Resource
	})
	if i < 0 {
		i, acls = len(acls), append(acls, entry)
	}
	acls[i].Operations = append(acls[i].Operations, upperCamel(rule.Operation.String()))
	u.Authorization.ACLs = acls
}

// upperCamel turns Kafka's DESCRIBE_CONFIGS into Strimzi's DescribeConfigs.
func upperCamel(name string) (camel string) {
	for word := range strings.FieldsFuncSeq(name, func(c rune) bool { return c == '_' }) {
		camel += strings.ToUpper(word[:1]) + strings.ToLower(word[1:])
	}
	return camel
}

func lowerCamel(name string) string {
	first, rest, _ := strings.Cut(name, "_")
	return strings.ToLower(first) + upperCamel(rest)
}
