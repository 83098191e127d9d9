package effects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/topicpolicy"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// minPlausible is the smallest retention or rate that is probably meant in milliseconds or bytes.
const minPlausible = 1000

// edit is a change of the settings of one resource.
type edit struct {
	client  *kgo.Client
	kind    kmsg.ConfigResourceType
	name    string
	changes []configs.Change
}

// OfSettings previews changes of the settings of a topic, a group, a broker or, with an empty name, the cluster.
func OfSettings(ctx context.Context, client *kgo.Client, kind kmsg.ConfigResourceType, name string, changes []configs.Change) Preview {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	e, p := edit{client, kind, name, changes}, Preview{Warnings: OfUnits(changes)}
	e.checkRemovals(ctx, &p)
	if kind == configs.Group {
		if group := Group(ctx, client, name); group.Misspelled {
			p.warnf("%s", group.Warning)
		}
		return p
	}
	if kind == configs.Broker {
		e.checkBrokerKeys(ctx, &p)
	}
	if err := e.checkRetention(ctx, &p); err != nil {
		p.warnf("this change may delete records, which could not be counted: %s", strings.TrimSuffix(err.Error(), "."))
	}
	return p
}

// OfUnits warns of a retention that was probably given in another unit.
func OfUnits(changes []configs.Change) []string {
	var p Preview
	for _, c := range changes {
		n, err := config.ParseInt64(text(c.Value))
		hoursInSeconds := n%3600 == 0 && n%time.Minute.Milliseconds() != 0
		switch key := strings.TrimPrefix(c.Name, "log."); {
		case err != nil || n < 0:
		case n == 0 && (key == retentionMs || key == retentionBytes):
			p.warnf("%s=0 deletes records as soon as the brokers check, even unread ones; -1 means unlimited", c.Name)
		case key == retentionMs && (n < minPlausible || hoursInSeconds):
			p.warnf("%s is in milliseconds, so %d keeps records for only %s", c.Name, n, amount.Millis(n))
		case key == retentionBytes && n < minPlausible:
			p.warnf("%s is in bytes, so each partition keeps only %s beyond one segment", c.Name, amount.Of(n, "byte"))
		}
	}
	return p.Warnings
}

// level returns the source of the values that the edit sets. Among the sources of a topic's settings, a lower one takes precedence.
func (e edit) level() kmsg.ConfigSource {
	switch {
	case e.kind == configs.Topic:
		return kmsg.ConfigSourceDynamicTopicConfig
	case e.kind == configs.Group:
		return kmsg.ConfigSourceGroupConfig
	case e.name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	return kmsg.ConfigSourceDynamicBrokerConfig
}

// checkRemovals warns of the removal of a setting that is not set, or of an item that a list lacks.
func (e edit) checkRemovals(ctx context.Context, p *Preview) {
	removals := slices.DeleteFunc(slices.Clone(e.changes), func(c configs.Change) bool {
		return c.Op != kmsg.IncrementalAlterConfigOpDelete && c.Op != kmsg.IncrementalAlterConfigOpSubtract
	})
	if len(removals) == 0 {
		return
	}
	entries, err := configs.Query{Kind: e.kind}.Of(ctx, e.client, e.name)
	if err != nil {
		return
	}
	own, absent := keysOf(entries, func(entry configs.Entry) bool { return entry.Source == e.level() }), 0
	for _, c := range removals {
		if c.Op == kmsg.IncrementalAlterConfigOpDelete && !slices.Contains(own, c.Name) {
			absent++
			p.warnf("%s is not set there%s", c.Name, similar(c.Name, own))
		}
		for _, item := range config.ParseList(text(c.Value)) {
			if list := entries.Value(c.Name); list != nil && !slices.Contains(config.ParseList(*list), item) {
				p.warnf("%s does not contain %s", c.Name, item)
			}
		}
	}
	p.NoChange = absent == len(e.changes)
}

// unlistedPrefixes begin the valid keys that brokers do not describe until they are set.
var unlistedPrefixes = []string{
	"listener.name.", "leader.replication.throttled.rate", "follower.replication.throttled.rate", "replica.alter.log.dirs.io.",
	"rsm.config.", "rlmm.config.", "backup.", "balance.broker", "link.", topicpolicy.KeyPrefix,
}

// checkBrokerKeys warns of unknown keys. Brokers store any key, because it may belong to a plugin.
func (e edit) checkBrokerKeys(ctx context.Context, p *Preview) {
	entries, err := e.brokerSettings(ctx)
	known := keysOf(entries, func(entry configs.Entry) bool { return entry.ConfigType != 0 })
	if err != nil || len(known) == 0 { // brokers before Kafka 2.6 report no types
		return
	}
	for _, c := range e.changes {
		unlisted := slices.ContainsFunc(unlistedPrefixes, func(prefix string) bool { return strings.HasPrefix(c.Name, prefix) })
		if c.Value != nil && !unlisted && !slices.Contains(known, c.Name) {
			p.warnf("brokers list no setting %s, so it probably has no effect%s", c.Name, similar(c.Name, known))
		}
	}
}

// brokerSettings describes the edited broker, or else any broker.
func (e edit) brokerSettings(ctx context.Context) (configs.Entries, error) {
	id := e.name
	if e.level() != kmsg.ConfigSourceDynamicBrokerConfig {
		brokers, err := kadm.NewClient(e.client).ListBrokers(ctx)
		if err != nil || len(brokers) == 0 {
			return nil, cmp.Or[error](err, kerr.BrokerNotAvailable)
		}
		id = fmt.Sprint(brokers[0].NodeID)
	}
	return configs.Query{Kind: configs.Broker}.Of(ctx, e.client, id)
}

func keysOf(entries configs.Entries, keep func(configs.Entry) bool) (keys []string) {
	for _, entry := range entries {
		if keep(entry) {
			keys = append(keys, entry.Name)
		}
	}
	return keys
}

func similar(key string, keys []string) string {
	near := "log." + key
	if !slices.Contains(keys, near) {
		near = config.Nearest(key, slices.Values(keys))
	}
	if near == "" {
		return ""
	}
	return "; a similar key is " + near
}

func text(value *string) string {
	if value == nil {
		return ""
	}
	return *value
}
