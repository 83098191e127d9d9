package commitlog

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/record"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// Config has the topic settings that affect a log. It is comparable, so that logs with equal settings can share one copy.
type Config struct {
	SegmentBytes       int64
	SegmentMs          int64
	SegmentJitterMs    int64
	SegmentIndexBytes  int
	IndexIntervalBytes int
	Preallocate        bool

	RetentionMs     int64 // -1: no limit
	RetentionBytes  int64 // -1: no limit
	FileDeleteDelay time.Duration

	MaxMessageBytes             int32 // of a batch
	MaxDecompressedMessageBytes int32 // of one record of a compressed batch
	// Recompress is false for compression.type=producer; else batches are stored with Codec at Level.
	Recompress bool
	Codec      record.Codec
	Level      int

	LogAppendTime      bool
	TimestampBeforeMax int64 // ms that a timestamp may lie in the past
	TimestampAfterMax  int64 // ms that a timestamp may lie in the future
	FlushMessages      int64 // flush.messages
	FlushMs            int64 // flush.ms
	Delete, Compact    bool  // cleanup.policy; with neither, everything is kept
	MaxCompactionLagMs int64 // shortens SegmentMs when Compact
	MinCompactionLagMs int64
	MinCleanableRatio  float64
	TombstoneRetention int64 // delete.retention.ms
	// CompactionRequested is compaction.requested.ms. Each new value other than 0 triggers an immediate compaction.
	CompactionRequested int64
	// Tiered says that object storage has the records below the log start offset, so the log keeps their leader epochs.
	Tiered bool
}

// DefaultConfig returns Kafka's defaults.
func DefaultConfig() Config {
	c, err := ParseConfig(func(key string) string {
		v, _ := topicTable.Effective(key)
		return v
	})
	if err != nil {
		panic(err)
	}
	return c
}

// topicTable is the lookup table of TopicKeys. It never changes.
var topicTable = config.NewTable(TopicKeys()...)

// ParseConfig makes a Config of the effective values of a topic, which get returns by key. For a key that is null or unknown get
// returns "", which means the default. The error names every key whose value is wrong.
func ParseConfig(get func(topicKey string) string) (Config, error) {
	var c Config
	var wrong []error
	value := func(name string) (*config.Key, string, bool) {
		key, ok := topicTable.Lookup(name)
		if !ok {
			panic("commitlog: no such key: " + name)
		}
		text := get(name)
		if text == "" && key.Type != config.List {
			if key.Default == nil {
				return key, "", false
			}
			text = *key.Default
		}
		if err := key.Check(text); err != nil {
			wrong = append(wrong, err)
			return key, "", false
		}
		return key, text, true
	}
	number := func(name string) int64 {
		key, text, ok := value(name)
		if !ok {
			return 0
		}
		n, err := key.Int64(text)
		if err != nil {
			wrong = append(wrong, err)
		}
		return n
	}
	boolean := func(name string) bool {
		key, text, ok := value(name)
		if !ok {
			return false
		}
		b, err := key.Bool(text)
		if err != nil {
			wrong = append(wrong, err)
		}
		return b
	}
	word := func(name string) string {
		key, text, ok := value(name)
		if !ok {
			return ""
		}
		return key.Canonical(text)
	}

	c.SegmentBytes = number("segment.bytes")
	if n := number("internal.segment.bytes"); n > 0 {
		c.SegmentBytes = n
	}
	c.SegmentMs = number("segment.ms")
	c.SegmentJitterMs = number("segment.jitter.ms")
	c.SegmentIndexBytes = int(number("segment.index.bytes"))
	c.IndexIntervalBytes = int(number("index.interval.bytes"))
	c.Preallocate = boolean("preallocate")
	c.RetentionMs = number("retention.ms")
	c.RetentionBytes = number("retention.bytes")
	c.FileDeleteDelay = amount.Millis(number("file.delete.delay.ms"))
	c.MaxMessageBytes = int32(number("max.message.bytes"))
	c.MaxDecompressedMessageBytes = int32(number("max.decompressed.message.bytes"))
	if codec := word("compression.type"); codec != "producer" && codec != "" {
		var err error
		if c.Codec, err = record.ParseCodec(codec); err != nil {
			wrong = append(wrong, err)
		}
		c.Recompress = true
		c.Level = record.LevelDefault
		switch c.Codec {
		case record.CodecGzip:
			c.Level = int(number("compression.gzip.level"))
		case record.CodecLz4:
			c.Level = int(number("compression.lz4.level"))
		case record.CodecZstd:
			c.Level = int(number("compression.zstd.level"))
		}
	}
	c.LogAppendTime = word("message.timestamp.type") == "LogAppendTime"
	c.TimestampBeforeMax = number("message.timestamp.before.max.ms")
	c.TimestampAfterMax = number("message.timestamp.after.max.ms")
	c.FlushMessages = number("flush.messages")
	c.FlushMs = number("flush.ms")
	if key, text, ok := value("cleanup.policy"); ok {
		policies := key.List(text)
		c.Delete, c.Compact = slices.Contains(policies, "delete"), slices.Contains(policies, "compact")
	}
	c.MaxCompactionLagMs = number("max.compaction.lag.ms")
	c.MinCompactionLagMs = number("min.compaction.lag.ms")
	c.TombstoneRetention = number("delete.retention.ms")
	c.CompactionRequested = number("compaction.requested.ms")
	if key, text, ok := value("min.cleanable.dirty.ratio"); ok {
		c.MinCleanableRatio, _ = key.Float64(text)
	}
	return c, errors.Join(wrong...)
}

