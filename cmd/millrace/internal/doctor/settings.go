package doctor

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/config"
)

// configEntry is one setting as DescribeConfigs shows it.
type configEntry = kmsg.DescribeConfigsResponseResourceConfig

// entryOf returns a setting and its value; both are empty if the broker does not report it.
func entryOf(entries []configEntry, key string) (entry configEntry, value string) {
	if i := slices.IndexFunc(entries, func(e configEntry) bool { return e.Name == key }); i >= 0 {
		entry = entries[i]
	}
	if entry.Value != nil {
		value = *entry.Value
	}
	return entry, value
}

// numberOf returns the value of a setting, or 0.
func numberOf(entries []configEntry, key string) int {
	_, value := entryOf(entries, key)
	n, _ := strconv.Atoi(value)
	return n
}

func brokerEntries(ctx context.Context, c *command.Cluster, id int32) ([]configEntry, error) {
	return config.Entries(ctx, c, config.Entity{Kind: kmsg.ConfigResourceTypeBroker, Name: strconv.Itoa(int(id))}, false)
}

// replication are the defaults for replicas; 0 means unknown.
type replication struct {
	factor, minInSync, offsets int
	// millrace creates the offsets topic with fewer replicas if there are too few brokers, and Apache Kafka does not create it.
	millrace bool
}

func replicationOf(entries []configEntry) replication {
	ours, _ := entryOf(entries, "memory.budget.bytes")
	r := replication{numberOf(entries, "default.replication.factor"), numberOf(entries, "min.insync.replicas"),
		numberOf(entries, "offsets.topic.replication.factor"), ours.Name != ""}
	factor, _ := entryOf(entries, "default.replication.factor")
	if _, roles := entryOf(entries, "process.roles"); roles == "broker" && factor.Source == kmsg.ConfigSourceDefaultConfig {
		r.factor = 0 // the file of the controllers decides, and clients cannot read it
	}
	return r
}

// defaults judges the settings of the first broker. Managed services hide them, and so may permissions.
func defaults(ctx context.Context, c *command.Cluster, meta *kmsg.MetadataResponse, brokers int) []finding {
	id := meta.Brokers[0].NodeID
	entries, err := brokerEntries(ctx, c, id)
	if err != nil {
		return []finding{{isSkipped, "settings", fmt.Sprintf("broker %d does not describe its settings: %v", id, err), ""}}
	}
	return judgeSettings(replicationOf(entries), brokers, meta.Topics)
}

// offsetsTopic stores the offsets of groups. The first group creates it.
const offsetsTopic = "__consumer_offsets"

// judgeSettings compares the replication factors with the number of brokers, including those that are down.
func judgeSettings(r replication, brokers int, topics []kmsg.MetadataResponseTopic) (findings []finding) {
	note := func(level, advice, format string, args ...any) {
		findings = append(findings, finding{level, "settings", fmt.Sprintf(format, args...), advice})
	}
	moreOr := func(key string) string {
		return fmt.Sprintf("start the other brokers; if the cluster is meant to have %s, set %s=%d", command.Plural(int64(brokers), "broker"), key, brokers)
	}
	switch i := slices.IndexFunc(topics, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == offsetsTopic && len(t.Partitions) > 0 }); {
	case i < 0 && r.offsets > brokers && !r.millrace:
		note(isBroken, moreOr("offsets.topic.replication.factor"),
			"offsets.topic.replication.factor is %d and there %s: no consumer group can work", r.offsets, areBrokers(brokers))
	case i >= 0 && len(topics[i].Partitions[0].Replicas) < min(r.offsets, brokers):
		note(isRisky, "add replicas with `millrace kafka-reassign-partitions`; Millrace does it by itself unless balance.mode is off",
			"%s has %s, but offsets.topic.replication.factor is %d and there %s",
			offsetsTopic, command.Plural(int64(len(topics[i].Partitions[0].Replicas)), "replica"), r.offsets, areBrokers(brokers))
	}
	if r.factor > brokers {
		note(isBroken, moreOr("default.replication.factor"),
			"default.replication.factor is %d and there %s: topics cannot be created with the default", r.factor, areBrokers(brokers))
	}
	if r.factor > 0 && r.minInSync > r.factor {
		note(isRisky, "set default.replication.factor above min.insync.replicas",
			"min.insync.replicas is %d, but topics get only %s by default, so acks=all cannot give that many copies",
			r.minInSync, command.Plural(int64(r.factor), "replica"))
	}
	switch {
	case len(findings) > 0:
	case r.offsets == 0:
		note(isSkipped, "", "the brokers do not show their replication factors")
	case r.factor == 0:
		note(isFine, "", "groups can work; new topics get the default replication factor of the controllers")
	default:
		note(isFine, "", "topics can be made with the defaults, and groups can work")
	}
	return findings
}

func areBrokers(n int) string {
	if n == 1 {
		return "is 1 broker"
	}
	return fmt.Sprintf("are %d brokers", n)
}
