package quorum

import (
	"strconv"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Config holds the settings for the snapshots, retention and segments of the metadata log, and the timeouts of the quorum.
type Config struct {
	// A snapshot is taken after SnapshotMaxBytes of new records, or after SnapshotMaxInterval if there are any new records. An
	// interval of 0 disables snapshots by time.
	SnapshotMaxBytes    int64
	SnapshotMaxInterval time.Duration
	// RetentionBytes limits the total size of the log and its snapshots. RetentionTime limits the age of every snapshot except the
	// newest. A negative value means no limit.
	RetentionBytes int64
	RetentionTime  time.Duration
	// SegmentBytes and SegmentTime determine when the log rolls a new segment. Retention can delete only whole segments.
	SegmentBytes int64
	SegmentTime  time.Duration

	Timeouts Timeouts
}

// DefaultConfig returns the defaults of BrokerKeys. Those for the log are Kafka's, while the fetch and election timeouts are
// shorter.
func DefaultConfig() Config {
	table := config.NewTable(BrokerKeys()...)
	return ParseConfig(func(key string) int64 {
		value, _ := table.Effective(key)
		n, err := config.ParseInt64(value)
		if err != nil {
			panic("quorum: the default of " + key + ": " + err.Error())
		}
		return n
	})
}

// ParseConfig builds a Config from the keys of BrokerKeys. number returns the effective value of a key.
func ParseConfig(number func(key string) int64) Config {
	millis := func(key string) time.Duration { return amount.Millis(number(key)) }
	return Config{
		SnapshotMaxBytes: number("metadata.log.max.record.bytes.between.snapshots"), SnapshotMaxInterval: millis("metadata.log.max.snapshot.interval.ms"),
		RetentionBytes: number("metadata.max.retention.bytes"), RetentionTime: millis("metadata.max.retention.ms"),
		SegmentBytes: number("metadata.log.segment.bytes"), SegmentTime: millis("metadata.log.segment.ms"),
		Timeouts: ParseTimeouts(number),
	}
}

// BrokerKeys returns the broker configs that this package uses.
func BrokerKeys() []config.Key {
	keys := []config.Key{
		{Name: "metadata.log.max.record.bytes.between.snapshots", Type: config.Long, Default: config.Value("20971520"), Valid: config.AtLeast(1), Importance: config.High,
			Doc: "After how many bytes of metadata records a snapshot is taken."},
		{Name: "metadata.log.max.snapshot.interval.ms", Type: config.Long, Default: config.Value("3600000"), Valid: config.AtLeast(0), Importance: config.High,
			Doc: "After how long a snapshot is taken when there are new metadata records; 0 for never."},
		{Name: "metadata.log.segment.bytes", Type: config.Int, Default: config.Value("1073741824"), Valid: config.AtLeast(8 << 20), Importance: config.High,
			Doc: "The size at which the metadata log rolls a new segment. Only whole segments are deleted."},
		{Name: "metadata.log.segment.ms", Type: config.Long, Default: config.Value("604800000"), Importance: config.High,
			Doc: "The age at which the metadata log rolls a new segment, even if it is not full."},
		{Name: "metadata.max.retention.bytes", Type: config.Long, Default: config.Value("104857600"), Importance: config.High,
			Doc: "The maximum total size of the metadata log and its snapshots. " +
				"Above it, the oldest snapshot and the log before the next snapshot are deleted; -1 is no limit."},
		{Name: "metadata.max.retention.ms", Type: config.Long, Default: config.Value("604800000"), Importance: config.High,
			Doc: "The age at which a metadata snapshot, except the newest, is deleted with the log before the next snapshot; -1 is no limit."},
	}
	for _, k := range timeoutKeys {
		ms := strconv.FormatInt(k.field(&defaultTimeouts).Milliseconds(), 10)
		keys = append(keys, config.Key{Name: k.name, Type: config.Int, Default: config.Value(ms), Valid: config.AtLeast(0),
			Importance: k.importance, Doc: k.doc})
	}
	return keys
}
