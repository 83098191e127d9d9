package controller

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/wire"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/tier"
)

// Much of how a partition is served comes from the file of its leader, and the files of brokers can differ. Brokers report the
// settings of compatRules with their load. The balancer gives a broker a replica or a leader only if it would serve the partition as
// its leader does.

// compatRule is a setting in which a broker must agree with the leader of a partition.
type compatRule struct {
	// key is a broker's setting, or a topic's for which the broker gives the default. A topic that sets it is the same on all
	// brokers.
	key string
	// compatible compares the leader's value with the broker's. It is called for values that differ; nil means that they must not.
	compatible func(leader, broker string) bool
	// appliesTo says for which topics; nil means all.
	appliesTo func(topicTraits) bool
}

// topicTraits are what the rules ask about a topic.
type topicTraits struct {
	name              string
	overrides         map[string]string
	tiered, compacted bool
}

// CompatSettings computes the values of these rules. Two are about several keys at once, and no table declares the third. The fourth only says
// whether registryKey is set, because its URLs may hold a password.
const (
	objectStorage    = "object storage"
	listenerNames    = "listener names"
	allowEveryoneKey = "allow.everyone.if.no.acl.found"
	schemaRegistry   = "schema registry (" + registryKey + ")"
)

const registryKey = "confluent.schema.registry.url"

var compatRules = []compatRule{
	{key: objectStorage, compatible: leaderHasNone, appliesTo: func(t topicTraits) bool { return t.tiered }},

	// What is deleted.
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

	// What an acknowledgement promises.
	{key: "durability", compatible: brokerHas("disk")},
	{key: "min.insync.replicas"},
	{key: "flush.messages", compatible: atMost},
	{key: "flush.ms", compatible: atMost},
	{key: "producer.id.expiration.ms", compatible: atLeast},
	{key: "transaction.partition.verification.enable", compatible: brokerHas("true")},

	// What is accepted, and how it is stored.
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

	// Which clients are served.
	{key: listenerNames, compatible: includes},
	{key: "authorizer.class.name"},
	{key: "authorizer.learning"},
	{key: allowEveryoneKey},
	{key: "audit.topic", compatible: leaderHasNone},
}

func notInternal(t topicTraits) bool { return !kafka.IsInternalTopic(t.name) }
func compacted(t topicTraits) bool   { return t.compacted }
func mayBeTiered(t topicTraits) bool { return notInternal(t) && !t.compacted }

func validatesSchemas(t topicTraits) bool {
	return config.IsTrue(t.overrides["confluent.key.schema.validation"]) || config.IsTrue(t.overrides["confluent.value.schema.validation"])
}

func topicNamed(topic string) func(topicTraits) bool {
	return func(t topicTraits) bool { return t.name == topic }
}

// parseLimit reads a limit. A negative one is none.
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

// CompatSettings returns the settings for the load report of a broker that has these layers of settings, its file last, and these
// listeners. store names its object storage, and is "" if it has none.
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

// NumCompatSettings is how many settings CompatSettings returns if the tables have all keys.
func NumCompatSettings() int { return len(compatRules) }

// canonical returns one spelling for all values that mean the same.
func canonical(k *config.Key, value string) string {
	switch value = strings.TrimSpace(value); k.Type {
	case config.Bool:
		return strings.ToLower(value)
	case config.List:
		return strings.Join(slices.Sorted(slices.Values(config.ParseList(value))), ",")
	}
	return value
}

// brokerSettings is the reported settings of a broker. It lacks those that the broker's release does not report, and these fit.
type brokerSettings map[string]string

// incompatibility returns why a broker would not serve a topic as a leader does, as the end of a sentence; "" if it would.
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