// maxSegmentAge returns the age in ms at which the active segment is rolled, measured by record timestamps.
func (c *Config) maxSegmentAge() int64 {
	if c.Compact && c.MaxCompactionLagMs > 0 {
		return min(c.MaxCompactionLagMs, c.SegmentMs)
	}
	return c.SegmentMs
}

// TopicKeys returns the topic settings that this package implements.
func TopicKeys() []config.Key {
	syn := func(names ...string) []config.Synonym {
		var s []config.Synonym
		for _, n := range names {
			s = append(s, config.Synonym{Name: n})
		}
		return s
	}
	in := func(name string, factor int64) config.Synonym { return config.Synonym{Name: name, Factor: factor} }
	v := config.Value
	return []config.Key{
		{Name: "cleanup.policy", Type: config.List, Default: v("delete"), Valid: config.ListOf("compact", "delete"), Importance: config.Medium, Synonyms: syn("log.cleanup.policy"),
			Doc: "What happens to old records: delete removes whole segments by age and size, compact keeps the last record of each key, and " +
				"the two can be combined. The empty list keeps everything."},
		{Name: "compaction.requested.ms", Extension: true, Type: config.Long, Valid: config.AtLeast(0), Importance: config.Low, Internal: true,
			Doc: "Each new value triggers an immediate compaction of a compacted topic, whatever its dirty ratio, including the active segments. " +
				"`millrace topic compact` sets it to the current time, and removes it afterwards. This setting is specific to Millrace."},
		{Name: "compression.gzip.level", Type: config.Int, Default: v("-1"), Valid: config.Either(config.Between(1, 9), config.Exactly(-1)), Importance: config.Medium, Synonyms: syn("compression.gzip.level"),
			Doc: "The level for compression.type=gzip; -1 is the codec's default."},
		{Name: "compression.lz4.level", Type: config.Int, Default: v("9"), Valid: config.Between(1, 17), Importance: config.Medium, Synonyms: syn("compression.lz4.level"),
			Doc: "The level for compression.type=lz4."},
		{Name: "compression.type", Type: config.String, Default: v("producer"), Valid: config.In("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"), Importance: config.Medium, Synonyms: syn("compression.type"),
			Doc: "How batches are stored: producer keeps what was sent; any other value costs a decompression and a compression of every batch that comes in another codec."},
		{Name: "compression.zstd.level", Type: config.Int, Default: v("3"), Valid: config.Between(-131072, 22), Importance: config.Medium, Synonyms: syn("compression.zstd.level"),
			Doc: "The level for compression.type=zstd."},
		{Name: "delete.retention.ms", Type: config.Long, Default: v("86400000"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("log.cleaner.delete.retention.ms"),
			Doc: "How long the tombstone of a key stays in a compacted topic, for lagging consumers."},
		{Name: "file.delete.delay.ms", Type: config.Long, Default: v("60000"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("log.segment.delete.delay.ms"),
			Doc: "How long a file stays on disk after retention has removed it from a log."},
		{Name: "flush.messages", Type: config.Long, Default: v("9223372036854775807"), Valid: config.AtLeast(1), Importance: config.Medium, Synonyms: syn("log.flush.interval.messages"),
			Doc: "The number of unflushed records that forces an fsync. The append that reaches this number is acknowledged after the fsync. It " +
				"does not weaken durability=disk, which always fsyncs before the acknowledgement."},
		{Name: "flush.ms", Type: config.Long, Default: v("9223372036854775807"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("log.flush.interval.ms", "log.flush.scheduler.interval.ms"),
			Doc: "How long records may stay unflushed before a background fsync. It does not weaken durability=disk, which always fsyncs before " +
				"the acknowledgement."},
		{Name: "index.interval.bytes", Type: config.Int, Default: v("4096"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("log.index.interval.bytes"),
			Doc: "The number of log bytes between two entries of the offset index."},
		{Name: "internal.segment.bytes", Type: config.Int, Valid: config.AtLeast(1), Importance: config.Medium, Internal: true,
			Doc: "segment.bytes without its lower bound, for tests."},
		{Name: "max.compaction.lag.ms", Type: config.Long, Default: v("9223372036854775807"), Valid: config.AtLeast(1), Importance: config.Medium, Synonyms: syn("log.cleaner.max.compaction.lag.ms"),
			Doc: "How long a record may stay uncompacted. In a compacted topic it also bounds the age of the active segment."},
		{Name: "max.decompressed.message.bytes", Type: config.Int, Default: v("2147483639"), Valid: config.Between(1, 2147483639), Importance: config.Medium, Synonyms: syn("max.decompressed.message.bytes"),
			Doc: "The largest record of a compressed batch, decompressed."},
		{Name: "max.message.bytes", Type: config.Int, Default: v("1048588"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("message.max.bytes"),
			Doc: "The maximum size of a record batch, after compression if it is compressed."},
		{Name: "message.timestamp.after.max.ms", Type: config.Long, Default: v("3600000"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("log.message.timestamp.after.max.ms"),
			Doc: "How far a record's timestamp may be ahead of the broker's clock."},
		{Name: "message.timestamp.before.max.ms", Type: config.Long, Default: v("9223372036854775807"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("log.message.timestamp.before.max.ms"),
			Doc: "How far a record's timestamp may be behind the broker's clock."},
		{Name: "message.timestamp.type", Type: config.String, Default: v("CreateTime"), Valid: config.In("CreateTime", "LogAppendTime"), Importance: config.Medium, Synonyms: syn("log.message.timestamp.type"),
			Doc: "Whether a record's timestamp is the producer's create time or the log append time."},
		{Name: "min.cleanable.dirty.ratio", Type: config.Double, Default: v("0.5"), Valid: config.BetweenFloats(0, 1), Importance: config.Medium, Synonyms: syn("log.cleaner.min.cleanable.ratio"),
			Doc: "How much of a compacted log must be uncompacted before it is worth compacting."},
		{Name: "min.compaction.lag.ms", Type: config.Long, Default: v("0"), Valid: config.AtLeast(0), Importance: config.Medium, Synonyms: syn("log.cleaner.min.compaction.lag.ms"),
			Doc: "How long a record stays uncompacted at least."},
		{Name: "preallocate", Type: config.Bool, Default: v("false"), Importance: config.Medium, Synonyms: syn("log.preallocate"),
			Doc: "Whether disk space is preallocated for a new segment."},
		{Name: "retention.bytes", Type: config.Long, Default: v("-1"), Importance: config.Medium, Synonyms: syn("log.retention.bytes"),
			Doc: "How large a partition may grow before its oldest segments are deleted; -1 is no limit."},
		{Name: "retention.ms", Type: config.Long, Default: v("604800000"), Valid: config.AtLeast(-1), Importance: config.Medium,
			Synonyms: []config.Synonym{in("log.retention.ms", 1), in("log.retention.minutes", config.Minutes), in("log.retention.hours", config.Hours)},
			Doc:      "A segment is deleted when its newest record is older than this; -1 is no limit."},
		{Name: "segment.bytes", Type: config.Int, Default: v("1073741824"), Valid: config.AtLeast(1 << 20), Importance: config.Medium, Synonyms: syn("log.segment.bytes"),
			Doc: "The size at which a new segment is rolled. Retention removes whole segments."},
		{Name: "segment.index.bytes", Type: config.Int, Default: v("10485760"), Valid: config.AtLeast(4), Importance: config.Medium, Synonyms: syn("log.index.size.max.bytes"),
			Doc: "The size of an index at which a new segment is rolled."},
		{Name: "segment.jitter.ms", Type: config.Long, Default: v("0"), Valid: config.AtLeast(0), Importance: config.Medium,
			Synonyms: []config.Synonym{in("log.roll.jitter.ms", 1), in("log.roll.jitter.hours", config.Hours)},
			Doc:      "The maximum random jitter subtracted from segment.ms, so that partitions do not all roll a segment at the same time."},
		{Name: "segment.ms", Type: config.Long, Default: v("604800000"), Valid: config.AtLeast(1), Importance: config.Medium,
			Synonyms: []config.Synonym{in("log.roll.ms", 1), in("log.roll.hours", config.Hours)},
			Doc:      "The age at which a new segment is rolled, even if it is not full, so that retention can remove the old one."},
	}
}

// BrokerKeys returns the broker settings that provide the defaults of TopicKeys.
func BrokerKeys() []config.Key {
	var keys []config.Key
	high := map[string]bool{
		"compression.type": true, "log.flush.interval.messages": true, "log.flush.interval.ms": true,
		"log.retention.bytes": true, "log.retention.hours": true, "log.retention.minutes": true, "log.retention.ms": true,
		"log.roll.hours": true, "log.roll.jitter.hours": true, "log.roll.jitter.ms": true, "log.roll.ms": true,
		"log.segment.bytes": true, "log.segment.delete.delay.ms": true, "message.max.bytes": true,
	}
	// Some settings form a family of synonyms in several units. The member in hours has the default value, and only the first member
	// can be changed at run time.
	own := map[string]struct {
		typ   config.Type
		value *string
		valid config.Validator
	}{
		"log.retention.ms":      {config.Long, nil, nil},
		"log.retention.minutes": {config.Int, nil, nil},
		"log.retention.hours":   {config.Int, config.Value("168"), nil},
		"log.roll.ms":           {config.Long, nil, nil},
		"log.roll.hours":        {config.Int, config.Value("168"), config.AtLeast(1)},
		"log.roll.jitter.ms":    {config.Long, nil, nil},
		"log.roll.jitter.hours": {config.Int, config.Value("0"), config.AtLeast(0)},
		"log.flush.interval.ms": {config.Long, nil, nil},
	}
	for _, topic := range TopicKeys() {
		for i, s := range topic.Synonyms {
			if s.Name == "log.flush.scheduler.interval.ms" {
				continue // package replica declares and implements this setting
			}
			key := topic
			key.Name = s.Name
			key.Importance = config.Medium
			if high[s.Name] {
				key.Importance = config.High
			}
			key.Update = config.ClusterWide
			if i > 0 {
				key.Update = config.ReadOnly
			}
			if o, ok := own[s.Name]; ok {
				key.Type, key.Default, key.Valid = o.typ, o.value, o.valid
			}
			key.Synonyms = nil
			if len(topic.Synonyms) > 1 {
				family := []config.Synonym{{Name: s.Name}}
				for j, other := range topic.Synonyms {
					if j > i {
						family = append(family, relative(other, s))
					}
				}
				key.Synonyms = family
			}
			key.Doc = "The default of the topic setting " + topic.Name + ". " + topic.Doc
			keys = append(keys, key)
		}
	}
	return keys
}

// relative converts the factor of one synonym (of) from milliseconds to the unit of another (to). For example, log.retention.hours
// has the factor 60 as a synonym of log.retention.minutes.
func relative(of, to config.Synonym) config.Synonym {
	if to.Factor > 1 && of.Factor > 1 {
		of.Factor /= to.Factor
	}
	return of
}
