package controller

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/wire"
	"github.com/millrace-io/millrace/internal/rules/contract"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// Much of a partition's behavior, such as its default retention, comes from the configuration file of its leader, and the files of
// brokers can differ. Moving a partition could then silently delete records or reject clients. So each broker includes the settings
// of compatRules in its load report, and the balancer moves a replica or a leadership to a broker only if its settings are compatible
// with those of the partition's current leader.

// compatRule describes one setting in which a broker must be compatible with the leader of a partition.
type compatRule struct {
	// key is a broker config, or a topic config whose default comes from the broker. The rule does not apply to a topic that
	// overrides the key, because the value is then the same on all brokers.
	key string
	// compatible reports whether the broker's value is acceptable although it differs from the leader's. If it is nil, the values
	// must be equal.
	compatible func(leader, broker string) bool
	// appliesTo selects the topics that the rule applies to; nil means all topics.
	appliesTo func(topicTraits) bool
}

// topicTraits are the properties of a topic that determine which rules apply to it. overrides are its topic-level configs.
type topicTraits struct {
	name              string
	overrides         map[string]string
	tiered, compacted bool
}

// These are the keys of the rules whose values CompatSettings computes instead of looking them up. objectStorage and listenerNames
// each summarize several configs, and no config table declares allowEveryoneKey. schemaRegistry only says whether registryKey is
// set, because its URLs may contain a password.
const (
	objectStorage    = "object storage"
	listenerNames    = "listener names"
	allowEveryoneKey = "allow.everyone.if.no.acl.found"
	schemaRegistry   = "schema registry (" + registryKey + ")"
)

const registryKey = "confluent.schema.registry.url"

var compatRules = []compatRule{
	{key: objectStorage, compatible: leaderHasNone, appliesTo: func(t topicTraits) bool { return t.tiered }},

	// Settings that determine which records are deleted.
	{key: "cleanup.policy"},
	{key: "retention.ms", compatible: atLeast, appliesTo: notInternal},
	{key: "retention.bytes", compatible: atLeast, appliesTo: notInternal},
	{key: "delete.retention.ms", compatible: atLeast, appliesTo: compacted},
	{key: "min.compaction.lag.ms", compatible: atLeast, appliesTo: compacted},
	{key: "max.compaction.lag.ms", compatible: atMost, appliesTo: compacted},
	{key: "log.cleaner.enable", compatible: brokerHas("true"), appliesTo: compacted},
	{key: "log.cleaner.threads", compatible: func(_, broker string) bool { return broker != "0" }, appliesTo: compacted},
	{key: "offsets.retention.minutes", compatible: atLeast, appliesTo: topicNamed("__consumer_offsets")},
	{key: "transactional.id.expiration.ms", compatible: atLeast, appliesTo: topicNamed("__transaction_state")},

	// Settings that determine what an acknowledgement guarantees.
	{key: "durability", compatible: brokerHas("disk")},
	{key: "min.insync.replicas"},
	{key: "flush.messages", compatible: atMost},
	{key: "flush.ms", compatible: atMost},
	{key: "producer.id.expiration.ms", compatible: atLeast},
	{key: "transaction.partition.verification.enable", compatible: brokerHas("true")},

	// Settings that determine which records are accepted, and how they are stored.
	{key: "max.message.bytes", compatible: atLeast},
	{key: "max.decompressed.message.bytes", compatible: atLeast},
	{key: "socket.request.max.bytes", compatible: atLeast},
	{key: "message.timestamp.type"},
	{key: "message.timestamp.before.max.ms", compatible: atLeast},
	{key: "message.timestamp.after.max.ms", compatible: atLeast},
	{key: "compression.type"},
	{key: schemaRegistry, compatible: brokerHas("set"), appliesTo: validatesSchemas},
	{key: "transaction.max.timeout.ms", compatible: atLeast, appliesTo: topicNamed("__transaction_state")},
	{key: "group.coordinator.rebalance.protocols", compatible: includes, appliesTo: topicNamed("__consumer_offsets")},

	// Settings that determine which clients are served.
	{key: listenerNames, compatible: includes},
	{key: "authorizer.class.name"},
	{key: "authorizer.learning"},
	{key: allowEveryoneKey},
	{key: "audit.topic", compatible: leaderHasNone},
}

func notInternal(t topicTraits) bool { return !kafka.IsInternalTopic(t.name) }
func compacted(t topicTraits) bool   { return t.compacted }
func mayBeTiered(t topicTraits) bool { return notInternal(t) && !t.compacted }

