package copyrules

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// Portability says how a setting of a topic carries over to a copy in another cluster.
type Portability string

// The classes of settings.
const (
	// Local settings are the state of a link, a reassignment or a requested compaction in one cluster. They are never copied or compared.
	Local Portability = "local"
	// Operational settings, such as min.insync.replicas, depend on a cluster's brokers. They can be copied, but a copy may have its own.
	Operational Portability = "operational"
	// Layout settings say how a log is stored, and whether it accepts dead-letter records. They are copied only if they are set on the original
	// topic.
	Layout Portability = "layout"
	// Decisive settings say which records a topic accepts and keeps. A copy needs their effective values, even if the original inherits
	// them from its brokers, because another cluster's defaults could delete records.
	Decisive Portability = "decisive"
)

var (
	decisiveKeys = []string{
		"cleanup.policy", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes", "message.timestamp.after.max.ms",
		"message.timestamp.before.max.ms", "message.timestamp.type", "min.compaction.lag.ms", "retention.bytes", "retention.ms",
	}
	layoutKeys = []string{
		"compression.gzip.level", "compression.lz4.level", "compression.type", "compression.zstd.level", "errors.deadletterqueue.group.enable",
		"index.interval.bytes", "min.cleanable.dirty.ratio", "segment.bytes", "segment.index.bytes", "segment.jitter.ms", "segment.ms",
	}
	sourceKeys = slices.Sorted(slices.Values(slices.Concat(decisiveKeys, layoutKeys)))
)

// PortabilityOf classifies a setting of a topic. It also recognizes the Local settings of brokers.
func PortabilityOf(key string) Portability {
	switch {
	case IsLinkKey(key), strings.Contains(key, ".replication.throttled."), key == "compaction.requested.ms":
		return Local
	case slices.Contains(decisiveKeys, key):
		return Decisive
	case slices.Contains(layoutKeys, key):
		return Layout
	}
	return Operational
}

// Portable reports whether a setting has a meaning in another cluster.
func Portable(key string) bool { return PortabilityOf(key) != Local }

// IsLinkKey reports whether a setting of a topic says how the topic is linked.
func IsLinkKey(key string) bool {
	return key == kafka.TopicLink || strings.HasPrefix(key, kafka.TopicLink+".")
}

// SourceKeys returns the Decisive and the Layout settings, sorted. A read-only copy takes them from its source. The slice is shared.
func SourceKeys() []string { return sourceKeys }

// DecidesRecords reports whether a setting of a group decides which records its members get, or where failed records go. A difference in any
// other setting, such as a timeout, must not stop a failover.
func DecidesRecords(groupKey string) bool {
	return strings.HasPrefix(groupKey, "errors.deadletterqueue.") ||
		slices.Contains([]string{"share.auto.offset.reset", "share.delivery.count.limit", "share.isolation.level"}, groupKey)
}

// OldTimestampKey set both bounds of a record's timestamp before Kafka 3.6. Until 4.0 its value still applied to a bound that had no limit of its
// own.
const OldTimestampKey = "message.timestamp.difference.max.ms"

// TimestampSuccessors returns the settings to which a copy gives the value of OldTimestampKey. value returns an effective setting of
// the original, or "".
func TimestampSuccessors(value func(key string) string) (keys []string) {
	if value(OldTimestampKey) == "" {
		return nil
	}
	for _, key := range []string{"message.timestamp.after.max.ms", "message.timestamp.before.max.ms"} {
		ms, err := config.ParseInt64(value(key))
		if err != nil || ms == math.MaxInt64 {
			keys = append(keys, key)
		}
	}
	return keys
}

// minSegmentBytes is the lowest segment.bytes of Millrace and Apache Kafka 4. Earlier releases of Kafka accept less.
const minSegmentBytes = 1 << 20

// NearestValue returns the value that a copy gets for a setting of a topic: the same, unless it is below today's minimum.
func NearestValue(key, value string) string {
	if key != "segment.bytes" {
		return value
	}
	if n, err := strconv.Atoi(strings.TrimSpace(value)); err == nil && n < minSegmentBytes {
		return strconv.Itoa(minSegmentBytes)
	}
	return value
}

// SameValue reports whether two values of a setting are equal. It accepts a fraction in another spelling, such as Java's 1.0E-4.
func SameValue(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return a == b || errA == nil && errB == nil && x == y && strings.Contains(a+b, ".") // large integers differ where their floats do not
}
