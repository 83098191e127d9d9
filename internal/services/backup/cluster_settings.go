package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/internal/admin/access"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// storedAtDefault reports whether a topic setting is stored even if it has its default value, because the cluster that is restored to may have
// another default. Brokers report segment.ms and segment.jitter.ms as defaults even if they derive from log.roll.hours.
func storedAtDefault(key string) bool {
	return copyrules.PortabilityOf(key) == copyrules.Decisive || key == copyrules.OldTimestampKey ||
		key == "segment.ms" || key == "segment.jitter.ms"
}

// topicsAtOnce bounds the memory for responses with all keys of topics.
const topicsAtOnce = 1000

func (c *cluster) topicSettings(ctx context.Context, topics []string) map[string]described {
	all := make(map[string]described, len(topics))
	for some := range slices.Chunk(topics, topicsAtOnce) {
		responses, err := configs.Query{Kind: configs.Topic}.Describe(ctx, c.client, some...)
		for _, name := range some {
			d := describedOf(responses[name].Entries)
			if err := cmp.Or(err, responses[name].Err); err != nil {
				d.err = needing(fmt.Errorf("the settings of %s: %w", name, err), "DESCRIBE_CONFIGS on the topic", name)
			}
			all[name] = d
		}
	}
	return all
}

func describedOf(entries configs.Entries) (d described) {
	d.Configs, d.Inherited = map[string]string{}, map[string]string{}
	for _, e := range entries {
		switch {
		case e.Value == nil:
		case e.Name == kafka.TopicLink:
			d.linked = *e.Value != ""
		case strings.HasPrefix(e.Name, kafka.TopicLink+"."): // links are not restored
		case e.Source == kmsg.ConfigSourceDynamicTopicConfig:
			d.Configs[e.Name] = *e.Value
		case e.Source != kmsg.ConfigSourceDefaultConfig || storedAtDefault(e.Name):
			d.Inherited[e.Name] = *e.Value
		}
	}
	return d
}

// valuesFrom returns the settings that come from one config source. Brokers do not return the values of passwords.
func valuesFrom(entries configs.Entries, source kmsg.ConfigSource) map[string]string {
	values := map[string]string{}
	for _, e := range entries {
		if e.Source == source && e.Value != nil {
			values[e.Name] = *e.Value
		}
	}
	return values
}

func (c *cluster) clusterSettings(ctx context.Context, s *format.Settings, groups []format.Group) (warnings []string, blind error) {
	read := func(what, right string, err error) bool {
		if err != nil && !lacksFeature(err) {
			warnings = append(warnings, fmt.Sprintf("the present %s are not in the backup: %v", what, needing(err, right, "on the cluster")))
		}
		return err == nil
	}
	if entries, err := (configs.Query{Kind: configs.Broker}).Of(ctx, c.client, ""); read("cluster defaults", "DESCRIBE_CONFIGS", err) {
		s.Cluster = valuesFrom(entries, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	}
	if all, err := c.groupSettings(ctx, groups); read("settings of groups", "DESCRIBE_CONFIGS", err) {
		s.Groups = all
	}
	if all, err := c.acls(ctx); read("ACLs", "DESCRIBE", err) {
		s.ACLs = all
	} else if !lacksFeature(err) {
		blind = needing(err, "DESCRIBE on the", "cluster")
	}
	if all, err := c.quotas(ctx); read("quotas", "DESCRIBE_CONFIGS", err) {
		s.Quotas = all
	}
	if all, err := c.users(ctx); read("users", "DESCRIBE", err) {
		s.Users = all
	}
	if slices.ContainsFunc(s.Users, func(u format.User) bool { return u.StoredKey == nil }) {
		warnings = append(warnings, "SCRAM passwords are not in the backup: only Millrace gives out their keys, to users in "+
			backupproto.PrincipalsKey)
	}
	return warnings, blind
}

func lacksFeature(err error) bool {
	return kafkaerr.Unsupported(err) || errors.Is(err, kerr.SecurityDisabled)
}

func (c *cluster) groupSettings(ctx context.Context, groups []format.Group) (map[string]map[string]string, error) {
	request := kmsg.NewPtrListConfigResourcesRequest()
	request.ResourceTypes = []int8{int8(configs.Group)}
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	var names []string
	if response.Version == 0 { // before Kafka 4.1, the request lists something else
		for _, g := range groups {
			names = append(names, g.Name)
		}
	} else if err := kafkaerr.Code(response.ErrorCode, nil); err != nil {
		return nil, err
	} else {
		for _, r := range response.ConfigResources {
			names = append(names, r.Name)
		}
	}
	responses, err := configs.Query{Kind: configs.Group}.Describe(ctx, c.client, names...)
	all := map[string]map[string]string{}
	for _, name := range names {
		err = cmp.Or(err, needing(responses[name].Err, "DESCRIBE_CONFIGS on the group", name))
		if values := valuesFrom(responses[name].Entries, kmsg.ConfigSourceGroupConfig); len(values) > 0 {
			all[name] = values
		}
	}
	if response.Version == 0 && (errors.Is(err, kerr.InvalidRequest) || err != nil && len(responses) > len(names)) {
		return nil, kerr.UnsupportedVersion // Kafka 3 has no settings of groups
	}
	return all, err
}

func (c *cluster) acls(ctx context.Context) (all []format.ACL, err error) {
	rules, err := access.Rules(ctx, c.client, nil)
	for _, r := range rules {
		all = append(all, format.ACL{ResourceType: int8(r.Kind), ResourceName: r.Name, PatternType: int8(r.Pattern),
			Principal: r.Principal, Host: r.Host, Operation: int8(r.Operation), Permission: int8(r.Permission),
			Active: r.Entry().NeedsActivation() && !r.Inactive})
	}
	return all, err
}

func (c *cluster) quotas(ctx context.Context) (all []format.Quota, err error) {
	quotas, err := access.Quotas(ctx, c.client)
	slices.SortFunc(quotas, func(a, b kadm.DescribedClientQuota) int { return cmp.Compare(a.Entity.String(), b.Entity.String()) })
	for _, q := range quotas {
		one := format.Quota{Entity: map[string]*string{}, Values: map[string]float64{}}
		for _, part := range q.Entity {
			one.Entity[part.Type] = part.Name
		}
		for _, v := range q.Values {
			if math.IsNaN(v.Value) || math.IsInf(v.Value, 0) { // it limits nothing, and JSON cannot hold it
				continue
			}
			one.Values[v.Key] = v.Value
		}
		all = append(all, one)
	}
	return all, err
}

func (c *cluster) users(ctx context.Context) (all []format.User, err error) {
	request := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	request.UnknownTags.Set(backupproto.Tag, []byte{1})
	response, err := request.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, r := range response.Results {
		for _, info := range r.CredentialInfos {
			keys, _ := backupproto.KeysOfField(tagOf(&info.UnknownTags, backupproto.Tag)) // the caller warns about a user without keys
			all = append(all, format.User{Name: r.User, Mechanism: info.Mechanism, Iterations: info.Iterations,
				Salt: keys.Salt, StoredKey: keys.StoredKey, ServerKey: keys.ServerKey})
		}
	}
	slices.SortFunc(all, func(a, b format.User) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Mechanism, b.Mechanism))
	})
	return all, kafkaerr.Code(response.ErrorCode, response.ErrorMessage)
}