func validatesSchemas(t topicTraits) bool { return contract.NeedsRegistry(t.overrides) }

func topicNamed(topic string) func(topicTraits) bool {
	return func(t topicTraits) bool { return t.name == topic }
}

// parseLimit parses a numeric limit. A negative or invalid value means no limit, and becomes math.MaxInt64.
func parseLimit(value string) int64 {
	if n, err := config.ParseInt64(value); err == nil && n >= 0 {
		return n
	}
	return math.MaxInt64
}

func atLeast(leader, broker string) bool  { return parseLimit(broker) >= parseLimit(leader) }
func atMost(leader, broker string) bool   { return parseLimit(broker) <= parseLimit(leader) }
func leaderHasNone(leader, _ string) bool { return leader == "" }

func brokerHas(safe string) func(leader, broker string) bool {
	return func(_, broker string) bool { return broker == safe }
}

func includes(leader, broker string) bool {
	has := config.ParseList(broker)
	return !slices.ContainsFunc(config.ParseList(leader), func(item string) bool { return !slices.Contains(has, item) })
}

// CompatSettings returns the values of compatRules for a broker's load report. layers are the broker's config layers, with its
// configuration file last. store is the location of its object storage, or "" if it has none.
func CompatSettings(topicKeys, brokerKeys *config.Table, layers []config.Layer, store string,
	listeners []string) []wire.ReportLoadRequestSettings {
	file, registry := layers[len(layers)-1].Values, "none"
	if len(config.ParseList(file[registryKey])) > 0 {
		registry = "set"
	}
	open, _ := config.ParseBool(file[allowEveryoneKey])
	settings := []wire.ReportLoadRequestSettings{
		{Name: schemaRegistry, Value: registry},
		{Name: allowEveryoneKey, Value: strconv.FormatBool(open)},
		{Name: objectStorage, Value: store},
		{Name: listenerNames, Value: strings.Join(slices.Sorted(slices.Values(listeners)), ",")},
	}
	for _, rule := range compatRules {
		for _, keys := range []*config.Table{topicKeys, brokerKeys} {
			if k, known := keys.Lookup(rule.key); known {
				value, _ := keys.Effective(rule.key, layers...)
				settings = append(settings, wire.ReportLoadRequestSettings{Name: rule.key, Value: canonical(k, value)})
				break
			}
		}
	}
	return settings
}

// NumCompatSettings returns how many settings CompatSettings returns if the config tables declare all keys.
func NumCompatSettings() int { return len(compatRules) }

// canonical normalizes a config value, so that equivalent spellings compare as equal.
func canonical(k *config.Key, value string) string {
	switch value = strings.TrimSpace(value); k.Type {
	case config.Bool:
		return strings.ToLower(value)
	case config.List:
		return strings.Join(slices.Sorted(slices.Values(config.ParseList(value))), ",")
	}
	return value
}

// brokerSettings are the settings that a broker has reported, by key. A key that the broker's release does not report is absent, and
// counts as compatible.
type brokerSettings map[string]string

// incompatibility returns why this broker would serve a topic differently from its leader, or "" if the two are compatible. The text
// is the end of a sentence.
func (broker brokerSettings) incompatibility(leader brokerSettings, leaderID int32, t topicTraits) string {
	if store, known := broker[objectStorage]; known && store == "" && t.tiered {
		return "the topic is tiered, and the broker lacks remote.log.storage.system.enable=true"
	}
	// Tiering can be enabled at any time, and each leader would then upload to its own location.
	if has, want := broker[objectStorage], leader[objectStorage]; has != "" && want != "" && mayBeTiered(t) && !tier.SamePath(has, want) {
		return difference(objectStorage, has, leaderID, want)
	}
	for _, rule := range compatRules {
		want, wanted := leader[rule.key]
		has, known := broker[rule.key]
		if !wanted || !known || has == want {
			continue
		}
		if _, own := t.overrides[rule.key]; own || rule.appliesTo != nil && !rule.appliesTo(t) || rule.compatible != nil && rule.compatible(want, has) {
			continue
		}
		return difference(rule.key, has, leaderID, want)
	}
	return ""
}

func difference(key, has string, leaderID int32, want string) string {
	return fmt.Sprintf("its settings give %s %q, those of broker %d give %q", key, has, leaderID, want)
}
