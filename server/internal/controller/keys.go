package controller

import (
	"math"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// TopicKeys returns the topic configs that only the controller reads. The others are declared by the packages that use them,
// commitlog and replica.
func TopicKeys() []config.Key {
	return append(linkTopicKeys(), protectionKey(), config.Key{
		Name: "errors.deadletterqueue.group.enable", Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
		Doc: "Whether share groups may use this topic as their dead-letter queue.",
	})
}

// BrokerKeys returns the broker configs that the controller uses.
func BrokerKeys() []config.Key {
	return append(balanceKeys(), []config.Key{
		{Name: "auto.leader.rebalance.enable", Type: config.Bool, Default: config.Value("true"), Importance: config.High,
			Doc: "Whether leadership returns to the preferred replica when it is back in sync. The active controller checks every " +
				"leader.imbalance.check.interval.seconds."},
		{Name: "leader.imbalance.check.interval.seconds", Type: config.Long, Default: config.Value("300"), Valid: config.AtLeast(1), Importance: config.High,
			Doc: "How often the active controller checks for partitions that are not led by their preferred replica."},
		{Name: "broker.heartbeat.interval.ms", Type: config.Int, Default: config.Value("250"), Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "The interval in milliseconds between a broker's heartbeats to the controller."},
		{Name: "broker.session.timeout.ms", Type: config.Int, Default: config.Value("2000"), Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "For how many milliseconds a broker may miss heartbeats before the controller fences it and moves its leaderships."},
		{Name: DefaultFactorKey, Type: config.Int, Default: config.Value(strconv.Itoa(MaxDefaultFactor)), Valid: config.Between(1, math.MaxInt16),
			Importance: config.Medium,
			Doc: "The replication factor of a topic that is created without one. If it is not set, a cluster with fewer than three brokers " +
				"gives the topic one replica on each broker."},
		{Name: "delete.topic.enable", Type: config.Bool, Default: config.Value("true"), Importance: config.High,
			Doc: "Whether topics can be deleted."},
		{Name: "num.partitions", Type: config.Int, Default: config.Value("1"), Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "The number of partitions of a topic that is created without a partition count."},
	}...)
}

// GroupKeys returns the configs of the GROUP resource type (KIP-848, KIP-932, KIP-1071, KIP-1240).
func GroupKeys() []config.Key {
	// A numeric group config takes its default from the broker config with the same name and the prefix "group.".
	number := func(name, value string, low int64, owner, doc string) config.Key {
		return config.Key{Name: name, Type: config.Int, Default: config.Value(value), Valid: config.AtLeast(low), Importance: config.Medium, Owner: owner, Doc: doc,
			Synonyms: []config.Synonym{{Name: "group." + name}}}
	}
	flag := func(name, value, owner, doc string) config.Key {
		return config.Key{Name: name, Type: config.Bool, Default: config.Value(value), Importance: config.Medium, Owner: owner, Doc: doc}
	}
	offload := func(kind, owner string) config.Key {
		k := flag(kind+".assignor.offload.enable", "true", owner, "Whether assignments are computed off the coordinator's loop.")
		k.Internal, k.Synonyms = true, []config.Synonym{{Name: "group." + k.Name}}
		return k
	}
	// Kafka 4.4 has no retry backoff for share groups. These keys are listed only when set, so that DescribeConfigs
	// otherwise matches Kafka.
	delay := func(name, value, doc string) config.Key {
		return config.Key{Name: name, Type: config.Int, Default: config.Value(value), Valid: config.Between(0, 3_600_000),
			Importance: config.Medium, OnlySet: true, Extension: true, Doc: doc}
	}
	internal := func(k config.Key) config.Key { k.Internal = true; return k }
	reset := config.Func("[latest, earliest, by_duration:PnDTnHnMn.nS]", func(value string) error {
		text, byDuration := strings.CutPrefix(value, "by_duration:")
		if d, ok := amount.ParseISODuration(text); byDuration && ok && d >= 0 {
			return nil
		}
		return config.In("latest", "earliest", "by_duration:PnDTnHnMn.nS").Check(value)
	})
	mode := config.Func("[off, fixed, exponential]", func(value string) error {
		return config.In("off", "fixed", "exponential").Check(strings.ToLower(value))
	})
	tags := config.Func("distinct tags", func(value string) error { return config.Distinct().Check(value) })
	longNumber := number("streams.acceptable.recovery.lag", "10000", 0, "", "How many records a task may lack and still count as caught up.")
	longNumber.Type = config.Long
	return []config.Key{
		number("consumer.assignment.interval.ms", "1000", 0, "", "The minimum interval in milliseconds between two assignments of a consumer group."),
		offload("consumer", "-"),
		number("consumer.heartbeat.interval.ms", "5000", 1, "", "How often in milliseconds members of a consumer group send heartbeats."),
		number("consumer.session.timeout.ms", "45000", 1, "",
			"For how many milliseconds a member of a consumer group may miss heartbeats before it is removed from the group."),
		flag("errors.deadletterqueue.copy.record.enable", "false", "", "Whether the dead-letter queue gets the whole record, not its position alone."),
		{Name: "errors.deadletterqueue.topic.name", Type: config.String, Default: config.Value(""), Importance: config.Medium,
			Doc: "The topic that takes the records which a share group could not process; empty for none."},
		number("share.assignment.interval.ms", "1000", 0, "", "The minimum interval in milliseconds between two assignments of a share group."),
		offload("share", "-"),
		{Name: "share.auto.offset.reset", Type: config.String, Default: config.Value("latest"), Valid: reset, Importance: config.Medium,
			Doc: "Where a share group starts in a partition that it has never read: at the latest offset, at the earliest, or a given duration " +
				"in the past. Unless this is set, a group's first subscription starts at the time of the group's first configuration."},
		number("share.delivery.count.limit", "5", 2, "", "How often a record is delivered before it is archived. Unless this is set here "+
			"or on the brokers, a record is then retried every ten seconds, until the group accepts another record or an hour has passed."),
		number("share.heartbeat.interval.ms", "5000", 1, "", "How often in milliseconds members of a share group send heartbeats."),
		{Name: "share.isolation.level", Type: config.String, Default: config.Value("read_committed"), Valid: config.In("read_committed", "read_uncommitted"), Importance: config.Medium,
			Doc: "Whether a share group sees records of transactions that are not committed."},
		number("share.partition.max.record.locks", "2000", 100, "",
			"The maximum number of records of a partition that the members of a share group may have acquired."),
		number("share.record.lock.duration.ms", "30000", 1000, "", "For how many milliseconds a member may hold a record before it is delivered again."),
		{Name: metadata.ShareReleaseMode, Type: config.String, Default: config.Value("off"), Valid: mode, Importance: config.Medium,
			OnlySet: true, Extension: true,
			Doc: "The retry delay under Kafka's names: off, fixed or exponential. If this is set, the settings share.retry.backoff.* are not used."},
		delay(metadata.ShareReleaseBackoff, "2000", "The delay in milliseconds in the mode fixed, and the first one in the mode exponential."),
		delay(metadata.ShareReleaseBackoffMax, "60000", "The maximum delay in milliseconds in the mode exponential."),
		flag("share.renew.acknowledge.enable", "true", "", "Whether members may renew the acquisition lock of a record."),
		delay(metadata.ShareBackoff, "0", "How many milliseconds a record waits after its first failed delivery; each failure doubles that. 0 is off."),
		delay(metadata.ShareBackoffMax, "60000", "The maximum retry backoff of a record in milliseconds, but at least share.retry.backoff.ms."),
		number("share.session.timeout.ms", "45000", 1, "",
			"For how many milliseconds a member of a share group may miss heartbeats before it is removed from the group."),
		internal(longNumber),
		number("streams.assignment.interval.ms", "1000", 0, "", "The minimum interval in milliseconds between two assignments of a streams group."),
		{Name: "streams.assignor.name", Type: config.String, Default: config.Value("sticky"), Valid: config.In("sticky"), Importance: config.Medium, Synonyms: []config.Synonym{{Name: "group.streams.assignors"}},
			Doc: "The task assignor of a streams group; the brokers' first one if it is not set."},
		offload("streams", "-"),
		number("streams.heartbeat.interval.ms", "5000", 1, "", "How often in milliseconds members of a streams group send heartbeats."),
		number("streams.initial.rebalance.delay.ms", "3000", 0, "", "For how many milliseconds a new streams group waits for more members before its first assignment."),
		number("streams.num.standby.replicas", "0", 0, "", "How many standby replicas of a task's state are kept."),
		internal(number("streams.num.warmup.replicas", "2", 0, "-", "How many tasks may warm up elsewhere before they move.")),
		{Name: "streams.rack.aware.assignment.tags", Type: config.List, Default: config.Value(""), Valid: tags, Importance: config.Low, Synonyms: []config.Synonym{{Name: "group.streams.rack.aware.assignment.tags"}},
			Doc: "The client tags over whose values standby tasks are spread."},
		number("streams.session.timeout.ms", "45000", 1, "",
			"For how many milliseconds a member of a streams group may miss heartbeats before it is removed from the group."),
		internal(number("streams.task.offset.interval.ms", "60000", 1, "", "How often in milliseconds members report the offsets of their tasks.")),
	}
}

// groupBound names the broker configs that hold the minimum and maximum of a group config, with Kafka's defaults for them.
type groupBound struct {
	minKey, maxKey string
	min, max       int64
}

var groupBounds = func() map[string]groupBound {
	b := map[string]groupBound{
		"share.delivery.count.limit":       {"group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit", 2, 10},
		"share.partition.max.record.locks": {"group.share.min.partition.max.record.locks", "group.share.max.partition.max.record.locks", 100, 4000},
		"share.record.lock.duration.ms":    {"group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms", 15000, 60000},
		"streams.num.standby.replicas":     {"", "group.streams.max.standby.replicas", 0, 2},
		"streams.num.warmup.replicas":      {"", "group.streams.max.warmup.replicas", 0, 20},
		"streams.task.offset.interval.ms":  {"group.streams.min.task.offset.interval.ms", "", 15000, math.MaxInt32},
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		b[kind+".session.timeout.ms"] = groupBound{"group." + kind + ".min.session.timeout.ms", "group." + kind + ".max.session.timeout.ms", 45000, 60000}
		b[kind+".heartbeat.interval.ms"] = groupBound{"group." + kind + ".min.heartbeat.interval.ms", "group." + kind + ".max.heartbeat.interval.ms", 5000, 15000}
		b[kind+".assignment.interval.ms"] = groupBound{"group." + kind + ".min.assignment.interval.ms", "group." + kind + ".max.assignment.interval.ms", 0, 15000}
	}
	return b
}()

// ClientMetricsKeys returns the configs of the CLIENT_METRICS resource type (KIP-714).
func ClientMetricsKeys() []config.Key {
	const owner = "client telemetry"
	return []config.Key{
		{Name: "interval.ms", Type: config.Int, Default: config.Value("300000"), Importance: config.Medium, Owner: owner,
			Doc: "How often in milliseconds the clients push their metrics; 100 to 3600000."},
		{Name: "match", Type: config.List, Default: config.Value(""), Importance: config.Medium, Owner: owner,
			Doc: "Which clients the subscription is for: a list of NAME=REGEX, all of which must match; empty for all clients."},
		{Name: "metrics", Type: config.List, Default: config.Value(""), Importance: config.Medium, Owner: owner,
			Doc: "Prefixes of the names of the metrics that clients push; * for all, empty for none."},
	}
}
