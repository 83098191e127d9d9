package group

import (
	"errors"
	"iter"
	"strconv"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/assign"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/classic"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/consumer"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/rebalance"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/share"
	"github.com/millrace-io/millrace/server/internal/coordinator/group/streams"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Config is the broker's configuration of groups.
type Config struct {
	Classic   classic.Config
	Consumer  consumer.Config
	Share     share.Config
	Streams   streams.Config
	Migration Migration
	// ConsumerTimings, ShareTimings and StreamsTimings are those of consumer groups, share groups and streams groups.
	ConsumerTimings, ShareTimings, StreamsTimings Timings
	// StreamsSettings are those of streams groups that have none of their own.
	StreamsSettings StreamsSettings

	OffsetMetadataMaxBytes        int
	OffsetsRetention              time.Duration
	OffsetsRetentionCheckInterval time.Duration
	OffsetsCommitTimeout          time.Duration
	OffsetsCodec                  record.Codec
	// AppendLinger is how long a batch waits for more records. If it is negative, a batch waits only while other requests are queued.
	AppendLinger time.Duration
	// KeptBytes is how large the buffers may be that a partition keeps for its next batch.
	KeptBytes int
	// Loaders is how many partitions are loaded at a time, LoadBufferBytes what is read at a time for each.
	Loaders         int
	LoadBufferBytes int
}

// ParseConfig reads the settings from the broker's effective values, which get returns by key. A missing value is the default.
func ParseConfig(get func(key string) string) (Config, error) {
	v := config.NewTable(BrokerKeys()...).Values(get)
	timings := func(kind string) Timings {
		timing := func(which string) rebalance.Timing {
			prefix := "group." + kind + "." + which
			return rebalance.Timing{SessionTimeout: v.Millis(prefix + "session.timeout.ms"), HeartbeatInterval: v.Millis(prefix + "heartbeat.interval.ms"), AssignmentInterval: v.Millis(prefix + "assignment.interval.ms")}
		}
		return Timings{kind, timing(""), timing("min."), timing("max.")}
	}
	c := Config{
		Classic: classic.Config{
			MinSessionTimeout: v.Millis("group.min.session.timeout.ms"), MaxSessionTimeout: v.Millis("group.max.session.timeout.ms"),
			InitialRebalanceDelay: v.Millis("group.initial.rebalance.delay.ms"), MaxSize: int(v.Int64("group.max.size")),
		},
		Consumer:        consumer.Config{MaxSize: int(v.Int64("group.consumer.max.size")), RegexRefreshInterval: v.Millis("group.consumer.regex.refresh.interval.ms")},
		Share:           share.Config{MaxSize: int(v.Int64("group.share.max.size")), InitializeRetry: v.Millis("group.share.initialize.retry.interval.ms")},
		ConsumerTimings: timings(Consumer), ShareTimings: timings(Share), StreamsTimings: timings(Streams),
		Streams:                streams.Config{MaxSize: int(v.Int64("group.streams.max.size"))},
		StreamsSettings:        parseStreams(get, v),
		Migration:              parseMigration(get("group.consumer.migration.policy")),
		OffsetMetadataMaxBytes: int(v.Int64("offset.metadata.max.bytes")), OffsetsRetention: v.Duration("offsets.retention.minutes", time.Minute),
		OffsetsRetentionCheckInterval: v.Millis("offsets.retention.check.interval.ms"), OffsetsCommitTimeout: v.Millis("offsets.commit.timeout.ms"),
		OffsetsCodec: record.Codec(v.Int64("offsets.topic.compression.codec")), AppendLinger: v.Millis("group.coordinator.append.linger.ms"),
		KeptBytes: int(v.Int64("group.coordinator.cached.buffer.max.bytes")), Loaders: int(v.Int64("group.coordinator.background.threads")),
		LoadBufferBytes: int(v.Int64("offsets.load.buffer.size")),
	}
	names := get("group.consumer.assignors")
	if names == "" {
		names = defaultAssignors
	}
	for _, name := range config.ParseList(names) {
		if short, ok := assignorClasses[name]; ok {
			name = short
		}
		if a := assign.All()[name]; a != nil {
			c.Consumer.Assignors = append(c.Consumer.Assignors, a)
		}
	}
	if err := v.Err(); err != nil {
		return c, err
	}
	return c, errors.Join(c.ConsumerTimings.check(), c.ShareTimings.check(), c.StreamsTimings.check(), c.StreamsSettings.check())
}

// defaultAssignors lists all assignors, the default one first.
const defaultAssignors = "uniform,range"

// assignorClasses are the names of the classes in Kafka, which its own defaults had until 4.0.
var assignorClasses = map[string]string{
	"org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
	"org.apache.kafka.coordinator.group.assignor.RangeAssignor":   "range",
}

// dynamic are the settings of this broker that may change while it runs: those of all brokers, and its own, which prevail.
func (c *Coordinator) dynamic(image *metadata.Image) iter.Seq[map[string]string] {
	return func(yield func(map[string]string) bool) {
		_ = yield(image.Config(kafka.ResourceBroker, "")) && yield(image.Config(kafka.ResourceBroker, strconv.Itoa(int(c.o.NodeID))))
	}
}

// keptBytes is group.coordinator.cached.buffer.max.bytes as it is now.
func (c *Coordinator) keptBytes() int {
	kept := c.o.Config.KeptBytes
	for values := range c.dynamic(c.image.Load()) {
		if value, set := values["group.coordinator.cached.buffer.max.bytes"]; set {
			if n, err := config.ParseInt64(value); err == nil {
				kept = int(n)
			}
		}
	}
	return kept
}
